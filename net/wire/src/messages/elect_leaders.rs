//! ElectLeaders (api key 43): a client wants other leaders of partitions. Quorate refuses it.

use crate::codec::message::message;
use crate::codec::refusal::Refusal;
use quorate_raft::ErrorCode;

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

impl ElectLeadersRequest {
    /// The response that refuses all of it.
    pub(crate) fn refused(&self, refusal: &Refusal<'_>) -> ElectLeadersResponse {
        let Some(topics) = &self.topic_partitions else {
            return ElectLeadersResponse {
                error_code: refusal.error,
                ..Default::default()
            };
        };
        let refused = |partition_index| ElectionPartitionResponse {
            partition_index,
            error_code: refusal.error,
            error_message: refusal.message(),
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
