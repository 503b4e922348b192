//! ListGroups (api key 16): the consumer groups that a node coordinates.

use crate::codec::message::message;
use quorate_raft::ErrorCode;

message! {
    /// The request.
    pub struct ListGroupsRequest {
        /// Only groups in these states; empty for all.
        states_filter: Vec<String> [4 +];
        /// Only groups of these types; empty for all.
        types_filter: Vec<String> [5 +];
    }

    /// The response.
    pub struct ListGroupsResponse {
        /// How long the client was held back, in ms.
        throttle_time_ms: i32 [1 +] [ignorable];
        /// NONE, or the reason for the refusal.
        error_code: ErrorCode [0 +];
        /// The groups.
        groups: Vec<ListedGroup> [0 +];
    }

    /// One group.
    pub struct ListedGroup {
        /// The group.
        group_id: String [0 +];
        /// `consumer`, or `connect`.
        protocol_type: String [0 +];
        /// `Empty`, `PreparingRebalance`, `CompletingRebalance`, `Stable` or `Dead`.
        group_state: String [4 +] [ignorable];
        /// Always `classic` from Quorate.
        group_type: String [5 +] [ignorable];
    }
}
