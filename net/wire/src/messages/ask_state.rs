//! AskState (api key 16002): a request to the leader's state, without a record in the log. Not
//! part of Kafka's protocol.

use crate::codec::message::message;
use bytes::Bytes;
use quorate_raft::{Epoch, ErrorCode};

/// The `node_id` of a program whose node has not started.
#[doc(hidden)]
pub const NO_NODE: i32 = -1;
/// The leader's refusal of a node. Release 0.3 also says it to [`NO_NODE`].
#[doc(hidden)]
pub const UNKNOWN_SENDER: &str =
    "this node does not fetch from the leader, or the leader refuses it";

message! {
    /// A majority confirms the leader before its state gets the request.
    pub struct AskStateRequest {
        /// Only the leader of this epoch serves it.
        epoch: Epoch [0 +];
        /// The sender.
        node_id: i32 [0 +];
        /// The start id of its process, which must fetch from this leader.
        start: i64 [0 +];
        /// The bytes for the state.
        request: Option<Bytes> [0 +] [nullable 0];
    }

    /// The response of the state.
    pub struct AskStateResponse {
        /// NONE, or why the leader has not done all of it.
        error_code: ErrorCode [0 +];
        /// Why, for people.
        error_message: Option<String> [0 +] [nullable 0];
        /// Its bytes.
        response: Option<Bytes> [0 +] [nullable 0];
    }
}
