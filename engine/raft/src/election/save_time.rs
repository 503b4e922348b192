//! Measures how long the disk takes to save a vote, and adapts elections to it.
//!
//! A candidate saves its own vote, the voters save theirs, and the winner saves its leadership.
//! With slow fsyncs that takes longer than the election timeout, and voters that wait for nobody
//! split the votes again and again.

use crate::mutant::Mutant;
use crate::output::ElectionSeq;
use crate::raft::{Raft, State};
use crate::types::Instant;

/// An election lasts at least this many times as long as saving a vote: three saves follow each
/// other.
const SAVES_PER_ELECTION: u64 = 4;

/// The time that saves take, longer ones first forgotten after some shorter ones.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct SaveTime {
    /// The oldest save that is not reported, and when it was asked for.
    waiting: Option<(ElectionSeq, Instant)>,
    ms: u64,
}

impl SaveTime {
    pub(crate) fn on_asked(&mut self, now: Instant, seq: ElectionSeq) {
        self.waiting.get_or_insert((seq, now));
    }

    pub(crate) fn on_saved(&mut self, now: Instant, seq: ElectionSeq) {
        if let Some((_, asked_at)) = self.waiting.take_if(|(waiting, _)| *waiting <= seq) {
            self.ms = now.ms_since(asked_at).max(self.ms - self.ms.div_ceil(4));
        }
    }
}

impl Raft {
    /// How long a save takes, in ms; at most an election timeout, for a save on a full disk ends
    /// only when there is room.
    fn save_ms(&self) -> u64 {
        if self.is_mutant(Mutant::SlowVotesIgnored) {
            return 0;
        }
        self.save_time.ms.min(self.config.election_timeout_ms)
    }

    /// `controller.quorum.election.timeout.ms`, or longer if saves are slow.
    pub(crate) fn adapted_election_timeout_ms(&self) -> u64 {
        let needed_ms = self.save_ms() * SAVES_PER_ELECTION;
        self.config.election_timeout_ms.max(needed_ms).max(1)
    }

    /// The least that the longest pause after a lost election may be: the time in which another
    /// candidate can win.
    pub(crate) fn least_pause_ms(&self) -> u64 {
        self.save_ms() * SAVES_PER_ELECTION
    }

    /// This replica has promised its vote. It does not stand while the candidate can win.
    pub(crate) fn wait_for_candidate(&mut self, now: Instant) {
        let soonest = now.plus_ms(self.save_ms() * SAVES_PER_ELECTION);
        match &mut self.state {
            State::Unattached(state) => {
                state.election_deadline = state.election_deadline.map(|at| at.max(soonest));
            }
            State::Follower(state) => {
                state.fetch_deadline = state.fetch_deadline.max(soonest);
                state.early.deadline = state.early.deadline.map(|at| at.max(soonest));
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
    fn slow_save_counts_at_once_and_is_forgotten_after_some_fast_ones() {
        let mut time = SaveTime::default();
        time.on_asked(ms(0), ElectionSeq(1));
        time.on_asked(ms(100), ElectionSeq(2));
        time.on_saved(ms(300), ElectionSeq(2));
        assert_eq!(time.ms, 300, "since the first was asked for");
        for seq in 3..30 {
            let before = time.ms;
            time.on_asked(ms(1000), ElectionSeq(seq));
            time.on_saved(ms(1001), ElectionSeq(seq));
            assert!(time.ms < before || before == 1);
        }
        assert_eq!(time.ms, 1);
    }
}
