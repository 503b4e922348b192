//! Decides whether to grant a vote (KIP-595) or a pre-vote (KIP-996).
//!
//! A replica grants one vote per epoch, and holds the response until the vote is durable (see
//! `persistence`).
//!
//! A candidate that is missing from the local voter set can still get a vote, because the local log
//! may lack the record that added it. However, a replica that is in contact with its leader refuses
//! such a candidate, so that a removed voter cannot depose the leader.

use crate::identity::stamp::SenderMetadata;
use crate::message::{Response, VoteRequest, VoteResponse};
use crate::mutant::Mutant;
use crate::output::{Output, Outputs, RequestToken};
use crate::raft::{Raft, State};
use quorate_types::{ElectionState, Epoch, ErrorCode, Instant, Offset, ReplicaKey};

impl Raft {
    /// Handles a Vote request (Kafka `KafkaRaftClient.handleVoteRequest`).
    pub(crate) fn on_vote_request(
        &mut self,
        now: Instant,
        token: RequestToken,
        request: &VoteRequest,
        sender_start: u64,
        stamp: Option<&SenderMetadata>,
        out: &mut Outputs,
    ) {
        let (error, granted) = match self.decide_vote(now, request, sender_start, stamp, out) {
            Ok(granted) => (ErrorCode::NONE, granted),
            Err(error) => (error, false),
        };
        let response = Response::Vote(VoteResponse {
            error,
            leader: self.leader_info(),
            granted,
        });
        let output = Output::Respond { token, response };
        self.election.respond_when_durable(token, output, out);
    }

    fn decide_vote(
        &mut self,
        now: Instant,
        request: &VoteRequest,
        sender_start: u64,
        stamp: Option<&SenderMetadata>,
        out: &mut Outputs,
    ) -> Result<bool, ErrorCode> {
        let VoteRequest { epoch, replica, .. } = *request;
        if !has_valid_log_position(request) {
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
        // An empty voter set means that this replica has not learned the voters yet.
        if self.may_voters_have_changed() || self.voters().is_empty() {
            // The local voter set may be stale, so the log comparison decides. But a replica that
            // is in contact with a leader does not let a non-voter depose it.
            let hears_leader = !self.may_grant_pre_vote(now)
                && !self.has_planted_bug(Mutant::StrangerDeposesLeader);
            // A non-voter with a shorter log gets no vote. Adopting its epoch would only disrupt
            // elections.
            let is_behind = !self.log.is_other_log_up_to_date(request.last);
            let refuses =
                self.has_planted_bug(Mutant::StrangerRefused) || hears_leader || is_behind;
            if is_binding && !is_voter && refuses {
                self.on_non_voter_with_newer_epoch(now, epoch, out);
                return Ok(false);
            }
        } else if is_binding && !is_voter {
            // Kafka would adopt the epoch. A node outside the quorum could then depose the leader
            // repeatedly, or use up the vote.
            let what = "a vote request of a node that is not a voter";
            self.report_conflict(what, Some(replica.id), out);
            return Ok(false);
        }
        if !self.is_plausible_epoch(epoch) {
            self.report_implausible_epoch(replica.id, out);
            return Err(ErrorCode::INVALID_REQUEST);
        }
        if epoch > self.epoch() {
            let reason = "a voter stands for election in a newer epoch";
            self.become_unattached(now, epoch, None, reason, out);
        }
        if request
            .voter
            .is_some_and(|key| !self.is_addressed_to_self(key))
        {
            // An emptied directory cannot vote, but its own candidacy would depose the winner.
            if self.log.is_other_log_up_to_date(request.last) {
                self.delay_election_for_candidate(now);
            }
            return Err(ErrorCode::INVALID_VOTER_KEY);
        }
        Ok(self.try_grant_vote(now, request, sender_start, stamp))
    }

    /// Returns whether a request addressed to `key` is meant for this replica. A negative id
    /// matches any replica.
    pub(crate) fn is_addressed_to_self(&self, key: ReplicaKey) -> bool {
        let local = self.config.local;
        let is_directory = !key.directory_id.is_defined() || key.directory_id == local.directory_id;
        key.id < 0 || (key.id == local.id && is_directory)
    }

    /// Decides on a vote or pre-vote request of the current epoch. Returns whether it is granted.
    fn try_grant_vote(
        &mut self,
        now: Instant,
        request: &VoteRequest,
        sender_start: u64,
        stamp: Option<&SenderMetadata>,
    ) -> bool {
        let is_up_to_date = self.log.is_other_log_up_to_date(request.last)
            && !self.candidate_lacks_committed_records(request)
            && self.bootstrap_allows_vote(now, request, stamp)
            && !self.is_near_unlisted_quorum(now)
            && self.ms_until_first_election(now) == 0;
        if request.pre_vote {
            return self.try_grant_pre_vote(now, request.replica, is_up_to_date);
        }
        if !matches!(self.state, State::Unattached(_) | State::Prospective(_)) {
            self.on_rival_candidate(request.replica.id);
            return false;
        }
        let ElectionState {
            epoch,
            leader_id,
            voted,
        } = *self.election_state();
        match (voted, leader_id) {
            // The log was compared when the vote was given.
            (Some(voted), _) => {
                voted.matches(request.replica) && self.may_regrant_vote_to_process(sender_start)
            }
            (None, Some(_)) => false,
            (None, None) if is_up_to_date => {
                let voted = ElectionState {
                    epoch,
                    leader_id,
                    voted: Some(request.replica),
                };
                self.record_granted_vote(now, voted, sender_start);
                true
            }
            (None, None) => false,
        }
    }

    /// Returns whether to grant a pre-vote to `replica`, and adjusts the local election timers
    /// accordingly.
    fn try_grant_pre_vote(
        &mut self,
        now: Instant,
        replica: ReplicaKey,
        is_up_to_date: bool,
    ) -> bool {
        if !is_up_to_date {
            // The sender has lost the leader too, so it may now grant a pre-vote that it refused
            // earlier. A sender whose own pre-vote is granted is not asked again, or both might
            // become candidates.
            if let State::Prospective(_) = self.state {
                self.requests.clear_backoff(replica.id);
            }
            self.preempt_lagging_candidate(now);
            return false;
        }
        let granted =
            self.may_grant_pre_vote(now) && !self.favours_other_candidate(now, replica.id);
        if granted {
            self.postpone_early_pre_vote(now);
            self.delay_election_for_candidate(now);
        }
        granted
    }

    /// Returns whether this replica would grant a pre-vote to an up-to-date candidate.
    ///
    /// A leader always refuses. A follower refuses from its first successful Fetch until the leader
    /// resigns, refuses a connection or goes silent (KIP-996). All other roles grant the pre-vote.
    /// Observers follow the same rule, because other logs may list them as voters.
    fn may_grant_pre_vote(&self, now: Instant) -> bool {
        match &self.state {
            State::Leader(_) => false,
            State::Follower(follower) => {
                let is_silent = follower.fetch_deadline <= now
                    && !self.has_planted_bug(Mutant::ObserverWaitsForEver);
                // Postponing an election moves the fetch deadline, although the leader is gone.
                let is_gone = is_silent
                    || follower.has_postponed_election
                    || follower.early_pre_vote.is_leader_presumed_dead;
                !follower.has_fetched || follower.leader_resigned || is_gone
            }
            _ => true,
        }
    }

    /// Records the vote for this epoch. The replica keeps its role, but resets its election timer
    /// and its requests.
    fn record_granted_vote(&mut self, now: Instant, voted: ElectionState, sender_start: u64) {
        self.election.set(voted);
        self.record_vote_recipient(sender_start);
        self.requests.reset();
        let deadline = self.random_election_deadline(now);
        let tally = self.is_voter().then(|| self.new_vote_tally());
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

/// Returns whether the log position in a Vote request is valid. The last record must be from an
/// earlier epoch than the request, or for a pre-vote from the same epoch at most.
fn has_valid_log_position(request: &VoteRequest) -> bool {
    let last = request.last;
    let is_after_log =
        last.epoch < request.epoch || (request.pre_vote && last.epoch == request.epoch);
    last.offset >= Offset(0) && last.epoch >= Epoch(0) && is_after_log
}
