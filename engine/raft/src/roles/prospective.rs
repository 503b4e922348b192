//! The Prospective role: the replica asks for pre-votes before it increments its epoch (KIP-996).
//!
//! Entering the role writes nothing to disk. The epoch's leader and vote are kept, because the
//! replica may resume following.

use crate::election::early::SavedFollowerState;
use crate::mutant::Mutant;
use crate::output::Outputs;
use crate::raft::{Raft, State};
use crate::replication::quorum::VoteTally;
use crate::replication::snapshot::SnapshotDownload;
use alloc::vec::Vec;
use quorate_types::{Instant, NodeId};

/// The state specific to the Prospective role.
#[derive(Clone, Debug)]
pub(crate) struct Prospective {
    /// The time at which the pre-vote is abandoned.
    pub(crate) election_deadline: Instant,
    pub(crate) tally: VoteTally,
    /// Whether this epoch's leader has resigned. If so, there is no leader to return to, and
    /// refusals are retried because those voters may not know yet.
    pub(crate) leader_resigned: bool,
    /// The follower state to restore on failure, if the pre-vote started before the fetch timeout.
    pub(crate) saved_follower_state: Option<SavedFollowerState>,
    /// The snapshot download that continues if the replica resumes following.
    pub(crate) paused_download: Option<SnapshotDownload>,
    /// The voters that do not support pre-votes, and so can neither grant nor refuse one.
    pub(crate) voters_without_pre_vote: Vec<NodeId>,
}

impl Raft {
    /// Starts a pre-vote. A sole voter wins it immediately.
    pub(crate) fn become_prospective(
        &mut self,
        now: Instant,
        reason: &'static str,
        out: &mut Outputs,
    ) {
        assert!(self.is_voter(), "an observer stood for election");
        if self.has_planted_bug(Mutant::PreVoteRaisesEpoch)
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
            tally: self.new_vote_tally(),
            leader_resigned,
            saved_follower_state: self.follower_state_to_restore(now),
            paused_download: self.resumable_download(),
            voters_without_pre_vote: Vec::new(),
        };
        if let State::Resigned(_) = self.state {
            // Only a sole voter takes this path, because no other node can become its leader.
            assert_eq!(self.voters().len(), 1, "resigned, then prospective");
        }
        let unchanged = *self.election_state();
        let endpoint = self.leader_endpoint.clone();
        self.enter_role(State::Prospective(state), unchanged, endpoint, reason, out);
        if !leader_resigned && let Some(leader_id) = self.leader_id() {
            // The leader is presumed dead, so the election should not wait for its vote.
            self.on_voter_unreachable(leader_id);
        }
        self.check_pre_vote_outcome(now, out);
    }

    /// Counts a pre-vote response. Unlike a vote, it may replace an earlier response.
    pub(crate) fn count_pre_vote(
        &mut self,
        now: Instant,
        from: NodeId,
        granted: bool,
        out: &mut Outputs,
    ) {
        let State::Prospective(state) = &mut self.state else {
            return;
        };
        if !state.tally.record_vote(from, granted) {
            self.report_conflict("a pre-vote of a replica that is no voter", Some(from), out);
            return;
        }
        self.voter_without_pre_vote = self.voter_without_pre_vote.filter(|id| *id != from);
        if granted {
            self.requests.on_success(from);
        } else {
            // Retry after a backoff, because the voter may change its response.
            self.requests.on_failure(now, from, &mut self.rng);
        }
        self.check_pre_vote_outcome(now, out);
    }

    /// Handles a voter without pre-vote support by falling back to a real election (KIP-996).
    ///
    /// A pre-vote that started before the fetch timeout is abandoned instead, because a real
    /// election could depose a live leader.
    ///
    /// With dynamic voters the other responses are awaited first, because this replica may have
    /// been removed and would be alone in its new epoch.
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
        if is_patient && !state.voters_without_pre_vote.contains(&from) {
            state.voters_without_pre_vote.push(from);
        }
        let reason = "a voter does not know pre-votes";
        let is_early = state
            .saved_follower_state
            .is_some_and(|back| back.is_before_fetch_deadline(now));
        self.voter_without_pre_vote = Some(from);
        if is_early {
            self.abandon_pre_vote(now, reason, out);
        } else if is_patient {
            self.check_pre_vote_outcome(now, out);
        } else {
            self.become_candidate(now, reason, out);
        }
    }

    /// Returns whether the election could be won with the voters that do not support pre-votes.
    /// Returns `false` if there are none, or if any other reachable voter has refused. If `is_late`
    /// is set, missing responses are no longer awaited.
    pub(crate) fn may_win_without_pre_votes(&self, is_late: bool) -> bool {
        let State::Prospective(state) = &self.state else {
            return false;
        };
        let silent = &state.voters_without_pre_vote;
        let others = self.other_voters().filter(|id| !silent.contains(id));
        let responses: Vec<Option<bool>> = others
            .filter(|id| !self.unreachable_voters.contains(id))
            .map(|id| state.tally.recorded_vote(id))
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

    fn check_pre_vote_outcome(&mut self, now: Instant, out: &mut Outputs) {
        let State::Prospective(state) = &self.state else {
            return;
        };
        if state.tally.is_won() {
            self.become_candidate(now, "a majority would vote for this replica", out);
        } else if self.may_win_without_pre_votes(false) {
            self.become_candidate(now, "a voter does not know pre-votes", out);
        } else if self.should_abandon_pre_vote(now) {
            self.has_abandoned_pre_vote = true;
            self.abandon_pre_vote(now, "others still hear the leader", out);
        } else if state.tally.is_lost() && !state.leader_resigned {
            self.abandon_pre_vote(now, "a majority would not vote for this replica", out);
        }
    }

    /// Abandons the pre-vote. Resumes following the leader if its address is known and it has not
    /// resigned, and otherwise becomes unattached.
    pub(crate) fn abandon_pre_vote(
        &mut self,
        now: Instant,
        reason: &'static str,
        out: &mut Outputs,
    ) {
        let State::Prospective(state) = &self.state else {
            unreachable!("left prospective in another state");
        };
        let (saved_follower, download) = (state.saved_follower_state, state.paused_download);
        let epoch = self.epoch();
        let leader_id = self.leader_id();
        match (leader_id, self.leader_endpoint.clone()) {
            (Some(leader_id), Some(endpoint)) if !state.leader_resigned => {
                self.become_follower(now, epoch, leader_id, endpoint, reason, out);
                self.resume_following(now, saved_follower);
                if let State::Follower(follower) = &mut self.state {
                    follower.snapshot_download = download;
                }
            }
            _ => self.become_unattached(now, epoch, leader_id, reason, out),
        }
    }
}
