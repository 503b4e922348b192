//! The settings of a client.

use std::time::Duration;

/// A timeout that never expires in practice, yet can be added to any point in time.
pub(crate) const UNLIMITED_TIMEOUT: Duration = Duration::from_hours(24 * 365 * 30);

/// The nodes that serve a client's streams, watches and lists.
#[derive(Clone, Debug, Default)]
pub(crate) enum ReadSource {
    #[default]
    Leader,
    /// Followers and observers, preferably those in `rack`.
    Replicas { rack: Option<String> },
}

/// The topic, timeouts and other settings of a [`Client`](crate::Client).
#[derive(Clone, Debug)]
pub struct ClientOptions {
    /// The client id sent with every request, for the server's logs.
    pub client_id: String,
    /// The topic name of the quorum's log. If empty, the client asks a client listener for it, and
    /// falls back to the default unless the server reports exactly one topic.
    pub topic: String,
    /// Total time limit of one call, including retries. The time in which a large request or
    /// response is crossing a slow link does not count. Nor does a write expire while it waits
    /// behind others that are being committed.
    pub deadline: Duration,
    /// Timeout for connecting, and for silence on a connection that owes a response. A Fetch's wait
    /// time is added to it. It is shortened when `deadline` is near. On a slow link, large
    /// requests get up to six times as long.
    pub answer_timeout: Duration,
    /// Maximum number of batches that [`produce_many`](crate::Client::produce_many) keeps in
    /// flight.
    pub batches_in_flight_max: usize,
}

impl Default for ClientOptions {
    fn default() -> Self {
        Self {
            client_id: "quorate-client".to_owned(),
            topic: "__cluster_metadata".to_owned(),
            deadline: Duration::from_secs(30),
            answer_timeout: Duration::from_secs(5),
            batches_in_flight_max: 5,
        }
    }
}

impl ClientOptions {
    /// Shortens timeouts such as [`Duration::MAX`], which would overflow.
    pub(crate) fn clamp_timeouts(self) -> Self {
        Self {
            deadline: self.deadline.min(UNLIMITED_TIMEOUT),
            answer_timeout: self.answer_timeout.min(UNLIMITED_TIMEOUT),
            ..self
        }
    }
}
