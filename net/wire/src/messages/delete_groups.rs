//! DeleteGroups (api key 42): removes consumer groups without members, and their offsets.

use crate::codec::message::message;
use crate::codec::refusal::RequestRejection;
use quorate_types::ErrorCode;

message! {
    /// The body of a DeleteGroups request.
    pub struct DeleteGroupsRequest {
        /// The IDs of the groups to delete.
        groups_names: Vec<String> [0 +];
    }

    /// The response to a DeleteGroups request.
    pub struct DeleteGroupsResponse {
        /// The time in milliseconds for which the request was throttled.
        throttle_time_ms: i32 [0 +];
        /// The result for each group in the request.
        results: Vec<DeletedGroup> [0 +];
    }

    /// The result for one group.
    pub struct DeletedGroup {
        /// The consumer group ID.
        group_id: String [0 +];
        /// The error code, or `NONE` on success.
        error_code: ErrorCode [0 +];
    }
}

impl DeleteGroupsRequest {
    /// Builds a response that rejects the whole request with the given error.
    pub(crate) fn error_response(&self, refusal: &RequestRejection<'_>) -> DeleteGroupsResponse {
        let refused = self.groups_names.iter().map(|group| DeletedGroup {
            group_id: group.clone(),
            error_code: refusal.error,
        });
        DeleteGroupsResponse {
            results: refused.collect(),
            ..Default::default()
        }
    }
}
