//! Recognizes keys that have the names of a lock's keys, but hold an application's data, so that no
//! lock overwrites or deletes them. In doubt, a key is the application's.
//!
//! Heartbeats and queues have ids that mark them. `NAME/lock` can have any value, and belongs to a
//! lock if a heartbeat was written after it. A lock whose heartbeat was deleted must still pass to
//! the next owner, so a heartbeat that only the log has counts too.

use super::keys::{LockKeys, LockState, is_heartbeat};
use crate::cursor::LogCursor;
use crate::entries::Condition;
use crate::key_error::KeyError;
use bytes::Bytes;
use quorate_types::Offset;
use std::future::poll_fn;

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
    /// Fails if `state` has a key that no contender has written.
    pub(super) async fn refuse_foreign_keys(&self, state: &LockState) -> Result<(), KeyError> {
        let foreign_key = if state.has_foreign_queue() {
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
        match &found.entry {
            Some(entry) if !is_heartbeat(&entry.value) => Err(foreign_key_error(key)),
            _ => Ok(found.unchanged()),
        }
    }

    /// Returns the key of the owner or of the heartbeat in `state`, if no contender has written it.
    pub(super) async fn find_foreign_claim_key(
        &self,
        state: &LockState,
    ) -> Result<Option<&Bytes>, KeyError> {
        let heartbeat = state.heartbeat_lookup.entry.as_ref();
        if heartbeat.is_some_and(|entry| !is_heartbeat(&entry.value)) {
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
                LoggedHeartbeat::Found => false,
                LoggedHeartbeat::Absent => true,
                // The lock may have been released since it was read.
                LoggedHeartbeat::MaybeRemoved => {
                    self.get(&self.lock_key).await?.0.entry == state.lock_lookup.entry
                }
            },
        };
        Ok(is_foreign.then_some(&self.lock_key))
    }

    /// Looks for the heartbeat that a claim writes after its owner at `token`. If a compaction may
    /// have removed that one, it looks for a later one, up to `end`.
    pub(super) async fn find_heartbeat_in_log(
        &self,
        token: Offset,
        end: Offset,
    ) -> Result<LoggedHeartbeat, KeyError> {
        let offset = token + 1;
        let mut cursor = LogCursor::for_key_prefix(&self.heartbeat_key, offset, Offset(i64::MAX));
        let mut search_end = end.min(offset + 1);
        let mut outcome = LoggedHeartbeat::Absent;
        // A cursor does not pass the control records at the end of the log.
        while cursor.position() < search_end.min(cursor.last_data_end) {
            cursor.next_fetch.filter.wanted_end = search_end;
            match poll_fn(|cx| cursor.poll_fetch(cx, &self.registry.connector)).await {
                Err(KeyError::ListAgain(_)) => return Ok(LoggedHeartbeat::MaybeRemoved),
                result => result?,
            }
            if cursor.compacted_end.is_some_and(|end| offset < end) {
                (search_end, outcome) = (end, LoggedHeartbeat::MaybeRemoved);
            }
            let found = cursor.decode(|record| {
                let has_key = record.key == Some(&self.heartbeat_key);
                (has_key && record.offset < search_end && is_heartbeat(record.value?)).then_some(())
            })?;
            if !found.is_empty() {
                return Ok(LoggedHeartbeat::Found);
            }
        }
        Ok(outcome)
    }
}

/// What the log shows of an owner's heartbeats.
#[derive(PartialEq, Eq)]
pub(super) enum LoggedHeartbeat {
    Found,
    Absent,
    /// The log has none, but has lost records to a compaction or a restore.
    MaybeRemoved,
}
