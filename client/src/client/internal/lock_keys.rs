//! Recognizes the keys of locks, which a copy of an application's keys must leave out.

use crate::lock::{
    HEARTBEAT_SUFFIX, LOCK_SUFFIX, QUEUE_SUFFIX, is_claim_id, is_heartbeat, is_queue,
};
use crate::{Client, Entry, ErrorCode, KeyError, Offset};
use std::cmp::Reverse;
use std::collections::HashSet;

/// The most owners without a heartbeat that one list looks up in the log. An application can have
/// any number of keys with such a name, and each takes a Fetch.
const LOG_LOOKUPS_MAX: usize = 256;

/// The value of a key, and its offset if that is known.
pub type ListedValue<'a> = (&'a [u8], Option<Offset>);

/// Returns the name of the lock, if `key` has the name of one of its waiters.
pub(super) fn lock_of_waiter(key: &[u8]) -> Option<&[u8]> {
    let mut parts = key.rsplitn(2, |byte| *byte == b'/');
    let (id, queue_key) = (parts.next()?, parts.next()?);
    let name = queue_key.strip_suffix(QUEUE_SUFFIX)?;
    str::from_utf8(id).is_ok_and(is_claim_id).then_some(name)
}

/// Returns the key of the heartbeat, if `key` has the name of a lock's owner.
fn heartbeat_key_of_owner(key: &[u8]) -> Option<Vec<u8>> {
    Some([key.strip_suffix(LOCK_SUFFIX)?, HEARTBEAT_SUFFIX].concat())
}

/// Returns whether `key` is one of the keys of a lock, and not an application's key with a similar
/// name. In doubt, it is an application's. `value_of` returns the values of the keys beside it.
pub fn belongs_to_lock<'a>(
    key: &[u8],
    value_of: impl Fn(&[u8]) -> Option<ListedValue<'a>>,
) -> bool {
    let Some((value, offset)) = value_of(key) else {
        return false;
    };
    if key.ends_with(QUEUE_SUFFIX) {
        return is_queue(value);
    }
    if key.ends_with(HEARTBEAT_SUFFIX) || lock_of_waiter(key).is_some() {
        return is_heartbeat(value);
    }
    let heartbeat = heartbeat_key_of_owner(key).and_then(|key| value_of(&key));
    heartbeat.is_some_and(|(heartbeat, heartbeat_offset)| {
        // A claim writes the owner before its heartbeat, so a later value is an application's.
        let is_later = (offset.zip(heartbeat_offset)).is_some_and(|(own, other)| own > other);
        is_heartbeat(heartbeat) && !is_later
    })
}

/// Returns the entry of `key` among the sorted `entries`.
pub(super) fn find_entry<'a>(entries: &'a [Entry], key: &[u8]) -> Option<&'a Entry> {
    let index = entries.binary_search_by(|entry| entry.key[..].cmp(key));
    entries.get(index.ok()?)
}

/// Turns the refusal of a read into the result for a key that no lock uses. An ACL or a setting of
/// the quorum may forbid the read, or the key may be too long.
pub(super) fn default_if_unreadable<T: Default>(read: Result<T, KeyError>) -> Result<T, KeyError> {
    match read {
        Err(KeyError::Failed(cause))
            if matches!(
                cause.error_code(),
                Some(ErrorCode::TOPIC_AUTHORIZATION_FAILED | ErrorCode::POLICY_VIOLATION)
            ) =>
        {
            Ok(T::default())
        }
        Err(KeyError::Invalid(_)) => Ok(T::default()),
        read => read,
    }
}

impl Client {
    /// Works like [`belongs_to_lock`], for an entry of this quorum. It also recognizes an owner
    /// whose heartbeat was deleted, until a compaction removes that from the log.
    ///
    /// # Errors
    /// See [`Self::get`].
    pub async fn is_key_of_lock(&self, entry: &Entry) -> Result<bool, KeyError> {
        let heartbeat = match heartbeat_key_of_owner(&entry.key) {
            Some(key) => match self.get(key).await {
                // No lock can have a name whose heartbeat's key is too long.
                Err(KeyError::Invalid(_)) => return Ok(false),
                found => found?.entry,
            },
            None => None,
        };
        if let Some(name) = entry.key.strip_suffix(LOCK_SUFFIX)
            && heartbeat.is_none()
        {
            return self.locks.is_claim_in_log(name, entry.offset).await;
        }
        let known = || heartbeat.iter().chain([entry]);
        let value_of = |key: &[u8]| {
            let found = known().find(|it| it.key == key)?;
            Some((&*found.value, Some(found.offset)))
        };
        Ok(belongs_to_lock(&entry.key, value_of))
    }

    /// Returns the owners of locks among the sorted `entries` that [`belongs_to_lock`] cannot
    /// recognize, because their heartbeats precede the first entry or have been deleted.
    ///
    /// # Errors
    /// See [`Self::get`].
    pub async fn find_locks_without_heartbeat<'a>(
        &self,
        entries: &'a [Entry],
    ) -> Result<Vec<&'a [u8]>, KeyError> {
        let (mut candidates, mut without_heartbeat) = (Vec::new(), Vec::new());
        for entry in entries {
            let Some(key) = heartbeat_key_of_owner(&entry.key) else {
                continue;
            };
            if *key < *entries[0].key {
                candidates.push(entry);
            } else if find_entry(entries, &key).is_none() {
                without_heartbeat.push(entry);
            }
        }
        if !without_heartbeat.is_empty() {
            // The record after an owner is its heartbeat, and not another key.
            let offsets: HashSet<_> = entries.iter().map(|entry| entry.offset).collect();
            without_heartbeat.retain(|entry| !offsets.contains(&(entry.offset + 1)));
            without_heartbeat.sort_unstable_by_key(|entry| Reverse(entry.offset));
            candidates.extend(without_heartbeat.into_iter().take(LOG_LOOKUPS_MAX));
        }
        let mut keys = Vec::new();
        for entry in candidates {
            if default_if_unreadable(Box::pin(self.is_key_of_lock(entry)).await)? {
                keys.push(&*entry.key);
            }
        }
        Ok(keys)
    }
}
