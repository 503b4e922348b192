//! Responses to clients, and their routing back to the right connection.

use quorate_net::connection_set::{ConnectionSet, Origin};
use quorate_raft::ErrorCode;
use quorate_wire::ApiResponse;

/// The connection set on which a request arrived.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Lane {
    /// Connections to the controller listener.
    Controllers,
    /// Client connections that the raft loop serves itself.
    Clients,
    /// Connections of the client loop with this index.
    Loop(usize),
}

/// A reply to a client, together with its destination.
#[derive(Debug)]
pub struct Answer {
    /// The connection set that received the request.
    pub lane: Lane,
    /// The connection and request being answered.
    pub origin: Origin,
    /// The reply to deliver.
    pub reply: Reply,
}

/// The way in which a client request is completed.
#[derive(Debug)]
pub enum Reply {
    /// Send this response.
    Response(ApiResponse),
    /// Complete the request without a response (`acks=0`).
    Silence,
    /// Close the connection because of this error, which makes the client look for the leader. As
    /// in Kafka, this is the only way to signal a rejected batch with `acks=0`.
    HangUp(ErrorCode),
}

impl Answer {
    /// Returns the response message, if the reply has one.
    #[must_use]
    pub fn response(&self) -> Option<&ApiResponse> {
        match &self.reply {
            Reply::Response(response) => Some(response),
            Reply::Silence | Reply::HangUp(_) => None,
        }
    }

    /// Delivers the reply to its connection.
    pub fn give(self, connections: &mut ConnectionSet) {
        self.deliver_by_ref(connections);
    }

    /// Delivers the reply without consuming it, so that the caller can reuse its buffers.
    pub fn deliver_by_ref(&self, connections: &mut ConnectionSet) {
        match &self.reply {
            Reply::Response(response) => connections.respond(self.origin, response),
            Reply::Silence => connections.skip(self.origin),
            Reply::HangUp(_) => connections.hang_up(self.origin),
        }
    }
}
