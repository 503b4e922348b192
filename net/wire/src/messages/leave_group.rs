//! LeaveGroup (api key 13): members leave their consumer group.

use crate::codec::message::message;
use quorate_raft::ErrorCode;

message! {
    /// The request.
    pub struct LeaveGroupRequest {
        /// The group.
        group_id: String [0 +];
        /// The member.
        member_id: String [0 - 2];
        /// Several members.
        members: Vec<LeavingMember> [3 +];
    }

    /// A member that leaves.
    pub struct LeavingMember {
        /// The member.
        member_id: String [0 +];
        /// The member's fixed id; null for none.
        group_instance_id: Option<String> [0 +] [nullable 0];
        /// The reason in words.
        reason: Option<String> [5 +] [nullable 0] [ignorable];
    }

    /// The response.
    pub struct LeaveGroupResponse {
        /// How long the client was held back, in ms.
        throttle_time_ms: i32 [1 +] [ignorable];
        /// NONE, or the reason for the refusal.
        error_code: ErrorCode [0 +];
        /// One for each member of the request.
        members: Vec<LeftMember> [3 +];
    }

    /// The result for one member.
    pub struct LeftMember {
        /// The member.
        member_id: String [0 +];
        /// The member's fixed id; null for none.
        group_instance_id: Option<String> [0 +] [nullable 0];
        /// NONE, or the reason for the refusal.
        error_code: ErrorCode [0 +];
    }
}
