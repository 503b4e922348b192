//! DeleteGroups (api key 42): removes consumer groups without members, and their offsets.

use super::message::{message, whole_messages};
use quorate_raft::ErrorCode;

whole_messages! {
    DeleteGroupsRequest: DeleteGroups 0 - 2;
    DeleteGroupsResponse: DeleteGroups 0 - 2;
}

message! {
    /// The request.
    pub struct DeleteGroupsRequest {
        /// The groups.
        groups_names: Vec<String> [0 +];
    }

    /// The response.
    pub struct DeleteGroupsResponse {
        /// How long the client was held back, in ms.
        throttle_time_ms: i32 [0 +];
        /// One for each entry of the request.
        results: Vec<DeletedGroup> [0 +];
    }

    /// The result for one group.
    pub struct DeletedGroup {
        /// The group.
        group_id: String [0 +];
        /// NONE, or the reason for the refusal.
        error_code: ErrorCode [0 +];
    }
}
