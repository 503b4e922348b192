//! CreateTopics (api key 19): a client wants new topics. Quorate refuses it.

use crate::Uuid;
use crate::codec::message::message;
use crate::codec::refusal::RequestRejection;
use quorate_types::ErrorCode;

message! {
    /// The body of a CreateTopics request.
    pub struct CreateTopicsRequest {
        /// The topics to which the request applies.
        topics: Vec<NewTopic> [0 +];
        /// The request timeout in milliseconds.
        timeout_ms: i32 [0 +] [default 60_000];
        /// Whether to validate the request without applying it.
        validate_only: bool [0 +];
    }

    /// A topic to create.
    pub struct NewTopic {
        /// The topic name.
        name: String [0 +];
        /// The number of partitions.
        num_partitions: i32 [0 +];
        /// The number of replicas per partition.
        replication_factor: i16 [0 +];
        /// The replicas of each partition.
        assignments: Vec<NewPartition> [0 +];
        /// The configuration entries.
        configs: Vec<NewTopicConfig> [0 +];
    }

    /// The replicas of a partition.
    pub struct NewPartition {
        /// The partition index.
        partition_index: i32 [0 +];
        /// The node IDs of the replicas.
        broker_ids: Vec<i32> [0 +];
    }

    /// A configuration entry for a topic to create.
    pub struct NewTopicConfig {
        /// The configuration key.
        name: String [0 +];
        /// The configuration value.
        value: Option<String> [0 +] [nullable 0];
    }

    /// The response to a CreateTopics request.
    pub struct CreateTopicsResponse {
        /// The time in milliseconds for which the request was throttled.
        throttle_time_ms: i32 [0 +];
        /// The result for each topic.
        topics: Vec<CreatedTopic> [0 +];
    }

    /// The result for one topic in a CreateTopics response.
    pub struct CreatedTopic {
        /// The topic name.
        name: String [0 +];
        /// The topic ID.
        topic_id: Uuid [7 +] [ignorable];
        /// The error code, or `NONE` on success.
        error_code: ErrorCode [0 +];
        /// A human-readable description of the error.
        error_message: Option<String> [0 +] [nullable 0];
        /// The error that prevented returning `configs`, or `NONE`.
        topic_config_error_code: ErrorCode [5 +] [tag 0] [ignorable];
        /// The number of partitions.
        num_partitions: i32 [5 +] [default -1] [ignorable];
        /// The number of replicas per partition.
        replication_factor: i16 [5 +] [default -1] [ignorable];
        /// The configuration entries.
        configs: Option<Vec<CreatedTopicConfig>> [5 +] [nullable 0] [ignorable];
    }

    /// A configuration entry of a created topic.
    pub struct CreatedTopicConfig {
        /// The configuration key.
        name: String [0 +];
        /// The configuration value.
        value: Option<String> [0 +] [nullable 0];
        /// Whether the configuration entry is read-only.
        read_only: bool [0 +];
        /// The origin of the value.
        config_source: i8 [0 +];
        /// Whether the value is a secret.
        is_sensitive: bool [0 +];
    }
}

impl CreateTopicsRequest {
    /// Builds a response that rejects the whole request with the given error.
    pub(crate) fn error_response(&self, refusal: &RequestRejection<'_>) -> CreateTopicsResponse {
        let refused = self.topics.iter().map(|topic| CreatedTopic {
            name: topic.name.clone(),
            error_code: refusal.error,
            error_message: refusal.error_message(),
            ..Default::default()
        });
        CreateTopicsResponse {
            topics: refused.collect(),
            ..Default::default()
        }
    }
}
