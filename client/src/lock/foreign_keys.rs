//! Recognizes keys that have the names of a lock's keys, but hold an application's data.
//!
//! A claim writes `NAME/lock` and a valid `NAME/heartbeat` at consecutive offsets. A lock whose
//! heartbeat was deleted later must still pass to the next owner. So only the log can tell it from
//! a key that was never a lock, and after a compaction the key counts as a lock.

use super::keys::{LockKeys, LockState};
use crate::cursor::LogCursor;
use crate::key_error::KeyError;
use quorate_types::Offset;
use std::future::poll_fn;

pub(super) const FOREIGN_KEYS_ERROR: KeyError = KeyError::Invalid(
    "the key NAME/lock or NAME/heartbeat has other data, which the lock NAME would overwrite. \
     Choose another name, or delete that key",
);

impl LockKeys {
    /// Returns whether `state` has a key that certainly no contender has written.
    pub(super) async fn has_foreign_key(&self, state: &LockState) -> Result<bool, KeyError> {
        if state.heartbeat_lookup.entry.is_some() {
            return Ok(state.owners_heartbeat().is_none());
        }
        let Some(token) = state.fencing_token() else {
            return Ok(false);
        };
        let heartbeat_offset = token + 1;
        if state.lock_lookup.end <= heartbeat_offset {
            return Ok(true);
        }
        match self.may_have_had_heartbeat_at(heartbeat_offset).await {
            Err(KeyError::ListAgain(_)) => Ok(false),
            result => result.map(|may_have| !may_have),
        }
    }

    async fn may_have_had_heartbeat_at(&self, offset: Offset) -> Result<bool, KeyError> {
        let mut cursor = LogCursor::for_key_prefix(&self.heartbeat_key, offset, Offset(0));
        cursor.next_fetch.filter.wanted_end = offset + 1;
        while cursor.position() <= offset {
            poll_fn(|cx| cursor.poll_fetch(cx, &self.registry.connector)).await?;
            let found = cursor.decode(|record| (record.offset == offset).then_some(()))?;
            if cursor.is_compacted() || !found.is_empty() {
                return Ok(true);
            }
        }
        Ok(false)
    }
}
