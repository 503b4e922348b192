//! The key with which a waiter shows that it is alive.
//!
//! Each write of such a key is conditional, so none replaces an application's data. A contender and
//! its heartbeats take turns. Otherwise, the heartbeats would make each claim fail on a link whose
//! commits take longer than their interval.

use super::keys::{Heartbeat, LockKeys, is_heartbeat, renewed_key};
use crate::clock::BootInstant;
use crate::entries::{Condition, Lookup, Write};
use crate::key_error::KeyError;
use crate::task::{Task, run_concurrently};
use bytes::Bytes;
use quorate_types::Offset;
use std::sync::Arc;
use tokio::sync::Mutex;
use tokio::time::sleep;

/// The number of a waiter's heartbeats in one TTL.
const HEARTBEATS_PER_TTL: u32 = 3;

/// A contender's own key below the queue.
pub(super) struct WaiterKey {
    keys: LockKeys,
    key: Bytes,
    /// The state in which the last write has left the key, or `None` if it must be read.
    expected: Mutex<Option<Condition>>,
}

impl WaiterKey {
    pub(super) fn new(keys: &LockKeys, claim_id: &str) -> Arc<Self> {
        Arc::new(Self {
            keys: keys.clone(),
            key: keys.waiter_key(claim_id),
            expected: Mutex::new(Some(Condition::Absent)),
        })
    }

    /// Stores `writes` together with `heartbeat`, and returns their first offset.
    pub(super) async fn put_with(
        &self,
        writes: Vec<Write>,
        heartbeat: &Heartbeat<'_>,
    ) -> Result<Offset, KeyError> {
        let expected = &mut *self.expected.lock().await;
        (self.write(expected, writes, heartbeat.to_write(&self.key))).await
    }

    /// Stores `writes` together with a delete of this key, and returns their first offset.
    pub(super) async fn delete_with(&self, writes: Vec<Write>) -> Result<Offset, KeyError> {
        let expected = &mut *self.expected.lock().await;
        self.write(expected, writes, Write::delete(&self.key)).await
    }

    async fn write(
        &self,
        expected: &mut Option<Condition>,
        mut writes: Vec<Write>,
        own_write: Write,
    ) -> Result<Offset, KeyError> {
        let unchanged = match expected.take() {
            Some(condition) => condition,
            None => self.keys.unchanged_heartbeat(&self.key).await?,
        };
        let (own_index, is_delete) = (writes.len() as u32, own_write.is_delete());
        writes.push(own_write.only_if(unchanged.clone()));
        let result = self.keys.write(&writes).await;
        *expected = match &result {
            Ok(_) if is_delete => Some(Condition::Absent),
            Ok(first) => Some(Condition::Offset(*first + i64::from(own_index))),
            Err(KeyError::ConditionFailed(failed)) if failed.record < own_index => Some(unchanged),
            Err(_) => None,
        };
        result
    }

    /// Rewrites the heartbeat, but never recreates it. Returns its new offset.
    async fn refresh(&self, heartbeat: &Write) -> Option<Offset> {
        let expected = &mut *self.expected.lock().await;
        let is_stored = |state: &Option<Condition>| matches!(state, Some(Condition::Offset(_)));
        if !is_stored(expected) {
            *expected = self.keys.unchanged_heartbeat(&self.key).await.ok();
        }
        if !is_stored(expected) {
            return None;
        }
        let written = self.write(expected, Vec::new(), heartbeat.clone());
        written.await.ok()
    }

    /// Starts the task that rewrites `heartbeat`, which was stored at `offset` if that is known. An
    /// expiring heartbeat is renewed instead, for as long as that succeeds.
    pub(super) fn keep_alive(
        self: Arc<Self>,
        heartbeat: &Heartbeat<'_>,
        offset: Option<Offset>,
    ) -> Task<()> {
        let (ttl, is_expiring) = (heartbeat.ttl, heartbeat.is_expiring);
        let write = heartbeat.to_write(&self.key);
        let mut offset = offset.unwrap_or_default();
        Task::spawn(async move {
            loop {
                if is_expiring {
                    let renewer = &self.keys.registry.renewer;
                    let renewed = || vec![renewed_key(&self.key, offset)];
                    let mut renewed_at = BootInstant::now();
                    while let Ok(outcome) = renewer.renew_when_due(renewed(), ttl, renewed_at).await
                        && outcome.are_all_renewed
                    {
                        renewed_at = outcome.sent_at;
                    }
                } else {
                    sleep(ttl / HEARTBEATS_PER_TTL).await;
                }
                offset = self.refresh(&write).await.unwrap_or(offset);
            }
        })
    }
}

/// Returns the write that deletes a waiter's `key` as it was `found`, unless it has other data.
pub(super) fn delete_waiter_write(key: &[u8], found: &Lookup) -> Option<Write> {
    let is_foreign = (found.entry.iter()).any(|entry| !is_heartbeat(&entry.value));
    (!is_foreign).then(|| Write::delete(key).only_if(found.unchanged()))
}

impl LockKeys {
    /// Reads the keys of the waiters `ids`, and returns the writes that delete their heartbeats.
    pub(super) async fn delete_waiters_writes(&self, ids: &[&str]) -> Result<Vec<Write>, KeyError> {
        let reads = Vec::from_iter(ids.iter().map(|id| {
            let (keys, key) = (self.clone(), self.waiter_key(id));
            async move { Ok(delete_waiter_write(&key, &keys.get(&key).await?.0)) }
        }));
        Ok(Vec::from_iter(
            run_concurrently(reads).await?.into_iter().flatten(),
        ))
    }
}
