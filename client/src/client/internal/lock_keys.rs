//! Recognizes the keys of locks, which a copy of an application's keys must leave out.

use crate::lock::{
    HEARTBEAT_SUFFIX, LOCK_SUFFIX, QUEUE_SUFFIX, is_claim_id, is_heartbeat, parse_queue,
};
use crate::{Client, Entry, ErrorCode, KeyError, Offset};

/// The most owners without a heartbeat that one list looks up in the log. A list with more of them
/// shows how an application names its keys, and would take a Fetch for each.
const LOG_LOOKUPS_MAX: usize = 64;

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
        return parse_queue(value).is_some();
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

/// Turns the refusal of a read, by an ACL or because the quorum has no keys, into the result for a
/// key that no lock uses.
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
            Some(key) => self.get(key).await?.entry,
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
            match entries.binary_search_by(|other| other.key[..].cmp(&key)) {
                Ok(_) => {}
                Err(0) => candidates.push(entry),
                Err(_) => without_heartbeat.push(entry),
            }
        }
        if without_heartbeat.len() <= LOG_LOOKUPS_MAX {
            candidates.extend(without_heartbeat);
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
