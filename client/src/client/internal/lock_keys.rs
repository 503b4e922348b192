//! Recognizes the keys of locks, which a copy of an application's keys must leave out, and which a
//! put by hand must not replace.

use crate::lock::{
    HEARTBEAT_SUFFIX, LOCK_SUFFIX, QUEUE_SUFFIX, heartbeat_ttl, is_claim_id, is_heartbeat_of_claim,
    parse_queue,
};
use crate::{Client, Entry, ErrorCode, KeyError, Write};

const KEY_OF_LOCK_ERROR: KeyError = KeyError::Invalid(
    "nothing was stored, because the lock or registration NAME uses the keys NAME/lock, \
     NAME/heartbeat and NAME/.waiters, and would overwrite the value. Choose another key",
);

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
    value_of(&partner).is_some() && value_of(heartbeat).and_then(heartbeat_ttl).is_some()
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

    /// Checks that no put of `writes` names a key of an existing lock. It reads only for keys with
    /// such a name, and a caller who may not read them passes.
    ///
    /// # Errors
    /// Returns [`KeyError::Invalid`] for a key of a lock. Otherwise see [`Self::get`].
    pub async fn refuse_puts_to_locks(&self, writes: &[Write]) -> Result<(), KeyError> {
        let puts = writes.iter().filter(|write| write.value.is_some());
        for put in puts {
            let suffixes = [LOCK_SUFFIX, HEARTBEAT_SUFFIX, QUEUE_SUFFIX];
            let Some(name) = suffixes.iter().find_map(|it| put.key.strip_suffix(*it)) else {
                continue;
            };
            match Box::pin(self.get([name, HEARTBEAT_SUFFIX].concat())).await {
                Ok(found) if (found.entry.iter()).any(|it| is_heartbeat_of_claim(&it.value)) => {
                    return Err(KEY_OF_LOCK_ERROR);
                }
                Err(KeyError::Failed(cause))
                    if cause.error_code() == Some(ErrorCode::TOPIC_AUTHORIZATION_FAILED) => {}
                result => drop(result?),
            }
        }
        Ok(())
    }
}
