//! ListPartitionReassignments (api key 46): which partitions move to other replicas (KIP-455).

use crate::TargetError;
use crate::codec::message::message;
use quorate_raft::{ErrorCode, NodeId};

message! {
    /// Asks for the reassignments that run.
    pub struct ListPartitionReassignmentsRequest {
        /// How long the client waits, in ms.
        timeout_ms: i32 [0 +] [default 60_000];
        /// The topics; null for all.
        topics: Option<Vec<ListedTopic>> [0 +] [nullable 0];
    }

    /// A topic of the request.
    pub struct ListedTopic {
        /// Its name.
        name: String [0 +];
        /// Its partitions.
        partition_indexes: Vec<i32> [0 +];
    }

    /// Response to a ListPartitionReassignments.
    pub struct ListPartitionReassignmentsResponse {
        /// How long the client was held back, in ms.
        throttle_time_ms: i32 [0 +];
        /// NONE, or why there is no list.
        error_code: ErrorCode [0 +];
        /// The reason as a text.
        error_message: Option<String> [0 +] [nullable 0];
        /// Topics with a reassignment.
        topics: Vec<MovingTopic> [0 +];
    }

    /// A topic with a reassignment.
    pub struct MovingTopic {
        /// Its name.
        name: String [0 +];
        /// Its partitions that move.
        partitions: Vec<MovingPartition> [0 +];
    }

    /// A partition with a reassignment.
    pub struct MovingPartition {
        /// The partition.
        partition_index: i32 [0 +];
        /// Its replicas now.
        replicas: Vec<NodeId> [0 +];
        /// Those to be added.
        adding_replicas: Vec<NodeId> [0 +];
        /// Those to be removed.
        removing_replicas: Vec<NodeId> [0 +];
        /// The targets that the reassignment waits for. Quorate's own.
        target_errors: Vec<TargetError> [0 +] [tag 10000] [ignorable];
    }
}
