//! The client's methods for distributed locks.

use super::Client;
use crate::key_error::KeyError;
use crate::lock::{Lock, LockOwner, LockOwners};
use std::time::Duration;

impl Client {
    /// Waits until it has acquired the lock `name`. Waiters are served in the order of their
    /// arrival.
    ///
    /// `owner` is the name that [`Self::lock_owner`] shows to others. If this process stops,
    /// another one takes the lock after `ttl`. Time in which the quorum cannot commit is not
    /// counted.
    ///
    /// This method is cancel safe. A call that promptly repeats a cancelled one keeps its place, so
    /// the method can be a branch of `select!` in a loop.
    ///
    /// # Errors
    /// Fails unless `ttl` is between 100 ms and one day, and longer than a commit takes. See also
    /// [`Self::get`].
    pub async fn lock(
        &self,
        name: impl AsRef<[u8]>,
        owner: impl AsRef<[u8]>,
        ttl: Duration,
    ) -> Result<Lock, KeyError> {
        let acquired = self.locks.acquire(name.as_ref(), owner.as_ref(), ttl, true);
        Ok(acquired
            .await?
            .expect("a waiter ends with the lock or an error"))
    }

    /// Acquires the lock `name`, or returns `None` if it has a live owner or a live waiter. This
    /// method is cancel safe.
    ///
    /// # Errors
    /// See [`Self::lock`].
    pub async fn try_lock(
        &self,
        name: impl AsRef<[u8]>,
        owner: impl AsRef<[u8]>,
        ttl: Duration,
    ) -> Result<Option<Lock>, KeyError> {
        let acquired = self
            .locks
            .acquire(name.as_ref(), owner.as_ref(), ttl, false);
        acquired.await
    }

    /// Returns the owner of the lock `name`, or `None` if the lock is free or has expired.
    ///
    /// # Errors
    /// See [`Self::get`].
    pub async fn lock_owner(&self, name: impl AsRef<[u8]>) -> Result<Option<LockOwner>, KeyError> {
        self.follow_lock_owner(name).current_owner().await
    }

    /// Follows the owner of the lock `name`, without contending for it.
    pub fn follow_lock_owner(&self, name: impl AsRef<[u8]>) -> LockOwners {
        self.locks.follow_owners(name.as_ref())
    }
}
