//! BeginQuorumEpoch (api key 53): a new leader announces itself to the voters (KIP-595).

use crate::codec::message::message;
use crate::{LeaderEndpoint, NodeEndpoint, NodeStamp};
use quorate_types::{DirectoryId, Epoch, ErrorCode, NodeId};

message! {
    /// A new leader's announcement of its epoch to a voter.
    pub struct BeginQuorumEpochRequest {
        /// The sender's cluster ID. Kafka also accepts `None`.
        cluster_id: Option<String> [0 +] [nullable 0];
        /// The node ID of the receiving voter, or -1 if not provided.
        voter_id: NodeId [1 +] [default -1] [ignorable];
        /// The topics. A valid request has exactly one.
        topics: Vec<BeginQuorumEpochTopic> [0 +];
        /// The leader's endpoints.
        leader_endpoints: Vec<LeaderEndpoint> [1 +] [ignorable];
        /// The data directory and process that currently act as each voter. A Quorate extension.
        holders: Vec<VoterHolder> [1 +] [tag 10000] [ignorable];
        /// Metadata that lets the receiver check that the sender's log has the same origin as its
        /// own and a compatible format version. A Quorate extension.
        stamp: NodeStamp [1 +] [tag 10020] [ignorable];
    }

    /// The data directory and process that currently act as a given voter. They tell the voter
    /// apart from another process that uses the same node ID.
    pub struct VoterHolder {
        /// The node ID of the voter.
        voter_id: NodeId [1 +];
        /// The ID of the voter's data directory, or zero if no process may currently act as this
        /// voter.
        voter_directory_id: DirectoryId [1 +];
        /// The ID that the voter's process generated at startup, or 0 if unknown.
        start_id: i64 [1 +];
    }

    /// The topic entry in a BeginQuorumEpoch request.
    pub struct BeginQuorumEpochTopic {
        /// The topic name.
        topic_name: String [0 +];
        /// The partitions. A valid request has exactly one.
        partitions: Vec<BeginQuorumEpochPartition> [0 +];
    }

    /// The new leader and epoch of a partition.
    pub struct BeginQuorumEpochPartition {
        /// The partition index, which is always 0.
        partition_index: i32 [0 +];
        /// The directory ID of the receiving voter.
        voter_directory_id: DirectoryId [1 +] [ignorable];
        /// The node ID of the leader.
        leader_id: NodeId [0 +];
        /// The leader's epoch.
        leader_epoch: Epoch [0 +];
    }

    /// The response to a BeginQuorumEpoch request.
    pub struct BeginQuorumEpochResponse {
        /// The error code, such as `NONE`, `INVALID_REQUEST` or `INCONSISTENT_CLUSTER_ID`. On an
        /// error, the other fields are ignored.
        error_code: ErrorCode [0 +];
        /// The result for each topic.
        topics: Vec<BeginQuorumEpochTopicResponse> [0 +];
        /// The leader's endpoint, if there is one and it is known.
        node_endpoints: Vec<NodeEndpoint> [1 +] [tag 0] [ignorable];
        /// Metadata that lets the receiver check that the sender's log has the same origin as its
        /// own and a compatible format version. A Quorate extension.
        stamp: NodeStamp [1 +] [tag 10020] [ignorable];
    }

    /// The topic entry in a BeginQuorumEpoch response.
    pub struct BeginQuorumEpochTopicResponse {
        /// The topic name.
        topic_name: String [0 +];
        /// The result for each partition.
        partitions: Vec<BeginQuorumEpochPartitionResponse> [0 +];
    }

    /// The voter's result in a BeginQuorumEpoch response.
    pub struct BeginQuorumEpochPartitionResponse {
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
