//! DeleteGroups (api key 42): removes consumer groups without members, and their offsets.

use crate::codec::message::message;
use crate::codec::refusal::Refusal;
use quorate_raft::ErrorCode;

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

impl DeleteGroupsRequest {
    /// The response that refuses all of it.
    pub(crate) fn refused(&self, refusal: &Refusal<'_>) -> DeleteGroupsResponse {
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
