//! BeginQuorumEpoch and EndQuorumEpoch requests: a leader makes itself known, or resigns.

use crate::error_code::ErrorCode;
use crate::message::{BeginQuorumEpochRequest, EndQuorumEpochRequest, EpochResponse, Response};
use crate::mutant::Mutant;
use crate::output::{Output, Outputs, RequestToken, Role};
use crate::raft::{Raft, State};
use crate::types::{Endpoint, Epoch, Instant, NodeId};

impl Raft {
    /// A BeginQuorumEpoch request came in (Kafka `KafkaRaftClient.handleBeginQuorumEpochRequest`).
    pub(crate) fn on_begin(
        &mut self,
        now: Instant,
        token: RequestToken,
        request: &BeginQuorumEpochRequest,
        out: &mut Outputs,
    ) {
        let error = self.take_begin(now, request, out).err();
        let response = Response::BeginQuorumEpoch(self.epoch_response(error));
        let output = Output::Respond { token, response };
        self.election.answer(token, output, out);
    }

    fn take_begin(
        &mut self,
        now: Instant,
        request: &BeginQuorumEpochRequest,
        out: &mut Outputs,
    ) -> Result<(), ErrorCode> {
        let endpoint = request.endpoint.clone();
        self.accept_leader(now, request.epoch, request.leader_id, endpoint, out)?;
        if let State::Prospective(state) = &self.state
            && !state.leader_resigned
        {
            // The leader is alive after all.
            self.leave_prospective(now, "the leader made itself known again", out);
        }
        // It says that the leader is there, not that it serves. Where a Fetch has failed, only one
        // that succeeds counts.
        if !self.requests.has_failed(request.leader_id) {
            self.on_leader_contact(now);
        }
        // Only now: the leadership is true whoever the message was for.
        if request.voter.is_some_and(|key| !self.is_meant(key)) {
            return Err(ErrorCode::INVALID_VOTER_KEY);
        }
        self.on_holders_named(&request.holders);
        if !self.learn_holders(now, &request.holders) {
            // The leader asks again, and may rely on it then.
            return Err(ErrorCode::REQUEST_TIMED_OUT);
        }
        Ok(())
    }

    /// An EndQuorumEpoch request came in (Kafka `KafkaRaftClient.handleEndQuorumEpochRequest`).
    pub(crate) fn on_end(
        &mut self,
        now: Instant,
        token: RequestToken,
        request: &EndQuorumEpochRequest,
        out: &mut Outputs,
    ) {
        let is_own_epoch = request.epoch == self.epoch();
        if is_own_epoch && request.leader_id == self.local_id() && self.role() == Role::Leader {
            self.on_order_to_end(now, token, request, out);
            return;
        }
        let accepted = if is_own_epoch && request.leader_id == -1 {
            self.on_candidate_withdrew(now);
            Ok(())
        } else {
            self.take_end(now, request, out)
        };
        self.respond_to_end(token, accepted.err(), out);
    }

    fn take_end(
        &mut self,
        now: Instant,
        request: &EndQuorumEpochRequest,
        out: &mut Outputs,
    ) -> Result<(), ErrorCode> {
        let endpoint = request.endpoint.clone();
        self.accept_leader(now, request.epoch, request.leader_id, endpoint, out)?;
        self.on_leader_resigned(now, &request.preferred_candidates);
        if request.has_slow_disk {
            self.demote(now, request.leader_id);
        }
        Ok(())
    }

    pub(crate) fn epoch_response(&self, error: Option<ErrorCode>) -> EpochResponse {
        EpochResponse {
            error: error.unwrap_or(ErrorCode::NONE),
            leader: self.leader_info(),
        }
    }

    /// Takes note of a leader that speaks for itself, and follows it if that is news.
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
        if !self.is_in_reach(epoch) {
            self.refuse_leap(leader_id, out);
            return Err(ErrorCode::INVALID_REQUEST);
        }
        if leader_id < 0 {
            return Err(ErrorCode::INVALID_REQUEST);
        }
        let known = (epoch == self.epoch())
            .then_some(self.leader_id())
            .flatten();
        if let Some(what) = self.why_not_leader(leader_id, known) {
            self.conflict(what, Some(leader_id), out);
            return Err(ErrorCode::INVALID_REQUEST);
        }
        if leader_id == self.local_id() {
            return Ok(());
        }
        let is_followed = known.is_some() && !matches!(self.state, State::Unattached(_));
        match self.address_of_leader(leader_id, endpoint) {
            Some(endpoint) if is_followed => self.on_leader_endpoint(endpoint),
            Some(endpoint) => {
                let reason = "the leader made itself known";
                self.become_follower(now, epoch, leader_id, endpoint, reason, out);
            }
            None if is_followed => {}
            None => return Err(ErrorCode::INVALID_REQUEST),
        }
        Ok(())
    }

    /// The leader may have moved. What becomes of a Fetch to its old address says nothing then.
    pub(crate) fn on_leader_endpoint(&mut self, endpoint: Endpoint) {
        let endpoint = Some(endpoint);
        if self.leader_endpoint != endpoint {
            self.leader_endpoint = endpoint;
            self.requests.forget_fetches();
            if let Some(leader_id) = self.leader_id() {
                self.requests.succeeded(leader_id);
            }
        }
    }

    /// What contradicts that `leader_id` leads, `known` being the leader of that epoch.
    fn why_not_leader(&self, leader_id: NodeId, known: Option<NodeId>) -> Option<&'static str> {
        match known {
            Some(known) if known == leader_id => None,
            Some(_) => Some("a second leader in one epoch"),
            None if leader_id == self.local_id() => Some("another process uses this node's id"),
            // As for votes: a stranger must not depose anybody. An observer may not know the
            // voters, it follows whoever leads. So does a replica whose voters can change.
            None if self.is_voter()
                && (!self.may_voters_have_changed()
                    || self.is_mutant(Mutant::UnknownLeaderRefused))
                && self.voters().get(leader_id).is_none() =>
            {
                Some("the leader is not a voter")
            }
            None => None,
        }
    }
}
