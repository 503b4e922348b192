//! Candidate: stands for election in a new epoch, its own vote given.
//!
//! Its Vote requests leave once its own vote is durable. A lost election is followed by another
//! pre-vote after a pause that doubles each time (KIP-595, binary exponential backoff); Kafka waits
//! out the election timer.

use crate::mutant::Mutant;
use crate::output::{ElectionState, Outputs};
use crate::raft::{Raft, State};
use crate::replication::quorum::Tally;
use crate::requests::backoff_ms;
use crate::types::{Instant, NodeId};
use alloc::vec::Vec;

/// What only a candidate has.
#[derive(Clone, Debug)]
pub(crate) struct Candidate {
    /// When it asked for votes.
    stood_at: Instant,
    /// When to give this election up.
    pub(crate) election_deadline: Instant,
    pub(crate) tally: Tally,
    /// The refusals of a majority have been acted on.
    lost: bool,
    /// Voters that are still to be told that this candidate shuts down.
    pub(crate) untold: Vec<NodeId>,
}

impl Raft {
    /// Raises the epoch and votes for itself. A quorum of one is won at once.
    pub(crate) fn become_candidate(
        &mut self,
        now: Instant,
        reason: &'static str,
        out: &mut Outputs,
    ) {
        let Some(epoch) = self.epoch_to_stand_in(now, out) else {
            self.leave_prospective(now, "there is no epoch left", out);
            return;
        };
        let next = ElectionState {
            epoch,
            leader_id: None,
            voted: Some(self.config.local),
        };
        let state = State::Candidate(self.new_candidate(now));
        self.enter(state, next, None, reason, out);
        self.maybe_win(now, out);
    }

    /// A fresh candidacy, its timer running.
    pub(crate) fn new_candidate(&mut self, now: Instant) -> Candidate {
        Candidate {
            stood_at: now,
            election_deadline: self.random_election_deadline(now),
            tally: self.new_tally(),
            lost: false,
            untold: Vec::new(),
        }
    }

    /// Takes the response of a voter. A vote that was given is not taken back.
    pub(crate) fn count_vote(
        &mut self,
        now: Instant,
        from: NodeId,
        granted: bool,
        out: &mut Outputs,
    ) {
        let State::Candidate(state) = &mut self.state else {
            return;
        };
        self.requests.succeeded(from);
        match state.tally.answer(from) {
            Some(before) if before != granted => {
                self.conflict("a voter changed its vote", Some(from), out);
                return;
            }
            _ => {}
        }
        if !state.tally.record(from, granted) {
            self.conflict("a vote of a node that is not a voter", Some(from), out);
            return;
        }
        self.maybe_win(now, out);
        self.maybe_lose(now);
    }

    /// Becomes leader if a majority has granted. Also for a candidate that was restored.
    pub(crate) fn maybe_win(&mut self, now: Instant, out: &mut Outputs) {
        if let State::Candidate(state) = &self.state
            && state.tally.is_won()
        {
            let granting = state.tally.granting();
            self.become_leader(now, granting, out);
        }
    }

    /// A candidate that shuts down tells those whose votes it has asked for, so that they need not
    /// wait for it (KIP-595, EndQuorumEpoch).
    pub(crate) fn withdraw(&mut self) {
        let others: Vec<NodeId> = self.other_voters().collect();
        if let State::Candidate(state) = &mut self.state
            && self.election.is_durable()
        {
            state.untold = others;
            self.requests.reset();
        }
    }

    /// Whether a voter has yet to hear that this candidate shuts down. Each is told once.
    pub(crate) fn is_withdrawing(&self) -> bool {
        match &self.state {
            State::Candidate(state) => !state.untold.is_empty() || self.requests.is_awaiting(),
            _ => false,
        }
    }

    /// The candidate of this epoch, who may have this replica's vote, has given up: stand soon, at
    /// random.
    pub(crate) fn on_candidate_withdrew(&mut self, now: Instant) {
        let pause = 1 + self.rng.below(self.config.election_backoff_max_ms);
        if self.leader_id().is_none()
            && let State::Unattached(state) = &mut self.state
        {
            let soon = now.plus_ms(pause);
            state.election_deadline = state.election_deadline.map(|deadline| deadline.min(soon));
        }
    }

    /// Stands again soon if those that are there have voted for others. Not to wait for the
    /// response of a dead leader is what makes a split vote cheap.
    pub(crate) fn maybe_lose(&mut self, now: Instant) {
        let least_ms = self.least_pause_ms();
        let waits_for_winner = !self.is_mutant(Mutant::SlowVotesIgnored);
        let State::Candidate(state) = &mut self.state else {
            return;
        };
        if state.lost || !state.tally.is_lost_without(&self.gone) {
            return;
        }
        state.lost = true;
        self.lost_elections = self.lost_elections.saturating_add(1);
        let pause = backoff_ms(
            self.config.retry_backoff_ms,
            self.config.election_backoff_max_ms,
            self.lost_elections,
            &mut self.rng,
        );
        // A winner saves its leadership next, which takes about as long as the votes took. The rest
        // is at random, or two candidates that split the votes would meet again.
        let winner_ms = u64::from(waits_for_winner) * now.ms_since(state.stood_at);
        let again = now.plus_ms(winner_ms + 1 + self.rng.below(pause.max(least_ms)));
        state.election_deadline = state.election_deadline.min(again);
    }
}
