//! FindCoordinator (api key 10): a client asks which node looks after its group or transactions.

use crate::codec::message::message;
use crate::codec::refusal::Refusal;
use quorate_raft::{ErrorCode, NodeId};

/// Key type of a consumer group.
pub const KEY_TYPE_GROUP: i8 = 0;

/// Key type of a transactional producer.
pub const KEY_TYPE_TRANSACTION: i8 = 1;

message! {
    /// Asks for coordinators.
    pub struct FindCoordinatorRequest {
        /// A group id or a transactional id.
        key: String [0 - 3];
        /// [`KEY_TYPE_GROUP`], [`KEY_TYPE_TRANSACTION`], or 2 for share groups.
        key_type: i8 [1 +];
        /// Several keys of one type.
        coordinator_keys: Vec<String> [4 +];
    }

    /// Names the coordinators.
    pub struct FindCoordinatorResponse {
        /// How long the client was held back, in ms.
        throttle_time_ms: i32 [1 +] [ignorable];
        /// NONE, or the reason for no coordinator.
        error_code: ErrorCode [0 - 3];
        /// The error in words.
        error_message: Option<String> [1 - 3] [nullable 1] [default Some(String::new())]
            [ignorable];
        /// The coordinator.
        node_id: NodeId [0 - 3];
        /// Its host.
        host: String [0 - 3];
        /// Its port.
        port: i32 [0 - 3];
        /// One for each of several keys.
        coordinators: Vec<Coordinator> [4 +];
    }

    /// The coordinator of one key.
    pub struct Coordinator {
        /// As in the request.
        key: String [4 +];
        /// The coordinator.
        node_id: NodeId [4 +];
        /// Its host.
        host: String [4 +];
        /// Its port.
        port: i32 [4 +];
        /// NONE, or the reason for no coordinator.
        error_code: ErrorCode [4 +];
        /// The error in words.
        error_message: Option<String> [4 +] [nullable 4] [default Some(String::new())]
            [ignorable];
    }
}

impl FindCoordinatorRequest {
    /// The response that refuses all of it.
    pub(crate) fn refused(&self, refusal: &Refusal<'_>) -> FindCoordinatorResponse {
        // These versions ask for one key, and have the error at the top.
        if refusal.version < 4 {
            return FindCoordinatorResponse {
                error_code: refusal.error,
                node_id: -1,
                port: -1,
                ..Default::default()
            };
        }
        let refused = self.coordinator_keys.iter().map(|key| Coordinator {
            key: key.clone(),
            node_id: -1,
            port: -1,
            error_code: refusal.error,
            ..Default::default()
        });
        FindCoordinatorResponse {
            coordinators: refused.collect(),
            ..Default::default()
        }
    }
}
