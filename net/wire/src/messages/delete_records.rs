//! DeleteRecords (api key 21): a client wants old records removed. Quorate refuses it.

use crate::codec::message::message;
use crate::codec::refusal::Refusal;
use quorate_raft::{ErrorCode, Offset};

message! {
    /// The request.
    pub struct DeleteRecordsRequest {
        /// The topics.
        topics: Vec<DeleteRecordsTopic> [0 +];
        /// How long the client waits, in ms.
        timeout_ms: i32 [0 +];
    }

    /// A topic of the request.
    pub struct DeleteRecordsTopic {
        /// Its name.
        name: String [0 +];
        /// Its partitions.
        partitions: Vec<DeleteRecordsPartition> [0 +];
    }

    /// A partition of the request.
    pub struct DeleteRecordsPartition {
        /// The partition.
        partition_index: i32 [0 +];
        /// The first offset that stays.
        offset: Offset [0 +];
    }

    /// The response.
    pub struct DeleteRecordsResponse {
        /// How long the client was held back, in ms.
        throttle_time_ms: i32 [0 +];
        /// The topics.
        topics: Vec<DeleteRecordsTopicResponse> [0 +];
    }

    /// A topic of the response.
    pub struct DeleteRecordsTopicResponse {
        /// Its name.
        name: String [0 +];
        /// Its partitions.
        partitions: Vec<DeleteRecordsPartitionResponse> [0 +];
    }

    /// The result for one partition.
    pub struct DeleteRecordsPartitionResponse {
        /// The partition.
        partition_index: i32 [0 +];
        /// Its first offset; -1 with an error.
        low_watermark: Offset [0 +];
        /// NONE, or the reason for the refusal.
        error_code: ErrorCode [0 +];
    }
}

impl DeleteRecordsRequest {
    /// The response that refuses all of it.
    pub(crate) fn refused(&self, refusal: &Refusal<'_>) -> DeleteRecordsResponse {
        let refused = |partition_index| DeleteRecordsPartitionResponse {
            partition_index,
            low_watermark: Offset(-1),
            error_code: refusal.error,
        };
        let topics = self.topics.iter().map(|topic| DeleteRecordsTopicResponse {
            name: topic.name.clone(),
            partitions: topic
                .partitions
                .iter()
                .map(|one| one.partition_index)
                .map(refused)
                .collect(),
        });
        DeleteRecordsResponse {
            topics: topics.collect(),
            ..Default::default()
        }
    }
}
