//! Vote requests: who gets this replica's vote, or the promise of it.
//!
//! The rules of KIP-595 (Vote) and KIP-996 (pre-vote), one row per state. A vote is given once per
//! epoch; the response waits until it is on disk (see `held`).

use crate::error_code::ErrorCode;
use crate::message::{Response, VoteRequest, VoteResponse};
use crate::mutant::Mutant;
use crate::output::{ElectionState, Output, Outputs, RequestToken};
use crate::raft::{Raft, State};
use crate::types::{Epoch, Instant, Offset, ReplicaKey};

impl Raft {
    /// A Vote request came in (Kafka `KafkaRaftClient.handleVoteRequest`).
    pub(crate) fn on_vote(
        &mut self,
        now: Instant,
        token: RequestToken,
        request: &VoteRequest,
        out: &mut Outputs,
    ) {
        let (error, granted) = match self.decide_vote(now, request, out) {
            Ok(granted) => (ErrorCode::NONE, granted),
            Err(error) => (error, false),
        };
        let response = Response::Vote(VoteResponse {
            error,
            leader: self.leader_info(),
            granted,
        });
        let output = Output::Respond { token, response };
        self.election.answer(token, output, out);
    }

    fn decide_vote(
        &mut self,
        now: Instant,
        request: &VoteRequest,
        out: &mut Outputs,
    ) -> Result<bool, ErrorCode> {
        let VoteRequest { epoch, replica, .. } = *request;
        if !is_in_range(request) {
            return Err(ErrorCode::INVALID_REQUEST);
        }
        if epoch < self.epoch() {
            return Err(ErrorCode::FENCED_LEADER_EPOCH);
        }
        if replica.id < 0 || replica.id == self.local_id() {
            return Err(ErrorCode::INVALID_REQUEST);
        }
        let is_binding = epoch > self.epoch() || !request.pre_vote;
        let is_voter = self.voters().contains(replica);
        // Without any voters it has not read yet who they are.
        if self.may_voters_have_changed() || self.voters().is_empty() {
            // This replica may have missed that the other one became a voter, or that it is none
            // any more itself: logs decide. But who hears a leader lets no stranger depose it.
            let hears_leader =
                !self.may_pre_vote(now) && !self.is_mutant(Mutant::StrangerDeposesLeader);
            // A stranger with a shorter log gets no vote. Its epochs would only end elections.
            let is_behind = !self.log.is_no_longer_than(request.last);
            let refuses = self.is_mutant(Mutant::StrangerRefused) || hears_leader || is_behind;
            if is_binding && !is_voter && refuses {
                self.on_newer_epoch_outside(now, epoch, out);
                return Ok(false);
            }
        } else if is_binding && !is_voter {
            // Kafka would take the epoch over, and with it whoever was removed from the quorum or
            // never was in it could depose the leader again and again, or use up the vote.
            let what = "a vote request of a node that is not a voter";
            self.conflict(what, Some(replica.id), out);
            return Ok(false);
        }
        if !self.is_in_reach(epoch) {
            self.refuse_leap(replica.id, out);
            return Err(ErrorCode::INVALID_REQUEST);
        }
        if epoch > self.epoch() {
            let reason = "a voter stands for election in a newer epoch";
            self.become_unattached(now, epoch, None, reason, out);
        }
        if request.voter.is_some_and(|key| !self.is_meant(key)) {
            return Err(ErrorCode::INVALID_VOTER_KEY);
        }
        Ok(self.vote(now, request))
    }

    /// Whether a request for the voter `key` is for this replica. A negative id names nobody.
    pub(crate) fn is_meant(&self, key: ReplicaKey) -> bool {
        let local = self.config.local;
        let is_directory = !key.directory_id.is_defined() || key.directory_id == local.directory_id;
        key.id < 0 || (key.id == local.id && is_directory)
    }

    /// The rule of the current state, for a request of this epoch.
    fn vote(&mut self, now: Instant, request: &VoteRequest) -> bool {
        let is_up_to_date = self.log.is_no_longer_than(request.last)
            && self.may_support(now, request)
            && self.ms_until_first_election(now) == 0;
        if request.pre_vote {
            return self.pre_vote(now, request.replica, is_up_to_date);
        }
        if !matches!(self.state, State::Unattached(_) | State::Prospective(_)) {
            return false;
        }
        let ElectionState {
            epoch,
            leader_id,
            voted,
        } = *self.election();
        match (voted, leader_id) {
            // The log was compared when the vote was given.
            (Some(voted), _) => voted.matches(request.replica) && self.has_vote_of_start(),
            (None, Some(_)) => false,
            (None, None) if is_up_to_date => {
                let voted = ElectionState {
                    epoch,
                    leader_id,
                    voted: Some(request.replica),
                };
                self.add_vote(now, voted);
                true
            }
            (None, None) => false,
        }
    }

    /// Whether `replica` would get a vote. That it asks tells this replica something as well.
    fn pre_vote(&mut self, now: Instant, replica: ReplicaKey, is_up_to_date: bool) -> bool {
        if !is_up_to_date {
            // It misses the leader as well: if it has refused, it will think differently now. One
            // that is granted its own pre-vote is not asked, or both might stand.
            if let State::Prospective(_) = self.state {
                self.requests.end_pause(replica.id);
            }
            self.hurry_after_shorter_log(now);
            return false;
        }
        let granted = self.may_pre_vote(now);
        if granted {
            self.make_way(now);
            self.wait_for_candidate(now);
        }
        granted
    }

    /// Whether a pre-vote of an up-to-date replica is granted: not against a leader that is known
    /// to be there (KIP-996), unless it has said that it resigns, its port is closed, or it is
    /// silent. A replica that never stands can be a voter in the logs of others.
    fn may_pre_vote(&self, now: Instant) -> bool {
        match &self.state {
            State::Leader(_) => false,
            State::Follower(follower) => {
                let is_silent =
                    follower.fetch_deadline <= now && !self.is_mutant(Mutant::ObserverWaitsForEver);
                let is_gone = is_silent || follower.early.is_leader_gone;
                !follower.has_fetched || follower.leader_resigned || is_gone
            }
            _ => true,
        }
    }

    /// Gives this epoch's vote. The replica stays in its state, but starts it anew.
    fn add_vote(&mut self, now: Instant, voted: ElectionState) {
        self.election.set(voted);
        self.on_voted();
        self.requests.reset();
        let deadline = self.random_election_deadline(now);
        let tally = self.is_voter().then(|| self.new_tally());
        match (&mut self.state, tally) {
            (State::Unattached(state), Some(_)) => state.election_deadline = Some(deadline),
            (State::Prospective(state), Some(tally)) => {
                state.election_deadline = deadline;
                state.tally = tally;
            }
            _ => {}
        }
    }
}

/// A vote is for an epoch after that of the last record, a pre-vote asks in the current one.
fn is_in_range(request: &VoteRequest) -> bool {
    let last = request.last;
    let is_after_log =
        last.epoch < request.epoch || (request.pre_vote && last.epoch == request.epoch);
    last.offset >= Offset(0) && last.epoch >= Epoch(0) && is_after_log
}
