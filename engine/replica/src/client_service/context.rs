//! Types shared by all request handlers of the client service.

use super::broker::Broker;
use crate::now::Now;
use crate::replica::Replica;
use crate::work::response::{Answer, Lane, Reply};
use quorate_net::connection_set::{ConnectionId, Origin};
use quorate_raft::{ErrorCode, Instant, Role};
use quorate_wire::apis::refusals::with_error;
use quorate_wire::{ApiRequest, ApiResponse};

/// The node state and response buffer that a request handler works with.
pub(super) struct Context<'a> {
    pub now: Now,
    pub broker: &'a Broker,
    pub replica: &'a mut Replica,
    pub responses: &'a mut Vec<Answer>,
}

impl Context<'_> {
    pub(super) fn respond(&mut self, requester: Requester, response: impl Into<ApiResponse>) {
        self.responses
            .push(requester.to_client_response(response.into()));
    }

    /// Returns whether this node is the leader and the request was authorized against outdated ACL
    /// rules.
    #[inline]
    pub(super) fn is_authorization_stale(&self, requester: Requester) -> bool {
        self.broker
            .access_table_publisher
            .is_authorization_stale(requester.origin)
            && self.replica.raft().role() == Role::Leader
    }

    /// Closes the connection, so that the client resends its request and it is authorized again.
    pub(super) fn close_connection(&mut self, requester: Requester) {
        let reply = Reply::HangUp(ErrorCode::NOT_LEADER_OR_FOLLOWER);
        self.responses.push(requester.to_client_reply(reply));
    }
}

/// A component of the client service that holds pending requests. `waiting.rs` lists them all.
pub(super) trait PendingRequests {
    /// Drops the requests of closed connections.
    fn forget(&mut self, is_gone: &impl Fn(Requester) -> bool);

    /// Returns the component's next timer deadline.
    fn deadline(&self) -> Option<Instant> {
        None
    }

    /// Returns whether the component must be polled in every loop iteration.
    fn needs_polling(&self) -> bool {
        false
    }

    /// Refuses the requests that only a leader can serve.
    fn on_leadership_lost(&mut self, _: &Broker, _: &Replica, _: &mut Vec<Answer>) {}
}

/// The sender of a request.
#[derive(Clone, Copy, Debug)]
pub(super) struct Requester {
    pub connection_set: Lane,
    pub origin: Origin,
}

/// A node-wide connection identifier: the connection set, and the id within that set.
pub(super) type ConnectionKey = (Lane, ConnectionId);

impl Requester {
    pub(super) fn connection(self) -> ConnectionKey {
        (self.connection_set, self.origin.connection)
    }

    pub(super) fn to_client_response(self, response: ApiResponse) -> Answer {
        self.to_client_reply(Reply::Response(response))
    }

    /// Builds a response that fails the whole request. `request` must not be a Produce request.
    pub(super) fn error_response(
        self,
        request: &ApiRequest,
        error: ErrorCode,
        text: &str,
    ) -> ApiResponse {
        with_error(request, self.origin.version, error, text)
            .expect("only a Produce can lack a response")
    }

    pub(super) fn to_client_reply(self, reply: Reply) -> Answer {
        Answer {
            lane: self.connection_set,
            origin: self.origin,
            reply,
        }
    }
}

pub(super) fn non_negative_ms(ms: i32) -> u64 {
    u64::try_from(ms).unwrap_or(0)
}
