//! Responses to this replica's own requests, and requests that got none.
//!
//! Every response, errors included, carries the epoch and leader that its sender knows; that is
//! taken note of first (Kafka `KafkaRaftClient.maybeHandleCommonResponse`), and only a response of
//! this epoch goes on to the state.

use crate::config::RequestFailure;
use crate::error_code::ErrorCode;
use crate::message::{BatchMeta, EpochResponse, FetchResponse, LeaderInfo, Response, VoteResponse};
use crate::output::{Outputs, RequestId};
use crate::raft::{Raft, State};
use crate::requests::RequestKind;
use crate::types::{Instant, NodeId};

impl Raft {
    pub(crate) fn dispatch_response(
        &mut self,
        now: Instant,
        from: NodeId,
        id: RequestId,
        response: &Response,
        batches: &[BatchMeta],
        out: &mut Outputs,
    ) {
        let kind = self.requests.complete(from, id);
        let of_session = || self.is_of_session(from, id).then_some(RequestKind::Fetch);
        let Some(kind) = kind.or_else(of_session) else {
            self.on_late_response(now, from, response);
            return;
        };
        self.on_voter_there(from);
        if !self.is_trusted(now, from, response, out) {
            self.requests.failed(now, from, &mut self.rng);
            return;
        }
        match (kind, response) {
            (RequestKind::Vote, Response::Vote(answer)) => {
                self.on_vote_response(now, from, answer, out);
            }
            (RequestKind::BeginQuorumEpoch, Response::BeginQuorumEpoch(answer)) => {
                if self.is_acknowledged(now, from, answer, out) {
                    self.on_begin_acknowledged(from, id);
                }
            }
            (RequestKind::EndQuorumEpoch, Response::EndQuorumEpoch(answer)) => {
                if self.is_acknowledged(now, from, answer, out) {
                    self.on_end_acknowledged(from);
                }
            }
            (RequestKind::Fetch, Response::Fetch(answer)) => {
                self.on_fetch_response(now, from, answer, batches, out);
            }
            (RequestKind::Probe, Response::Fetch(answer)) => {
                self.on_probe_response(now, from, answer.error, &answer.leader, out);
            }
            (RequestKind::FetchSnapshot, Response::FetchSnapshot(answer)) => {
                if self.is_of_this_epoch(now, from, &answer.leader, out) {
                    self.on_snapshot_response(now, from, answer, out);
                }
            }
            _ => {
                self.requests.failed(now, from, &mut self.rng);
                self.conflict("a response to another kind of request", Some(from), out);
            }
        }
    }

    /// A response that nobody waits for any more changes nothing; but that the leader has responded
    /// a Fetch is a sign of life all the same. The leader counts on that as soon as the next Fetch
    /// comes on the same connection.
    fn on_late_response(&mut self, now: Instant, from: NodeId, response: &Response) {
        let Response::Fetch(answer) = response else {
            return;
        };
        let is_of_leader = answer.leader.epoch == self.epoch()
            && answer.leader.leader_id == Some(from)
            && self.leader_id() == Some(from);
        if answer.error.is_none() && is_of_leader {
            self.on_leader_contact(now);
            if let State::Follower(follower) = &mut self.state {
                follower.has_fetched = true;
            }
        }
    }

    pub(crate) fn dispatch_failure(
        &mut self,
        now: Instant,
        from: NodeId,
        id: RequestId,
        failure: RequestFailure,
        out: &mut Outputs,
    ) {
        let kind = self.requests.complete(from, id);
        let of_session = || self.fails_session(from, id).then_some(RequestKind::Fetch);
        let Some(kind) = kind.or_else(of_session) else {
            return;
        };
        if kind == RequestKind::Probe {
            return self.on_probe_failed(now, from);
        }
        let is_leader = self.leader_id() == Some(from);
        if is_leader && failure == RequestFailure::Disconnected {
            // Whether it is still there is known soonest by trying.
            self.requests.broke(now, from, &mut self.rng);
            return;
        }
        self.requests.failed(now, from, &mut self.rng);
        match failure {
            RequestFailure::Refused => {
                self.on_voter_gone(from);
                self.maybe_lose(now);
                if is_leader {
                    self.on_leader_gone(now);
                }
            }
            RequestFailure::UnsupportedVersion if kind == RequestKind::Vote => {
                self.on_pre_vote_unsupported(now, from, out);
            }
            _ => {}
        }
    }

    fn on_vote_response(
        &mut self,
        now: Instant,
        from: NodeId,
        response: &VoteResponse,
        out: &mut Outputs,
    ) {
        if response.error == ErrorCode::UNSUPPORTED_VERSION {
            self.requests.failed(now, from, &mut self.rng);
            self.on_pre_vote_unsupported(now, from, out);
            return;
        }
        if !self.is_of_this_epoch(now, from, &response.leader, out) {
            return;
        }
        if !response.error.is_none() {
            self.requests.failed(now, from, &mut self.rng);
            return;
        }
        let granted = response.granted && self.takes_founding_vote(from);
        match self.state {
            State::Prospective(_) => self.on_pre_vote(now, from, granted, out),
            State::Candidate(_) => self.count_vote(now, from, granted, out),
            // Every change of state forgets the requests of the one before.
            _ => unreachable!("a vote without a request"),
        }
    }

    fn is_acknowledged(
        &mut self,
        now: Instant,
        from: NodeId,
        response: &EpochResponse,
        out: &mut Outputs,
    ) -> bool {
        if !self.is_of_this_epoch(now, from, &response.leader, out) {
            return false;
        }
        if !response.error.is_none() {
            self.requests.failed(now, from, &mut self.rng);
        }
        response.error.is_none()
    }

    fn on_fetch_response(
        &mut self,
        now: Instant,
        from: NodeId,
        response: &FetchResponse,
        batches: &[BatchMeta],
        out: &mut Outputs,
    ) {
        if !self.is_of_this_epoch(now, from, &response.leader, out) {
            return;
        }
        match self.state {
            State::Follower(_) => self.take_fetch_response(now, from, response, batches, out),
            // The search for a leader found none yet.
            _ => self.requests.knew_nothing(now, from, &mut self.rng),
        }
    }

    /// Takes note of what the sender of a response knows. False: that decided everything, or the
    /// response is of no use.
    pub(crate) fn is_of_this_epoch(
        &mut self,
        now: Instant,
        from: NodeId,
        info: &LeaderInfo,
        out: &mut Outputs,
    ) -> bool {
        if info.epoch > self.epoch() && self.is_in_reach(info.epoch) {
            self.enter_newer_epoch(now, from, info, out);
            return false;
        }
        if info.epoch != self.epoch() {
            if info.epoch > self.epoch() {
                self.refuse_leap(from, out);
            }
            self.review_lag(from, info.epoch, out);
            self.requests.failed(now, from, &mut self.rng);
            return false;
        }
        match (info.leader_id.filter(|id| *id >= 0), self.leader_id()) {
            (None, _) => true,
            (Some(leader_id), known) if known.is_some_and(|known| known != leader_id) => {
                self.useless("a second leader in one epoch", now, from, out)
            }
            (Some(leader_id), None) if leader_id == self.local_id() => self.useless(
                "a response names this node as the leader of an epoch that it did not win",
                now,
                from,
                out,
            ),
            (Some(_), _) => !self.follows_now(now, info, out),
        }
    }

    fn useless(
        &mut self,
        what: &'static str,
        now: Instant,
        from: NodeId,
        out: &mut Outputs,
    ) -> bool {
        self.conflict(what, Some(from), out);
        self.requests.failed(now, from, &mut self.rng);
        false
    }

    /// Follows the leader of this epoch that `info` names, unless that is no news.
    fn follows_now(&mut self, now: Instant, info: &LeaderInfo, out: &mut Outputs) -> bool {
        let is_news = self.leader_id().is_none() || matches!(self.state, State::Unattached(_));
        let Some(leader_id) = info.leader_id.filter(|_| is_news) else {
            return false;
        };
        let endpoint = info.endpoint.clone();
        let Some(endpoint) = self.address_of_leader(leader_id, endpoint) else {
            return false;
        };
        let reason = "an answer named the leader";
        self.become_follower(now, info.epoch, leader_id, endpoint, reason, out);
        true
    }

    fn enter_newer_epoch(
        &mut self,
        now: Instant,
        from: NodeId,
        info: &LeaderInfo,
        out: &mut Outputs,
    ) {
        let mut leader_id = info.leader_id.filter(|id| *id >= 0);
        if leader_id == Some(self.local_id()) {
            // This node has lost its disk, or another one has its id.
            self.conflict(
                "a response names this node as the leader of a newer epoch that it does not know",
                Some(from),
                out,
            );
            leader_id = None;
        }
        let endpoint = leader_id.and_then(|id| self.address_of_leader(id, info.endpoint.clone()));
        let reason = "an answer came from a newer epoch";
        match (leader_id, endpoint) {
            (Some(leader_id), Some(endpoint)) => {
                self.become_follower(now, info.epoch, leader_id, endpoint, reason, out);
            }
            _ => self.become_unattached(now, info.epoch, leader_id, reason, out),
        }
    }
}
