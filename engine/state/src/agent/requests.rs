//! Implements `ask_leader`, on both the calling node and the leader.
//!
//! The leader passes a request to its state machine once a majority has confirmed its leadership
//! and the state has reached the high watermark. The caller retries until its deadline, also across
//! leader changes.

use super::context::{Context, Leadership, NOT_LEADER_MESSAGE, Outbox, RETRY_DELAY_MS, Requester};
use crate::error::Error;
use crate::order::ApplierTaskKind;
use crate::pending::Promise;
use bytes::Bytes;
use quorate_raft::{ConfirmationRound, ErrorCode, Instant, Offset};
use quorate_wire::ApiKey;
use quorate_wire::ask_state::{AskStateRequest, AskStateResponse, NO_NODE_ID};
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

const RESPONSE_BYTES_MAX: usize = 1024 * 1024;
/// The error code for a request that must not be retried. Nodes of all releases retry after any
/// other code.
const NON_RETRIABLE_ERROR_CODE: ErrorCode = ErrorCode::MESSAGE_TOO_LARGE;
/// Maximum number of `ask_leader` requests that a node has in flight.
const IN_FLIGHT_MAX: usize = 256;
const ACCEPTED_REQUESTS_MAX: usize = 4096;

pub(super) struct LocalRequest {
    pub request: Bytes,
    pub deadline: Instant,
    pub result_promise: Arc<Promise<Vec<u8>>>,
}

struct AcceptedRequest {
    id: u64,
    request: Bytes,
    confirmation_round: ConfirmationRound,
    /// The high watermark at the time leadership was confirmed for this request.
    read_index: Option<Offset>,
}

#[derive(Default)]
pub(super) struct AskLeaderRequests {
    unsent_requests: VecDeque<LocalRequest>,
    in_flight_requests: BTreeMap<u64, LocalRequest>,
    pub retry_at: Option<Instant>,
    /// The `ask_leader` requests that this leader has accepted but not yet passed to its state
    /// machine.
    accepted_requests: VecDeque<AcceptedRequest>,
    /// The remote requesters that are waiting for a response, by request id.
    remote_requesters: BTreeMap<u64, Requester>,
}

impl AskLeaderRequests {
    pub(super) fn enqueue_local_request(&mut self, own: LocalRequest) {
        self.unsent_requests.push_back(own);
    }

    /// Returns whether no local `ask_leader` call is pending.
    pub(super) fn is_empty(&self) -> bool {
        self.unsent_requests.is_empty() && self.in_flight_requests.is_empty()
    }

    pub(super) fn accept_remote_request(
        &mut self,
        cx: &mut Context,
        to: Requester,
        request: AskStateRequest,
    ) {
        let admitted = match request.node_id {
            NO_NODE_ID => cx.check_is_leader(request.epoch),
            id => cx
                .identify_sender(request.epoch, id, request.start)
                .map(drop),
        };
        match admitted {
            Ok(()) if self.accepted_requests.len() < ACCEPTED_REQUESTS_MAX => {
                let id = cx.outbox.next_request_id();
                self.remote_requesters.insert(id, to);
                // Copy the request, so that it does not keep the receive buffer alive.
                self.await_leadership_confirmation(
                    cx,
                    id,
                    Bytes::copy_from_slice(&request.request.unwrap_or_default()),
                );
            }
            Ok(()) => cx.outbox.respond_not_leader(
                to,
                ApiKey::AskState,
                "the leader's state machine is behind the committed log",
            ),
            Err(text) => cx.outbox.respond_not_leader(to, ApiKey::AskState, text),
        }
    }

    fn await_leadership_confirmation(&mut self, cx: &mut Context, id: u64, request: Bytes) {
        assert!(
            self.accepted_requests.len() < ACCEPTED_REQUESTS_MAX,
            "the caller checks the queue limit"
        );
        let confirmation_round = cx
            .replica
            .begin_confirmation_round(cx.now)
            .expect("this node leads");
        self.accepted_requests.push_back(AcceptedRequest {
            id,
            request,
            confirmation_round,
            read_index: None,
        });
    }

    pub(super) fn send_to_leader(&mut self, cx: &mut Context, view: Leadership) {
        self.retry_at.take_if(|at| *at <= cx.now.instant);
        let may_send = view.leader.is_some() && self.retry_at.is_none();
        while may_send
            && self.in_flight_requests.len() < IN_FLIGHT_MAX
            && self.accepted_requests.len() < ACCEPTED_REQUESTS_MAX
            && let Some(own) = self.unsent_requests.pop_front()
        {
            let id = cx.outbox.next_request_id();
            if view.is_leader {
                self.await_leadership_confirmation(cx, id, own.request.clone());
            } else {
                let request = AskStateRequest {
                    epoch: view.epoch,
                    node_id: cx.raft().node_id(),
                    start: cx.config.incarnation_id.cast_signed(),
                    request: Some(own.request.clone()),
                };
                cx.send_to_leader(id, request, own.deadline);
            }
            self.in_flight_requests.insert(id, own);
        }
    }

    /// Passes waiting `ask_leader` requests to the leader's state machine.
    ///
    /// A request first waits for a majority to confirm this node's leadership. It then waits until
    /// `fed`, the end of the batches queued for the state machine, reaches the high watermark of
    /// that moment.
    pub(super) fn dispatch_to_state_machine(&mut self, cx: &mut Context, fed: Offset) {
        let confirmed = self
            .accepted_requests
            .partition_point(|one| one.read_index.is_some());
        for one in self
            .accepted_requests
            .range_mut(confirmed..)
            .take_while(|one| cx.raft().is_leadership_confirmed(one.confirmation_round))
        {
            one.read_index = cx.high_watermark_if_leader();
        }
        // Allow twice the usual queue size, so that batches cannot starve requests.
        while cx.apply_backlog_bytes() < 2 * crate::order::APPLY_QUEUE_BYTES_MAX
            && let Some(one) = self
                .accepted_requests
                .pop_front_if(|one| one.read_index.is_some_and(|end| end <= fed))
        {
            cx.outbox
                .queue_applier_task(ApplierTaskKind::Request(one.id, one.request));
        }
    }

    /// Delivers the result of the local state machine's `on_request` to the requester.
    pub(super) fn on_state_machine_response(
        &mut self,
        cx: &mut Context,
        id: u64,
        served: Result<Vec<u8>, String>,
    ) {
        let served = served.and_then(|bytes| match bytes.len() {
            ..=RESPONSE_BYTES_MAX => Ok(bytes),
            count => Err(format!(
                "on_request has returned {count} bytes, and the limit is {RESPONSE_BYTES_MAX}"
            )),
        });
        let mut response = AskStateResponse::default();
        match served {
            Ok(bytes) => response.response = Some(bytes.into()),
            Err(text) => {
                (response.error_code, response.error_message) =
                    (NON_RETRIABLE_ERROR_CODE, Some(text))
            }
        }
        match self.remote_requesters.remove(&id) {
            Some(to) => cx.outbox.respond(to, response),
            None => self.on_response(cx.now.instant, id, Some(response)),
        }
    }

    pub(super) fn awaits_response(&self, id: u64) -> bool {
        self.in_flight_requests.contains_key(&id)
    }

    pub(super) fn on_response(
        &mut self,
        now: Instant,
        id: u64,
        response: Option<AskStateResponse>,
    ) {
        let Some(own) = self.in_flight_requests.remove(&id) else {
            return;
        };
        match response.map(|response| (response.error_code, response)) {
            Some((ErrorCode::NONE, done)) => own
                .result_promise
                .finish(Ok(done.response.unwrap_or_default().into())),
            Some((NON_RETRIABLE_ERROR_CODE, failed)) => {
                own.result_promise.finish(Err(Error::Invalid(
                    failed.error_message.unwrap_or_default(),
                )));
            }
            _ => {
                self.unsent_requests.push_back(own);
                self.retry_at = Some(now.plus_ms(2 * RETRY_DELAY_MS));
            }
        }
    }

    /// Handles a leader change by redirecting remote requests and requeuing local ones.
    pub(super) fn on_leader_change(&mut self, out: &mut Outbox) {
        self.accepted_requests.clear();
        for to in std::mem::take(&mut self.remote_requesters).into_values() {
            out.respond_not_leader(to, ApiKey::AskState, NOT_LEADER_MESSAGE);
        }
        self.unsent_requests
            .extend(std::mem::take(&mut self.in_flight_requests).into_values());
    }

    /// Fails the calls that have timed out, and returns the next deadline.
    pub(super) fn fail_timed_out_requests(
        &mut self,
        now: Instant,
        error: &Error,
    ) -> Option<Instant> {
        let stays = |own: &LocalRequest| {
            if own.deadline <= now {
                own.result_promise.finish(Err(error.clone()));
            }
            own.deadline > now
        };
        self.unsent_requests.retain(stays);
        self.in_flight_requests.retain(|_, own| stays(own));
        self.unsent_requests
            .iter()
            .chain(self.in_flight_requests.values())
            .map(|own| own.deadline)
            .min()
    }

    /// Checks the queue limits and order, and that only a leader serves requests.
    pub(super) fn check_invariants(&self, leads: bool) {
        assert!(
            self.in_flight_requests.len() <= IN_FLIGHT_MAX
                && self.accepted_requests.len() <= ACCEPTED_REQUESTS_MAX
        );
        assert!(leads || self.accepted_requests.is_empty() && self.remote_requesters.is_empty());
        assert!(
            self.accepted_requests
                .iter()
                .is_sorted_by_key(|one| one.read_index.is_none()),
            "confirmed requests precede unconfirmed ones"
        );
        assert!(
            self.in_flight_requests
                .keys()
                .all(|id| !self.remote_requesters.contains_key(id)),
            "a request is either local or remote"
        );
    }
}
