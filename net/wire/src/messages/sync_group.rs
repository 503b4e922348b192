//! SyncGroup (api key 14): one member hands in the assignment, and each member receives its part.

use crate::codec::message::message;
use bytes::Bytes;
use quorate_raft::ErrorCode;

message! {
    /// The request.
    pub struct SyncGroupRequest {
        /// The group.
        group_id: String [0 +];
        /// The group's generation.
        generation_id: i32 [0 +];
        /// The member.
        member_id: String [0 +];
        /// The member's fixed id; null for none.
        group_instance_id: Option<String> [3 +] [nullable 0];
        /// `consumer`, or `connect`.
        protocol_type: Option<String> [5 +] [nullable 0] [ignorable];
        /// The way to assign partitions.
        protocol_name: Option<String> [5 +] [nullable 0] [ignorable];
        /// Only the member that assigns fills this in.
        assignments: Vec<MemberAssignment> [0 +];
    }

    /// The part of one member.
    pub struct MemberAssignment {
        /// The member.
        member_id: String [0 +];
        /// Its partitions, in the format of the clients.
        assignment: Option<Bytes> [0 +] [default Some(Bytes::new())];
    }

    /// The response.
    pub struct SyncGroupResponse {
        /// How long the client was held back, in ms.
        throttle_time_ms: i32 [1 +] [ignorable];
        /// NONE, or the reason for the refusal.
        error_code: ErrorCode [0 +];
        /// `consumer`, or `connect`.
        protocol_type: Option<String> [5 +] [nullable 0] [ignorable];
        /// The way to assign partitions.
        protocol_name: Option<String> [5 +] [nullable 0] [ignorable];
        /// The member's partitions, in the format of the clients.
        assignment: Option<Bytes> [0 +] [default Some(Bytes::new())];
    }
}
