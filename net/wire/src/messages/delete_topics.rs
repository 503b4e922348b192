//! DeleteTopics (api key 20): a client wants topics removed. Quorate refuses it.

use crate::Uuid;
use crate::codec::message::message;
use crate::codec::refusal::RequestRejection;
use quorate_types::ErrorCode;

message! {
    /// The body of a DeleteTopics request.
    pub struct DeleteTopicsRequest {
        /// The topics to which the request applies.
        topics: Vec<TopicToDelete> [6 +];
        /// The names of the topics to delete, used before version 6.
        topic_names: Vec<String> [0 - 5] [ignorable];
        /// The request timeout in milliseconds.
        timeout_ms: i32 [0 +];
    }

    /// A topic to delete, identified by name or ID.
    pub struct TopicToDelete {
        /// The topic name.
        name: Option<String> [0 +] [nullable 0];
        /// The topic ID.
        topic_id: Uuid [0 +];
    }

    /// The response to a DeleteTopics request.
    pub struct DeleteTopicsResponse {
        /// The time in milliseconds for which the request was throttled.
        throttle_time_ms: i32 [0 +];
        /// The result for each topic.
        responses: Vec<DeletedTopic> [0 +];
    }

    /// The result for one topic in a DeleteTopics response.
    pub struct DeletedTopic {
        /// The topic name.
        name: Option<String> [0 +] [nullable 6] [default Some(String::new())];
        /// The topic ID.
        topic_id: Uuid [6 +] [ignorable];
        /// The error code, or `NONE` on success.
        error_code: ErrorCode [0 +];
        /// A human-readable description of the error.
        error_message: Option<String> [5 +] [nullable 0] [ignorable];
    }
}

impl DeleteTopicsRequest {
    /// Builds a response that rejects the whole request with the given error.
    pub(crate) fn error_response(&self, refusal: &RequestRejection<'_>) -> DeleteTopicsResponse {
        // Each version has only one of the two lists.
        let names = self
            .topic_names
            .iter()
            .map(|name| (Some(name.clone()), Uuid::default()));
        let topics = self
            .topics
            .iter()
            .map(|topic| (topic.name.clone(), topic.topic_id));
        let refused = names.chain(topics).map(|(name, topic_id)| DeletedTopic {
            name,
            topic_id,
            error_code: refusal.error,
            error_message: refusal.error_message(),
        });
        DeleteTopicsResponse {
            responses: refused.collect(),
            ..Default::default()
        }
    }
}
