//! Heartbeat (api key 12): a member stays in its consumer group.

use crate::codec::message::message;
use quorate_raft::ErrorCode;

message! {
    /// The request.
    pub struct HeartbeatRequest {
        /// The group.
        group_id: String [0 +];
        /// The group's generation.
        generation_id: i32 [0 +];
        /// The member.
        member_id: String [0 +];
        /// The member's fixed id; null for none.
        group_instance_id: Option<String> [3 +] [nullable 3];
    }

    /// The response.
    pub struct HeartbeatResponse {
        /// How long the client was held back, in ms.
        throttle_time_ms: i32 [1 +] [ignorable];
        /// NONE, or the reason for the refusal.
        error_code: ErrorCode [0 +];
    }
}
