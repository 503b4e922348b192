//! FetchSnapshot (api key 59): a replica loads a snapshot piece by piece (KIP-630).

use crate::codec::message::message;
use crate::fetch::SnapshotId;
use crate::{NodeEndpoint, NodeStamp};
use bytes::Bytes;
use quorate_types::{DirectoryId, Epoch, ErrorCode, NodeId};

message! {
    /// A request for a chunk of a snapshot.
    pub struct FetchSnapshotRequest {
        /// The sender's cluster ID, which replicas send once they know it.
        cluster_id: Option<String> [0 +] [nullable 0] [tag 0];
        /// The node ID of the fetching replica, or -1 for an observer without an ID.
        replica_id: NodeId [0 +] [default -1];
        /// The maximum number of snapshot bytes to return.
        max_bytes: i32 [0 +] [default i32::MAX];
        /// The topics. A valid request has exactly one.
        topics: Vec<FetchSnapshotTopic> [0 +];
        /// Metadata that lets the receiver check that the sender's log has the same origin as its
        /// own and a compatible format version. A Quorate extension.
        stamp: NodeStamp [0 +] [tag 10020] [ignorable];
    }

    /// The topic entry in a FetchSnapshot request.
    pub struct FetchSnapshotTopic {
        /// The topic name.
        name: String [0 +];
        /// The partitions. A valid request has exactly one.
        partitions: Vec<FetchSnapshotPartition> [0 +];
    }

    /// The snapshot and byte position to fetch.
    pub struct FetchSnapshotPartition {
        /// The partition index, which is always 0.
        partition: i32 [0 +];
        /// The sender's epoch.
        current_leader_epoch: Epoch [0 +];
        /// The snapshot to fetch.
        snapshot_id: SnapshotId [0 +];
        /// The byte position in the snapshot at which to start.
        position: i64 [0 +];
        /// The replica's directory ID.
        replica_directory_id: DirectoryId [1 +] [tag 0] [ignorable];
    }

    /// The response to a FetchSnapshot request.
    pub struct FetchSnapshotResponse {
        /// The time in milliseconds for which the request was throttled.
        throttle_time_ms: i32 [0 +] [ignorable];
        /// The error code, such as `NONE`, `INVALID_REQUEST` or `INCONSISTENT_CLUSTER_ID`.
        error_code: ErrorCode [0 +];
        /// The result for each topic.
        topics: Vec<FetchSnapshotTopicResponse> [0 +];
        /// The leader's endpoint, if it is known.
        node_endpoints: Vec<NodeEndpoint> [1 +] [tag 0] [ignorable];
        /// Metadata that lets the receiver check that the sender's log has the same origin as its
        /// own and a compatible format version. A Quorate extension.
        stamp: NodeStamp [0 +] [tag 10020] [ignorable];
    }

    /// The topic entry in a FetchSnapshot response.
    pub struct FetchSnapshotTopicResponse {
        /// The topic name.
        name: String [0 +];
        /// The result for each partition.
        partitions: Vec<FetchSnapshotPartitionResponse> [0 +];
    }

    /// A chunk of a snapshot, or an error.
    pub struct FetchSnapshotPartitionResponse {
        /// The partition index, which is always 0.
        index: i32 [0 +];
        /// The error code, such as `NONE`, `UNKNOWN_TOPIC_OR_PARTITION`, `NOT_LEADER_OR_FOLLOWER`,
        /// `FENCED_LEADER_EPOCH`, `UNKNOWN_LEADER_EPOCH`, `SNAPSHOT_NOT_FOUND` or
        /// `POSITION_OUT_OF_RANGE`.
        error_code: ErrorCode [0 +];
        /// The snapshot to which the chunk belongs.
        snapshot_id: SnapshotId [0 +];
        /// The current leader as known to the responding node.
        current_leader: SnapshotLeader [0 +] [tag 0];
        /// The total size of the snapshot in bytes.
        size: i64 [0 +];
        /// The byte position of the chunk in the snapshot.
        position: i64 [0 +];
        /// The snapshot bytes, which need not be aligned to batch boundaries.
        unaligned_records: Vec<Bytes> [0 +];
    }

    /// The current leader in a FetchSnapshot response. Its fields default to 0 rather than -1.
    pub struct SnapshotLeader {
        /// The node ID of the leader, or -1 if unknown.
        leader_id: NodeId [0 +];
        /// The leader's epoch.
        leader_epoch: Epoch [0 +];
    }
}
