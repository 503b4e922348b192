//! Treats a large response that is still being transferred as proof that the peer is alive.
//!
//! An 8 MB batch takes more than six seconds on a 10 Mbit/s link. Longer timeouts would allow such
//! transfers, but would delay the detection of every failure. So a follower waits for as long as
//! any bytes arrive, and bytes that flow at [`RESPONSE_RATE_MIN`] count as contact on both sides.
//!
//! If a majority receives more slowly than that, the leader's own link is probably the bottleneck,
//! and the leader resigns. It stays if the other voters have no majority without it, or if it was
//! elected after such a resignation, because a slow link is then better than none.
//!
//! The flow of bytes never renews the leader's read lease, because the kernel acknowledges bytes
//! even for a suspended process.

use crate::config::Config;
use crate::output::Outputs;
use crate::raft::{Raft, State};
use crate::replication::progress::Progress;
use quorate_types::{Instant, NodeId};

/// The minimum transfer rate, in bytes per second, at which an incomplete response counts as
/// contact with the peer (1 Mbit/s). A leader that reaches no majority at this rate makes way for
/// another.
pub const RESPONSE_RATE_MIN: u64 = 128 * 1024;

/// The number of transfer rate measurements per fetch timeout or request timeout, whichever is
/// shorter.
const RATE_SAMPLES_PER_TIMEOUT: u64 = 4;

/// How long a replica accepts links below the minimum rate after it has last needed to.
const THIN_LINKS_ACCEPTED_MS: u64 = 600_000;

/// The number of responses in one fetch timeout that a lagging replica on a slow link aims for.
const RESPONSES_PER_FETCH_TIMEOUT: u64 = 4;

/// Bytes that arrived since the rate was last measured.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct TransferRateMeter {
    window_started_at: Instant,
    bytes_in_window: u64,
}

impl TransferRateMeter {
    /// Counts newly transferred bytes, and returns `true` each time a measurement window reaches
    /// the minimum rate. Bytes that arrive after the window has expired only start a new window.
    fn record_bytes(&mut self, now: Instant, bytes: usize, config: &Config) -> bool {
        let measure_ms =
            config.fetch_timeout_ms.min(config.request_timeout_ms) / RATE_SAMPLES_PER_TIMEOUT;
        let is_late = now.ms_since(self.window_started_at) > measure_ms;
        if is_late {
            (self.window_started_at, self.bytes_in_window) = (now, 0);
            return false;
        }
        self.bytes_in_window += bytes as u64;
        let is_enough = self.bytes_in_window * 1000 >= config.response_rate_min * measure_ms;
        if is_enough {
            (self.window_started_at, self.bytes_in_window) = (now, 0);
        }
        is_enough
    }
}

impl Raft {
    /// Reports that `bytes` more bytes of an incomplete response from `from` have arrived. This
    /// extends the timeouts that wait for the response.
    pub fn on_response_arriving(&mut self, now: Instant, from: NodeId, bytes: usize) {
        if self.leader_id() == Some(from) {
            self.reset_failure_detector(now);
            self.poll_failure_detector(now);
        }
        let is_awaited = self.requests.extend_fetch_deadline(now, from)
            | self.extend_session_deadlines(now, from);
        if !is_awaited || self.leader_id() != Some(from) {
            return;
        }
        self.fetch_size_limit.on_bytes_arrived(now, bytes);
        if let State::Follower(follower) = &mut self.state {
            follower.receiving_until = now.plus_ms(self.config.fetch_timeout_ms);
        }
        if self
            .fetch_receive_rate
            .record_bytes(now, bytes, &self.config)
        {
            self.on_leader_contact(now);
            self.on_voter_table_confirmed(now);
        }
    }

    /// Adapts the size of the next Fetch to the time that the completed response took to arrive.
    #[inline]
    pub(crate) fn adapt_fetch_size(&mut self, now: Instant) {
        if self.fetch_size_limit.is_adapting()
            && let State::Follower(follower) = &self.state
        {
            let is_behind = follower.snapshot_download.is_some()
                || follower.leader_high_watermark > Some(self.log.end());
            let target_ms = self.config.fetch_timeout_ms / RESPONSES_PER_FETCH_TIMEOUT;
            self.fetch_size_limit.on_response(now, is_behind, target_ms);
        }
    }

    /// Reports that `bytes` bytes of Fetch responses were delivered on `connection`. At a
    /// sufficient rate, this counts as contact with that voter, and keeps the leader from
    /// resigning.
    pub fn on_response_leaving(&mut self, now: Instant, connection: u64, bytes: usize) {
        let State::Leader(leader) = &mut self.state else {
            return;
        };

        let receiving = leader
            .voters
            .iter_mut()
            .find(|(_, voter)| voter.uses_connection(connection));
        let Some((&id, voter)) = receiving else {
            return;
        };
        voter.last_delivery_at = Some(now);
        if voter.send_rate.record_bytes(now, bytes, &self.config) {
            self.on_voter_contact(now, id);
            self.mark_receiving_voter_alive(now, id);
        }
    }

    /// Handles a leader's resignation for being too slow. If it interrupted a response to this
    /// follower, the link was the cause. The next leader then stays even if its links are slow too,
    /// or every voter would resign in turn.
    pub(crate) fn accept_thin_links_if_receiving(&mut self, now: Instant) {
        if matches!(&self.state, State::Follower(follower) if follower.receiving_until > now) {
            self.thin_links_accepted_until = now.plus_ms(THIN_LINKS_ACCEPTED_MS);
        }
    }

    /// Returns whether this replica leads, and voter `id` is receiving a large response from it.
    /// Other requests to that voter may time out meanwhile, although it is alive.
    #[must_use]
    pub fn is_delivering_to(&self, now: Instant, id: NodeId) -> bool {
        let State::Leader(leader) = &self.state else {
            return false;
        };
        let voter = leader.voters.get(&id);
        voter.is_some_and(|voter| voter.has_received_within(now, self.config.fetch_timeout_ms))
    }

    /// Resigns because no majority has had contact for the progress timeout, unless a majority is
    /// receiving slowly and no other leader would do better.
    pub(crate) fn on_check_quorum_timeout(&mut self, now: Instant, out: &mut Outputs) {
        let (recent_ms, majority) = (self.config.fetch_timeout_ms, self.voters().majority());
        let State::Leader(leader) = &mut self.state else {
            return;
        };
        let is_receiving = |voter: &Progress| voter.has_received_within(now, recent_ms);
        let is_reached =
            |voter: &&Progress| is_receiving(voter) || voter.has_fetched_within(now, recent_ms);
        let reached = leader.voters.values().filter(is_reached).count();
        if reached + 1 < majority || !leader.voters.values().any(is_receiving) {
            self.is_isolated = true;
            return self.resign(now, "no majority of the voters fetches", out);
        }
        let is_accepted = now < self.thin_links_accepted_until;
        let has_replacement = reached >= majority;
        if has_replacement {
            self.thin_links_accepted_until = now.plus_ms(THIN_LINKS_ACCEPTED_MS);
        }
        if has_replacement && !is_accepted {
            self.resign_as_too_slow(now, "the links to the other voters are too slow", out);
        } else {
            leader.check_quorum_deadline = Some(now.plus_ms((recent_ms / 2).max(1)));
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

    /// Returns how many measurement windows succeed in ten seconds if `bytes` arrive every
    /// `pause_ms`.
    fn good_measures(bytes: usize, pause_ms: u64) -> usize {
        let key = ReplicaKey::of(1);
        let endpoint = Endpoint::new("h", 1);
        let config = Config {
            response_rate_min: 1000,
            ..Config::with_defaults(key, VoterSet::default(), endpoint)
        };
        let mut arrival = TransferRateMeter::default();
        let times = (10_000..20_000).step_by(usize::try_from(pause_ms).unwrap());
        times
            .filter(|at| arrival.record_bytes(ms(*at), bytes, &config))
            .count()
    }

    #[test]
    fn steady_transfer_counts_as_progress_only_at_the_minimum_rate_or_above() {
        assert!(good_measures(10, 10) >= 19);
        assert!(good_measures(1000, 100) >= 90, "a faster link");
        assert_eq!(good_measures(9, 10), 0);
    }

    #[test]
    fn response_bytes_in_isolated_bursts_do_not_count_as_transfer_progress() {
        assert_eq!(good_measures(100_000, 600), 0);
    }
}
