//! The Candidate role: the replica has voted for itself in a new epoch and asks for votes.
//!
//! Vote requests are sent once its own vote is durable. After a lost election it starts another
//! pre-vote with exponential backoff (KIP-595), whereas Kafka waits for the election timeout. An
//! undecided election can outlast that timeout (see `election::patience`).

use crate::mutant::Mutant;
use crate::output::Outputs;
use crate::raft::{Raft, State};
use crate::replication::quorum::VoteTally;
use crate::requests::backoff_ms;
use alloc::vec::Vec;
use quorate_types::{ElectionState, Instant, NodeId};

/// The state specific to the Candidate role.
#[derive(Clone, Debug)]
pub(crate) struct Candidate {
    /// The time at which the candidacy started.
    pub(crate) started_at: Instant,
    /// The time at which this election is abandoned.
    pub(crate) election_deadline: Instant,
    pub(crate) tally: VoteTally,
    /// The voters that refused the pre-vote before this candidacy, and may refuse the next one too.
    pub(crate) pre_vote_refusers: Vec<NodeId>,
    /// Whether a voter with a lower id is a candidate in the same epoch.
    pub(crate) has_rival_with_lower_id: bool,
    /// Whether the election is lost and a retry has been scheduled.
    has_lost: bool,
    /// The voters that have yet to be notified that this candidate is shutting down.
    pub(crate) voters_to_notify_of_withdrawal: Vec<NodeId>,
}

impl Raft {
    /// Starts an election in a new epoch and votes for this replica. A sole voter wins immediately.
    pub(crate) fn become_candidate(
        &mut self,
        now: Instant,
        reason: &'static str,
        out: &mut Outputs,
    ) {
        let Some(epoch) = self.candidate_epoch(now, out) else {
            self.abandon_pre_vote(now, "there is no epoch left", out);
            return;
        };
        let next = ElectionState {
            epoch,
            leader_id: None,
            voted: Some(self.config.local),
        };
        let state = State::Candidate(self.new_candidate(now));
        self.enter_role(state, next, None, reason, out);
        self.maybe_become_leader(now, out);
    }

    /// Creates the state for a new candidacy, with a random election deadline.
    pub(crate) fn new_candidate(&mut self, now: Instant) -> Candidate {
        let pre_vote_refusers = match &self.state {
            State::Prospective(state) => state.tally.refusing_voters(),
            _ => Vec::new(),
        };
        Candidate {
            pre_vote_refusers,
            started_at: now,
            election_deadline: self.random_election_deadline(now),
            tally: self.new_vote_tally(),
            has_rival_with_lower_id: false,
            has_lost: false,
            voters_to_notify_of_withdrawal: Vec::new(),
        }
    }

    /// Counts a voter's response. A response that contradicts an earlier one is reported as a
    /// conflict and ignored.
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
        self.requests.on_success(from);
        match state.tally.recorded_vote(from) {
            Some(before) if before != granted => {
                self.report_conflict("a voter changed its vote", Some(from), out);
                return;
            }
            _ => {}
        }
        if !state.tally.record_vote(from, granted) {
            self.report_conflict("a vote of a node that is not a voter", Some(from), out);
            return;
        }
        self.maybe_become_leader(now, out);
        self.maybe_concede_election(now);
    }

    /// Becomes leader if this candidate has enough votes.
    pub(crate) fn maybe_become_leader(&mut self, now: Instant, out: &mut Outputs) {
        if let State::Candidate(state) = &self.state
            && state.tally.is_won()
        {
            let granting = state.tally.granting_voters();
            self.become_leader(now, granting, out);
        }
    }

    /// Withdraws the candidacy at shutdown, and schedules a notification so that the voters do not
    /// wait for it (KIP-595, EndQuorumEpoch). Does nothing while the candidate's own vote is not
    /// durable, because no Vote request has been sent yet.
    pub(crate) fn withdraw_candidacy(&mut self) {
        let others: Vec<NodeId> = self.other_voters().collect();
        if let State::Candidate(state) = &mut self.state
            && self.election.is_durable()
        {
            state.voters_to_notify_of_withdrawal = others;
            self.requests.reset();
        }
    }

    /// Returns whether this candidate is still notifying voters of its withdrawal. Each
    /// notification is attempted once.
    pub(crate) fn is_withdrawing(&self) -> bool {
        match &self.state {
            State::Candidate(state) => {
                !state.voters_to_notify_of_withdrawal.is_empty()
                    || self.requests.has_request_in_flight()
            }
            _ => false,
        }
    }

    /// Schedules an election after a short random delay, because this epoch's candidate has
    /// withdrawn.
    pub(crate) fn on_candidate_withdrew(&mut self, now: Instant) {
        let pause = 1 + self.rng.next_below(self.config.election_backoff_max_ms);
        if self.leader_id().is_none()
            && let State::Unattached(state) = &mut self.state
        {
            let soon = now.plus_ms(pause);
            state.election_deadline = state.election_deadline.map(|deadline| deadline.min(soon));
        }
    }

    /// Schedules a retry if the reachable voters can no longer elect this candidate. Not waiting
    /// for dead voters resolves split votes quickly.
    pub(crate) fn maybe_concede_election(&mut self, now: Instant) {
        let least_ms = self.min_election_backoff_ms();
        let waits_for_winner = !self.has_planted_bug(Mutant::SlowVotesIgnored);
        let State::Candidate(state) = &mut self.state else {
            return;
        };
        if state.has_lost || !state.tally.is_lost_without_voters(&self.unreachable_voters) {
            return;
        }
        state.has_lost = true;
        self.lost_elections = self.lost_elections.saturating_add(1);
        let pause = backoff_ms(
            self.config.retry_backoff_ms,
            self.config.election_backoff_max_ms,
            self.lost_elections,
            &mut self.rng,
        );
        // Give a winner time to persist its leadership, which takes about as long as the votes did.
        // The random part keeps two candidates from splitting the vote again.
        let winner_ms = u64::from(waits_for_winner) * now.ms_since(state.started_at);
        let random_range_ms = pause.max(least_ms);
        // If the round trip is longer than that part, the rival with the lowest id goes first.
        let gives_way = state.has_rival_with_lower_id && winner_ms > random_range_ms;
        let rival_ms = u64::from(gives_way) * (winner_ms + random_range_ms);
        let again = now.plus_ms(winner_ms + rival_ms + 1 + self.rng.next_below(random_range_ms));
        state.election_deadline = state.election_deadline.min(again);
    }
}
