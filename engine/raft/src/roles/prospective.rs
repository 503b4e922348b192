//! Prospective: asks whether an election would be won before it raises its epoch (KIP-996,
//! pre-vote).
//!
//! Nothing is written on entry. The leader and the vote of the epoch are kept, for the replica may
//! well go back to following.

use crate::election::early::WayBack;
use crate::mutant::Mutant;
use crate::output::Outputs;
use crate::raft::{Raft, State};
use crate::replication::quorum::Tally;
use crate::types::{Instant, NodeId};
use alloc::vec::Vec;

/// What only a prospective candidate has.
#[derive(Clone, Debug)]
pub(crate) struct Prospective {
    /// When to stop asking.
    pub(crate) election_deadline: Instant,
    pub(crate) tally: Tally,
    /// The leader of this epoch has said that it resigns: there is nobody to go back to, and those
    /// that refuse may only not have heard of it yet.
    pub(crate) leader_resigned: bool,
    /// It stands before its fetch timer has run out.
    pub(crate) way_back: Option<WayBack>,
    /// Voters that do not know pre-votes: they can neither promise nor refuse their votes.
    pub(crate) without_pre_vote: Vec<NodeId>,
}

impl Raft {
    /// Starts to ask for pre-votes. A quorum of one is won at once.
    pub(crate) fn become_prospective(
        &mut self,
        now: Instant,
        reason: &'static str,
        out: &mut Outputs,
    ) {
        assert!(self.is_voter(), "an observer stood for election");
        if self.is_mutant(Mutant::PreVoteRaisesEpoch)
            && let Some(epoch) = self.next_epoch()
        {
            self.become_unattached(now, epoch, None, "a mistake", out);
        }
        let leader_resigned = match &self.state {
            State::Follower(follower) => follower.leader_resigned,
            _ => false,
        };
        let state = Prospective {
            election_deadline: self.random_election_deadline(now),
            tally: self.new_tally(),
            leader_resigned,
            way_back: self.way_back(now),
            without_pre_vote: Vec::new(),
        };
        if let State::Resigned(_) = self.state {
            // Only an only voter goes this way, and it has nobody to lead it.
            assert_eq!(self.voters().len(), 1, "resigned, then prospective");
        }
        let (unchanged, endpoint) = (*self.election(), self.leader_endpoint.clone());
        self.enter(State::Prospective(state), unchanged, endpoint, reason, out);
        if !leader_resigned && let Some(leader_id) = self.leader_id() {
            // This replica has missed it, so the election had better do without it.
            self.on_voter_gone(leader_id);
        }
        self.settle_pre_vote(now, out);
    }

    /// Takes the response of a voter; it may change its mind later.
    pub(crate) fn on_pre_vote(
        &mut self,
        now: Instant,
        from: NodeId,
        granted: bool,
        out: &mut Outputs,
    ) {
        let State::Prospective(state) = &mut self.state else {
            return;
        };
        if !state.tally.record(from, granted) {
            self.conflict("a pre-vote of a replica that is no voter", Some(from), out);
            return;
        }
        self.voter_without_pre_vote = self.voter_without_pre_vote.filter(|id| *id != from);
        if granted {
            self.requests.succeeded(from);
        } else {
            // Asked again after a pause: the response may change as long as this election is open.
            self.requests.failed(now, from, &mut self.rng);
        }
        self.settle_pre_vote(now, out);
    }

    /// A voter that knows no pre-votes: stand for election without them (KIP-996).
    ///
    /// Not if it stands early: that is only for those whose pre-votes protect a leader that lives.
    /// And if voters change, only after the others: this replica may be a voter no more, and would
    /// be alone with its new epoch.
    pub(crate) fn on_pre_vote_unsupported(
        &mut self,
        now: Instant,
        from: NodeId,
        out: &mut Outputs,
    ) {
        let is_patient = self.has_voters_in_log();
        let State::Prospective(state) = &mut self.state else {
            return;
        };
        if is_patient && !state.without_pre_vote.contains(&from) {
            state.without_pre_vote.push(from);
        }
        let reason = "a voter does not know pre-votes";
        let is_early = state.way_back.is_some_and(|back| back.is_open(now));
        self.voter_without_pre_vote = Some(from);
        if is_early {
            self.leave_prospective(now, reason, out);
        } else if is_patient {
            self.settle_pre_vote(now, out);
        } else {
            self.become_candidate(now, reason, out);
        }
    }

    /// Whether the election may be won by votes that nobody could promise. `is_late`: no more
    /// responses are waited for.
    pub(crate) fn may_win_without_pre_votes(&self, is_late: bool) -> bool {
        let State::Prospective(state) = &self.state else {
            return false;
        };
        let silent = &state.without_pre_vote;
        let others = self.other_voters().filter(|id| !silent.contains(id));
        let responses: Vec<Option<bool>> = others
            .filter(|id| !self.gone.contains(id))
            .map(|id| state.tally.answer(id))
            .collect();
        let granted = responses
            .iter()
            .filter(|response| **response == Some(true))
            .count();
        let has_all = is_late || responses.iter().all(Option::is_some);
        !silent.is_empty()
            && has_all
            && !responses.contains(&Some(false))
            && 1 + granted + silent.len() >= self.voters().majority()
    }

    fn settle_pre_vote(&mut self, now: Instant, out: &mut Outputs) {
        let State::Prospective(state) = &self.state else {
            return;
        };
        if state.tally.is_won() {
            self.become_candidate(now, "a majority would vote for this replica", out);
        } else if self.may_win_without_pre_votes(false) {
            self.become_candidate(now, "a voter does not know pre-votes", out);
        } else if self.must_go_back(now) {
            self.was_sent_back = true;
            self.leave_prospective(now, "others still hear the leader", out);
        } else if state.tally.is_lost() && !state.leader_resigned {
            self.leave_prospective(now, "a majority would not vote for this replica", out);
        }
    }

    /// Goes back to the leader, if there is one to go back to; else waits unattached.
    pub(crate) fn leave_prospective(
        &mut self,
        now: Instant,
        reason: &'static str,
        out: &mut Outputs,
    ) {
        let State::Prospective(state) = &self.state else {
            unreachable!("left prospective in another state");
        };
        let way_back = state.way_back;
        let (epoch, leader_id) = (self.epoch(), self.leader_id());
        match (leader_id, self.leader_endpoint.clone()) {
            (Some(leader_id), Some(endpoint)) if !state.leader_resigned => {
                self.become_follower(now, epoch, leader_id, endpoint, reason, out);
                self.resume_following(now, way_back);
            }
            _ => self.become_unattached(now, epoch, leader_id, reason, out),
        }
    }
}
