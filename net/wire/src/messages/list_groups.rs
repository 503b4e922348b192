//! ListGroups (api key 16): the consumer groups that a node coordinates.

use crate::codec::message::message;
use quorate_types::ErrorCode;

message! {
    /// The body of a ListGroups request.
    pub struct ListGroupsRequest {
        /// The group states to list, or empty for all.
        states_filter: Vec<String> [4 +];
        /// The group types to list, or empty for all.
        types_filter: Vec<String> [5 +];
    }

    /// The response to a ListGroups request.
    pub struct ListGroupsResponse {
        /// The time in milliseconds for which the request was throttled.
        throttle_time_ms: i32 [1 +] [ignorable];
        /// The error code, or `NONE` on success.
        error_code: ErrorCode [0 +];
        /// The matching consumer groups.
        groups: Vec<ListedGroup> [0 +];
    }

    /// A consumer group in a ListGroups response.
    pub struct ListedGroup {
        /// The consumer group ID.
        group_id: String [0 +];
        /// The group's protocol type, such as `consumer` or `connect`.
        protocol_type: String [0 +];
        /// The group state: `Empty`, `PreparingRebalance`, `CompletingRebalance`, `Stable` or
        /// `Dead`.
        group_state: String [4 +] [ignorable];
        /// The group type, which is always `classic` in Quorate.
        group_type: String [5 +] [ignorable];
    }
}
