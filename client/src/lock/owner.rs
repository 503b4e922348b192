//! Reads and follows the owner of a lock.

use super::keys::{LockKeys, TTL_RANGE};
use super::wakeup::{KeyChangeWait, KeyChangeWatcher};
use crate::key_error::KeyError;
use crate::resumable::{CancelSafeStepper, FollowRetryState};
use bytes::Bytes;
use quorate_types::Offset;
use std::fmt;
use std::time::Duration;

/// The owner of a lock.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct LockOwner {
    /// The name that the owner gave when it acquired the lock.
    pub name: Bytes,
    /// The owner's fencing token.
    pub token: Offset,
}

type OwnerResult = Result<Option<LockOwner>, KeyError>;

/// The successive owners of a lock, created by
/// [`Client::follow_lock_owner`](crate::Client::follow_lock_owner).
#[must_use]
pub struct LockOwners {
    keys: LockKeys,
    reader: CancelSafeStepper<OwnerReader, OwnerResult>,
}

impl LockOwners {
    pub(super) fn new(keys: LockKeys) -> Self {
        let reader = CancelSafeStepper::new(OwnerReader::new(&keys));
        Self { keys, reader }
    }

    pub(crate) async fn current_owner(self) -> OwnerResult {
        Ok(OwnerReader::new(&self.keys).read().await?.0)
    }

    /// Returns the current owner at first, and then waits for each change. `None` means that the
    /// lock is free or has expired. An owner that holds the lock only briefly can be missed. This
    /// method is cancel safe.
    ///
    /// # Errors
    /// Fails if the quorum refuses the first read, or later ones for a whole deadline. An outage is
    /// not an error, however long it lasts.
    pub async fn next(&mut self) -> Result<Option<LockOwner>, KeyError> {
        let step = |mut reader: OwnerReader| async move {
            let result = reader.next().await;
            (reader, result)
        };
        self.reader.resume_or_start(step).await
    }
}

impl fmt::Debug for LockOwners {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LockOwners")
            .field("key", &self.keys.lock_key)
            .finish_non_exhaustive()
    }
}

pub(crate) struct OwnerReader {
    keys: LockKeys,
    retry_state: FollowRetryState,
    has_reported_owner: bool,
    last_reported_owner: Option<LockOwner>,
}

impl OwnerReader {
    pub(super) fn new(keys: &LockKeys) -> Self {
        Self {
            keys: keys.clone(),
            retry_state: FollowRetryState::default(),
            has_reported_owner: false,
            last_reported_owner: None,
        }
    }

    async fn next(&mut self) -> OwnerResult {
        let mut wakeup = KeyChangeWatcher::new(&self.keys.registry);
        loop {
            match self.read().await {
                Ok((owner, wait))
                    if self.has_reported_owner && owner == self.last_reported_owner =>
                {
                    wakeup.wait_for_change(&wait).await;
                }
                Ok((owner, _)) => {
                    self.has_reported_owner = true;
                    self.last_reported_owner.clone_from(&owner);
                    return Ok(owner);
                }
                Err(error) => {
                    self.retry_state
                        .back_off(error, self.keys.registry.call_timeout())
                        .await?
                }
            }
        }
    }

    /// Returns the owner, and how to wait for a change.
    pub(crate) async fn read(&mut self) -> Result<(Option<LockOwner>, KeyChangeWait), KeyError> {
        let keys = &self.keys;
        let mut state = keys.read_lock_state().await?;
        let wait = keys.check_owner_heartbeat(&state, *TTL_RANGE.end()).await?;
        let is_foreign = keys.find_foreign_claim_key(&state).await?.is_some();
        // Without a value to compare with, the next heartbeat of an expired owner ends the wait.
        let has_expired = state.heartbeat_lookup.entry.take().is_some() && wait.is_none();
        let wait = wait.unwrap_or(KeyChangeWait::new(
            &keys.heartbeat_key,
            &state.heartbeat_lookup,
            Duration::MAX,
        ));
        let entry = state
            .lock_lookup
            .entry
            .filter(|_| !has_expired && !is_foreign);
        let owner = entry.map(|entry| LockOwner {
            name: entry.value,
            token: entry.offset,
        });
        self.retry_state.on_success();
        Ok((owner, wait))
    }
}
