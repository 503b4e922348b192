//! DeleteRecords (api key 21): a client wants old records removed. Quorate refuses it.

use super::message::{message, whole_messages};
use quorate_raft::{ErrorCode, Offset};

whole_messages! {
    DeleteRecordsRequest: DeleteRecords 0 - 2;
    DeleteRecordsResponse: DeleteRecords 0 - 2;
}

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
