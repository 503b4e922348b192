//! SyncGroup (api key 14): distributes the group leader's partition assignment to the members.

use crate::codec::message::message;
use bytes::Bytes;
use quorate_types::ErrorCode;

message! {
    /// The body of a SyncGroup request.
    pub struct SyncGroupRequest {
        /// The consumer group ID.
        group_id: String [0 +];
        /// The group's generation.
        generation_id: i32 [0 +];
        /// The ID of the group member.
        member_id: String [0 +];
        /// The static membership ID (`group.instance.id`), if any.
        group_instance_id: Option<String> [3 +] [nullable 0];
        /// The group's protocol type, such as `consumer` or `connect`.
        protocol_type: Option<String> [5 +] [nullable 0] [ignorable];
        /// The name of the group's partition assignment strategy.
        protocol_name: Option<String> [5 +] [nullable 0] [ignorable];
        /// The assignment of each member, sent only by the group leader.
        assignments: Vec<MemberAssignment> [0 +];
    }

    /// The partitions assigned to one member.
    pub struct MemberAssignment {
        /// The ID of the group member.
        member_id: String [0 +];
        /// The member's serialized partition assignment.
        assignment: Option<Bytes> [0 +] [default Some(Bytes::new())];
    }

    /// The response to a SyncGroup request.
    pub struct SyncGroupResponse {
        /// The time in milliseconds for which the request was throttled.
        throttle_time_ms: i32 [1 +] [ignorable];
        /// The error code, or `NONE` on success.
        error_code: ErrorCode [0 +];
        /// The group's protocol type, such as `consumer` or `connect`.
        protocol_type: Option<String> [5 +] [nullable 0] [ignorable];
        /// The name of the group's partition assignment strategy.
        protocol_name: Option<String> [5 +] [nullable 0] [ignorable];
        /// The member's serialized partition assignment.
        assignment: Option<Bytes> [0 +] [default Some(Bytes::new())];
    }
}
