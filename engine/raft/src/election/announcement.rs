//! Handles BeginQuorumEpoch and EndQuorumEpoch, with which a leader announces itself or resigns.

use crate::identity::rollback::SECOND_LEADER_MESSAGE;
use crate::identity::stamp::SenderMetadata;
use crate::message::{BeginQuorumEpochRequest, EndQuorumEpochRequest, EpochResponse, Response};
use crate::mutant::Mutant;
use crate::output::{Output, Outputs, RequestToken, Role};
use crate::raft::{Raft, State};
use quorate_types::{Endpoint, Epoch, ErrorCode, Instant, NodeId};

impl Raft {
    /// Handles a BeginQuorumEpoch request (Kafka `KafkaRaftClient.handleBeginQuorumEpochRequest`).
    pub(crate) fn on_begin_quorum_epoch(
        &mut self,
        now: Instant,
        token: RequestToken,
        request: &BeginQuorumEpochRequest,
        stamp: Option<&SenderMetadata>,
        out: &mut Outputs,
    ) {
        let error = self
            .apply_begin_quorum_epoch(now, request, stamp, out)
            .err();
        let is_accepted = matches!(error, None | Some(ErrorCode::REQUEST_TIMED_OUT));
        if is_accepted && self.is_election_write_slow(now) {
            // This error promises nothing, so it need not wait for the disk.
            let response = self.quorum_epoch_response(Some(ErrorCode::REQUEST_TIMED_OUT));
            let response = Response::BeginQuorumEpoch(response);
            return out.push(Output::Respond { token, response });
        }
        let response = Response::BeginQuorumEpoch(self.quorum_epoch_response(error));
        let output = Output::Respond { token, response };
        self.election.respond_when_durable(token, output, out);
    }

    fn apply_begin_quorum_epoch(
        &mut self,
        now: Instant,
        request: &BeginQuorumEpochRequest,
        stamp: Option<&SenderMetadata>,
        out: &mut Outputs,
    ) -> Result<(), ErrorCode> {
        let endpoint = request.endpoint.clone();
        self.accept_leader(now, request.epoch, request.leader_id, endpoint, out)?;
        if let State::Prospective(state) = &self.state
            && !state.leader_resigned
        {
            // The leader is alive after all.
            self.abandon_pre_vote(now, "the leader made itself known again", out);
        }
        // The request shows that the leader is alive, but not that it serves Fetches. So after a
        // failed Fetch, it does not restart the timer.
        if !self.requests.has_failed(request.leader_id) {
            self.on_leader_contact(now);
        }
        // Checked late, because the leader information is valid even if the request was meant for
        // another voter.
        if let Some(key) = request.voter
            && !self.is_addressed_to_self(key)
        {
            self.called_as = Some(key);
            return Err(ErrorCode::INVALID_VOTER_KEY);
        }
        self.on_voter_table_received(&request.holders, stamp);
        if !self.adopt_voter_table(now, &request.holders) {
            // The holders are not durable yet. The leader retries until they are.
            return Err(ErrorCode::REQUEST_TIMED_OUT);
        }
        Ok(())
    }

    /// Handles an EndQuorumEpoch request (Kafka `KafkaRaftClient.handleEndQuorumEpochRequest`).
    pub(crate) fn on_end_quorum_epoch(
        &mut self,
        now: Instant,
        token: RequestToken,
        request: &EndQuorumEpochRequest,
        out: &mut Outputs,
    ) {
        let is_own_epoch = request.epoch == self.epoch();
        if is_own_epoch && request.leader_id == self.local_id() && self.role() == Role::Leader {
            self.on_transfer_request(now, token, request, out);
            return;
        }
        let accepted = if is_own_epoch && request.leader_id == -1 {
            self.on_candidate_withdrew(now);
            Ok(())
        } else {
            self.apply_end_quorum_epoch(now, request, out)
        };
        self.respond_to_end_quorum_epoch(token, accepted.err(), out);
    }

    fn apply_end_quorum_epoch(
        &mut self,
        now: Instant,
        request: &EndQuorumEpochRequest,
        out: &mut Outputs,
    ) -> Result<(), ErrorCode> {
        let endpoint = request.endpoint.clone();
        self.accept_leader(now, request.epoch, request.leader_id, endpoint, out)?;
        self.on_leader_resigned(now, &request.preferred_candidates);
        // A leader that has restarted names no successors.
        if !request.preferred_candidates.is_empty() {
            self.leader_eligibility.on_orderly_resignation();
        }
        if request.has_slow_disk {
            self.lower_leader_priority(now, request.leader_id);
            self.accept_thin_links_if_receiving(now);
        }
        Ok(())
    }

    pub(crate) fn quorum_epoch_response(&self, error: Option<ErrorCode>) -> EpochResponse {
        EpochResponse {
            error: error.unwrap_or(ErrorCode::NONE),
            leader: self.leader_info(),
        }
    }

    /// Validates a node's claim to lead `epoch`, and starts following it if necessary.
    fn accept_leader(
        &mut self,
        now: Instant,
        epoch: Epoch,
        leader_id: NodeId,
        endpoint: Option<Endpoint>,
        out: &mut Outputs,
    ) -> Result<(), ErrorCode> {
        if epoch < self.epoch() {
            return Err(ErrorCode::FENCED_LEADER_EPOCH);
        }
        if !self.is_plausible_epoch(epoch) {
            self.report_implausible_epoch(leader_id, out);
            return Err(ErrorCode::INVALID_REQUEST);
        }
        if leader_id < 0 {
            return Err(ErrorCode::INVALID_REQUEST);
        }
        let known = (epoch == self.epoch())
            .then_some(self.leader_id())
            .flatten();
        if known.is_some_and(|known| known != leader_id) {
            if leader_id == self.local_id() {
                // An operator has sent a transfer to a node that no longer leads.
                self.report_conflict(SECOND_LEADER_MESSAGE, Some(leader_id), out);
            } else {
                self.on_second_leader(now, leader_id, out);
            }
            return Err(ErrorCode::INVALID_REQUEST);
        }
        if let Some(what) = self.leader_rejection_reason(leader_id, known) {
            self.report_conflict(what, Some(leader_id), out);
            return Err(ErrorCode::INVALID_REQUEST);
        }
        if leader_id == self.local_id() {
            return Ok(());
        }
        let is_followed = known.is_some() && !matches!(self.state, State::Unattached(_));
        match self.leader_address(leader_id, endpoint) {
            Some(endpoint) if is_followed => self.update_leader_endpoint(endpoint),
            Some(endpoint) => {
                let reason = "the leader made itself known";
                self.become_follower(now, epoch, leader_id, endpoint, reason, out);
            }
            None if is_followed => {}
            None => return Err(ErrorCode::INVALID_REQUEST),
        }
        Ok(())
    }

    /// Updates the leader's address. If it changed, the non-pipelined Fetches in flight are
    /// discarded.
    pub(crate) fn update_leader_endpoint(&mut self, endpoint: Endpoint) {
        let endpoint = Some(endpoint);
        if self.leader_endpoint != endpoint {
            self.leader_endpoint = endpoint;
            if let State::Follower(follower) = &mut self.state {
                follower.has_reached_leader_address = false;
            }
            self.requests.abandon_fetches();
            if let Some(leader_id) = self.leader_id() {
                self.requests.on_success(leader_id);
            }
        }
    }

    /// Returns the reason why `leader_id` cannot be the leader, if any. `known` is the leader
    /// already known for the epoch.
    fn leader_rejection_reason(
        &self,
        leader_id: NodeId,
        known: Option<NodeId>,
    ) -> Option<&'static str> {
        match known {
            Some(_) => None,
            None if leader_id == self.local_id() => Some("another process uses this node's id"),
            // As with votes, a non-voter must not depose a leader. But an observer may not know the
            // voters, and a dynamic voter set may be stale, so such replicas follow any leader.
            None if self.is_voter()
                && (!self.may_voters_have_changed()
                    || self.has_planted_bug(Mutant::UnknownLeaderRefused))
                && self.voters().get(leader_id).is_none() =>
            {
                Some("the leader is not a voter")
            }
            None => None,
        }
    }
}
