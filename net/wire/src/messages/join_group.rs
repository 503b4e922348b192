//! JoinGroup (api key 11): a consumer wants to share partitions with the members of a group.

use crate::codec::message::message;
use bytes::Bytes;
use quorate_raft::ErrorCode;

message! {
    /// Asks to become a member.
    pub struct JoinGroupRequest {
        /// The group.
        group_id: String [0 +];
        /// A member that is silent for this long is removed, in ms.
        session_timeout_ms: i32 [0 +];
        /// How long members have to join again, in ms; -1 for the session timeout.
        rebalance_timeout_ms: i32 [1 +] [default -1] [ignorable];
        /// The member; empty for a new one.
        member_id: String [0 +];
        /// The member's fixed id; null for none.
        group_instance_id: Option<String> [5 +] [nullable 5];
        /// `consumer`, or `connect`.
        protocol_type: String [0 +];
        /// Ways to assign partitions that the member knows.
        protocols: Vec<JoinGroupProtocol> [0 +];
        /// The reason in words.
        reason: Option<String> [8 +] [nullable 8] [ignorable];
        /// The `client.id` of the header. No version has this field: the listener fills it in.
        client_id: String [32767] [ignorable];
        /// The address of the client, likewise.
        client_host: String [32767] [ignorable];
    }

    /// A way to assign partitions.
    pub struct JoinGroupProtocol {
        /// Its name.
        name: String [0 +];
        /// The member's subscription.
        metadata: Option<Bytes> [0 +] [default Some(Bytes::new())];
    }

    /// Response to a JoinGroup.
    pub struct JoinGroupResponse {
        /// How long the client was held back, in ms.
        throttle_time_ms: i32 [2 +] [ignorable];
        /// NONE, or the reason why the client is no member.
        error_code: ErrorCode [0 +];
        /// The group's generation; -1 with an error.
        generation_id: i32 [0 +] [default -1];
        /// As in the requests of the members.
        protocol_type: Option<String> [7 +] [nullable 7] [ignorable];
        /// The way to assign partitions that all members know.
        protocol_name: Option<String> [0 +] [nullable 7] [default Some(String::new())];
        /// The member that assigns partitions.
        leader: String [0 +];
        /// Whether the leader leaves the assignment as it is.
        skip_assignment: bool [9 +];
        /// The member that asked.
        member_id: String [0 +];
        /// All members, for the leader.
        members: Vec<JoinGroupMember> [0 +];
    }

    /// A member of the group.
    pub struct JoinGroupMember {
        /// The member.
        member_id: String [0 +];
        /// Its fixed id; null for none.
        group_instance_id: Option<String> [5 +] [nullable 5] [ignorable];
        /// Its subscription.
        metadata: Option<Bytes> [0 +] [default Some(Bytes::new())];
    }
}
