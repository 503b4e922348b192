//! Recognizes the keys of locks, which a copy of an application's keys must leave out, and which a
//! put by hand must not replace.

use crate::lock::{
    HEARTBEAT_SUFFIX, LOCK_SUFFIX, QUEUE_SUFFIX, heartbeat_ttl, is_claim_id, is_heartbeat_of_claim,
    parse_queue,
};
use crate::{Client, Entry, ErrorCode, KeyError, Write};

/// Returns whether `key` is the queue of a lock, or the heartbeat of one of its waiters.
fn belongs_to_queue(key: &[u8], value: Option<&[u8]>) -> bool {
    if key.ends_with(QUEUE_SUFFIX) {
        return value.and_then(parse_queue).is_some();
    }
    let mut parts = key.rsplitn(2, |byte| *byte == b'/');
    let (id, queue_key) = (parts.next().unwrap_or_default(), parts.next());
    queue_key.is_some_and(|key| key.ends_with(QUEUE_SUFFIX))
        && str::from_utf8(id).is_ok_and(is_claim_id)
}

/// Returns the lock's other key, if `key` has the name of a lock's owner or of its heartbeat.
fn partner_key(key: &[u8]) -> Option<Vec<u8>> {
    let replace = |suffix, other| Some([key.strip_suffix(suffix)?, other].concat());
    replace(LOCK_SUFFIX, HEARTBEAT_SUFFIX).or_else(|| replace(HEARTBEAT_SUFFIX, LOCK_SUFFIX))
}

/// Returns whether `key` is one of the keys of a lock, and not an application's key with a similar
/// name. `value_of` returns the values of the keys beside it.
pub fn belongs_to_lock<'a>(key: &[u8], value_of: impl Fn(&[u8]) -> Option<&'a [u8]>) -> bool {
    let Some(partner) = partner_key(key) else {
        return belongs_to_queue(key, value_of(key));
    };
    let heartbeat = if key.ends_with(LOCK_SUFFIX) {
        &partner
    } else {
        key
    };
    if value_of(heartbeat).is_some_and(is_heartbeat_of_claim) {
        return true;
    }
    value_of(&partner).is_some() && value_of(heartbeat).and_then(heartbeat_ttl).is_some()
}

impl Write {
    /// Returns the key, unless this is a delete.
    #[must_use]
    pub fn key_of_put(&self) -> Option<&[u8]> {
        self.value.is_some().then_some(&self.key)
    }
}

impl Client {
    /// Works like [`belongs_to_lock`], for an entry of this quorum.
    ///
    /// # Errors
    /// See [`Self::get`].
    pub async fn is_key_of_lock(&self, entry: &Entry) -> Result<bool, KeyError> {
        let partner = match partner_key(&entry.key) {
            Some(key) => self.get(key).await?.entry,
            None => None,
        };
        let known = || partner.iter().chain([entry]);
        let value_of = |key: &[u8]| known().find(|it| it.key == key).map(|it| &*it.value);
        Ok(belongs_to_lock(&entry.key, value_of))
    }

    /// Returns the keys of locks among the sorted `entries` that [`belongs_to_lock`] cannot
    /// recognize, because their heartbeats precede the first entry.
    ///
    /// # Errors
    /// See [`Self::get`].
    pub async fn find_locks_without_heartbeat<'a>(
        &self,
        entries: &'a [Entry],
    ) -> Result<Vec<&'a [u8]>, KeyError> {
        let mut keys = Vec::new();
        for entry in entries {
            if let Some(name) = entry.key.strip_suffix(LOCK_SUFFIX)
                && *[name, HEARTBEAT_SUFFIX].concat() < *entries[0].key
                && self.can_see_lock(name).await?
            {
                keys.push(&*entry.key);
            }
        }
        Ok(keys)
    }

    /// Returns whether the lock `name` exists, and the caller may read its heartbeat.
    async fn can_see_lock(&self, name: &[u8]) -> Result<bool, KeyError> {
        match Box::pin(self.get([name, HEARTBEAT_SUFFIX].concat())).await {
            Ok(found) => Ok((found.entry.iter()).any(|it| is_heartbeat_of_claim(&it.value))),
            Err(KeyError::Failed(cause))
                if cause.error_code() == Some(ErrorCode::TOPIC_AUTHORIZATION_FAILED) =>
            {
                Ok(false)
            }
            Err(error) => Err(error),
        }
    }

    /// Explains why the first of `keys` that belongs to an existing lock must not be written. It
    /// reads only for keys with such a name, and a caller who may not read them passes.
    ///
    /// # Errors
    /// See [`Self::get`].
    pub async fn find_conflict_with_lock<'a>(
        &self,
        keys: impl IntoIterator<Item = &'a [u8]>,
    ) -> Result<Option<String>, KeyError> {
        for key in keys {
            let suffixes = [LOCK_SUFFIX, HEARTBEAT_SUFFIX, QUEUE_SUFFIX];
            let Some(name) = suffixes.iter().find_map(|it| key.strip_suffix(*it)) else {
                continue;
            };
            if self.can_see_lock(name).await? {
                let [key, name] = [key, name].map(String::from_utf8_lossy);
                return Ok(Some(format!(
                    "nothing was stored, because {key:?} is a key of the lock or registration \
                     {name:?}, which a put would break. Choose another key"
                )));
            }
        }
        Ok(None)
    }
}
