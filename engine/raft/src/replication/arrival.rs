//! Counts the bytes of a Fetch response that is still on its way.
//!
//! One batch of 8 MB needs more than six seconds on a link of 10 Mbit/s. Bytes that arrive at
//! [`RESPONSE_RATE_MIN`] prove that the leader and the link work: the follower goes on waiting, and
//! the leader does not resign. They never renew the leader's read lease. A link below that rate
//! counts as broken.

use crate::config::Config;
use crate::raft::{Raft, State};
use crate::types::{Instant, NodeId};

/// The rate that a response needs to count as arriving, in bytes a second: 1 Mbit/s.
pub const RESPONSE_RATE_MIN: u64 = 128 * 1024;

/// The rate is measured so many times in a fetch timeout.
const MEASURES: u64 = 4;

/// Bytes that arrived since the rate was last measured.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Arrival {
    since: Instant,
    bytes: u64,
}

impl Arrival {
    /// Takes in bytes that have just arrived. True once for each measure in which there were
    /// enough of them. What comes after a pause begins a new measure and does not count.
    fn take(&mut self, now: Instant, bytes: usize, config: &Config) -> bool {
        let measure_ms = config.fetch_timeout_ms.min(config.request_timeout_ms) / MEASURES;
        let is_late = now.ms_since(self.since) > measure_ms;
        if is_late {
            (self.since, self.bytes) = (now, 0);
            return false;
        }
        self.bytes += bytes as u64;
        let is_enough = self.bytes * 1000 >= config.response_rate_min * measure_ms;
        if is_enough {
            (self.since, self.bytes) = (now, 0);
        }
        is_enough
    }
}

impl Raft {
    /// `bytes` of a response of `from` have arrived, and not all of it. At a sufficient rate they
    /// restart the timers that wait for it.
    pub fn on_response_arriving(&mut self, now: Instant, from: NodeId, bytes: usize) {
        if self.leader_id() == Some(from) {
            self.end_silence(now);
            self.watch_leader(now);
        }
        if !self.arriving.take(now, bytes, &self.config) {
            return;
        }
        let is_awaited = self.requests.extend_fetch(now, from) | self.extend_session(now, from);
        if is_awaited && self.leader_id() == Some(from) {
            self.on_leader_contact(now);
            self.on_vouched(now);
        }
    }

    /// `bytes` of responses to the Fetches on this connection have reached the other end. At a
    /// sufficient rate they keep a leader from resigning, as a Fetch of that voter does.
    pub fn on_response_leaving(&mut self, now: Instant, connection: u64, bytes: usize) {
        let State::Leader(leader) = &mut self.state else {
            return;
        };

        let receiving = leader
            .voters
            .iter_mut()
            .find(|(_, voter)| voter.is_on(connection));
        let Some((&id, voter)) = receiving else {
            return;
        };
        if voter.leaving.take(now, bytes, &self.config) {
            self.on_voter_contact(now, id);
            self.on_voter_receives(now, id);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    use crate::{Endpoint, ReplicaKey, VoterSet};

    fn ms(ms: u64) -> Instant {
        Instant::default().plus_ms(ms)
    }

    /// How many measures of ten seconds are good if `bytes` arrive every `pause_ms`.
    fn good_measures(bytes: usize, pause_ms: u64) -> usize {
        let (key, endpoint) = (ReplicaKey::of(1), Endpoint::new("h", 1));
        let config = Config {
            response_rate_min: 1000,
            ..Config::with_defaults(key, VoterSet::default(), endpoint)
        };
        let mut arrival = Arrival::default();
        let times = (10_000..20_000).step_by(usize::try_from(pause_ms).unwrap());
        times
            .filter(|at| arrival.take(ms(*at), bytes, &config))
            .count()
    }

    #[test]
    fn steady_bytes_count_at_the_rate_and_not_below_it() {
        assert!(good_measures(10, 10) >= 19);
        assert!(good_measures(1000, 100) >= 90, "a faster link");
        assert_eq!(good_measures(9, 10), 0);
    }

    #[test]
    fn a_burst_after_each_pause_does_not_count() {
        assert_eq!(good_measures(100_000, 600), 0);
    }
}
