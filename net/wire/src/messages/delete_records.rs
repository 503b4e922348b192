//! DeleteRecords (api key 21): a client wants old records removed. Quorate refuses it.

use crate::codec::message::message;
use crate::codec::refusal::RequestRejection;
use quorate_types::{ErrorCode, Offset};

message! {
    /// The body of a DeleteRecords request.
    pub struct DeleteRecordsRequest {
        /// The topics to which the request applies.
        topics: Vec<DeleteRecordsTopic> [0 +];
        /// The request timeout in milliseconds.
        timeout_ms: i32 [0 +];
    }

    /// A topic entry in a DeleteRecords request.
    pub struct DeleteRecordsTopic {
        /// The topic name.
        name: String [0 +];
        /// The partitions of this topic.
        partitions: Vec<DeleteRecordsPartition> [0 +];
    }

    /// A partition entry in a DeleteRecords request.
    pub struct DeleteRecordsPartition {
        /// The partition index.
        partition_index: i32 [0 +];
        /// The offset before which records are deleted.
        offset: Offset [0 +];
    }

    /// The response to a DeleteRecords request.
    pub struct DeleteRecordsResponse {
        /// The time in milliseconds for which the request was throttled.
        throttle_time_ms: i32 [0 +];
        /// The result for each topic.
        topics: Vec<DeleteRecordsTopicResponse> [0 +];
    }

    /// The result for one topic in a DeleteRecords response.
    pub struct DeleteRecordsTopicResponse {
        /// The topic name.
        name: String [0 +];
        /// The result for each partition.
        partitions: Vec<DeleteRecordsPartitionResponse> [0 +];
    }

    /// The result for one partition in a DeleteRecords response.
    pub struct DeleteRecordsPartitionResponse {
        /// The partition index.
        partition_index: i32 [0 +];
        /// The partition's log start offset, or -1 on an error.
        low_watermark: Offset [0 +];
        /// The error code, or `NONE` on success.
        error_code: ErrorCode [0 +];
    }
}

impl DeleteRecordsRequest {
    /// Builds a response that rejects the whole request with the given error.
    pub(crate) fn error_response(&self, refusal: &RequestRejection<'_>) -> DeleteRecordsResponse {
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
