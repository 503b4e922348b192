//! DescribeQuorum (api key 55): reports the replication progress of voters and observers (KIP-595).
//!
//! These structs gain fields with the protocol, so end their patterns and literals with `..`.

use crate::codec::message::message;
use quorate_types::{DirectoryId, Epoch, ErrorCode, NodeId, Offset};

message! {
    /// Asks the leader for the state of the quorum.
    pub struct DescribeQuorumRequest {
        /// The quorum's topic.
        topics: Vec<DescribeQuorumTopic> [0 +];
    }

    /// A topic entry in a DescribeQuorum request.
    pub struct DescribeQuorumTopic {
        /// The topic name.
        topic_name: String [0 +];
        /// The partitions of this topic.
        partitions: Vec<DescribeQuorumPartition> [0 +];
    }

    /// A partition entry in a DescribeQuorum request.
    pub struct DescribeQuorumPartition {
        /// The partition index.
        partition_index: i32 [0 +];
    }

    /// The response to a DescribeQuorum request.
    pub struct DescribeQuorumResponse {
        /// The top-level error code, or `NONE` on success.
        error_code: ErrorCode [0 +];
        /// A human-readable description of the error.
        error_message: Option<String> [2 +] [nullable 2] [ignorable];
        /// The result for each topic.
        topics: Vec<DescribeQuorumTopicResponse> [0 +];
        /// The voters and their listeners. Dropped for versions that lack it.
        nodes: Vec<DescribeQuorumNode> [2 +] [ignorable];
    }

    /// The result for one topic in a DescribeQuorum response.
    pub struct DescribeQuorumTopicResponse {
        /// The topic name.
        topic_name: String [0 +];
        /// The result for each partition.
        partitions: Vec<DescribeQuorumPartitionResponse> [0 +];
    }

    /// The quorum of a partition.
    pub struct DescribeQuorumPartitionResponse {
        /// The partition index.
        partition_index: i32 [0 +];
        /// The error code, such as `NONE`, `UNKNOWN_TOPIC_OR_PARTITION` or
        /// `NOT_LEADER_OR_FOLLOWER`.
        error_code: ErrorCode [0 +];
        /// A human-readable description of the error.
        error_message: Option<String> [2 +] [nullable 2] [ignorable];
        /// The node ID of the leader, or -1 if unknown.
        leader_id: NodeId [0 +];
        /// The leader's epoch.
        leader_epoch: Epoch [0 +];
        /// First offset that is not committed; -1 if unknown.
        high_watermark: Offset [0 +];
        /// The replication state of each voter.
        current_voters: Vec<DescribedReplica> [0 +];
        /// The replication state of each non-voting replica.
        observers: Vec<DescribedReplica> [0 +];
        /// The nodes that should be voters once the partition reassignment in progress completes. A
        /// Quorate extension.
        targets: Vec<DescribedTarget> [0 +] [tag 10000] [ignorable];
        /// The problems that the leader has detected. A Quorate extension.
        problems: Vec<DescribedProblem> [0 +] [tag 10001] [ignorable];
    }

    /// A node that should be a voter once a partition reassignment completes.
    pub struct DescribedTarget {
        /// The node ID of the replica.
        replica_id: NodeId [0 +];
        /// The replica's directory ID.
        replica_directory_id: DirectoryId [0 +];
        /// Whether the node is ready to become a voter.
        ///
        /// - `NONE`: it is a voter or can become one
        /// - `BROKER_NOT_AVAILABLE`: it is not fetching from the leader
        /// - `REPLICA_NOT_AVAILABLE`: it has not caught up
        /// - `UNSUPPORTED_VERSION`: it is unable to act as a voter
        error_code: ErrorCode [0 +];
        /// The number of records by which the prospective voter lags behind the leader.
        lag: i64 [0 +];
    }

    /// A problem that the leader has detected in the quorum.
    pub struct DescribedProblem {
        /// The name of the problem's category.
        kind: String [0 +];
        /// The ID of the affected node.
        node_id: NodeId [0 +];
        /// The actual or expected address of the affected node.
        address: String [0 +];
        /// A human-readable description of the problem.
        text: String [0 +];
    }

    /// The leader's view of one replica's progress.
    pub struct DescribedReplica {
        /// The node ID of the replica.
        replica_id: NodeId [0 +];
        /// The replica's directory ID.
        replica_directory_id: DirectoryId [2 +] [ignorable];
        /// The replica's log end offset, or -1 if unknown.
        log_end_offset: Offset [0 +];
        /// The Unix time in milliseconds of the replica's last fetch, or -1 if unknown.
        last_fetch_timestamp: i64 [1 +] [default -1] [ignorable];
        /// The Unix time in milliseconds at which the replica was last caught up, or -1 if unknown.
        last_caught_up_timestamp: i64 [1 +] [default -1] [ignorable];
    }

    /// A voter and where it listens.
    pub struct DescribeQuorumNode {
        /// The node ID of the voter.
        node_id: NodeId [2 +];
        /// The voter's controller endpoints.
        listeners: Vec<DescribeQuorumListener> [2 +];
    }

    /// A listener of a voter.
    pub struct DescribeQuorumListener {
        /// Name of the listener.
        name: String [2 +];
        /// Host name or address.
        host: String [2 +];
        /// TCP port.
        port: u16 [2 +];
    }
}

impl DescribeQuorumRequest {
    /// Creates a request for partition 0 of `topic`.
    #[must_use]
    pub fn for_topic(topic: &str) -> Self {
        let partitions = vec![DescribeQuorumPartition::default()];
        Self {
            topics: vec![DescribeQuorumTopic {
                topic_name: topic.to_owned(),
                partitions,
            }],
        }
    }
}

impl DescribeQuorumResponse {
    /// Returns the partition's quorum state if the response has no error and names a leader.
    #[must_use]
    pub fn partition_with_leader(&self) -> Option<&DescribeQuorumPartitionResponse> {
        let mut partitions = self.topics.iter().flat_map(|topic| &topic.partitions);
        let led = partitions.find(|one| one.error_code.is_none() && one.leader_id >= 0);
        led.filter(|_| self.error_code.is_none())
    }
}
