//! Recognizes keys that have the names of a lock's keys, but hold an application's data.
//!
//! A claim writes `NAME/lock` and a valid `NAME/heartbeat` at consecutive offsets. A lock whose
//! heartbeat was deleted later must still pass to the next owner. So only the log can tell it from
//! a key that was never a lock. After a compaction, the heartbeat's tombstone is the evidence.

use super::keys::{LockKeys, LockState};
use crate::cursor::LogCursor;
use crate::key_error::KeyError;
use quorate_types::Offset;
use std::future::poll_fn;

pub(super) const FOREIGN_KEYS_ERROR: KeyError = KeyError::Invalid(
    "the key NAME/lock, NAME/heartbeat or NAME/.waiters has other data, which the lock NAME would \
     overwrite. Choose another name, or delete that key",
);

impl LockKeys {
    /// Returns whether the owner or the heartbeat in `state` was not written by a contender.
    pub(super) async fn has_foreign_owner(&self, state: &LockState) -> Result<bool, KeyError> {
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
        let log_end = state.lock_lookup.end;
        match self.has_had_heartbeat(heartbeat_offset, log_end).await {
            Err(KeyError::ListAgain(_)) => Ok(false),
            result => result.map(|has_had| !has_had),
        }
    }

    /// Returns whether the log has a heartbeat at `offset`, or a record that may have replaced one.
    async fn has_had_heartbeat(&self, offset: Offset, log_end: Offset) -> Result<bool, KeyError> {
        let mut cursor = LogCursor::for_key_prefix(&self.heartbeat_key, offset, log_end);
        let mut search_end = offset + 1;
        // A cursor does not pass the control records at the end of the log.
        while cursor.position() < search_end.min(cursor.last_data_end) {
            cursor.next_fetch.filter.wanted_end = search_end;
            poll_fn(|cx| cursor.poll_fetch(cx, &self.registry.connector)).await?;
            if cursor.compacted_end.is_some_and(|end| offset < end) {
                search_end = log_end;
            }
            let found = cursor.decode(|record| {
                let is_heartbeat = record.key == Some(&self.heartbeat_key);
                (is_heartbeat && record.offset < search_end).then_some(())
            })?;
            if !found.is_empty() {
                return Ok(true);
            }
        }
        Ok(false)
    }
}
