//! Recognizes keys that have the names of a lock's keys, but hold an application's data, so that no
//! lock overwrites or deletes them.
//!
//! A claim writes `NAME/lock` and a valid `NAME/heartbeat` at consecutive offsets. A lock whose
//! heartbeat was deleted later must still pass to the next owner. So only the log can tell it from
//! a key that was never a lock. After a compaction, the heartbeat's tombstone is the evidence.
//!
//! The key of a waiter has a random name that the lock has chosen, so it is never foreign. A claim
//! deletes it without a condition, which would keep failing on a link whose commits take longer
//! than the interval of the waiter's heartbeats.

use super::keys::{LockKeys, LockState, heartbeat_ttl, is_heartbeat_of_claim};
use crate::cursor::LogCursor;
use crate::key_error::KeyError;
use quorate_types::Offset;
use std::future::poll_fn;

/// Returns the message for a lock whose key with the given suffix holds other data.
macro_rules! foreign_key_message {
    ($suffix:literal) => {
        concat!(
            "the lock's name followed by ",
            $suffix,
            " is a key with other data, which the lock would overwrite. Choose another name, or \
             delete that key"
        )
    };
}

const FOREIGN_OWNER_MESSAGE: &str = foreign_key_message!("/lock");
const FOREIGN_HEARTBEAT_MESSAGE: &str = foreign_key_message!("/heartbeat");
const FOREIGN_QUEUE_MESSAGE: &str = foreign_key_message!("/.waiters");

pub(super) const FOREIGN_HEARTBEAT_ERROR: KeyError = KeyError::Invalid(FOREIGN_HEARTBEAT_MESSAGE);

pub(super) fn is_foreign_keys_error(error: &KeyError) -> bool {
    matches!(
        error,
        KeyError::Invalid(
            FOREIGN_OWNER_MESSAGE | FOREIGN_HEARTBEAT_MESSAGE | FOREIGN_QUEUE_MESSAGE
        )
    )
}

impl LockKeys {
    /// Fails with the name of the key if `state` has one that no contender has written.
    pub(super) async fn refuse_foreign_keys(&self, state: &LockState) -> Result<(), KeyError> {
        let message = if state.has_foreign_queue() {
            FOREIGN_QUEUE_MESSAGE
        } else if !self.has_foreign_owner(state).await? {
            return Ok(());
        } else if state.heartbeat_lookup.entry.is_some() && state.owners_heartbeat().is_none() {
            FOREIGN_HEARTBEAT_MESSAGE
        } else {
            FOREIGN_OWNER_MESSAGE
        };
        Err(KeyError::Invalid(message))
    }

    /// Returns whether the owner or the heartbeat in `state` was not written by a contender.
    pub(super) async fn has_foreign_owner(&self, state: &LockState) -> Result<bool, KeyError> {
        if let Some(heartbeat) = &state.heartbeat_lookup.entry {
            let later_owner = state
                .fencing_token()
                .filter(|token| heartbeat.offset < *token);
            // The heartbeat may have been read just before a claim.
            if let Some(token) = later_owner {
                let (newest, _) = self.get(&self.heartbeat_key).await?;
                return Ok(newest.entry.is_some_and(|entry| entry.offset < token));
            }
            if state.owners_heartbeat().is_none() {
                return Ok(true);
            }
            // A heartbeat that a contender has recreated names no claim, so it proves nothing.
            if is_heartbeat_of_claim(&heartbeat.value) {
                return Ok(false);
            }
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

    /// Returns whether the log has a claim's heartbeat at `offset`, or a later heartbeat or
    /// tombstone that may have replaced one in a compaction.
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
                let is_evidence = match record.value {
                    Some(value) if record.offset == offset => is_heartbeat_of_claim(value),
                    Some(value) => heartbeat_ttl(value).is_some(),
                    None => record.offset > offset,
                };
                let has_key = record.key == Some(&self.heartbeat_key);
                (has_key && is_evidence && record.offset < search_end).then_some(())
            })?;
            if !found.is_empty() {
                return Ok(true);
            }
        }
        Ok(false)
    }
}
