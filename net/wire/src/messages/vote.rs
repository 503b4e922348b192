//! Vote (api key 52): requests a vote (KIP-595) or a pre-vote (KIP-996).

use crate::codec::message::message;
use crate::{NodeEndpoint, NodeStamp};
use quorate_types::{DirectoryId, Epoch, ErrorCode, NodeId, Offset};

message! {
    /// Asks for a vote.
    pub struct VoteRequest {
        /// The sender's cluster ID. Kafka also accepts `None`.
        cluster_id: Option<String> [0 +] [nullable 0];
        /// The node ID of the receiving voter, or -1 if not provided.
        voter_id: NodeId [1 +] [default -1] [ignorable];
        /// The topics. A valid request has exactly one.
        topics: Vec<VoteTopic> [0 +];
        /// Metadata that lets the receiver check that the sender's log has the same origin as its
        /// own and a compatible format version. A Quorate extension.
        stamp: NodeStamp [0 +] [tag 10020] [ignorable];
    }

    /// The topic entry in a Vote request.
    pub struct VoteTopic {
        /// The topic name.
        topic_name: String [0 +];
        /// The partitions. A valid request has exactly one.
        partitions: Vec<VotePartition> [0 +];
    }

    /// The candidate's identity, epoch and log position.
    pub struct VotePartition {
        /// The partition index, which is always 0.
        partition_index: i32 [0 +];
        /// The sender's current epoch for a pre-vote, or the epoch it is campaigning in for a vote.
        replica_epoch: Epoch [0 +];
        /// The node ID of the sender.
        replica_id: NodeId [0 +];
        /// The replica's directory ID.
        replica_directory_id: DirectoryId [1 +] [ignorable];
        /// The directory ID of the receiving voter.
        voter_directory_id: DirectoryId [1 +] [ignorable];
        /// Epoch of the sender's last record.
        last_offset_epoch: Epoch [0 +];
        /// The sender's log end offset.
        last_offset: Offset [0 +];
        /// Whether this is a non-binding pre-vote. If set, it requires version 2.
        pre_vote: bool [2 +];
    }

    /// The response to a Vote request.
    pub struct VoteResponse {
        /// The error code, such as `NONE`, `UNSUPPORTED_VERSION`, `INVALID_REQUEST` or
        /// `INCONSISTENT_CLUSTER_ID`. On an error, the other fields are ignored.
        error_code: ErrorCode [0 +];
        /// The result for each topic.
        topics: Vec<VoteTopicResponse> [0 +];
        /// The leader's endpoint, if there is one and it is known.
        node_endpoints: Vec<NodeEndpoint> [1 +] [tag 0] [ignorable];
        /// Metadata that lets the receiver check that the sender's log has the same origin as its
        /// own and a compatible format version. A Quorate extension.
        stamp: NodeStamp [0 +] [tag 10020] [ignorable];
    }

    /// The topic entry in a Vote response.
    pub struct VoteTopicResponse {
        /// The topic name.
        topic_name: String [0 +];
        /// The result for each partition.
        partitions: Vec<VotePartitionResponse> [0 +];
    }

    /// The voter's result in a Vote response.
    pub struct VotePartitionResponse {
        /// The partition index, which is always 0.
        partition_index: i32 [0 +];
        /// The error code, such as `NONE`, `INVALID_REQUEST`, `FENCED_LEADER_EPOCH` or
        /// `INVALID_VOTER_KEY`.
        error_code: ErrorCode [0 +];
        /// The node ID of the leader, or -1 if unknown.
        leader_id: NodeId [0 +];
        /// The voter's epoch.
        leader_epoch: Epoch [0 +];
        /// Whether the vote is granted.
        vote_granted: bool [0 +];
    }
}
