//! Handles the responses to this replica's requests, and request failures.
//!
//! Every response, including an error, carries the epoch and leader known to its sender. These are
//! processed first (Kafka `KafkaRaftClient.maybeHandleCommonResponse`), and only a response of the
//! current epoch reaches the role's handler.

use crate::config::RequestFailure;
use crate::identity::stamp::SenderMetadata;
use crate::membership::voters::VotersRecord;
use crate::message::{EpochResponse, FetchResponse, LeaderInfo, Response, VoteResponse};
use crate::output::{Outputs, RequestId};
use crate::raft::{Raft, State};
use crate::requests::RequestKind;
use quorate_types::{BatchMeta, ErrorCode, Instant, NodeId};

impl Raft {
    pub(crate) fn dispatch_response(
        &mut self,
        now: Instant,
        from: NodeId,
        id: RequestId,
        response: &Response,
        batches: &[BatchMeta],
        voters: &[VotersRecord],
        stamp: Option<&SenderMetadata>,
        out: &mut Outputs,
    ) {
        let kind = self.requests.complete(from, id);
        let of_session = || {
            self.accept_pipelined_response(from, id)
                .then_some(RequestKind::Fetch)
        };
        let Some(kind) = kind.or_else(of_session) else {
            if let Response::Fetch(late) = response {
                self.on_unused_fetch_response(now, from, late);
            }
            return;
        };
        self.on_voter_reachable(from);
        self.record_if_refused_as_clone(kind, response);
        if !self.verify_responder_identity(now, from, response, stamp, out) {
            self.note_refusal(from);
            self.requests.on_failure(now, from, &mut self.rng);
            return;
        }
        match (kind, response) {
            (RequestKind::Vote, Response::Vote(answer)) => {
                self.on_vote_response(now, from, answer, stamp, out);
            }
            (RequestKind::BeginQuorumEpoch, Response::BeginQuorumEpoch(answer)) => {
                if self.process_epoch_response(now, from, answer, stamp, out) {
                    self.on_begin_epoch_acknowledged(now, from, id);
                } else if answer.error == ErrorCode::REQUEST_TIMED_OUT {
                    self.on_voter_storing_epoch(now, from, answer.leader.epoch);
                }
            }
            (RequestKind::EndQuorumEpoch, Response::EndQuorumEpoch(answer)) => {
                if self.process_epoch_response(now, from, answer, stamp, out) {
                    self.on_end_epoch_acknowledged(from);
                }
            }
            (RequestKind::Fetch, Response::Fetch(answer)) => {
                self.leader_eligibility.is_leader_building_key_index =
                    stamp.is_some_and(|stamp| stamp.is_building_key_index);
                self.on_fetch_response(now, from, answer, batches, voters, stamp, out);
                self.on_response_complete(now);
            }
            (RequestKind::KeepAlive, Response::Fetch(answer)) => {
                if self.apply_response_leader_info(now, from, &answer.leader, stamp, out) {
                    self.on_keep_alive_response(now, from, answer, out);
                }
                self.adapt_fetch_size(now);
            }
            (RequestKind::Probe, Response::Fetch(answer)) => {
                self.on_probe_response(now, from, answer.error, &answer.leader, stamp, out);
            }
            (RequestKind::FetchSnapshot, Response::FetchSnapshot(answer)) => {
                if self.apply_response_leader_info(now, from, &answer.leader, stamp, out) {
                    self.on_snapshot_response(now, from, answer, out);
                }
                self.on_response_complete(now);
            }
            _ => {
                self.requests.on_failure(now, from, &mut self.rng);
                self.report_conflict("a response to another kind of request", Some(from), out);
            }
        }
    }

    /// Ends the measurements that last until a Fetch or FetchSnapshot is answered.
    #[inline]
    fn on_response_complete(&mut self, now: Instant) {
        if let State::Follower(follower) = &mut self.state {
            follower.disk_wait = None;
        }
        self.adapt_fetch_size(now);
    }

    /// Handles a Fetch response whose records are ignored, because it is late or answers a
    /// keep-alive.
    ///
    /// A successful response from the leader still restarts the fetch timer. When
    /// the next Fetch arrives on that connection, the leader extends its lease on the assumption
    /// that the timer was restarted.
    pub(crate) fn on_unused_fetch_response(
        &mut self,
        now: Instant,
        from: NodeId,
        answer: &FetchResponse,
    ) {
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
        let of_session = || {
            self.end_session_on_failed_request(from, id)
                .then_some(RequestKind::Fetch)
        };
        let Some(kind) = kind.or_else(of_session) else {
            return;
        };
        if kind == RequestKind::Probe {
            return self.on_probe_failed(now, from);
        }
        let is_leader = self.leader_id() == Some(from);
        if is_leader {
            // The next connection may reach another process, which uses the epoch a second time.
            self.forget_log_confirmation();
        }
        if is_leader && failure == RequestFailure::Disconnected {
            // Reconnecting is the fastest way to learn whether the leader is alive.
            self.requests.on_disconnected(now, from, &mut self.rng);
            return;
        }
        self.requests.on_failure(now, from, &mut self.rng);
        match failure {
            RequestFailure::Refused => {
                self.on_voter_unreachable(from);
                self.maybe_concede_election(now);
                if is_leader {
                    self.on_leader_presumed_dead(now);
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
        stamp: Option<&SenderMetadata>,
        out: &mut Outputs,
    ) {
        if response.error == ErrorCode::UNSUPPORTED_VERSION {
            self.requests.on_failure(now, from, &mut self.rng);
            self.on_pre_vote_unsupported(now, from, out);
            return;
        }
        if !self.apply_response_leader_info(now, from, &response.leader, stamp, out) {
            return;
        }
        if !response.error.is_none() {
            self.requests.on_failure(now, from, &mut self.rng);
            return;
        }
        let granted = response.granted && self.accept_bootstrap_vote(from, stamp);
        match self.state {
            State::Prospective(_) => self.count_pre_vote(now, from, granted, out),
            State::Candidate(_) => self.count_vote(now, from, granted, out),
            // Every role change discards the outstanding requests.
            _ => unreachable!("a vote without a request"),
        }
    }

    fn process_epoch_response(
        &mut self,
        now: Instant,
        from: NodeId,
        response: &EpochResponse,
        stamp: Option<&SenderMetadata>,
        out: &mut Outputs,
    ) -> bool {
        if !self.apply_response_leader_info(now, from, &response.leader, stamp, out) {
            return false;
        }
        if !response.error.is_none() {
            self.requests.on_failure(now, from, &mut self.rng);
        }
        response.error.is_none()
    }

    fn on_fetch_response(
        &mut self,
        now: Instant,
        from: NodeId,
        response: &FetchResponse,
        batches: &[BatchMeta],
        voters: &[VotersRecord],
        stamp: Option<&SenderMetadata>,
        out: &mut Outputs,
    ) {
        if !self.apply_response_leader_info(now, from, &response.leader, stamp, out) {
            // A leader that refuses this replica's log, name or release hides its epoch.
            let named = &response.leader;
            if (named.epoch, named.leader_id) != (self.epoch(), self.leader_id()) {
                self.note_refusal(from);
            }
            return;
        }
        match self.state {
            State::Follower(_) => {
                self.handle_fetch_response(now, from, response, batches, voters, stamp, out)
            }
            // The search for a leader found none yet.
            _ => self.requests.back_off_briefly(now, from, &mut self.rng),
        }
    }

    /// Applies the epoch and leader from a response. Returns `false` if the response needs no
    /// further handling, because it caused a role change or is stale or invalid.
    pub(crate) fn apply_response_leader_info(
        &mut self,
        now: Instant,
        from: NodeId,
        info: &LeaderInfo,
        stamp: Option<&SenderMetadata>,
        out: &mut Outputs,
    ) -> bool {
        if info.epoch > self.epoch() && self.is_plausible_epoch(info.epoch) {
            self.enter_newer_epoch(now, from, info, out);
            return false;
        }
        if info.epoch != self.epoch() {
            if info.epoch > self.epoch() {
                self.report_implausible_epoch(from, out);
            }
            self.check_peer_epoch_lag(from, info.epoch, stamp, out);
            self.requests.on_failure(now, from, &mut self.rng);
            return false;
        }
        match (info.leader_id.filter(|id| *id >= 0), self.leader_id()) {
            (None, _) => true,
            (Some(leader_id), known) if known.is_some_and(|known| known != leader_id) => {
                self.requests.on_failure(now, from, &mut self.rng);
                self.on_second_leader(now, from, out);
                self.resign_beside_second_leader(now, out);
                false
            }
            (Some(leader_id), None) if leader_id == self.local_id() => {
                let what =
                    "a response names this node as the leader of an epoch that it did not win";
                self.report_forgotten_leadership(what, from, out);
                self.requests.on_failure(now, from, &mut self.rng);
                false
            }
            (Some(_), _) => !self.try_follow_reported_leader(now, info, out),
        }
    }

    /// Reports a response that names this replica as a leader that it has never been. That is no
    /// conflict for an empty node, which may have led before it lost its disk.
    fn report_forgotten_leadership(&mut self, what: &'static str, from: NodeId, out: &mut Outputs) {
        if !self.must_wait_before_bootstrap() {
            self.report_conflict(what, Some(from), out);
        }
    }

    /// Starts following the leader in `info` if this replica has none. Returns whether it did.
    fn try_follow_reported_leader(
        &mut self,
        now: Instant,
        info: &LeaderInfo,
        out: &mut Outputs,
    ) -> bool {
        let is_news = self.leader_id().is_none() || matches!(self.state, State::Unattached(_));
        let Some(leader_id) = info.leader_id.filter(|_| is_news) else {
            return false;
        };
        let endpoint = info.endpoint.clone();
        let Some(endpoint) = self.leader_address(leader_id, endpoint) else {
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
            self.report_forgotten_leadership(
                "a response names this node as the leader of a newer epoch that it does not know",
                from,
                out,
            );
            leader_id = None;
        }
        let endpoint = leader_id.and_then(|id| self.leader_address(id, info.endpoint.clone()));
        let reason = "an answer came from a newer epoch";
        match (leader_id, endpoint) {
            (Some(leader_id), Some(endpoint)) => {
                self.become_follower(now, info.epoch, leader_id, endpoint, reason, out);
            }
            _ => self.become_unattached(now, info.epoch, leader_id, reason, out),
        }
    }
}
