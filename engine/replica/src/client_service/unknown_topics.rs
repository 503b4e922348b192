//! Logs the requests for a topic that the quorum does not have.
//!
//! A Kafka producer expects that its topic will be created, so it waits without a message.

use quorate_raft::{ErrorCode, Instant};
use quorate_wire::metadata::MetadataResponse;
use quorate_wire::problems::throttle::Throttle;

/// The rate limit. A name is also logged only once in each interval.
const LOG_LINES_PER_INTERVAL_MAX: u32 = 5;
const LOG_INTERVAL_MS: u64 = 60_000;

/// The length of Kafka's longest topic name.
const NAME_BYTES_MAX: usize = 249;

pub(super) struct UnknownTopicLogger {
    throttle: Throttle,
    /// The names that were logged recently, with the times.
    recently_logged_topics: Vec<(String, Instant)>,
}

impl Default for UnknownTopicLogger {
    fn default() -> Self {
        Self {
            throttle: Throttle::new(LOG_LINES_PER_INTERVAL_MAX, LOG_INTERVAL_MS),
            recently_logged_topics: Vec::new(),
        }
    }
}

impl UnknownTopicLogger {
    /// Logs the topics that `response` calls unknown.
    pub(super) fn log_unknown_topics(
        &mut self,
        now: Instant,
        own_topic: &str,
        response: &MetadataResponse,
    ) {
        self.recently_logged_topics
            .retain(|(_, at)| now.ms_since(*at) < LOG_INTERVAL_MS);
        let topics = response.topics.iter();
        let unknown =
            topics.filter(|topic| topic.error_code == ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
        for name in unknown.filter_map(|topic| topic.name.as_deref()) {
            let name = &name[..name.floor_char_boundary(NAME_BYTES_MAX)];
            if self
                .recently_logged_topics
                .iter()
                .any(|(logged, _)| logged == name)
            {
                continue;
            }
            if self.throttle.admit(now).is_none() {
                return;
            }
            self.recently_logged_topics.push((name.to_owned(), now));
            tracing::warn!(
                "a client asked for the topic {name:?}, but the only topic of this quorum is \
                 {own_topic:?}. Use that name in the client, or choose the name with --topic when \
                 you run `quorate dev` or first run `quorate start`"
            );
        }
    }
}
