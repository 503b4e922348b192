//! DescribeGroups (api key 15): the state and the members of consumer groups.

use crate::codec::message::message;
use crate::codec::refusal::Refusal;
use bytes::Bytes;
use quorate_raft::ErrorCode;

message! {
    /// The request.
    pub struct DescribeGroupsRequest {
        /// The groups.
        groups: Vec<String> [0 +];
        /// Whether the client asks for its rights.
        include_authorized_operations: bool [3 +];
    }

    /// The response.
    pub struct DescribeGroupsResponse {
        /// How long the client was held back, in ms.
        throttle_time_ms: i32 [1 +] [ignorable];
        /// The groups.
        groups: Vec<DescribedGroup> [0 +];
    }

    /// One group.
    pub struct DescribedGroup {
        /// NONE, or the reason for the refusal.
        error_code: ErrorCode [0 +];
        /// The reason as a text.
        error_message: Option<String> [6 +] [nullable 0] [ignorable];
        /// The group.
        group_id: String [0 +];
        /// `Empty`, `PreparingRebalance`, `CompletingRebalance`, `Stable` or `Dead`.
        group_state: String [0 +];
        /// `consumer`, or `connect`.
        protocol_type: String [0 +];
        /// The way to assign partitions.
        protocol_data: String [0 +];
        /// Its members.
        members: Vec<DescribedMember> [0 +];
        /// The client's rights as bits; the default if they are not reported.
        authorized_operations: i32 [3 +] [default i32::MIN];
    }

    /// One member.
    pub struct DescribedMember {
        /// The member.
        member_id: String [0 +];
        /// The member's fixed id; null for none.
        group_instance_id: Option<String> [4 +] [nullable 0] [ignorable];
        /// Its `client.id`.
        client_id: String [0 +];
        /// Its address.
        client_host: String [0 +];
        /// Its subscription.
        member_metadata: Option<Bytes> [0 +] [default Some(Bytes::new())];
        /// Its partitions.
        member_assignment: Option<Bytes> [0 +] [default Some(Bytes::new())];
    }
}

impl DescribeGroupsRequest {
    /// The response that refuses all of it.
    pub(crate) fn refused(&self, refusal: &Refusal<'_>) -> DescribeGroupsResponse {
        let refused = self.groups.iter().map(|group| DescribedGroup {
            group_id: group.clone(),
            error_code: refusal.error,
            error_message: refusal.message(),
            ..Default::default()
        });
        DescribeGroupsResponse {
            groups: refused.collect(),
            ..Default::default()
        }
    }
}
