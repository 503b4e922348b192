//! AlterPartitionReassignments (api key 45): starts or cancels the move of a partition to other
//! replicas (KIP-455). For the metadata partition these are the voters.

use crate::TargetError;
use crate::codec::message::message;
use quorate_types::{ErrorCode, NodeId};

message! {
    /// A request to start or cancel partition reassignments.
    pub struct AlterPartitionReassignmentsRequest {
        /// The request timeout in milliseconds.
        timeout_ms: i32 [0 +] [default 60_000];
        /// Whether the number of replicas may change.
        allow_replication_factor_change: bool [1 +] [default true];
        /// The topics to which the request applies.
        topics: Vec<ReassignedTopic> [0 +];
    }

    /// A topic entry in an AlterPartitionReassignments request.
    pub struct ReassignedTopic {
        /// The topic name.
        name: String [0 +];
        /// The partitions of this topic.
        partitions: Vec<ReassignedPartition> [0 +];
    }

    /// A partition entry in an AlterPartitionReassignments request.
    pub struct ReassignedPartition {
        /// The partition index.
        partition_index: i32 [0 +];
        /// The target replicas, or `None` to cancel the reassignment.
        replicas: Option<Vec<NodeId>> [0 +] [nullable 0];
    }

    /// The response to an AlterPartitionReassignments request.
    pub struct AlterPartitionReassignmentsResponse {
        /// The time in milliseconds for which the request was throttled.
        throttle_time_ms: i32 [0 +];
        /// Whether the request allowed the number of replicas to change.
        allow_replication_factor_change: bool [1 +] [default true] [ignorable];
        /// The top-level error code, or `NONE` on success.
        error_code: ErrorCode [0 +];
        /// A human-readable description of the error.
        error_message: Option<String> [0 +] [nullable 0];
        /// The result for each topic.
        responses: Vec<ReassignedTopicResponse> [0 +];
    }

    /// The result for one topic in an AlterPartitionReassignments response.
    pub struct ReassignedTopicResponse {
        /// The topic name.
        name: String [0 +];
        /// The result for each partition.
        partitions: Vec<ReassignedPartitionResponse> [0 +];
    }

    /// The result for one partition in an AlterPartitionReassignments response.
    pub struct ReassignedPartitionResponse {
        /// The partition index.
        partition_index: i32 [0 +];
        /// The error code, or `NONE` on success.
        error_code: ErrorCode [0 +];
        /// A human-readable description of the error.
        error_message: Option<String> [0 +] [nullable 0];
        /// The reasons why individual nodes in the requested replica set cannot become voters. A
        /// Quorate extension.
        target_errors: Vec<TargetError> [0 +] [tag 10000] [ignorable];
    }
}
