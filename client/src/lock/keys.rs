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
//!
//! A registration on a quorum with expiry gives `NAME/lock` and its heartbeats the TTL, and renews
//! them. Such a heartbeat is `TTL ID expiring`, because reads by key do not return headers.

use super::cleanup::CleanupDuty;
use super::registry::LockRegistry;
use crate::entries::{Condition, Entry, Lookup, Write};
use crate::key_error::KeyError;
use crate::pipeline::{Append, ReadPriority, WriteClass};
use bytes::Bytes;
use quorate_types::{Epoch, Offset};
use quorate_wire::renewal::RenewedKey;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

pub(super) const TTL_RANGE: RangeInclusive<Duration> =
    Duration::from_millis(100)..=Duration::from_hours(24);

pub(crate) const LOCK_SUFFIX: &[u8] = b"/lock";
pub(crate) const HEARTBEAT_SUFFIX: &[u8] = b"/heartbeat";
pub(crate) const QUEUE_SUFFIX: &[u8] = b"/.waiters";

/// The id in a heartbeat that a contender writes for an owner whose own is gone.
pub(super) const UNKNOWN_CLAIM_ID: &str = "ffffffffffffffff-0";

const EXPIRING_SUFFIX: &str = " expiring";

/// The arguments of a call, apart from the name of the lock.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct LockRequest {
    pub(super) owner: Vec<u8>,
    pub(super) ttl: Duration,
    pub(super) may_wait: bool,
    /// Whether the call is a registration, which uses expiring keys if the quorum has them.
    pub(super) may_expire: bool,
}

/// The value of a heartbeat.
pub(super) struct Heartbeat<'a> {
    pub(super) ttl: Duration,
    pub(super) claim_id: &'a str,
    /// Whether the record was written with the TTL, so that the leader deletes it.
    pub(super) is_expiring: bool,
}

impl<'a> Heartbeat<'a> {
    pub(super) fn parse(value: &'a [u8]) -> Option<Self> {
        let (ttl_ms, rest) = str::from_utf8(value).ok()?.split_once(' ')?;
        ttl_ms.strip_prefix(|first| matches!(first, '1'..='9'))?;
        let ttl = Duration::from_millis(ttl_ms.parse().ok()?);
        let expiring_id = rest.strip_suffix(EXPIRING_SUFFIX);
        let claim_id = expiring_id.unwrap_or(rest);
        // An application's value such as `200 OK` is no heartbeat.
        (is_claim_id(claim_id) && TTL_RANGE.contains(&ttl)).then_some(Self {
            ttl,
            claim_id,
            is_expiring: expiring_id.is_some(),
        })
    }

    pub(super) fn to_write(&self, key: &[u8]) -> Write {
        let suffix = if self.is_expiring {
            EXPIRING_SUFFIX
        } else {
            ""
        };
        let value = format!("{} {}{suffix}", self.ttl.as_millis(), self.claim_id);
        self.add_ttl(Write::put(key, value))
    }

    /// Gives `write` exactly the TTL that the value names, if the heartbeat expires.
    fn add_ttl(&self, write: Write) -> Write {
        if self.is_expiring {
            write.with_ttl(Duration::from_millis(self.ttl.as_millis() as u64))
        } else {
            write
        }
    }
}

/// Returns the TTL of a registration that was written with expiring keys.
pub(crate) fn expiring_registration_ttl(lock: &Entry, heartbeat: &Entry) -> Option<Duration> {
    let parsed = Heartbeat::parse(&heartbeat.value)?;
    (parsed.is_expiring && heartbeat.offset == lock.offset + 1).then_some(parsed.ttl)
}

pub(super) fn renewed_key(key: &Bytes, offset: Offset) -> RenewedKey {
    let key = key.clone();
    RenewedKey { key, offset }
}

/// Returns the TTL in the value of a heartbeat.
pub(crate) fn heartbeat_ttl(value: &[u8]) -> Option<Duration> {
    Some(Heartbeat::parse(value)?.ttl)
}

/// Returns whether `text` is the id of a client's claim or of a lease, exactly as they write it.
pub(crate) fn is_claim_id(text: &str) -> bool {
    let is_hex = |digits: &str, lengths: RangeInclusive<usize>| {
        lengths.contains(&digits.len())
            && digits.bytes().all(|it| b"0123456789abcdef".contains(&it))
    };
    match text.split_once('-') {
        Some(("lease", number)) => is_hex(number, 16..=16),
        Some((client, number)) => is_hex(client, 16..=16) && is_hex(number, 1..=16),
        None => false,
    }
}

/// Returns the ids of the waiters, or `None` if `value` is not a queue.
fn parse_queue(value: &[u8]) -> Option<impl Iterator<Item = &str>> {
    let ids = str::from_utf8(value).ok()?.split(' ');
    ids.clone().all(is_claim_id).then_some(ids)
}

pub(crate) fn is_queue(value: &[u8]) -> bool {
    parse_queue(value).is_some()
}

pub(crate) fn is_heartbeat(value: &[u8]) -> bool {
    Heartbeat::parse(value).is_some()
}

/// The keys of a lock as a client has read them, not necessarily at the same moment.
pub(super) struct LockState {
    pub(super) lock_lookup: Lookup,
    pub(super) heartbeat_lookup: Lookup,
    pub(super) queue_lookup: Lookup,
    pub(super) epoch: Epoch,
}

impl LockState {
    pub(super) fn waiters(&self) -> impl Iterator<Item = &str> {
        let entry = self.queue_lookup.entry.as_ref();
        (entry
            .and_then(|entry| parse_queue(&entry.value))
            .into_iter())
        .flatten()
    }

    pub(super) fn queue_position(&self, id: &str) -> Option<usize> {
        self.waiters().position(|waiter| waiter == id)
    }

    pub(super) fn fencing_token(&self) -> Option<Offset> {
        Some(self.lock_lookup.entry.as_ref()?.offset)
    }

    pub(super) fn owners_heartbeat(&self) -> Option<Heartbeat<'_>> {
        Heartbeat::parse(&self.heartbeat_lookup.entry.as_ref()?.value)
    }

    /// Returns the token of the claim `id`, if the lock has that claim and no heartbeat since.
    pub(super) fn token_for_claim(&self, id: &str) -> Option<Offset> {
        let token = self.fencing_token()?;
        let is_same_batch = self.heartbeat_lookup.entry.as_ref()?.offset == token + 1;
        (is_same_batch && self.owners_heartbeat()?.claim_id == id).then_some(token)
    }
}

#[derive(Clone)]
pub(super) struct LockKeys {
    pub(super) registry: Arc<LockRegistry>,
    pub(super) lock_key: Bytes,
    pub(super) heartbeat_key: Bytes,
    pub(super) queue_key: Bytes,
}

impl LockKeys {
    pub(super) fn new(registry: &Arc<LockRegistry>, name: &[u8]) -> Self {
        Self {
            registry: Arc::clone(registry),
            lock_key: [name, LOCK_SUFFIX].concat().into(),
            heartbeat_key: [name, HEARTBEAT_SUFFIX].concat().into(),
            queue_key: [name, QUEUE_SUFFIX].concat().into(),
        }
    }

    pub(super) fn new_cleanup_duty(&self) -> CleanupDuty {
        let name_length = self.lock_key.len() - LOCK_SUFFIX.len();
        let name = self.lock_key.slice(..name_length);
        self.registry.cleanup.new_duty(name)
    }

    pub(super) fn waiter_key(&self, id: &str) -> Bytes {
        [&self.queue_key[..], b"/", id.as_bytes()].concat().into()
    }

    pub(super) fn fencing_condition(&self, token: Offset) -> Condition {
        Condition::Other(self.lock_key.clone(), token)
    }

    pub(super) async fn get(&self, key: &[u8]) -> Result<(Lookup, Epoch), KeyError> {
        self.registry
            .pipelines
            .lookup_key(ReadPriority::Urgent, key)
            .await
    }

    pub(super) async fn read_lock_state(&self) -> Result<LockState, KeyError> {
        let ((lock_lookup, _), (heartbeat_lookup, epoch), (queue_lookup, _)) = tokio::try_join!(
            self.get(&self.lock_key),
            self.get(&self.heartbeat_key),
            self.get(&self.queue_key),
        )?;
        Ok(LockState {
            lock_lookup,
            heartbeat_lookup,
            queue_lookup,
            epoch,
        })
    }

    /// Returns the offset from which TTLs count, or `None` if the quorum has no expiry.
    pub(super) async fn expiry_start(&self) -> Result<Option<Offset>, KeyError> {
        let pipelines = &self.registry.pipelines;
        let end = pipelines.log_offsets(ReadPriority::Urgent).await?.end;
        let query = pipelines.query_lock_record_age(&self.lock_key, end, end);
        Ok(query.await?.expiry_start)
    }

    /// Returns the writes of `NAME/lock` and `NAME/heartbeat`, without conditions.
    pub(super) fn claim_writes(&self, owner: &[u8], heartbeat: &Heartbeat) -> [Write; 2] {
        [
            heartbeat.add_ttl(Write::put(&self.lock_key, owner)),
            heartbeat.to_write(&self.heartbeat_key),
        ]
    }

    /// Returns the two keys that a registration with `token` renews together.
    pub(super) fn renewed_keys(&self, token: Offset) -> Vec<RenewedKey> {
        vec![
            renewed_key(&self.lock_key, token),
            renewed_key(&self.heartbeat_key, token + 1),
        ]
    }

    pub(super) async fn write(&self, writes: &[Write]) -> Result<Offset, KeyError> {
        let append = Append::from_writes(writes)?;
        let pipelines = &self.registry.pipelines;
        pipelines
            .write(WriteClass::Lock, append, Instant::now())?
            .await
    }

    /// Returns the write that adds the waiter `id` to the queue of `state`.
    pub(super) fn enqueue_write(&self, state: &LockState, id: &str) -> Write {
        self.replace_queue_write(state, &Vec::from_iter(state.waiters().chain([id])))
    }

    /// Returns the write that removes the waiter `id` from the queue of `state`.
    pub(super) fn dequeue_write(&self, state: &LockState, id: &str) -> Write {
        let ids = Vec::from_iter(state.waiters().filter(|waiter| *waiter != id));
        self.replace_queue_write(state, &ids)
    }

    pub(super) fn replace_queue_write(&self, state: &LockState, ids: &[&str]) -> Write {
        let write = if ids.is_empty() {
            Write::delete(&self.queue_key)
        } else {
            Write::put(&self.queue_key, ids.join(" "))
        };
        write.only_if(state.queue_lookup.unchanged())
    }
}
