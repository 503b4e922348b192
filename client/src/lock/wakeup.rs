//! Wakes a waiter when the one heartbeat that it waits for is deleted or gets another author.
//!
//! A wakeup is only a reason to read the lock again, so a missed or a spurious one is harmless.

use super::registry::Registry;
use crate::cursor::Cursor;
use crate::entries::{Change, Lookup};
use crate::key_error::KeyError;
use crate::pipeline::ReadClass;
use bytes::Bytes;
use quorate_raft::Offset;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{AcquireError, OwnedSemaphorePermit};
use tokio::time::{sleep, timeout};

/// The interval at which a waiter without a working watch reads the lock.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The longest time between two reads of the lock, by which a waiter notices an outage.
const RECHECK_INTERVAL: Duration = Duration::from_secs(5);

/// A wait until a key has another value than it had at offset `from`.
pub(super) struct Wait {
    key: Bytes,
    value: Option<Bytes>,
    from: Offset,
    timeout: Duration,
}

impl Wait {
    pub(super) fn new(key: &Bytes, found: &Lookup, timeout: Duration) -> Self {
        Self {
            key: key.clone(),
            value: found.entry.as_ref().map(|entry| entry.value.clone()),
            from: found.end,
            timeout: timeout.min(RECHECK_INTERVAL),
        }
    }

    fn is_ended_by(&self, change: &Change) -> bool {
        change.offset >= self.from && change.key == self.key && change.value != self.value
    }
}

type PermitResult = Result<OwnedSemaphorePermit, AcquireError>;

pub(super) struct Wakeup {
    registry: Arc<Registry>,
    /// The place in the client's queue for a watch, which the oldest waiters get first.
    permit_request: Pin<Box<dyn Future<Output = PermitResult> + Send + Sync>>,
    permit: Option<OwnedSemaphorePermit>,
    /// The watch of the last key. It outlives a timeout, because that saves its connection.
    watch: Option<(Bytes, Cursor)>,
}

impl Wakeup {
    pub(super) fn new(registry: &Arc<Registry>) -> Self {
        Self {
            registry: Arc::clone(registry),
            permit_request: Box::pin(Arc::clone(&registry.watch_permits).acquire_owned()),
            permit: None,
            watch: None,
        }
    }

    pub(super) async fn wait(&mut self, wait: &Wait) {
        let _ = timeout(wait.timeout, self.watch_or_pause(wait)).await;
    }

    async fn watch_or_pause(&mut self, wait: &Wait) {
        while self.permit.is_none() {
            if let Ok(permit) = timeout(POLL_INTERVAL, &mut self.permit_request).await {
                self.permit = Some(permit.expect("the semaphore is never closed"));
            } else if !self.is_unchanged(wait).await {
                return;
            }
        }
        // The reads and writes of the lock need a connection more than its watch does.
        while !self.registry.connector.are_connections_scarce() {
            match timeout(POLL_INTERVAL, self.watch(wait)).await {
                Ok(Ok(())) => return,
                Ok(Err(_)) => break,
                Err(_) => {}
            }
        }
        self.watch = None;
        sleep(POLL_INTERVAL).await;
    }

    async fn is_unchanged(&self, wait: &Wait) -> bool {
        let result = self
            .registry
            .pipelines
            .lookup(ReadClass::Urgent, &wait.key)
            .await;
        result.is_ok_and(|(found, _)| found.entry.map(|entry| entry.value) == wait.value)
    }

    async fn watch(&mut self, wait: &Wait) -> Result<(), KeyError> {
        self.watch.take_if(|(key, _)| *key != wait.key);
        let (_, cursor) = self.watch.get_or_insert_with(|| {
            let cursor = Cursor::of_keys(&wait.key, wait.from, Offset(0));
            (wait.key.clone(), cursor)
        });
        loop {
            let changes = poll_fn(|cx| cursor.poll_changes(cx, &self.registry.connector)).await?;
            if changes.iter().any(|change| wait.is_ended_by(change)) {
                self.watch = None;
                return Ok(());
            }
        }
    }
}
