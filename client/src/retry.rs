//! Retries with exponential backoff, jitter and a deadline.

use crate::error::ClientError;
use std::time::Duration;
use tokio::time::Instant;

/// Initial retry backoff, which doubles up to [`BACKOFF_MAX`].
pub(crate) const BACKOFF_MIN: Duration = Duration::from_millis(20);

/// Maximum retry backoff, kept short so that a new leader is found quickly.
pub(crate) const BACKOFF_MAX: Duration = Duration::from_millis(500);

/// Returns a random time between half of `pause` and one and a half times `pause`, so that the
/// clients that one fault has hit do not retry in step.
pub(crate) fn jittered(pause: Duration) -> Duration {
    let random = u16::from_be_bytes(quorate_security::random());
    pause.mul_f64(0.5 + f64::from(random) / f64::from(u16::MAX))
}

/// The retry state of one call.
pub(crate) struct Retry {
    started_at: Instant,
    deadline: Duration,
    /// The backoff before the next attempt.
    next_backoff: Duration,
    /// The last failure for which a node gave a reason, unless a different one has followed.
    last_error_with_message: Option<ClientError>,
}

impl Retry {
    pub(crate) fn new(deadline: Duration) -> Self {
        Self {
            started_at: Instant::now(),
            deadline,
            next_backoff: BACKOFF_MIN,
            last_error_with_message: None,
        }
    }

    /// Returns the timeout for this attempt: `answer_timeout`, or less if the deadline is near.
    pub(crate) fn attempt_timeout(&self, answer_timeout: Duration) -> Duration {
        let left = self.deadline.saturating_sub(self.started_at.elapsed());
        answer_timeout.min(left.max(self.next_backoff))
    }

    /// Moves the deadline by the time that an attempt has spent on a slow transfer.
    pub(crate) fn extend(&mut self, slow_time: Duration) {
        self.deadline = self.deadline.saturating_add(slow_time);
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
            matches!(error, ClientError::Disconnected { .. }) && !error.has_server_message();
        let error = self
            .last_error_with_message
            .take()
            .filter(|_| is_bare_close)
            .unwrap_or(error);
        if self.started_at.elapsed() + self.next_backoff >= self.deadline {
            return Some(Err(ClientError::GaveUp {
                after: self.started_at.elapsed(),
                last: Box::new(error),
            }));
        }
        self.last_error_with_message = Some(error).filter(ClientError::has_server_message);
        let left = self.deadline.saturating_sub(self.started_at.elapsed());
        tokio::time::sleep(jittered(self.next_backoff).min(left)).await;
        self.next_backoff = (2 * self.next_backoff).min(BACKOFF_MAX);
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn jitter_spreads_pauses_around_their_length() {
        let pauses = Vec::from_iter((0..1000).map(|_| jittered(BACKOFF_MAX).as_millis()));
        assert!(pauses.iter().all(|ms| (250..=750).contains(ms)));
        assert!(pauses.iter().any(|ms| *ms < 350) && pauses.iter().any(|ms| *ms > 650));
    }
}
