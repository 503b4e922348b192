//! An acquired lock.

use super::cleanup::Phase;
use super::fenced_records::{FencedAppenders, OutstandingRecords};
use super::heartbeats::{Claim, HeartbeatSender};
use super::keys::{LockKeys, LockRequest};
use super::registry::ActiveClaim;
use crate::clock::BootInstant;
use crate::entries::Condition;
use crate::key_error::KeyError;
use crate::pipeline::CommitTracker;
use crate::task::Task;
use quorate_types::Offset;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::time::timeout;

/// The longest time for which [`Lock::lost`] relies on a timer, because timers stop in a suspend.
const SUSPEND_CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// An acquired lock, created by [`Client::lock`](crate::Client::lock). A background task sends its
/// heartbeats.
///
/// A process can lose the lock while it is paused, before it has any chance to notice. So give each
/// write that depends on the lock the condition [`Self::fence`], and pass [`Self::token`] to
/// external systems.
///
/// Dropping the lock releases it in the background, after the records that its
/// [fenced appenders](crate::Appender::fenced_by) have taken. If the runtime ends first, as at the
/// end of `main`, the lock expires after its TTL instead. [`Self::release`] and
/// [`Client::shutdown`](crate::Client::shutdown) avoid that wait.
#[must_use = "dropping the lock releases it"]
pub struct Lock {
    keys: LockKeys,
    /// The claim as of its last heartbeat. The channel closes when the lock is gone. Only the token
    /// of a registration can change.
    claim: watch::Receiver<Claim>,
    /// The heartbeat task, or `None` after a release.
    heartbeat_task: Option<Task<()>>,
    runtime: Handle,
    fenced_appenders: FencedAppenders,
    /// The id of the claim, from the moment at which the caller receives the lock.
    pub(super) active_claim: Option<ActiveClaim>,
}

impl Lock {
    /// Starts the heartbeats for `claim`. `has_waiting_call` closes when a call has picked it up.
    pub(super) fn start_heartbeats(
        keys: &LockKeys,
        request: &LockRequest,
        claim_id: &str,
        claim: Claim,
        has_waiting_call: watch::Receiver<bool>,
    ) -> Self {
        let (renewals, claim) = watch::channel(claim);
        let sender = HeartbeatSender::new(keys, request, claim_id, renewals);
        Self {
            keys: keys.clone(),
            claim,
            heartbeat_task: Some(Task::spawn(sender.run(has_waiting_call))),
            runtime: Handle::current(),
            fenced_appenders: FencedAppenders::default(),
            active_claim: None,
        }
    }

    /// Returns the fencing token. Each later owner of the lock has a higher one.
    #[must_use]
    pub fn token(&self) -> Offset {
        self.claim.borrow().fencing_token
    }

    /// Returns a condition that holds only until the lock is released or taken by another owner.
    #[must_use]
    pub fn fence(&self) -> Condition {
        self.keys.fencing_condition(self.token())
    }

    /// Returns whether a recent heartbeat rules out another owner at this moment. Time in which
    /// the machine was suspended counts toward the heartbeat's age.
    #[must_use]
    pub fn is_held(&self) -> bool {
        !self.is_permanently_lost() && BootInstant::now() < self.claim.borrow().held_until()
    }

    /// Waits until the lock is lost, or may be lost because no heartbeat was acknowledged for
    /// almost a TTL. Stop the work that needs the lock then. This method is cancel safe.
    pub async fn lost(&self) {
        let mut renewals = self.claim.clone();
        while self.is_held() {
            let until = renewals.borrow_and_update().held_until();
            let _ = timeout(
                until.remaining().min(SUSPEND_CHECK_INTERVAL),
                renewals.changed(),
            )
            .await;
        }
    }

    /// Waits until the quorum has settled the doubt that [`Self::lost`] reported. Returns `true` if
    /// nobody else has had the lock meanwhile, so that the work can continue with the same token.
    /// This method is cancel safe.
    pub async fn regained(&self) -> bool {
        let mut renewals = self.claim.clone();
        while !self.is_held() {
            if renewals.changed().await.is_err() {
                return false;
            }
        }
        true
    }

    /// Releases the lock, so that a contender need not wait for the TTL. A lock that is already
    /// lost is left to its new owner, which is no error.
    ///
    /// The call first waits, for at most the client's deadline, for the records that the lock's
    /// fenced appenders have taken.
    ///
    /// # Errors
    /// Fails if the quorum does not take the write. The lock then expires.
    pub async fn release(mut self) -> Result<(), KeyError> {
        if let Some(records) = self.fenced_appenders.outstanding_records() {
            wait_for_fenced_records(&self.keys, records).await;
        }
        let released = self.keys.release(self.token()).await;
        self.heartbeat_task = None;
        released
    }

    /// Stops the heartbeats without a release, and returns the claim for somebody else to renew.
    #[cfg(feature = "internal")]
    pub(super) fn detach(mut self) -> Claim {
        self.heartbeat_task = None;
        *self.claim.borrow()
    }

    /// Makes a release wait for the records of the appender that has this tracker.
    pub(crate) fn add_fenced_appender(&self, tracker: &Arc<CommitTracker>) {
        self.fenced_appenders.add(tracker);
    }

    /// Returns whether the leader deletes the lock's keys after its TTL.
    pub(super) fn is_expiring(&self) -> bool {
        self.claim.borrow().is_expiring
    }

    fn is_permanently_lost(&self) -> bool {
        self.claim.has_changed().is_err()
    }
}

impl Drop for Lock {
    fn drop(&mut self) {
        if self.heartbeat_task.is_none() || self.is_permanently_lost() {
            return;
        }
        let runtime = Handle::try_current().unwrap_or_else(|_| self.runtime.clone());
        let release = self.keys.release_task(self.token());
        let Some(records) = self.fenced_appenders.outstanding_records() else {
            runtime.spawn(release);
            return;
        };
        // Until then, other contenders must see a live owner, also those of this client.
        let ownership = (self.heartbeat_task.take(), self.active_claim.take());
        let keys = self.keys.clone();
        runtime.spawn(async move {
            wait_for_fenced_records(&keys, records).await;
            drop(ownership);
            release.await;
        });
    }
}

/// Waits for `records`, but no longer than a call may take, or than a shutdown waits for them.
async fn wait_for_fenced_records(keys: &LockKeys, records: OutstandingRecords) {
    tokio::select! {
        _ = timeout(keys.registry.call_timeout(), records.settled()) => {}
        () = keys.registry.cleanup.reached(Phase::ReleasingLocks) => {}
    }
}

impl fmt::Debug for Lock {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Lock")
            .field("key", &self.keys.lock_key)
            .field("token", &self.token())
            .field("is_held", &self.is_held())
            .finish_non_exhaustive()
    }
}
