//! The client's methods for distributed locks and registrations.

use super::Client;
use super::list::ListOptions;
use crate::key_error::KeyError;
use crate::lock::{Lock, LockOwner, LockOwners, Registration, RegistrationRequest};
use std::time::Duration;

impl Client {
    /// Waits until it has acquired the lock `name`. Waiters are served in the order of their
    /// arrival.
    ///
    /// `owner` is the name that [`Self::lock_owner`] shows to others. If this process stops,
    /// another one takes the lock after `ttl`. Time in which the quorum cannot commit is not
    /// counted.
    ///
    /// This method is cancel safe. A call that repeats a cancelled one within a second, and within
    /// half of `ttl`, continues it. So the method can be a branch of `select!` in a loop. If the
    /// other branches can take longer, pin one call outside of the loop.
    ///
    /// ```no_run
    /// # async fn example(client: quorate_client::Client) -> Result<(), quorate_client::KeyError> {
    /// use quorate_client::Write;
    /// use std::time::Duration;
    ///
    /// let lock = client.lock("cleanup", "worker-1", Duration::from_secs(10)).await?;
    /// client.write(&[Write::put("cleanup/state", "done").only_if(lock.fence())]).await?;
    /// lock.release().await?;
    /// # Ok(())
    /// # }
    /// ```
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
        self.locks
            .wait_for(name.as_ref(), owner.as_ref(), ttl, false)
            .await
    }

    /// Acquires the lock `name`, or returns `None` if it has a live owner or a live waiter. If
    /// the lock is free, its waiters get about 2 s to claim it. This method is cancel safe.
    ///
    /// ```no_run
    /// # async fn example(client: quorate_client::Client) -> Result<(), quorate_client::KeyError> {
    /// let ttl = std::time::Duration::from_secs(10);
    /// match client.try_lock("report", "worker-1", ttl).await? {
    ///     Some(lock) => lock.release().await?,
    ///     None => println!("another process makes the report"),
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// See [`Self::lock`].
    pub async fn try_lock(
        &self,
        name: impl AsRef<[u8]>,
        owner: impl AsRef<[u8]>,
        ttl: Duration,
    ) -> Result<Option<Lock>, KeyError> {
        let acquired = self.locks.try_acquire(name.as_ref(), owner.as_ref(), ttl);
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
    ///
    /// ```no_run
    /// # async fn example(client: quorate_client::Client) -> Result<(), quorate_client::KeyError> {
    /// let mut leaders = client.follow_lock_owner("leader");
    /// loop {
    ///     println!("the leader is {:?}", leaders.next().await?);
    /// }
    /// # }
    /// ```
    pub fn follow_lock_owner(&self, name: impl AsRef<[u8]>) -> LockOwners {
        self.locks.follow_owners(name.as_ref())
    }

    /// Registers this process as `id` under `prefix`, for as long as it keeps the result. Others
    /// see it, with `value`, in [`Self::follow_members`]. If the process dies, it disappears after
    /// `ttl`.
    ///
    /// The registration is the lock whose name is `prefix` followed by `id`. So the call waits
    /// while another live process has the same id. Use the prefix for nothing else.
    ///
    /// If the quorum has `expiry=on`, a registration writes no record while it lives, and all
    /// registrations of a client share their renewals. Otherwise it writes heartbeats like a lock.
    ///
    /// ```no_run
    /// # async fn example(client: quorate_client::Client) -> Result<(), quorate_client::KeyError> {
    /// let ttl = std::time::Duration::from_secs(10);
    /// let _registration = client.register("workers/", "worker-1", "10.0.0.7:80", ttl).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// See [`Self::lock`].
    pub async fn register(
        &self,
        prefix: impl AsRef<[u8]>,
        id: impl AsRef<[u8]>,
        value: impl AsRef<[u8]>,
        ttl: Duration,
    ) -> Result<Registration, KeyError> {
        let request = RegistrationRequest {
            name: [prefix.as_ref(), id.as_ref()].concat(),
            value: value.as_ref().to_vec(),
            ttl,
        };
        let keys_only = ListOptions::new().keys_only();
        let (client, prefix) = (self.clone(), prefix.as_ref().to_vec());
        let siblings = async move { client.list_with(prefix, &keys_only).await };
        Registration::start(&self.locks, request, siblings).await
    }
}
