//! The model of a node's slow disk, bad links and throttled process. `faults::slow_parts` decides
//! when nodes have these defects.

use crate::rng::Rng;
use crate::scenario::TRANSFER_BYTES_PER_S_MIN;
use crate::world::network::LinkDefect;
use crate::world::queue::{Nanos, S};

/// The flushes that it takes to replace a small file on a journaling file system.
const FLUSHES_PER_STATE_FILE: u64 = 4;

/// The flushes, round trips or pauses of a needed node that the liveness check allows. One election
/// and its first commit take about 20, and votes can split.
const STEPS_TO_COMMIT_MAX: u64 = 80;

/// The lasting defects of one node. A healthy node has the default value.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct SlowParts {
    /// The extra time that each flush takes.
    pub(crate) flush_delay: Nanos,
    /// The defect of all links to and from the node.
    pub(crate) link: LinkDefect,
    /// The time for which a CPU quota stops the process. It then runs for a fifth of that time.
    pub(crate) throttled_for: Nanos,
}

impl SlowParts {
    pub(crate) fn random(rng: &mut Rng, election_timeout: Nanos) -> Self {
        let mut parts = Self::default();
        match rng.below(10) {
            0..4 => parts.flush_delay = rng.between(election_timeout / 5, 2 * election_timeout),
            4 => parts.link.delay = rng.between(election_timeout / 25, election_timeout / 6),
            5 => parts.link.retransmission_timeout = election_timeout / 5,
            6 => {
                parts.link.bytes_per_s = Some(TRANSFER_BYTES_PER_S_MIN * rng.pick(&[1, 3, 16]) / 2)
            }
            7 => parts.throttled_for = rng.between(election_timeout / 10, election_timeout / 2),
            _ => {}
        }
        parts
    }

    /// Returns the extra time that replacing a small file takes on this disk.
    pub(crate) fn file_delay(&self) -> Nanos {
        FLUSHES_PER_STATE_FILE * self.flush_delay
    }

    /// Returns when a throttled process runs next, which is `now` unless it is stopped.
    pub(crate) fn runs_at(&self, now: Nanos) -> Nanos {
        let period = self.throttled_for + self.throttled_for / 5;
        match now.checked_rem(period) {
            Some(phase) if phase < self.throttled_for => now - phase + self.throttled_for,
            _ => now,
        }
    }

    /// Returns the time that these defects may add before a commit, if the node may have to receive
    /// or send `backlog_bytes` first.
    pub(crate) fn time_allowed(&self, backlog_bytes: u64) -> Nanos {
        let link = self.link;
        let step =
            self.flush_delay + self.throttled_for + 2 * link.delay + link.retransmission_timeout;
        let transfer = link.bytes_per_s.map_or(0, |rate| backlog_bytes * S / rate);
        STEPS_TO_COMMIT_MAX * step + transfer
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn throttled_process_runs_for_a_sixth_of_the_time() {
        let parts = SlowParts {
            throttled_for: 250,
            ..SlowParts::default()
        };
        let running = (0..3000).filter(|now| parts.runs_at(*now) == *now);
        assert_eq!(running.count(), 500);
        assert_eq!(parts.runs_at(310), 550);
        assert_eq!(SlowParts::default().runs_at(310), 310);
    }
}
