//! FindCoordinator (api key 10): locates the coordinator of a consumer group or transaction.

use crate::codec::message::message;
use crate::codec::refusal::RequestRejection;
use quorate_types::{ErrorCode, NodeId};

/// Key type of a consumer group.
pub const KEY_TYPE_GROUP: i8 = 0;

/// Key type of a transactional producer.
pub const KEY_TYPE_TRANSACTION: i8 = 1;

message! {
    /// A request to locate group or transaction coordinators.
    pub struct FindCoordinatorRequest {
        /// A group id or a transactional id.
        key: String [0 - 3];
        /// The key type: [`KEY_TYPE_GROUP`], [`KEY_TYPE_TRANSACTION`], or 2 for share groups.
        key_type: i8 [1 +];
        /// The group or transactional IDs to look up, from version 4.
        coordinator_keys: Vec<String> [4 +];
    }

    /// The response to a FindCoordinator request.
    pub struct FindCoordinatorResponse {
        /// The time in milliseconds for which the request was throttled.
        throttle_time_ms: i32 [1 +] [ignorable];
        /// The error code, or `NONE` on success.
        error_code: ErrorCode [0 - 3];
        /// A human-readable description of the error.
        error_message: Option<String> [1 - 3] [nullable 1] [default Some(String::new())]
            [ignorable];
        /// The node ID of the coordinator.
        node_id: NodeId [0 - 3];
        /// The coordinator's host.
        host: String [0 - 3];
        /// The coordinator's port.
        port: i32 [0 - 3];
        /// The coordinator of each requested key.
        coordinators: Vec<Coordinator> [4 +];
    }

    /// The coordinator of one key.
    pub struct Coordinator {
        /// The group or transactional ID from the request.
        key: String [4 +];
        /// The node ID of the coordinator.
        node_id: NodeId [4 +];
        /// The coordinator's host.
        host: String [4 +];
        /// The coordinator's port.
        port: i32 [4 +];
        /// The error code, or `NONE` on success.
        error_code: ErrorCode [4 +];
        /// A human-readable description of the error.
        error_message: Option<String> [4 +] [nullable 4] [default Some(String::new())]
            [ignorable];
    }
}

impl FindCoordinatorRequest {
    /// Builds a response that rejects the whole request with the given error.
    pub(crate) fn error_response(&self, refusal: &RequestRejection<'_>) -> FindCoordinatorResponse {
        // These versions ask for one key, and have the error at the top.
        if refusal.request_version < 4 {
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
