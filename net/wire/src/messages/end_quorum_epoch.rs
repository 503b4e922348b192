//! EndQuorumEpoch (api key 54): a leader resigns and names its successors (KIP-595, KIP-853).

use crate::codec::message::message;
use crate::{LeaderEndpoint, NodeEndpoint, NodeStamp};
use quorate_types::{DirectoryId, Epoch, ErrorCode, NodeId};

message! {
    /// A leader's notice to a voter that it is resigning.
    pub struct EndQuorumEpochRequest {
        /// The sender's cluster ID. Kafka also accepts `None`.
        cluster_id: Option<String> [0 +] [nullable 0];
        /// The topics. A valid request has exactly one.
        topics: Vec<EndQuorumEpochTopic> [0 +];
        /// The leader's endpoints; Kafka leaves this empty.
        leader_endpoints: Vec<LeaderEndpoint> [1 +] [ignorable];
        /// Whether the leader is resigning because its disk is slower than the other voters'. A
        /// Quorate extension.
        has_slow_disk: bool [1 +] [tag 10000] [ignorable];
        /// Metadata that lets the receiver check that the sender's log has the same origin as its
        /// own and a compatible format version. A Quorate extension.
        stamp: NodeStamp [1 +] [tag 10020] [ignorable];
    }

    /// The topic entry in an EndQuorumEpoch request.
    pub struct EndQuorumEpochTopic {
        /// The topic name.
        topic_name: String [0 +];
        /// The partitions. A valid request has exactly one.
        partitions: Vec<EndQuorumEpochPartition> [0 +];
    }

    /// The resigning leader and its preferred successors. Set both `preferred_successors` and
    /// `preferred_candidates`, since the API version determines which one is encoded.
    pub struct EndQuorumEpochPartition {
        /// The partition index, which is always 0.
        partition_index: i32 [0 +];
        /// The leader that resigns.
        leader_id: NodeId [0 +];
        /// The leader's epoch.
        leader_epoch: Epoch [0 +];
        /// The node IDs of the preferred successors, best first (version 0).
        preferred_successors: Vec<NodeId> [0] [ignorable];
        /// The preferred successors, best first.
        preferred_candidates: Vec<PreferredCandidate> [1 +] [ignorable];
    }

    /// A voter that the resigning leader recommends as its successor.
    pub struct PreferredCandidate {
        /// The node ID of the voter.
        candidate_id: NodeId [1 +];
        /// The voter's directory ID.
        candidate_directory_id: DirectoryId [1 +];
    }

    /// The response to an EndQuorumEpoch request.
    pub struct EndQuorumEpochResponse {
        /// The error code, such as `NONE`, `INVALID_REQUEST` or `INCONSISTENT_CLUSTER_ID`. On an
        /// error, the other fields are ignored.
        error_code: ErrorCode [0 +];
        /// The result for each topic.
        topics: Vec<EndQuorumEpochTopicResponse> [0 +];
        /// The leader's endpoint, if there is one and it is known.
        node_endpoints: Vec<NodeEndpoint> [1 +] [tag 0] [ignorable];
        /// Metadata that lets the receiver check that the sender's log has the same origin as its
        /// own and a compatible format version. A Quorate extension.
        stamp: NodeStamp [1 +] [tag 10020] [ignorable];
    }

    /// The topic entry in an EndQuorumEpoch response.
    pub struct EndQuorumEpochTopicResponse {
        /// The topic name.
        topic_name: String [0 +];
        /// The result for each partition.
        partitions: Vec<EndQuorumEpochPartitionResponse> [0 +];
    }

    /// The voter's result in an EndQuorumEpoch response.
    pub struct EndQuorumEpochPartitionResponse {
        /// The partition index, which is always 0.
        partition_index: i32 [0 +];
        /// The error code, such as `NONE`, `INVALID_REQUEST`, `FENCED_LEADER_EPOCH` or
        /// `INVALID_VOTER_KEY`.
        error_code: ErrorCode [0 +];
        /// The node ID of the leader, or -1 if unknown.
        leader_id: NodeId [0 +];
        /// The voter's epoch.
        leader_epoch: Epoch [0 +];
    }
}
