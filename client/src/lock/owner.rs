//! Reads and follows the owner of a lock.

use super::expiry::Expiry;
use super::keys::{LockKeys, TTL_RANGE};
use super::wakeup::{Wait, Wakeup};
use crate::key_error::KeyError;
use crate::resumable::{Resumable, Retries};
use bytes::Bytes;
use quorate_raft::Offset;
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
    reader: Resumable<OwnerReader, OwnerResult>,
}

impl LockOwners {
    pub(super) fn new(keys: LockKeys) -> Self {
        let reader = Resumable::new(OwnerReader::new(&keys));
        Self { keys, reader }
    }

    pub(crate) async fn current(self) -> OwnerResult {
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
            .field("key", &self.keys.lock)
            .finish_non_exhaustive()
    }
}

struct OwnerReader {
    keys: LockKeys,
    expiry: Expiry,
    retries: Retries,
    has_reported: bool,
    reported: Option<LockOwner>,
}

impl OwnerReader {
    fn new(keys: &LockKeys) -> Self {
        Self {
            keys: keys.clone(),
            expiry: Expiry::default(),
            retries: Retries::default(),
            has_reported: false,
            reported: None,
        }
    }

    async fn next(&mut self) -> OwnerResult {
        let mut wakeup = Wakeup::new(&self.keys.registry);
        loop {
            match self.read().await {
                Ok((owner, wait)) if self.has_reported && owner == self.reported => {
                    wakeup.wait(&wait).await;
                }
                Ok((owner, _)) => {
                    self.has_reported = true;
                    self.reported.clone_from(&owner);
                    return Ok(owner);
                }
                Err(error) => {
                    self.retries
                        .back_off(error, self.keys.registry.deadline())
                        .await?
                }
            }
        }
    }

    /// Returns the owner, and how to wait for a change.
    async fn read(&mut self) -> Result<(Option<LockOwner>, Wait), KeyError> {
        let keys = &self.keys;
        let mut state = keys.read().await?;
        let wait = self
            .expiry
            .check_owner(keys, &state, *TTL_RANGE.end())
            .await?;
        // Without a value to compare with, the next heartbeat of an expired owner ends the wait.
        let has_expired = state.heartbeat.entry.take().is_some() && wait.is_none();
        let wait = wait.unwrap_or(Wait::new(&keys.heartbeat, &state.heartbeat, Duration::MAX));
        let entry = state.lock.entry.filter(|_| !has_expired);
        let owner = entry.map(|entry| LockOwner {
            name: entry.value,
            token: entry.offset,
        });
        self.retries.on_success();
        Ok((owner, wait))
    }
}
