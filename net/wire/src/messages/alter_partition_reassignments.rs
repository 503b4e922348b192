//! AlterPartitionReassignments (api key 45): starts or cancels the move of a partition to other
//! replicas (KIP-455). For the metadata partition these are the voters.

use crate::TargetError;
use crate::codec::message::message;
use quorate_raft::{ErrorCode, NodeId};

message! {
    /// Asks for other replicas of partitions.
    pub struct AlterPartitionReassignmentsRequest {
        /// How long the client waits, in ms.
        timeout_ms: i32 [0 +] [default 60_000];
        /// Whether the number of replicas may change.
        allow_replication_factor_change: bool [1 +] [default true];
        /// The topics.
        topics: Vec<ReassignedTopic> [0 +];
    }

    /// A topic of the request.
    pub struct ReassignedTopic {
        /// Its name.
        name: String [0 +];
        /// Its partitions.
        partitions: Vec<ReassignedPartition> [0 +];
    }

    /// A partition of the request.
    pub struct ReassignedPartition {
        /// The partition.
        partition_index: i32 [0 +];
        /// The replicas that it is to have; null cancels the reassignment.
        replicas: Option<Vec<NodeId>> [0 +] [nullable 0];
    }

    /// Response to an AlterPartitionReassignments.
    pub struct AlterPartitionReassignmentsResponse {
        /// How long the client was held back, in ms.
        throttle_time_ms: i32 [0 +];
        /// As in the request. Dropped for versions that lack it.
        allow_replication_factor_change: bool [1 +] [default true] [ignorable];
        /// NONE, or what is wrong with the request as a whole.
        error_code: ErrorCode [0 +];
        /// The reason as a text.
        error_message: Option<String> [0 +] [nullable 0];
        /// As in the request.
        responses: Vec<ReassignedTopicResponse> [0 +];
    }

    /// A topic of the response.
    pub struct ReassignedTopicResponse {
        /// Its name.
        name: String [0 +];
        /// As in the request.
        partitions: Vec<ReassignedPartitionResponse> [0 +];
    }

    /// A partition of the response.
    pub struct ReassignedPartitionResponse {
        /// The partition.
        partition_index: i32 [0 +];
        /// NONE, or why nothing has changed.
        error_code: ErrorCode [0 +];
        /// The reason as a text.
        error_message: Option<String> [0 +] [nullable 0];
        /// What is wrong with single targets. Quorate's own.
        target_errors: Vec<TargetError> [0 +] [tag 10000] [ignorable];
    }
}
