//! ElectLeaders (api key 43): a client wants other leaders of partitions. Quorate refuses it.

use super::message::{message, whole_messages};
use quorate_raft::ErrorCode;

whole_messages! {
    ElectLeadersRequest: ElectLeaders 0 - 2;
    ElectLeadersResponse: ElectLeaders 0 - 2;
}

message! {
    /// The request.
    pub struct ElectLeadersRequest {
        /// 0: the preferred replica. 1: any replica.
        election_type: i8 [1 +];
        /// The partitions; null for all.
        topic_partitions: Option<Vec<ElectionTopic>> [0 +] [nullable 0];
        /// How long the client waits, in ms.
        timeout_ms: i32 [0 +] [default 60_000];
    }

    /// A topic of the request.
    pub struct ElectionTopic {
        /// The topic.
        topic: String [0 +];
        /// Its partitions.
        partitions: Vec<i32> [0 +];
    }

    /// The response.
    pub struct ElectLeadersResponse {
        /// How long the client was held back, in ms.
        throttle_time_ms: i32 [0 +];
        /// NONE, or the reason for the refusal.
        error_code: ErrorCode [1 +] [ignorable];
        /// One for each entry of the request.
        results: Vec<ElectionTopicResponse> [0 +];
    }

    /// A topic of the response.
    pub struct ElectionTopicResponse {
        /// The topic.
        topic: String [0 +];
        /// Its partitions.
        partitions: Vec<ElectionPartitionResponse> [0 +];
    }

    /// The result for one partition.
    pub struct ElectionPartitionResponse {
        /// The partition.
        partition_index: i32 [0 +];
        /// NONE, or the reason for the refusal.
        error_code: ErrorCode [0 +];
        /// The reason as a text.
        error_message: Option<String> [0 +] [nullable 0];
    }
}
