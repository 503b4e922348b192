//! How often and how long a client tries again.

use crate::error::ClientError;
use std::time::Duration;
use tokio::time::Instant;

/// First pause before another try; it doubles up to [`BACKOFF_MAX`].
pub(crate) const BACKOFF_MIN: Duration = Duration::from_millis(20);

/// Longest pause between two tries: a new leader is found soon after it is elected.
pub(crate) const BACKOFF_MAX: Duration = Duration::from_millis(500);

/// The tries of one call.
pub(crate) struct Tries {
    start: Instant,
    deadline: Duration,
    /// Before the next try.
    pause: Duration,
}

impl Tries {
    pub(crate) fn new(deadline: Duration) -> Self {
        Self {
            start: Instant::now(),
            deadline,
            pause: BACKOFF_MIN,
        }
    }

    /// How long a server may take in this try: `answer_timeout`, or less if the deadline is near.
    pub(crate) fn limit(&self, answer_timeout: Duration) -> Duration {
        let left = self.deadline.saturating_sub(self.start.elapsed());
        answer_timeout.min(left.max(self.pause))
    }

    /// The end of the call, if `done` is one. Otherwise waits for the next try.
    pub(crate) async fn judge<T>(
        &mut self,
        done: Result<T, ClientError>,
    ) -> Option<Result<T, ClientError>> {
        let error = match done {
            Err(error) if error.is_retriable() => error,
            done => return Some(done),
        };
        if self.start.elapsed() + self.pause >= self.deadline {
            return Some(Err(ClientError::GaveUp {
                after: self.start.elapsed(),
                last: Box::new(error),
            }));
        }
        tokio::time::sleep(self.pause).await;
        self.pause = (2 * self.pause).min(BACKOFF_MAX);
        None
    }
}
