//! A response to a client, and the connection that it returns to.

use quorate_net::connection_set::{ConnectionSet, Origin};
use quorate_raft::ErrorCode;
use quorate_wire::ApiResponse;

/// Which set of connections a request came in on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Lane {
    /// The controller listener's.
    Controllers,
    /// Clients that the raft loop serves itself.
    Clients,
    /// A client loop's.
    Loop(usize),
}

/// A response on its way to the connection it belongs to.
#[derive(Debug)]
pub struct Answer {
    /// Whose set of connections.
    pub lane: Lane,
    /// Which request.
    pub origin: Origin,
    /// What is said.
    pub reply: Reply,
}

/// What a client hears.
#[derive(Debug)]
pub enum Reply {
    /// This.
    Response(ApiResponse),
    /// Nothing: the request is done, and wants no response (acks=0).
    Silence,
    /// The connection is closed: the only way to tell who wants no response (acks=0) that a batch
    /// was refused, with this error. It looks for the leader then, as it does with Kafka.
    HangUp(ErrorCode),
}

impl Answer {
    /// The response, if there is one.
    #[must_use]
    pub fn response(&self) -> Option<&ApiResponse> {
        match &self.reply {
            Reply::Response(response) => Some(response),
            Reply::Silence | Reply::HangUp(_) => None,
        }
    }

    /// Hands the response to the set it belongs to.
    pub fn give(self, connections: &mut ConnectionSet) {
        self.show(connections);
    }

    /// The same for a caller that uses its memory again.
    #[doc(hidden)]
    pub fn show(&self, connections: &mut ConnectionSet) {
        match &self.reply {
            Reply::Response(response) => connections.respond(self.origin, response),
            Reply::Silence => connections.skip(self.origin),
            Reply::HangUp(_) => connections.hang_up(self.origin),
        }
    }
}
