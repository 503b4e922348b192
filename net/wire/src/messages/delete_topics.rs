//! DeleteTopics (api key 20): a client wants topics removed. Quorate refuses it.

use crate::Uuid;
use crate::codec::message::message;
use crate::codec::refusal::Refusal;
use quorate_raft::ErrorCode;

message! {
    /// The request.
    pub struct DeleteTopicsRequest {
        /// The topics.
        topics: Vec<TopicToDelete> [6 +];
        /// The topics, before v6.
        topic_names: Vec<String> [0 - 5] [ignorable];
        /// How long the client waits, in ms.
        timeout_ms: i32 [0 +];
    }

    /// A topic, by its name or its id.
    pub struct TopicToDelete {
        /// Its name.
        name: Option<String> [0 +] [nullable 0];
        /// The topic's id.
        topic_id: Uuid [0 +];
    }

    /// The response.
    pub struct DeleteTopicsResponse {
        /// How long the client was held back, in ms.
        throttle_time_ms: i32 [0 +];
        /// One for each entry of the request.
        responses: Vec<DeletedTopic> [0 +];
    }

    /// The result for one topic.
    pub struct DeletedTopic {
        /// Its name.
        name: Option<String> [0 +] [nullable 6] [default Some(String::new())];
        /// The topic's id.
        topic_id: Uuid [6 +] [ignorable];
        /// NONE, or the reason for the refusal.
        error_code: ErrorCode [0 +];
        /// The reason as a text.
        error_message: Option<String> [5 +] [nullable 0] [ignorable];
    }
}

impl DeleteTopicsRequest {
    /// The response that refuses all of it.
    pub(crate) fn refused(&self, refusal: &Refusal<'_>) -> DeleteTopicsResponse {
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
            error_message: refusal.message(),
        });
        DeleteTopicsResponse {
            responses: refused.collect(),
            ..Default::default()
        }
    }
}
