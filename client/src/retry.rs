//! Retries with exponential backoff and a deadline.

use crate::error::ClientError;
use std::time::Duration;
use tokio::time::Instant;

/// Initial retry backoff, which doubles up to [`BACKOFF_MAX`].
pub(crate) const BACKOFF_MIN: Duration = Duration::from_millis(20);

/// Maximum retry backoff, kept short so that a new leader is found quickly.
pub(crate) const BACKOFF_MAX: Duration = Duration::from_millis(500);

/// The retry state of one call.
pub(crate) struct Retry {
    start: Instant,
    deadline: Duration,
    /// The backoff before the next attempt.
    pause: Duration,
    /// The last failure for which a node gave a reason, unless a different one has followed.
    last_explained_error: Option<ClientError>,
}

impl Retry {
    pub(crate) fn new(deadline: Duration) -> Self {
        Self {
            start: Instant::now(),
            deadline,
            pause: BACKOFF_MIN,
            last_explained_error: None,
        }
    }

    /// Returns the timeout for this attempt: `answer_timeout`, or less if the deadline is near.
    pub(crate) fn limit(&self, answer_timeout: Duration) -> Duration {
        let left = self.deadline.saturating_sub(self.start.elapsed());
        answer_timeout.min(left.max(self.pause))
    }

    /// Returns the call's final result, or sleeps for the backoff and returns `None` if the call
    /// should be retried.
    pub(crate) async fn finish_or_back_off<T>(
        &mut self,
        done: Result<T, ClientError>,
    ) -> Option<Result<T, ClientError>> {
        let error = match done {
            Err(error) if error.is_retriable() => error,
            done => return Some(done),
        };
        // A node that is flooded with connections cannot give its reason to each of them.
        let is_bare_close =
            matches!(error, ClientError::Disconnected { .. }) && !error.has_explanation();
        let error = self
            .last_explained_error
            .take()
            .filter(|_| is_bare_close)
            .unwrap_or(error);
        if self.start.elapsed() + self.pause >= self.deadline {
            return Some(Err(ClientError::GaveUp {
                after: self.start.elapsed(),
                last: Box::new(error),
            }));
        }
        self.last_explained_error = Some(error).filter(ClientError::has_explanation);
        tokio::time::sleep(self.pause).await;
        self.pause = (2 * self.pause).min(BACKOFF_MAX);
        None
    }
}
