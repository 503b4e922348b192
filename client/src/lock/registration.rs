//! Keeps a process registered under a prefix for as long as it lives.
//!
//! A registration is the lock `PREFIX` + `ID`, whose owner's name is the registered value. If the
//! quorum has expiry, the leader deletes the two keys of a process that has died. Otherwise they
//! stay behind, and a new leader of the quorum would count them as live for another TTL. So
//! followers remove such keys, and so do new registrations that have no expiry themselves.

use super::Locks;
use super::cleanup::Phase;
use super::held::Lock;
use super::keys::{LOCK_SUFFIX, LockKeys, TTL_RANGE};
use crate::entries::{Condition, Listing, Write};
use crate::key_error::KeyError;
use crate::retry::{BACKOFF_MAX, jittered};
use crate::task::Task;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::sleep;

/// A process's entry under a prefix, created by [`Client::register`](crate::Client::register).
///
/// A background task renews the entry, and creates it again if it has expired, for example during a
/// pause of the process. Dropping this value removes the entry in the background.
/// [`Client::shutdown`](crate::Client::shutdown) waits for that.
#[must_use = "dropping the registration removes it"]
pub struct Registration {
    /// The current lock, or `None` while it is being acquired again.
    lock: watch::Receiver<Option<Arc<Lock>>>,
    _keeper: Task<()>,
    _sweeper: Option<Task<()>>,
}

/// The arguments with which a registration acquires its lock.
pub(crate) struct RegistrationRequest {
    pub(crate) name: Vec<u8>,
    pub(crate) value: Vec<u8>,
    pub(crate) ttl: Duration,
}

impl Registration {
    /// Acquires the lock of `request`. `siblings` lists the keys of its prefix, if it is polled.
    pub(crate) async fn start(
        locks: &Arc<Locks>,
        request: RegistrationRequest,
        siblings: impl Future<Output = Result<Listing, KeyError>> + Send + 'static,
    ) -> Result<Self, KeyError> {
        let first = request.acquire(locks).await?;
        let sweeper = (!first.is_expiring())
            .then(|| Task::spawn(remove_expired(Arc::clone(locks), siblings)));
        let (sender, lock) = watch::channel(Some(first));
        let keeper = Task::spawn(keep_registered(Arc::clone(locks), request, sender));
        Ok(Self {
            lock,
            _keeper: keeper,
            _sweeper: sweeper,
        })
    }

    /// Returns whether a recent renewal or heartbeat shows that others see this process as live.
    #[must_use]
    pub fn is_live(&self) -> bool {
        let lock = self.lock.borrow();
        lock.as_ref().is_some_and(|lock| lock.is_held())
    }

    /// Returns a condition that holds only while this process stays registered as it is now, or
    /// `None` while it registers again. Ask anew for each write, because the condition changes with
    /// the [token](crate::Member::token).
    #[must_use]
    pub fn fence(&self) -> Option<Condition> {
        self.lock.borrow().as_deref().map(Lock::fence)
    }
}

impl fmt::Debug for Registration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Registration")
            .field(&*self.lock.borrow())
            .finish()
    }
}

impl RegistrationRequest {
    async fn acquire(&self, locks: &Locks) -> Result<Arc<Lock>, KeyError> {
        let lock = locks
            .wait_for(&self.name, &self.value, self.ttl, true)
            .await?;
        Ok(Arc::new(lock))
    }
}

async fn keep_registered(
    locks: Arc<Locks>,
    request: RegistrationRequest,
    current: watch::Sender<Option<Arc<Lock>>>,
) {
    while !locks.cleanup().has_reached(Phase::LeavingQueues) {
        let lock = current.borrow().clone();
        if let Some(lock) = lock {
            while lock.regained().await {
                lock.lost().await;
            }
            current.send_replace(None);
        } else if let Ok(lock) = request.acquire(&locks).await {
            current.send_replace(Some(lock));
        } else {
            sleep(jittered(BACKOFF_MAX)).await;
        }
    }
}

/// Deletes the expired registrations among `siblings`. A later one repeats what fails here.
async fn remove_expired(
    locks: Arc<Locks>,
    siblings: impl Future<Output = Result<Listing, KeyError>>,
) {
    let Ok(listing) = siblings.await else { return };
    let keys = listing.entries.iter().map(|entry| &entry.key);
    for name in keys.filter_map(|key| key.strip_suffix(LOCK_SUFFIX)) {
        let _ = remove_if_expired(&locks, name).await;
    }
}

/// Deletes the keys of the registration whose lock is `name`, if it has expired.
pub(crate) async fn remove_if_expired(locks: &Locks, name: &[u8]) -> Result<(), KeyError> {
    let keys = &LockKeys::new(&locks.registry, name);
    let state = keys.read_lock_state().await?;
    // Without a heartbeat in the format of locks, the keys belong to the application.
    if state.owners_heartbeat().is_none() || keys.find_foreign_claim_key(&state).await?.is_some() {
        return Ok(());
    }
    let wait = keys.check_owner_heartbeat(&state, *TTL_RANGE.end());
    if wait.await?.is_none() {
        let deletes = [
            Write::delete(&keys.lock_key).only_if(state.lock_lookup.unchanged()),
            Write::delete(&keys.heartbeat_key).only_if(state.heartbeat_lookup.unchanged()),
        ];
        keys.write(&deletes).await?;
    }
    Ok(())
}
