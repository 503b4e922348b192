//! ElectLeaders (api key 43): triggers partition leader elections. Quorate rejects it.

use crate::codec::message::message;
use crate::codec::refusal::RequestRejection;
use quorate_types::ErrorCode;

message! {
    /// The body of an ElectLeaders request.
    pub struct ElectLeadersRequest {
        /// The election type: 0 for preferred, 1 for unclean.
        election_type: i8 [1 +];
        /// The partitions for which to elect leaders, or `None` for all.
        topic_partitions: Option<Vec<ElectionTopic>> [0 +] [nullable 0];
        /// The request timeout in milliseconds.
        timeout_ms: i32 [0 +] [default 60_000];
    }

    /// A topic entry in an ElectLeaders request.
    pub struct ElectionTopic {
        /// The topic name.
        topic: String [0 +];
        /// The partitions of this topic.
        partitions: Vec<i32> [0 +];
    }

    /// The response to an ElectLeaders request.
    pub struct ElectLeadersResponse {
        /// The time in milliseconds for which the request was throttled.
        throttle_time_ms: i32 [0 +];
        /// The error code, or `NONE` on success.
        error_code: ErrorCode [1 +] [ignorable];
        /// The result for each topic.
        results: Vec<ElectionTopicResponse> [0 +];
    }

    /// The result for one topic in an ElectLeaders response.
    pub struct ElectionTopicResponse {
        /// The topic name.
        topic: String [0 +];
        /// The result for each partition.
        partitions: Vec<ElectionPartitionResponse> [0 +];
    }

    /// The result for one partition in an ElectLeaders response.
    pub struct ElectionPartitionResponse {
        /// The partition index.
        partition_index: i32 [0 +];
        /// The error code, or `NONE` on success.
        error_code: ErrorCode [0 +];
        /// A human-readable description of the error.
        error_message: Option<String> [0 +] [nullable 0];
    }
}

impl ElectLeadersRequest {
    /// Builds a response that rejects the whole request with the given error.
    pub(crate) fn error_response(&self, refusal: &RequestRejection<'_>) -> ElectLeadersResponse {
        let Some(topics) = &self.topic_partitions else {
            return ElectLeadersResponse {
                error_code: refusal.error,
                ..Default::default()
            };
        };
        let refused = |partition_index| ElectionPartitionResponse {
            partition_index,
            error_code: refusal.error,
            error_message: refusal.error_message(),
        };
        let topics = topics.iter().map(|topic| ElectionTopicResponse {
            topic: topic.topic.clone(),
            partitions: topic.partitions.iter().copied().map(refused).collect(),
        });
        ElectLeadersResponse {
            results: topics.collect(),
            ..Default::default()
        }
    }
}
