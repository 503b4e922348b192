//! Wakes a waiter when the one heartbeat that it waits for is deleted or gets another author.
//!
//! A wakeup is only a reason to read the lock again, so a missed or a spurious one is harmless.

use super::registry::LockRegistry;
use crate::cursor::LogCursor;
use crate::entries::{Change, Lookup};
use crate::key_error::KeyError;
use crate::pipeline::ReadPriority;
use bytes::Bytes;
use quorate_types::Offset;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{AcquireError, OwnedSemaphorePermit};
use tokio::time::{sleep, timeout};

/// The interval at which a waiter without a working watch reads the lock.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The longest time between two reads of the lock, by which a waiter notices an outage.
const LOCK_RECHECK_INTERVAL: Duration = Duration::from_secs(5);

/// A wait until a key has another value than it had at offset `from_offset`.
pub(crate) struct KeyChangeWait {
    key: Bytes,
    last_seen_value: Option<Bytes>,
    from_offset: Offset,
    timeout: Duration,
}

impl KeyChangeWait {
    pub(super) fn new(key: &Bytes, found: &Lookup, timeout: Duration) -> Self {
        Self {
            key: key.clone(),
            last_seen_value: found.entry.as_ref().map(|entry| entry.value.clone()),
            from_offset: found.end,
            timeout: timeout.min(LOCK_RECHECK_INTERVAL),
        }
    }

    /// Ends the wait after `timeout` at the latest.
    pub(super) fn at_most(mut self, timeout: Duration) -> Self {
        self.timeout = self.timeout.min(timeout);
        self
    }

    pub(crate) fn timeout(&self) -> Duration {
        self.timeout
    }

    fn is_ended_by_change(&self, change: &Change) -> bool {
        change.offset >= self.from_offset
            && change.key == self.key
            && change.value != self.last_seen_value
    }
}

type WatchPermitResult = Result<OwnedSemaphorePermit, AcquireError>;

pub(super) struct KeyChangeWatcher {
    registry: Arc<LockRegistry>,
    /// The place in the client's queue for a watch, which the oldest waiters get first.
    watch_permit_request: Pin<Box<dyn Future<Output = WatchPermitResult> + Send + Sync>>,
    watch_permit: Option<OwnedSemaphorePermit>,
    /// The watch of the last key. It outlives a timeout, because that saves its connection.
    open_watch: Option<(Bytes, LogCursor)>,
}

impl KeyChangeWatcher {
    pub(super) fn new(registry: &Arc<LockRegistry>) -> Self {
        Self {
            registry: Arc::clone(registry),
            watch_permit_request: Box::pin(Arc::clone(&registry.watch_permits).acquire_owned()),
            watch_permit: None,
            open_watch: None,
        }
    }

    pub(super) async fn wait_for_change(&mut self, wait: &KeyChangeWait) {
        let _ = timeout(wait.timeout, self.watch_or_sleep(wait)).await;
    }

    async fn watch_or_sleep(&mut self, wait: &KeyChangeWait) {
        while self.watch_permit.is_none() {
            if let Ok(permit) = timeout(POLL_INTERVAL, &mut self.watch_permit_request).await {
                self.watch_permit = Some(permit.expect("the semaphore is never closed"));
            } else if !self.is_key_unchanged(wait).await {
                return;
            }
        }
        // The reads and writes of the lock need a connection more than its watch does.
        while !self.registry.connector.is_at_connection_limit() {
            match timeout(POLL_INTERVAL, self.watch_until_changed(wait)).await {
                Ok(Ok(())) => return,
                Ok(Err(_)) => break,
                Err(_) => {}
            }
        }
        self.open_watch = None;
        sleep(POLL_INTERVAL).await;
    }

    async fn is_key_unchanged(&self, wait: &KeyChangeWait) -> bool {
        let result = self
            .registry
            .pipelines
            .lookup_key(ReadPriority::Urgent, &wait.key)
            .await;
        result.is_ok_and(|(found, _)| found.entry.map(|entry| entry.value) == wait.last_seen_value)
    }

    async fn watch_until_changed(&mut self, wait: &KeyChangeWait) -> Result<(), KeyError> {
        self.open_watch.take_if(|(key, _)| *key != wait.key);
        let (_, cursor) = self.open_watch.get_or_insert_with(|| {
            let cursor = LogCursor::for_key_prefix(&wait.key, wait.from_offset, Offset(0));
            (wait.key.clone(), cursor)
        });
        loop {
            let changes = poll_fn(|cx| cursor.poll_changes(cx, &self.registry.connector)).await?;
            if changes.iter().any(|change| wait.is_ended_by_change(change)) {
                self.open_watch = None;
                return Ok(());
            }
        }
    }
}
