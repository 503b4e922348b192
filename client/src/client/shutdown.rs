//! Ends a client's work in the order that lets another process take over at once.

use super::Client;
use crate::append_results::AppendError;
use crate::error::ClientError;
use crate::key_error::KeyError;
use crate::lock::Phase;
use crate::options::UNLIMITED_TIMEOUT;
use crate::sentence::debug_as_display;
use bytes::Bytes;
use std::fmt;
use std::future::poll_fn;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

/// What [`Client::shutdown`] could not finish.
#[derive(Clone)]
#[non_exhaustive]
pub struct ShutdownError {
    /// The state of each appender that has not stored all its records.
    pub appenders: Vec<AppendError>,
    /// The names of the locks and registrations that were not given up, each with the reason. They
    /// expire after their TTL.
    pub locks: Vec<(Bytes, KeyError)>,
}

impl fmt::Display for ShutdownError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the shutdown is incomplete")?;
        for error in &self.appenders {
            write!(f, "; {error}")?;
        }
        for (name, error) in &self.locks {
            let name = name.escape_ascii();
            write!(f, "; \"{name}\" may be kept until its TTL ends: {error}")?;
        }
        Ok(())
    }
}

debug_as_display!(ShutdownError);

impl std::error::Error for ShutdownError {}

impl Client {
    /// Prepares the exit of this process, for this client and all its clones. Stop the work that
    /// needs a lock first.
    ///
    /// The call leaves the queues of all locks, and waits until the records that all appenders have
    /// taken are stored. It then releases all locks and registrations. It returns within
    /// `time_limit`, and waits for the appenders for at most two thirds of that time.
    ///
    /// From then on, every [`Lock`](crate::Lock) is lost, and calls that wait for a lock fail with
    /// [`KeyError::Invalid`]. Other calls still work.
    ///
    /// ```no_run
    /// # use quorate_client::{Client, ShutdownError};
    /// # async fn example(client: Client) -> Result<(), ShutdownError> {
    /// client.shutdown(std::time::Duration::from_secs(10)).await
    /// # }
    /// ```
    ///
    /// # Errors
    /// Reports the appenders and the locks that could not be finished. An appender that has
    /// failed before this call is left out if it has returned the failure, or if it was dropped and
    /// so has logged the failure.
    pub async fn shutdown(&self, time_limit: Duration) -> Result<(), ShutdownError> {
        let began = Instant::now();
        let time_limit = time_limit.min(UNLIMITED_TIMEOUT);
        let cleanup = self.locks.cleanup();
        cleanup.enter(Phase::LeavingQueues);
        let appenders = self.flush_appenders(began, time_limit * 2 / 3).await;
        cleanup.enter(Phase::ReleasingLocks);
        let _ = timeout_at(began + time_limit, cleanup.finished()).await;
        let locks = cleanup.failures(&KeyError::Failed(self.timeout_error(time_limit)));
        if appenders.is_empty() && locks.is_empty() {
            return Ok(());
        }
        Err(ShutdownError { appenders, locks })
    }

    async fn flush_appenders(&self, began: Instant, time_limit: Duration) -> Vec<AppendError> {
        let mut trackers = self.pipelines.commit_trackers();
        trackers.retain(|tracker| !tracker.is_failure_reported());
        let counts = Vec::from_iter(trackers.iter().map(|one| one.pushed_record_count()));
        let mut errors = Vec::new();
        for (tracker, count) in trackers.iter().zip(counts) {
            let stored = poll_fn(|cx| tracker.poll_shutdown(cx, count));
            errors.extend(match timeout_at(began + time_limit, stored).await {
                Ok(result) => result.err(),
                Err(_) => {
                    let cause = KeyError::Unknown(self.timeout_error(time_limit));
                    Some(tracker.unfinished_error(cause))
                }
            });
        }
        errors
    }

    fn timeout_error(&self, limit: Duration) -> Arc<ClientError> {
        let address = self.connector.discovery.likely_leader();
        Arc::new(ClientError::Timeout { address, limit })
    }
}
