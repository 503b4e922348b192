//! CreateTopics (api key 19): a client wants new topics. Quorate refuses it.

use crate::Uuid;
use crate::codec::message::message;
use crate::codec::refusal::Refusal;
use quorate_raft::ErrorCode;

message! {
    /// The request.
    pub struct CreateTopicsRequest {
        /// The topics.
        topics: Vec<NewTopic> [0 +];
        /// How long the client waits, in ms.
        timeout_ms: i32 [0 +] [default 60_000];
        /// Whether the request is only checked.
        validate_only: bool [0 +];
    }

    /// A topic to create.
    pub struct NewTopic {
        /// Its name.
        name: String [0 +];
        /// The number of its partitions.
        num_partitions: i32 [0 +];
        /// The number of its replicas.
        replication_factor: i16 [0 +];
        /// The replicas of each partition.
        assignments: Vec<NewPartition> [0 +];
        /// Configuration keys.
        configs: Vec<NewTopicConfig> [0 +];
    }

    /// The replicas of a partition.
    pub struct NewPartition {
        /// The partition.
        partition_index: i32 [0 +];
        /// The nodes.
        broker_ids: Vec<i32> [0 +];
    }

    /// A configuration key of the request.
    pub struct NewTopicConfig {
        /// Its name.
        name: String [0 +];
        /// Its value.
        value: Option<String> [0 +] [nullable 0];
    }

    /// The response.
    pub struct CreateTopicsResponse {
        /// How long the client was held back, in ms.
        throttle_time_ms: i32 [0 +];
        /// The topics.
        topics: Vec<CreatedTopic> [0 +];
    }

    /// The result for one topic.
    pub struct CreatedTopic {
        /// Its name.
        name: String [0 +];
        /// The topic's id.
        topic_id: Uuid [7 +] [ignorable];
        /// NONE, or the reason for the refusal.
        error_code: ErrorCode [0 +];
        /// The reason as a text.
        error_message: Option<String> [0 +] [nullable 0];
        /// NONE, or the reason why `configs` is missing.
        topic_config_error_code: ErrorCode [5 +] [tag 0] [ignorable];
        /// The number of its partitions.
        num_partitions: i32 [5 +] [default -1] [ignorable];
        /// The number of its replicas.
        replication_factor: i16 [5 +] [default -1] [ignorable];
        /// Configuration keys.
        configs: Option<Vec<CreatedTopicConfig>> [5 +] [nullable 0] [ignorable];
    }

    /// A configuration key of the response.
    pub struct CreatedTopicConfig {
        /// Its name.
        name: String [0 +];
        /// Its value.
        value: Option<String> [0 +] [nullable 0];
        /// Whether it cannot be changed.
        read_only: bool [0 +];
        /// The origin of the value.
        config_source: i8 [0 +];
        /// Whether the value is a secret.
        is_sensitive: bool [0 +];
    }
}

impl CreateTopicsRequest {
    /// The response that refuses all of it.
    pub(crate) fn refused(&self, refusal: &Refusal<'_>) -> CreateTopicsResponse {
        let refused = self.topics.iter().map(|topic| CreatedTopic {
            name: topic.name.clone(),
            error_code: refusal.error,
            error_message: refusal.message(),
            ..Default::default()
        });
        CreateTopicsResponse {
            topics: refused.collect(),
            ..Default::default()
        }
    }
}
