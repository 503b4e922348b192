//! ListPartitionReassignments (api key 46): which partitions move to other replicas (KIP-455).

use crate::TargetError;
use crate::codec::message::message;
use quorate_types::{ErrorCode, NodeId};

message! {
    /// A request to list the reassignments in progress.
    pub struct ListPartitionReassignmentsRequest {
        /// The request timeout in milliseconds.
        timeout_ms: i32 [0 +] [default 60_000];
        /// The topics to describe, or `None` for all.
        topics: Option<Vec<ListedTopic>> [0 +] [nullable 0];
    }

    /// A topic entry in a ListPartitionReassignments request.
    pub struct ListedTopic {
        /// The topic name.
        name: String [0 +];
        /// The requested partition indexes.
        partition_indexes: Vec<i32> [0 +];
    }

    /// The response to a ListPartitionReassignments request.
    pub struct ListPartitionReassignmentsResponse {
        /// The time in milliseconds for which the request was throttled.
        throttle_time_ms: i32 [0 +];
        /// The error code, or `NONE` on success.
        error_code: ErrorCode [0 +];
        /// A human-readable description of the error.
        error_message: Option<String> [0 +] [nullable 0];
        /// Topics with a reassignment.
        topics: Vec<MovingTopic> [0 +];
    }

    /// A topic with a reassignment.
    pub struct MovingTopic {
        /// The topic name.
        name: String [0 +];
        /// The partitions being reassigned.
        partitions: Vec<MovingPartition> [0 +];
    }

    /// A partition with a reassignment.
    pub struct MovingPartition {
        /// The partition index.
        partition_index: i32 [0 +];
        /// The partition's current replicas.
        replicas: Vec<NodeId> [0 +];
        /// The replicas being added.
        adding_replicas: Vec<NodeId> [0 +];
        /// The replicas being removed.
        removing_replicas: Vec<NodeId> [0 +];
        /// The nodes that hold up the reassignment because they cannot become voters yet, with the
        /// reasons. A Quorate extension.
        target_errors: Vec<TargetError> [0 +] [tag 10000] [ignorable];
    }
}
