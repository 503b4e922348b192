//! Heartbeat (api key 12): a member stays in its consumer group.

use crate::codec::message::message;
use quorate_types::ErrorCode;

message! {
    /// The body of a Heartbeat request.
    pub struct HeartbeatRequest {
        /// The consumer group ID.
        group_id: String [0 +];
        /// The group's generation.
        generation_id: i32 [0 +];
        /// The ID of the group member.
        member_id: String [0 +];
        /// The static membership ID (`group.instance.id`), if any.
        group_instance_id: Option<String> [3 +] [nullable 3];
    }

    /// The response to a Heartbeat request.
    pub struct HeartbeatResponse {
        /// The time in milliseconds for which the request was throttled.
        throttle_time_ms: i32 [1 +] [ignorable];
        /// The error code, or `NONE` on success.
        error_code: ErrorCode [0 +];
    }
}
