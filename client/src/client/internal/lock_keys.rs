//! Recognizes the keys of locks, which a copy of an application's keys must leave out, and which a
//! put by hand must not replace.

use crate::lock::{
    HEARTBEAT_SUFFIX, LOCK_SUFFIX, QUEUE_SUFFIX, is_claim_id, is_heartbeat_of_claim, parse_queue,
};
use crate::{Client, Entry, ErrorCode, KeyError, Offset, Write};

/// The value of a key, and its offset if that is known.
pub type ListedValue<'a> = (&'a [u8], Option<Offset>);

/// Returns the name of the lock, if `key` is the heartbeat of one of its waiters.
fn lock_of_waiter(key: &[u8]) -> Option<&[u8]> {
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
    if key.ends_with(HEARTBEAT_SUFFIX) {
        return is_heartbeat_of_claim(value);
    }
    let Some(heartbeat_key) = heartbeat_key_of_owner(key) else {
        return lock_of_waiter(key).is_some();
    };
    value_of(&heartbeat_key).is_some_and(|(heartbeat, heartbeat_offset)| {
        // A claim writes the owner before its heartbeat, so a later value is an application's.
        let is_later = (offset.zip(heartbeat_offset)).is_some_and(|(own, other)| own > other);
        is_heartbeat_of_claim(heartbeat) && !is_later
    })
}

fn quote(key: &[u8]) -> String {
    format!("{:?}", String::from_utf8_lossy(key))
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
        let heartbeat = match heartbeat_key_of_owner(&entry.key) {
            Some(key) => self.get(key).await?.entry,
            None => None,
        };
        let known = || heartbeat.iter().chain([entry]);
        let value_of = |key: &[u8]| {
            let found = known().find(|it| it.key == key)?;
            Some((&*found.value, Some(found.offset)))
        };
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

    /// Returns whether the lock `name` has a claim that no other data has replaced, and the caller
    /// may read its keys.
    async fn can_see_lock(&self, name: &[u8]) -> Result<bool, KeyError> {
        let has_claim = async {
            let heartbeat = self.get([name, HEARTBEAT_SUFFIX].concat()).await?.entry;
            let Some(heartbeat) = heartbeat.filter(|it| is_heartbeat_of_claim(&it.value)) else {
                return Ok(false);
            };
            match self.get([name, LOCK_SUFFIX].concat()).await?.entry {
                // The lock may have changed hands between the two reads.
                Some(owner) if owner.offset > heartbeat.offset => self.is_key_of_lock(&owner).await,
                _ => Ok(true),
            }
        };
        match Box::pin(has_claim).await {
            Err(KeyError::Failed(cause))
                if cause.error_code() == Some(ErrorCode::TOPIC_AUTHORIZATION_FAILED) =>
            {
                Ok(false)
            }
            result => result,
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
            let (name, remedy) = match suffixes.iter().find_map(|it| key.strip_suffix(*it)) {
                Some(name) if self.can_see_lock(name).await? => {
                    let [owner, heartbeat] =
                        [LOCK_SUFFIX, HEARTBEAT_SUFFIX].map(|it| quote(&[name, it].concat()));
                    let remedy = format!(
                        ". If the lock is no longer in use, first delete {owner} and {heartbeat}"
                    );
                    (name, remedy)
                }
                None if let Some(name) = lock_of_waiter(key) => (name, String::new()),
                _ => continue,
            };
            let [key, name] = [key, name].map(quote);
            return Ok(Some(format!(
                "nothing was stored, because {key} is a key of the lock or registration {name}, \
                 which a put would break. Choose another key{remedy}"
            )));
        }
        Ok(None)
    }
}
