//! FetchSnapshot (api key 59): a replica loads a snapshot piece by piece (KIP-630).

use crate::codec::message::message;
use crate::fetch::SnapshotId;
use crate::{NodeEndpoint, NodeStamp};
use bytes::Bytes;
use quorate_raft::{DirectoryId, Epoch, ErrorCode, NodeId};

message! {
    /// Asks for a piece of a snapshot.
    pub struct FetchSnapshotRequest {
        /// The sender's cluster; replicas always say it.
        cluster_id: Option<String> [0 +] [nullable 0] [tag 0];
        /// The replica that loads it; -1 for an observer without an id.
        replica_id: NodeId [0 +] [default -1];
        /// Bound for the bytes of the response.
        max_bytes: i32 [0 +] [default i32::MAX];
        /// Exactly one.
        topics: Vec<FetchSnapshotTopic> [0 +];
        /// The sender's history and log versions. Not part of Kafka's protocol.
        stamp: NodeStamp [0 +] [tag 10020] [ignorable];
    }

    /// The topic of the quorum's log.
    pub struct FetchSnapshotTopic {
        /// Its name.
        name: String [0 +];
        /// Exactly one.
        partitions: Vec<FetchSnapshotPartition> [0 +];
    }

    /// Which piece.
    pub struct FetchSnapshotPartition {
        /// 0.
        partition: i32 [0 +];
        /// The sender's epoch.
        current_leader_epoch: Epoch [0 +];
        /// The snapshot.
        snapshot_id: SnapshotId [0 +];
        /// First byte wanted.
        position: i64 [0 +];
        /// The replica's data directory.
        replica_directory_id: DirectoryId [1 +] [tag 0] [ignorable];
    }

    /// Response to a FetchSnapshot.
    pub struct FetchSnapshotResponse {
        /// How long the client was held back, in ms.
        throttle_time_ms: i32 [0 +] [ignorable];
        /// NONE, 42 or 104.
        error_code: ErrorCode [0 +];
        /// As in the request.
        topics: Vec<FetchSnapshotTopicResponse> [0 +];
        /// The leader's endpoint, if it is known.
        node_endpoints: Vec<NodeEndpoint> [1 +] [tag 0] [ignorable];
        /// The sender's history and log versions. Not part of Kafka's protocol.
        stamp: NodeStamp [0 +] [tag 10020] [ignorable];
    }

    /// The topic of the quorum's log.
    pub struct FetchSnapshotTopicResponse {
        /// Its name.
        name: String [0 +];
        /// As in the request.
        partitions: Vec<FetchSnapshotPartitionResponse> [0 +];
    }

    /// The piece.
    pub struct FetchSnapshotPartitionResponse {
        /// 0.
        index: i32 [0 +];
        /// NONE, 3, 6, 74, 75, 98 or 99.
        error_code: ErrorCode [0 +];
        /// As in the request.
        snapshot_id: SnapshotId [0 +];
        /// The leader.
        current_leader: SnapshotLeader [0 +] [tag 0];
        /// Bytes of the whole snapshot.
        size: i64 [0 +];
        /// First byte of the piece.
        position: i64 [0 +];
        /// The piece, which may begin and end within a batch.
        unaligned_records: Vec<Bytes> [0 +];
    }

    /// The leader, as FetchSnapshot names it: what is left out is 0.
    pub struct SnapshotLeader {
        /// Its id; -1 if it is not known.
        leader_id: NodeId [0 +];
        /// Its epoch.
        leader_epoch: Epoch [0 +];
    }
}
