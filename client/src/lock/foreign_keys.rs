//! Recognizes keys that have the names of a lock's keys, but hold an application's data, so that no
//! lock overwrites or deletes them. In doubt, a key is the application's.
//!
//! Heartbeats and queues have ids that mark them. `NAME/lock` can have any value, and belongs to a
//! lock if a heartbeat was written after it. A lock whose heartbeat was deleted must still pass to
//! the next owner, so a heartbeat that only the log has counts too.

use super::keys::{LockKeys, LockState, is_heartbeat, is_queue};
use super::log_search::SearchResult;
use crate::entries::{Condition, Entry};
use crate::key_error::KeyError;
use bytes::Bytes;

fn foreign_key_error(key: &Bytes) -> KeyError {
    KeyError::LockConflict {
        key: key.clone(),
        message: format!(
            "{:?} is a key with other data, which the lock would overwrite. Choose another name \
             for the lock, or delete that key",
            String::from_utf8_lossy(key)
        ),
    }
}

impl LockKeys {
    /// Returns whether there is an `entry` that no contender has written.
    async fn is_foreign(
        &self,
        entry: Option<&Entry>,
        has_lock_format: fn(&[u8]) -> bool,
    ) -> Result<bool, KeyError> {
        match entry {
            None => Ok(false),
            Some(entry) if !has_lock_format(&entry.value) => Ok(true),
            Some(entry) if entry.value.iter().any(u8::is_ascii_alphabetic) => Ok(false),
            // A random id rarely lacks a letter, while a timestamp in microseconds with a counter
            // has just that form. Each write of a lock has a condition.
            Some(entry) => Box::pin(self.is_unconditional(entry)).await,
        }
    }

    /// Fails if `state` has a key that no contender has written.
    pub(super) async fn refuse_foreign_keys(&self, state: &LockState) -> Result<(), KeyError> {
        let queue = state.queue_lookup.entry.as_ref();
        let foreign_key = if self.is_foreign(queue, is_queue).await? {
            Some(&self.queue_key)
        } else {
            self.find_foreign_claim_key(state).await?
        };
        foreign_key.map_or(Ok(()), |key| Err(foreign_key_error(key)))
    }

    /// Reads the key of a heartbeat, and returns the condition that it is unchanged. Fails if it
    /// has other data.
    pub(super) async fn unchanged_heartbeat(&self, key: &Bytes) -> Result<Condition, KeyError> {
        let (found, _) = self.get(key).await?;
        if self.is_foreign(found.entry.as_ref(), is_heartbeat).await? {
            return Err(foreign_key_error(key));
        }
        Ok(found.unchanged())
    }

    /// Returns the key of the owner or of the heartbeat in `state`, if no contender has written it.
    pub(super) async fn find_foreign_claim_key(
        &self,
        state: &LockState,
    ) -> Result<Option<&Bytes>, KeyError> {
        let heartbeat = state.heartbeat_lookup.entry.as_ref();
        if self.is_foreign(heartbeat, is_heartbeat).await? {
            return Ok(Some(&self.heartbeat_key));
        }
        let Some(token) = state.fencing_token() else {
            return Ok(None);
        };
        let is_foreign = match heartbeat {
            Some(entry) if entry.offset > token => false,
            // The heartbeat may have been read just before a claim.
            Some(_) => {
                let (newest, _) = self.get(&self.heartbeat_key).await?;
                newest.entry.is_some_and(|entry| entry.offset < token)
            }
            None => match self
                .find_heartbeat_in_log(token, state.lock_lookup.end)
                .await?
            {
                SearchResult::Found => false,
                SearchResult::Absent => true,
                // The lock may have been released since it was read.
                SearchResult::MaybeRemoved => {
                    self.get(&self.lock_key).await?.0.entry == state.lock_lookup.entry
                }
            },
        };
        Ok(is_foreign.then_some(&self.lock_key))
    }
}
