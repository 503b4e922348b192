//! LeaveGroup (api key 13): members leave their consumer group.

use crate::codec::message::message;
use quorate_types::ErrorCode;

message! {
    /// The body of a LeaveGroup request.
    pub struct LeaveGroupRequest {
        /// The consumer group ID.
        group_id: String [0 +];
        /// The ID of the group member.
        member_id: String [0 - 2];
        /// The members that are leaving, from version 3.
        members: Vec<LeavingMember> [3 +];
    }

    /// A member that leaves.
    pub struct LeavingMember {
        /// The ID of the group member.
        member_id: String [0 +];
        /// The static membership ID (`group.instance.id`), if any.
        group_instance_id: Option<String> [0 +] [nullable 0];
        /// A human-readable reason for leaving.
        reason: Option<String> [5 +] [nullable 0] [ignorable];
    }

    /// The response to a LeaveGroup request.
    pub struct LeaveGroupResponse {
        /// The time in milliseconds for which the request was throttled.
        throttle_time_ms: i32 [1 +] [ignorable];
        /// The error code, or `NONE` on success.
        error_code: ErrorCode [0 +];
        /// The result for each leaving member.
        members: Vec<LeftMember> [3 +];
    }

    /// The result for one member.
    pub struct LeftMember {
        /// The ID of the group member.
        member_id: String [0 +];
        /// The static membership ID (`group.instance.id`), if any.
        group_instance_id: Option<String> [0 +] [nullable 0];
        /// The error code, or `NONE` on success.
        error_code: ErrorCode [0 +];
    }
}
