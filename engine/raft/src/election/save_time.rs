//! Measures how long it takes to persist a vote, and adapts election timeouts to that latency.
//!
//! An election needs three sequential writes: the candidate's vote, the voters' votes and the
//! winner's leadership. With slow fsyncs these can exceed the election timeout, and voters that did
//! not wait would split the vote repeatedly. The timeouts are therefore at least four times as long
//! as one such write.

use crate::mutant::Mutant;
use crate::output::ElectionSeq;
use crate::raft::{Raft, State};
use quorate_types::Instant;

/// The minimum election timeout, as a multiple of the time to persist a vote. An election needs
/// three sequential writes.
const WRITES_PER_ELECTION_TIMEOUT: u64 = 4;

/// An estimate of the time to persist the election state. It is the time of the last write, so a
/// disk that has recovered delays no later election.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct VotePersistLatency {
    /// The write that is being timed, and when it was requested.
    write_in_flight: Option<(ElectionSeq, Instant)>,
    estimate_ms: u64,
}

impl VotePersistLatency {
    pub(crate) fn on_write_requested(&mut self, now: Instant, seq: ElectionSeq) {
        self.write_in_flight.get_or_insert((seq, now));
    }

    pub(crate) fn on_write_completed(&mut self, now: Instant, seq: ElectionSeq) {
        if let Some((_, asked_at)) = self.write_in_flight.take_if(|(waiting, _)| *waiting <= seq) {
            self.estimate_ms = now.ms_since(asked_at);
        }
    }
}

impl Raft {
    /// Returns the estimated time to persist a vote, in ms. It is capped at the election timeout,
    /// because a write to a full disk can take arbitrarily long.
    fn vote_persist_latency_ms(&self) -> u64 {
        if self.has_planted_bug(Mutant::SlowVotesIgnored) {
            return 0;
        }
        self.vote_persist_latency
            .estimate_ms
            .min(self.config.election_timeout_ms)
    }

    /// Returns the configured election timeout, extended if votes are slow to persist.
    pub(crate) fn adapted_election_timeout_ms(&self) -> u64 {
        let needed_ms = self.vote_persist_latency_ms() * WRITES_PER_ELECTION_TIMEOUT;
        self.config.election_timeout_ms.max(needed_ms).max(1)
    }

    /// Returns the minimum range of the random backoff after a lost election, which is the time
    /// another candidate needs to win.
    pub(crate) fn min_election_backoff_ms(&self) -> u64 {
        self.vote_persist_latency_ms() * WRITES_PER_ELECTION_TIMEOUT
    }

    /// Postpones this replica's own election, to give an up-to-date candidate time to win.
    pub(crate) fn delay_election_for_candidate(&mut self, now: Instant) {
        let soonest = now.plus_ms(self.vote_persist_latency_ms() * WRITES_PER_ELECTION_TIMEOUT);
        match &mut self.state {
            State::Unattached(state) => {
                state.election_deadline = state.election_deadline.map(|at| at.max(soonest));
            }
            State::Follower(state) => {
                state.fetch_deadline = state.fetch_deadline.max(soonest);
                state.early_pre_vote.deadline =
                    state.early_pre_vote.deadline.map(|at| at.max(soonest));
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ms(ms: u64) -> Instant {
        Instant::default().plus_ms(ms)
    }

    #[test]
    fn vote_latency_estimate_follows_the_last_write() {
        let mut time = VotePersistLatency::default();
        time.on_write_requested(ms(0), ElectionSeq(1));
        time.on_write_requested(ms(100), ElectionSeq(2));
        time.on_write_completed(ms(300), ElectionSeq(2));
        assert_eq!(time.estimate_ms, 300, "since the first was asked for");
        time.on_write_requested(ms(1000), ElectionSeq(3));
        time.on_write_completed(ms(1001), ElectionSeq(3));
        assert_eq!(time.estimate_ms, 1);
    }
}
