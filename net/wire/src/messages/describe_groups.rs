//! DescribeGroups (api key 15): the state and the members of consumer groups.

use crate::codec::message::message;
use crate::codec::refusal::RequestRejection;
use bytes::Bytes;
use quorate_types::ErrorCode;

message! {
    /// The body of a DescribeGroups request.
    pub struct DescribeGroupsRequest {
        /// The IDs of the groups to describe.
        groups: Vec<String> [0 +];
        /// Whether the response should list the operations that the client may perform.
        include_authorized_operations: bool [3 +];
    }

    /// The response to a DescribeGroups request.
    pub struct DescribeGroupsResponse {
        /// The time in milliseconds for which the request was throttled.
        throttle_time_ms: i32 [1 +] [ignorable];
        /// The description of each requested group.
        groups: Vec<DescribedGroup> [0 +];
    }

    /// The state and members of a consumer group.
    pub struct DescribedGroup {
        /// The error code, or `NONE` on success.
        error_code: ErrorCode [0 +];
        /// A human-readable description of the error.
        error_message: Option<String> [6 +] [nullable 0] [ignorable];
        /// The consumer group ID.
        group_id: String [0 +];
        /// The group state: `Empty`, `PreparingRebalance`, `CompletingRebalance`, `Stable` or
        /// `Dead`.
        group_state: String [0 +];
        /// The group's protocol type, such as `consumer` or `connect`.
        protocol_type: String [0 +];
        /// The name of the group's partition assignment strategy.
        protocol_data: String [0 +];
        /// The members of the group.
        members: Vec<DescribedMember> [0 +];
        /// A bit set of the operations that the client may perform, or `i32::MIN` if not reported.
        authorized_operations: i32 [3 +] [default i32::MIN];
    }

    /// A member of a described consumer group.
    pub struct DescribedMember {
        /// The ID of the group member.
        member_id: String [0 +];
        /// The static membership ID (`group.instance.id`), if any.
        group_instance_id: Option<String> [4 +] [nullable 0] [ignorable];
        /// The member's `client.id`.
        client_id: String [0 +];
        /// The member's IP address.
        client_host: String [0 +];
        /// The member's serialized subscription.
        member_metadata: Option<Bytes> [0 +] [default Some(Bytes::new())];
        /// The member's serialized partition assignment.
        member_assignment: Option<Bytes> [0 +] [default Some(Bytes::new())];
    }
}

impl DescribeGroupsRequest {
    /// Builds a response that rejects the whole request with the given error.
    pub(crate) fn error_response(&self, refusal: &RequestRejection<'_>) -> DescribeGroupsResponse {
        let refused = self.groups.iter().map(|group| DescribedGroup {
            group_id: group.clone(),
            error_code: refusal.error,
            error_message: refusal.error_message(),
            ..Default::default()
        });
        DescribeGroupsResponse {
            groups: refused.collect(),
            ..Default::default()
        }
    }
}
