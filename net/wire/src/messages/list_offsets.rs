//! ListOffsets (api key 2): the first or the next offset, or the one at a timestamp.

use crate::codec::message::message;
use crate::codec::refusal::RequestRejection;
use quorate_types::{Epoch, ErrorCode, NodeId, Offset};

/// `timestamp` that asks for the end: the high watermark.
pub const LATEST_TIMESTAMP: i64 = -1;
/// `timestamp` that asks for the log start offset.
pub const EARLIEST_TIMESTAMP: i64 = -2;
/// `timestamp` that asks for the record with the largest timestamp.
pub const MAX_TIMESTAMP: i64 = -3;
/// `timestamp` that asks for the first offset outside of remote storage.
pub const EARLIEST_LOCAL_TIMESTAMP: i64 = -4;
/// `timestamp` that asks for the last offset in remote storage.
pub const LATEST_TIERED_TIMESTAMP: i64 = -5;
/// `timestamp` that asks for the first offset that waits for remote storage.
pub const EARLIEST_PENDING_UPLOAD_TIMESTAMP: i64 = -6;
/// A Quorate-specific `timestamp` that requests the first offset stored in segments rather than in
/// the snapshot.
pub const FIRST_SEGMENT_TIMESTAMP: i64 = -10_000;

message! {
    /// A request to look up offsets by timestamp.
    pub struct ListOffsetsRequest {
        /// The node ID of the requesting replica, or -1 for a consumer.
        replica_id: NodeId [0 +];
        /// The isolation level: 0 for read uncommitted, 1 for read committed.
        isolation_level: i8 [2 +];
        /// The topics to which the request applies.
        topics: Vec<ListOffsetsTopic> [0 +];
        /// The request timeout in milliseconds.
        timeout_ms: i32 [10 +] [ignorable];
    }

    /// A topic entry in a ListOffsets request.
    pub struct ListOffsetsTopic {
        /// The topic name.
        name: String [0 +];
        /// The partitions of this topic.
        partitions: Vec<ListOffsetsPartition> [0 +];
    }

    /// A partition entry in a ListOffsets request.
    pub struct ListOffsetsPartition {
        /// The partition index.
        partition_index: i32 [0 +];
        /// The leader epoch known to the sender, or -1 if not provided.
        current_leader_epoch: Epoch [4 +] [default Epoch(-1)] [ignorable];
        /// The Unix time in milliseconds to look up, or a sentinel such as [`LATEST_TIMESTAMP`].
        timestamp: i64 [0 +];
    }

    /// The response to a ListOffsets request.
    pub struct ListOffsetsResponse {
        /// The time in milliseconds for which the request was throttled.
        throttle_time_ms: i32 [2 +] [ignorable];
        /// The result for each topic.
        topics: Vec<ListOffsetsTopicResponse> [0 +];
    }

    /// The result for one topic in a ListOffsets response.
    pub struct ListOffsetsTopicResponse {
        /// The topic name.
        name: String [0 +];
        /// The result for each partition.
        partitions: Vec<ListOffsetsPartitionResponse> [0 +];
    }

    /// The result for one partition in a ListOffsets response.
    pub struct ListOffsetsPartitionResponse {
        /// The partition index.
        partition_index: i32 [0 +];
        /// The error code, such as `NONE`, `UNKNOWN_TOPIC_OR_PARTITION`, `NOT_LEADER_OR_FOLLOWER`,
        /// `FENCED_LEADER_EPOCH`, `UNKNOWN_LEADER_EPOCH` or `OFFSET_NOT_AVAILABLE`.
        error_code: ErrorCode [0 +];
        /// The timestamp of the record found, or -1 for earliest and latest lookups.
        timestamp: i64 [1 +] [default -1];
        /// The offset; -1 if there is none.
        offset: Offset [1 +] [default Offset(-1)];
        /// The leader epoch at the returned offset, or -1 if unknown.
        leader_epoch: Epoch [4 +] [default Epoch(-1)] [ignorable];
    }
}

impl ListOffsetsRequest {
    /// Builds a response that rejects the whole request with the given error.
    pub(crate) fn error_response(&self, refusal: &RequestRejection<'_>) -> ListOffsetsResponse {
        let refused = |partition_index| ListOffsetsPartitionResponse {
            partition_index,
            error_code: refusal.error,
            ..Default::default()
        };
        let topics = self.topics.iter().map(|topic| ListOffsetsTopicResponse {
            name: topic.name.clone(),
            partitions: topic
                .partitions
                .iter()
                .map(|one| one.partition_index)
                .map(refused)
                .collect(),
        });
        ListOffsetsResponse {
            topics: topics.collect(),
            ..Default::default()
        }
    }
}
