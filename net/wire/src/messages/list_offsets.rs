//! ListOffsets (api key 2): the first or the next offset, or the one at a timestamp.

use crate::codec::message::message;
use crate::codec::refusal::Refusal;
use quorate_raft::{Epoch, ErrorCode, NodeId, Offset};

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
/// Quorate's own `timestamp`. It asks where the segments begin; the snapshot has earlier records.
pub const FIRST_SEGMENT_TIMESTAMP: i64 = -10_000;

message! {
    /// Asks for offsets.
    pub struct ListOffsetsRequest {
        /// -1 for a consumer.
        replica_id: NodeId [0 +];
        /// 0: read uncommitted, 1: read committed transactions.
        isolation_level: i8 [2 +];
        /// Where.
        topics: Vec<ListOffsetsTopic> [0 +];
        /// How long the response may take, in ms.
        timeout_ms: i32 [10 +] [ignorable];
    }

    /// A topic of the question.
    pub struct ListOffsetsTopic {
        /// Its name.
        name: String [0 +];
        /// Its partitions.
        partitions: Vec<ListOffsetsPartition> [0 +];
    }

    /// A partition of the question.
    pub struct ListOffsetsPartition {
        /// The partition.
        partition_index: i32 [0 +];
        /// The sender's epoch; -1 if it does not say.
        current_leader_epoch: Epoch [4 +] [default Epoch(-1)] [ignorable];
        /// In ms since 1970, or one of the negative numbers with a meaning.
        timestamp: i64 [0 +];
    }

    /// Response to a ListOffsets.
    pub struct ListOffsetsResponse {
        /// How long the client was held back, in ms.
        throttle_time_ms: i32 [2 +] [ignorable];
        /// As in the request.
        topics: Vec<ListOffsetsTopicResponse> [0 +];
    }

    /// A topic of the response.
    pub struct ListOffsetsTopicResponse {
        /// Its name.
        name: String [0 +];
        /// As in the request.
        partitions: Vec<ListOffsetsPartitionResponse> [0 +];
    }

    /// A partition of the response.
    pub struct ListOffsetsPartitionResponse {
        /// The partition.
        partition_index: i32 [0 +];
        /// NONE, 3, 6, 74, 75 or 78.
        error_code: ErrorCode [0 +];
        /// Timestamp of the record found; -1 for the first and the next offset.
        timestamp: i64 [1 +] [default -1];
        /// The offset; -1 if there is none.
        offset: Offset [1 +] [default Offset(-1)];
        /// Epoch at that offset; -1 if unknown. Dropped for versions that lack it.
        leader_epoch: Epoch [4 +] [default Epoch(-1)] [ignorable];
    }
}

impl ListOffsetsRequest {
    /// The response that refuses all of it.
    pub(crate) fn refused(&self, refusal: &Refusal<'_>) -> ListOffsetsResponse {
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
