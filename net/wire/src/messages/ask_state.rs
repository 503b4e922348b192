//! AskState (api key 16002): queries the leader's state machine without appending to the log. A
//! Quorate extension.

use crate::codec::message::message;
use bytes::Bytes;
use quorate_types::{Epoch, ErrorCode};

/// The `node_id` sent by an application whose node has not started yet.
pub const NO_NODE_ID: i32 = -1;

message! {
    /// A query for the leader's state machine, served after a majority has confirmed the
    /// leadership.
    pub struct AskStateRequest {
        /// The expected leader epoch. Only that epoch's leader serves the request.
        epoch: Epoch [0 +];
        /// The node ID of the sender.
        node_id: i32 [0 +];
        /// The ID that the sending process generated at startup. The leader accepts the request
        /// only if that same process is replicating from it.
        start: i64 [0 +];
        /// The opaque query to pass to the state machine.
        request: Option<Bytes> [0 +] [nullable 0];
    }

    /// The response to an AskState request.
    pub struct AskStateResponse {
        /// The error code, or `NONE` on success.
        error_code: ErrorCode [0 +];
        /// A human-readable description of the error.
        error_message: Option<String> [0 +] [nullable 0];
        /// The state machine's opaque response.
        response: Option<Bytes> [0 +] [nullable 0];
    }
}
