//! Implements `ask_leader`, on both the calling node and the leader.
//!
//! The leader passes a request to its state machine once a majority has confirmed its leadership
//! and the state has reached the high watermark. The caller retries until its deadline, also across
//! leader changes.

use super::context::{Context, Leadership, NOT_LEADER, Outbox, RETRY_MS, Requester};
use crate::error::Error;
use crate::order::Step;
use crate::pending::Promise;
use bytes::Bytes;
use quorate_raft::{ErrorCode, Instant, Offset, Round};
use quorate_wire::ApiKey;
use quorate_wire::ask_state::{AskStateRequest, AskStateResponse, NO_NODE};
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

const RESPONSE_BYTES_MAX: usize = 1024 * 1024;
/// The error code for a request that must not be retried. Nodes of all releases retry after any
/// other code.
const FATAL_ERROR_CODE: ErrorCode = ErrorCode::MESSAGE_TOO_LARGE;
/// Maximum number of `ask_leader` requests that a node has in flight.
const IN_FLIGHT_MAX: usize = 256;
const SERVED_MAX: usize = 4096;

pub(super) struct LocalRequest {
    pub request: Bytes,
    pub deadline: Instant,
    pub caller: Arc<Promise<Vec<u8>>>,
}

struct AcceptedRequest {
    id: u64,
    request: Bytes,
    round: Round,
    /// The high watermark at the time leadership was confirmed for this request.
    end: Option<Offset>,
}

#[derive(Default)]
pub(super) struct Requests {
    unsent: VecDeque<LocalRequest>,
    sent: BTreeMap<u64, LocalRequest>,
    pub retry_at: Option<Instant>,
    /// The `ask_leader` requests that this leader has accepted but not yet passed to its state
    /// machine.
    accepted: VecDeque<AcceptedRequest>,
    /// The remote requesters that are waiting for a response, by request id.
    senders: BTreeMap<u64, Requester>,
}

impl Requests {
    pub(super) fn take_own(&mut self, own: LocalRequest) {
        self.unsent.push_back(own);
    }

    /// Returns whether no local `ask_leader` call is pending.
    pub(super) fn is_empty(&self) -> bool {
        self.unsent.is_empty() && self.sent.is_empty()
    }

    pub(super) fn take(&mut self, cx: &mut Context, to: Requester, request: AskStateRequest) {
        let admitted = match request.node_id {
            NO_NODE => cx.check_leads(request.epoch),
            id => cx.sender(request.epoch, id, request.start).map(drop),
        };
        match admitted {
            Ok(()) if self.accepted.len() < SERVED_MAX => {
                let id = cx.out.next_id();
                self.senders.insert(id, to);
                // Copy the request, so that it does not keep the receive buffer alive.
                self.hold(
                    cx,
                    id,
                    Bytes::copy_from_slice(&request.request.unwrap_or_default()),
                );
            }
            Ok(()) => cx.out.redirect(
                to,
                ApiKey::AskState,
                "the leader's state machine is behind the committed log",
            ),
            Err(text) => cx.out.redirect(to, ApiKey::AskState, text),
        }
    }

    fn hold(&mut self, cx: &mut Context, id: u64, request: Bytes) {
        assert!(
            self.accepted.len() < SERVED_MAX,
            "the caller checks the queue limit"
        );
        let round = cx.replica.begin_round(cx.now).expect("this node leads");
        self.accepted.push_back(AcceptedRequest {
            id,
            request,
            round,
            end: None,
        });
    }

    pub(super) fn send(&mut self, cx: &mut Context, view: Leadership) {
        self.retry_at.take_if(|at| *at <= cx.now.instant);
        let may_send = view.leader.is_some() && self.retry_at.is_none();
        while may_send
            && self.sent.len() < IN_FLIGHT_MAX
            && self.accepted.len() < SERVED_MAX
            && let Some(own) = self.unsent.pop_front()
        {
            let id = cx.out.next_id();
            if view.leads {
                self.hold(cx, id, own.request.clone());
            } else {
                let request = AskStateRequest {
                    epoch: view.epoch,
                    node_id: cx.raft().node_id(),
                    start: cx.setup.start.cast_signed(),
                    request: Some(own.request.clone()),
                };
                cx.send(id, request, own.deadline);
            }
            self.sent.insert(id, own);
        }
    }

    /// Passes waiting `ask_leader` requests to the leader's state machine.
    ///
    /// A request first waits for a majority to confirm this node's leadership. It then waits until
    /// `fed`, the end of the batches queued for the state machine, reaches the high watermark of
    /// that moment.
    pub(super) fn serve(&mut self, cx: &mut Context, fed: Offset) {
        let confirmed = self.accepted.partition_point(|one| one.end.is_some());
        for one in self
            .accepted
            .range_mut(confirmed..)
            .take_while(|one| cx.raft().is_confirmed(one.round))
        {
            one.end = cx.committed_as_leader();
        }
        // Allow twice the usual queue size, so that batches cannot starve requests.
        while cx.backlog() < 2 * crate::order::WINDOW_BYTES
            && let Some(one) = self
                .accepted
                .pop_front_if(|one| one.end.is_some_and(|end| end <= fed))
        {
            cx.out.order(Step::Request(one.id, one.request));
        }
    }

    /// Delivers the result of the local state machine's `on_request` to the requester.
    pub(super) fn on_served(&mut self, cx: &mut Context, id: u64, served: Result<Vec<u8>, String>) {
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
                (response.error_code, response.error_message) = (FATAL_ERROR_CODE, Some(text))
            }
        }
        match self.senders.remove(&id) {
            Some(to) => cx.out.respond(to, response),
            None => self.on_response(cx.now.instant, id, Some(response)),
        }
    }

    pub(super) fn awaits(&self, id: u64) -> bool {
        self.sent.contains_key(&id)
    }

    pub(super) fn on_response(
        &mut self,
        now: Instant,
        id: u64,
        response: Option<AskStateResponse>,
    ) {
        let Some(own) = self.sent.remove(&id) else {
            return;
        };
        match response.map(|response| (response.error_code, response)) {
            Some((ErrorCode::NONE, done)) => own
                .caller
                .finish(Ok(done.response.unwrap_or_default().into())),
            Some((FATAL_ERROR_CODE, failed)) => {
                own.caller.finish(Err(Error::Invalid(
                    failed.error_message.unwrap_or_default(),
                )));
            }
            _ => {
                self.unsent.push_back(own);
                self.retry_at = Some(now.plus_ms(2 * RETRY_MS));
            }
        }
    }

    /// Handles a leader change by redirecting remote requests and requeuing local ones.
    pub(super) fn on_leader_change(&mut self, out: &mut Outbox) {
        self.accepted.clear();
        for to in std::mem::take(&mut self.senders).into_values() {
            out.redirect(to, ApiKey::AskState, NOT_LEADER);
        }
        self.unsent
            .extend(std::mem::take(&mut self.sent).into_values());
    }

    /// Fails the calls that have timed out, and returns the next deadline.
    pub(super) fn expire(&mut self, now: Instant, error: &Error) -> Option<Instant> {
        let stays = |own: &LocalRequest| {
            if own.deadline <= now {
                own.caller.finish(Err(error.clone()));
            }
            own.deadline > now
        };
        self.unsent.retain(stays);
        self.sent.retain(|_, own| stays(own));
        self.unsent
            .iter()
            .chain(self.sent.values())
            .map(|own| own.deadline)
            .min()
    }

    /// Checks the queue limits and order, and that only a leader serves requests.
    pub(super) fn check_invariants(&self, leads: bool) {
        assert!(self.sent.len() <= IN_FLIGHT_MAX && self.accepted.len() <= SERVED_MAX);
        assert!(leads || self.accepted.is_empty() && self.senders.is_empty());
        assert!(
            self.accepted
                .iter()
                .is_sorted_by_key(|one| one.end.is_none()),
            "confirmed requests precede unconfirmed ones"
        );
        assert!(
            self.sent.keys().all(|id| !self.senders.contains_key(id)),
            "a request is either local or remote"
        );
    }
}
