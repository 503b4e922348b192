//! What each part of the client service works with in a turn.

use super::broker::Broker;
use crate::now::Now;
use crate::replica::Replica;
use crate::work::response::{Answer, Lane, Reply};
use quorate_net::connection_set::{ConnectionId, Origin};
use quorate_raft::{ErrorCode, Instant, Role};
use quorate_wire::apis::refusals::with_error;
use quorate_wire::{ApiRequest, ApiResponse};

/// The node, and the responses of this turn.
pub(super) struct Context<'a> {
    pub now: Now,
    pub broker: &'a Broker,
    pub replica: &'a mut Replica,
    pub responses: &'a mut Vec<Answer>,
}

impl Context<'_> {
    pub(super) fn respond(&mut self, requester: Requester, response: impl Into<ApiResponse>) {
        self.responses.push(requester.answer(response.into()));
    }

    /// Whether this leader must not serve a request, because its rights were checked too long ago.
    #[inline]
    pub(super) fn is_outdated(&self, requester: Requester) -> bool {
        self.broker.access.is_outdated(requester.origin)
            && self.replica.raft().role() == Role::Leader
    }

    /// The client connects again and repeats its request, which is then checked again.
    pub(super) fn hang_up(&mut self, requester: Requester) {
        let reply = Reply::HangUp(ErrorCode::NOT_LEADER_OR_FOLLOWER);
        self.responses.push(requester.reply(reply));
    }
}

/// A part of the service in which requests wait. `waiting.rs` lists them all.
pub(super) trait Waits {
    /// Drops the requests of closed connections.
    fn forget(&mut self, is_gone: &impl Fn(Requester) -> bool);

    /// When the part has something to do without any input.
    fn deadline(&self) -> Option<Instant> {
        None
    }

    /// Whether the part waits for something that any turn may bring.
    fn needs_each_turn(&self) -> bool {
        false
    }

    /// Refuses the requests that only a leader can serve.
    fn on_leadership_lost(&mut self, _: &Broker, _: &Replica, _: &mut Vec<Answer>) {}
}

/// The sender of a request.
#[derive(Clone, Copy, Debug)]
pub(super) struct Requester {
    pub lane: Lane,
    pub origin: Origin,
}

/// A connection in its lane.
pub(super) type LineId = (Lane, ConnectionId);

impl Requester {
    pub(super) fn line(self) -> LineId {
        (self.lane, self.origin.connection)
    }

    pub(super) fn answer(self, response: ApiResponse) -> Answer {
        self.reply(Reply::Response(response))
    }

    /// The response that refuses all of `request`, which is no Produce.
    pub(super) fn refusal(self, request: &ApiRequest, error: ErrorCode, text: &str) -> ApiResponse {
        with_error(request, self.origin.version, error, text)
            .expect("only a Produce can lack a response")
    }

    pub(super) fn reply(self, reply: Reply) -> Answer {
        Answer {
            lane: self.lane,
            origin: self.origin,
            reply,
        }
    }
}

pub(super) fn positive_ms(ms: i32) -> u64 {
    u64::try_from(ms).unwrap_or(0)
}
