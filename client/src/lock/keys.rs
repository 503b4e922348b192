//! The keys of a lock, with their formats.
//!
//! | key | value |
//! |---|---|
//! | `NAME/lock` | the owner's name |
//! | `NAME/heartbeat` | the owner's heartbeat, `TTL ID` |
//! | `NAME/.waiters` | the ids of the waiters in order, separated by spaces |
//! | `NAME/.waiters/ID` | a waiter's heartbeat, `TTL ID` |
//!
//! A waiter's id and its heartbeat are added and removed in one batch, so no key is orphaned. The
//! queue is one key because a list by prefix would read the tombstones of all earlier waiters.

use super::registry::Registry;
use crate::entries::{Condition, Entry, Lookup, Write};
use crate::key_error::KeyError;
use crate::pipeline::{Append, Class, ReadClass};
use bytes::Bytes;
use quorate_raft::{Epoch, Offset};
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

pub(super) const TTL_RANGE: RangeInclusive<Duration> =
    Duration::from_millis(100)..=Duration::from_hours(24);

/// The value of a heartbeat.
pub(super) struct Heartbeat<'a> {
    pub(super) ttl: Duration,
    pub(super) id: &'a str,
}

impl<'a> Heartbeat<'a> {
    pub(super) fn parse(entry: &'a Entry) -> Option<Self> {
        let (ttl_ms, id) = str::from_utf8(&entry.value).ok()?.split_once(' ')?;
        let ttl = Duration::from_millis(ttl_ms.parse().ok()?);
        TTL_RANGE.contains(&ttl).then_some(Self { ttl, id })
    }

    pub(super) fn put(&self, key: &[u8]) -> Write {
        Write::put(key, format!("{} {}", self.ttl.as_millis(), self.id))
    }
}

/// The keys of a lock as a client has read them, not necessarily at the same moment.
pub(super) struct LockState {
    pub(super) lock: Lookup,
    pub(super) heartbeat: Lookup,
    pub(super) queue: Lookup,
    pub(super) epoch: Epoch,
}

impl LockState {
    pub(super) fn waiters(&self) -> impl Iterator<Item = &str> {
        let value = self.queue.entry.as_ref().map(|entry| &entry.value[..]);
        let text = str::from_utf8(value.unwrap_or_default());
        text.unwrap_or_default().split_ascii_whitespace()
    }

    pub(super) fn place_of(&self, id: &str) -> Option<usize> {
        self.waiters().position(|waiter| waiter == id)
    }

    pub(super) fn token(&self) -> Option<Offset> {
        Some(self.lock.entry.as_ref()?.offset)
    }

    pub(super) fn owners_heartbeat(&self) -> Option<Heartbeat<'_>> {
        Heartbeat::parse(self.heartbeat.entry.as_ref()?)
    }

    /// Returns the token of the claim `id`, if the lock has that claim and no heartbeat since.
    pub(super) fn token_of(&self, id: &str) -> Option<Offset> {
        let token = self.token()?;
        let is_same_batch = self.heartbeat.entry.as_ref()?.offset == token + 1;
        (is_same_batch && self.owners_heartbeat()?.id == id).then_some(token)
    }
}

#[derive(Clone)]
pub(super) struct LockKeys {
    pub(super) registry: Arc<Registry>,
    pub(super) lock: Bytes,
    pub(super) heartbeat: Bytes,
    pub(super) queue: Bytes,
}

impl LockKeys {
    pub(super) fn new(registry: &Arc<Registry>, name: &[u8]) -> Self {
        Self {
            registry: Arc::clone(registry),
            lock: [name, b"/lock"].concat().into(),
            heartbeat: [name, b"/heartbeat"].concat().into(),
            queue: [name, b"/.waiters"].concat().into(),
        }
    }

    pub(super) fn waiter(&self, id: &str) -> Vec<u8> {
        [&self.queue[..], b"/", id.as_bytes()].concat()
    }

    pub(super) fn fence(&self, token: Offset) -> Condition {
        Condition::Other(self.lock.clone(), token)
    }

    pub(super) async fn get(&self, key: &[u8]) -> Result<(Lookup, Epoch), KeyError> {
        self.registry.pipelines.lookup(ReadClass::Urgent, key).await
    }

    pub(super) async fn read(&self) -> Result<LockState, KeyError> {
        let ((lock, _), (heartbeat, epoch), (queue, _)) = tokio::try_join!(
            self.get(&self.lock),
            self.get(&self.heartbeat),
            self.get(&self.queue),
        )?;
        Ok(LockState {
            lock,
            heartbeat,
            queue,
            epoch,
        })
    }

    pub(super) async fn write(&self, writes: &[Write]) -> Result<Offset, KeyError> {
        let append = Append::of_writes(writes)?;
        let pipelines = &self.registry.pipelines;
        pipelines.write(Class::Lock, append, Instant::now())?.await
    }

    /// Returns the writes that add a waiter to the queue of `state`, beginning with its heartbeat.
    pub(super) fn enqueue(&self, state: &LockState, waiter: &Heartbeat) -> [Write; 2] {
        let ids = state.waiters().chain([waiter.id]).collect();
        [
            waiter.put(&self.waiter(waiter.id)),
            self.replace_queue(state, ids),
        ]
    }

    /// Returns the writes that remove a waiter from the queue of `state`, beginning with its
    /// heartbeat.
    pub(super) fn dequeue(&self, state: &LockState, id: &str) -> [Write; 2] {
        let ids = state.waiters().filter(|waiter| *waiter != id).collect();
        [
            Write::delete(self.waiter(id)),
            self.replace_queue(state, ids),
        ]
    }

    fn replace_queue(&self, state: &LockState, ids: Vec<&str>) -> Write {
        let write = if ids.is_empty() {
            Write::delete(&self.queue)
        } else {
            Write::put(&self.queue, ids.join(" "))
        };
        write.only_if(state.queue.unchanged())
    }

    pub(super) async fn release(&self, token: Offset) -> Result<(), KeyError> {
        let release = [
            Write::delete(&self.lock).only_if(Condition::Offset(token)),
            Write::delete(&self.heartbeat),
        ];
        match self.write(&release).await {
            Ok(_) | Err(KeyError::ConditionFailed(_)) => Ok(()),
            Err(error) => Err(error),
        }
    }
}
