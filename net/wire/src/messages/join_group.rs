//! JoinGroup (api key 11): a consumer wants to share partitions with the members of a group.

use crate::codec::message::message;
use bytes::Bytes;
use quorate_types::ErrorCode;

message! {
    /// A request to join a consumer group.
    pub struct JoinGroupRequest {
        /// The consumer group ID.
        group_id: String [0 +];
        /// The time in milliseconds without a heartbeat after which the member is removed.
        session_timeout_ms: i32 [0 +];
        /// The time in milliseconds that members have to rejoin during a rebalance, or -1 to use
        /// the session timeout.
        rebalance_timeout_ms: i32 [1 +] [default -1] [ignorable];
        /// The member ID, or empty for a new member.
        member_id: String [0 +];
        /// The static membership ID (`group.instance.id`), if any.
        group_instance_id: Option<String> [5 +] [nullable 5];
        /// The group's protocol type, such as `consumer` or `connect`.
        protocol_type: String [0 +];
        /// The partition assignment strategies that the member supports.
        protocols: Vec<JoinGroupProtocol> [0 +];
        /// A human-readable reason for joining.
        reason: Option<String> [8 +] [nullable 8] [ignorable];
        /// The `client.id` from the request header. The listener fills it in, and it is never
        /// encoded.
        client_id: String [32767] [ignorable];
        /// The client's address. The listener fills it in, and it is never encoded.
        client_host: String [32767] [ignorable];
    }

    /// A partition assignment strategy that a member supports.
    pub struct JoinGroupProtocol {
        /// The name of the assignment strategy.
        name: String [0 +];
        /// The member's serialized subscription.
        metadata: Option<Bytes> [0 +] [default Some(Bytes::new())];
    }

    /// The response to a JoinGroup request.
    pub struct JoinGroupResponse {
        /// The time in milliseconds for which the request was throttled.
        throttle_time_ms: i32 [2 +] [ignorable];
        /// The error code, or `NONE` on success.
        error_code: ErrorCode [0 +];
        /// The group's generation; -1 with an error.
        generation_id: i32 [0 +] [default -1];
        /// The group's protocol type, such as `consumer` or `connect`.
        protocol_type: Option<String> [7 +] [nullable 7] [ignorable];
        /// The name of the group's partition assignment strategy.
        protocol_name: Option<String> [0 +] [nullable 7] [default Some(String::new())];
        /// The member that assigns partitions.
        leader: String [0 +];
        /// Whether the group leader should skip computing a new assignment.
        skip_assignment: bool [9 +];
        /// The member ID assigned to the client.
        member_id: String [0 +];
        /// All members of the group, sent only to the group leader.
        members: Vec<JoinGroupMember> [0 +];
    }

    /// A member of the group.
    pub struct JoinGroupMember {
        /// The ID of the group member.
        member_id: String [0 +];
        /// The static membership ID (`group.instance.id`), if any.
        group_instance_id: Option<String> [5 +] [nullable 5] [ignorable];
        /// The member's serialized subscription.
        metadata: Option<Bytes> [0 +] [default Some(Bytes::new())];
    }
}
