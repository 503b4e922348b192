//! An acquired lock, and the task that sends its heartbeats.

use super::cleanup::{CleanupDuty, Phase};
use super::fenced_records::{FencedAppenders, OutstandingRecords};
use super::keys::{Heartbeat, LockKeys};
use super::registry::ActiveClaim;
use crate::clock::BootInstant;
use crate::entries::{Condition, Write};
use crate::error::ClientError;
use crate::key_error::KeyError;
use crate::pipeline::CommitTracker;
use crate::task::Task;
use quorate_raft::Offset;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

/// The number of heartbeats in one TTL.
const HEARTBEATS_PER_TTL: u32 = 5;

/// The longest time for which [`Lock::lost`] relies on a timer, because timers stop in a suspend.
const SUSPEND_CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// A stored claim of a lock.
pub(super) struct Claim {
    pub(super) fencing_token: Offset,
    pub(super) sent_at: BootInstant,
    /// The TTL in the claim's own heartbeat.
    pub(super) ttl: Duration,
}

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
    fencing_token: Offset,
    /// The time until which the lock is certainly held. The channel closes when the lock is gone.
    held_until: watch::Receiver<BootInstant>,
    /// The heartbeat task, or `None` after a release.
    heartbeat_task: Option<Task<()>>,
    runtime: Handle,
    fenced_appenders: FencedAppenders,
    /// The id of the claim, from the moment at which the caller receives the lock.
    pub(super) active_claim: Option<ActiveClaim>,
}

impl Lock {
    /// Starts the heartbeats for `claim`. If its TTL is shorter than that of `heartbeat`, they
    /// begin only when `has_waiting_call` closes, which means that a call has picked the lock up.
    /// No short heartbeat is ever sent, because a delayed one could replace a longer one.
    pub(super) fn start_heartbeats(
        keys: &LockKeys,
        heartbeat: &Heartbeat,
        claim: Claim,
        has_waiting_call: watch::Receiver<bool>,
    ) -> Self {
        let fencing_token = claim.fencing_token;
        let (renewals, held_until) =
            watch::channel(claim.sent_at + heartbeat_validity_period(claim.ttl));
        let sender = HeartbeatSender {
            keys: keys.clone(),
            heartbeat_write: [heartbeat
                .to_write(&keys.heartbeat_key)
                .only_if(keys.fencing_condition(fencing_token))],
            fencing_token,
            ttl: heartbeat.ttl,
            held_until: renewals,
            _duty: keys.new_cleanup_duty(),
        };
        Self {
            keys: keys.clone(),
            fencing_token,
            held_until,
            heartbeat_task: Some(Task::spawn(sender.run(claim, has_waiting_call))),
            runtime: Handle::current(),
            fenced_appenders: FencedAppenders::default(),
            active_claim: None,
        }
    }

    /// Returns the fencing token. Each later owner of the lock has a higher one.
    #[must_use]
    pub fn token(&self) -> Offset {
        self.fencing_token
    }

    /// Returns a condition that holds only until the lock is released or taken by another owner.
    #[must_use]
    pub fn fence(&self) -> Condition {
        self.keys.fencing_condition(self.fencing_token)
    }

    /// Returns whether a recent heartbeat rules out another owner at this moment. Time in which
    /// the machine was suspended counts toward the heartbeat's age.
    #[must_use]
    pub fn is_held(&self) -> bool {
        !self.is_permanently_lost() && BootInstant::now() < *self.held_until.borrow()
    }

    /// Waits until the lock is lost, or may be lost because no heartbeat was acknowledged for
    /// almost a TTL. Stop the work that needs the lock then. This method is cancel safe.
    pub async fn lost(&self) {
        let mut renewals = self.held_until.clone();
        while self.is_held() {
            let until = *renewals.borrow_and_update();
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
        let mut renewals = self.held_until.clone();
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
        let released = self.keys.release(self.fencing_token).await;
        self.heartbeat_task = None;
        released
    }

    /// Makes a release wait for the records of the appender that has this tracker.
    pub(crate) fn add_fenced_appender(&self, tracker: &Arc<CommitTracker>) {
        self.fenced_appenders.add(tracker);
    }

    fn is_permanently_lost(&self) -> bool {
        self.held_until.has_changed().is_err()
    }
}

impl Drop for Lock {
    fn drop(&mut self) {
        if self.heartbeat_task.is_none() || self.is_permanently_lost() {
            return;
        }
        let runtime = Handle::try_current().unwrap_or_else(|_| self.runtime.clone());
        let release = self.keys.release_task(self.fencing_token);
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
            .field("token", &self.fencing_token)
            .field("is_held", &self.is_held())
            .finish_non_exhaustive()
    }
}

/// Returns for how long a heartbeat holds. A tenth of the TTL is left for differing clock rates.
fn heartbeat_validity_period(ttl: Duration) -> Duration {
    ttl * 9 / 10
}

struct HeartbeatSender {
    keys: LockKeys,
    heartbeat_write: [Write; 1],
    fencing_token: Offset,
    ttl: Duration,
    held_until: watch::Sender<BootInstant>,
    _duty: CleanupDuty,
}

impl HeartbeatSender {
    /// Keeps the lock until it is gone, or a shutdown releases it.
    async fn run(self, claim: Claim, mut has_waiting_call: watch::Receiver<bool>) {
        let keep_lock = async {
            if claim.ttl < self.ttl {
                drop(has_waiting_call.wait_for(|_| false).await);
            }
            self.send_heartbeats(claim.sent_at + claim.ttl / HEARTBEATS_PER_TTL)
                .await;
        };
        tokio::select! {
            () = keep_lock => return,
            () = self.keys.registry.cleanup.reached(Phase::ReleasingLocks) => {}
        }
        // The owner must see the loss before another one can win. It may then abort this task.
        let release = self.keys.release_task(self.fencing_token);
        drop(self.held_until);
        tokio::spawn(release);
    }

    /// Sends heartbeats until the lock is gone. A refusal for a quota, a permission or a setting
    /// can pass, and says nothing about the lock.
    async fn send_heartbeats(&self, mut due_at: BootInstant) {
        let key = &self.keys.lock_key;
        let discovery = &self.keys.registry.connector.discovery;
        let mut restored_at = discovery.restore_detected_at();
        let mut is_failing = false;
        loop {
            sleep(due_at.remaining()).await;
            let sent_at = BootInstant::now();
            due_at = sent_at + self.ttl / HEARTBEATS_PER_TTL;
            match self.keys.write(&self.heartbeat_write).await {
                // The restore may have lost the claim of another owner.
                Ok(_)
                    if discovery.restore_detected_at() != restored_at
                        && self.has_validity_expired() =>
                {
                    tracing::info!(?key, "lost a lock, because the log was restored");
                    return drop(self.keys.release(self.fencing_token).await);
                }
                Ok(_) => {
                    self.held_until
                        .send_replace(sent_at + heartbeat_validity_period(self.ttl));
                    restored_at = discovery.restore_detected_at();
                    is_failing = false;
                }
                Err(KeyError::Failed(error)) if matches!(*error, ClientError::Runtime(_)) => return,
                Err(error) if is_lock_lost_error(&error) => {
                    return tracing::info!(?key, %error, "lost a lock");
                }
                Err(_) if is_failing => {}
                Err(error) => {
                    tracing::warn!(?key, %error, "cannot renew a lock: trying again");
                    is_failing = true;
                }
            }
        }
    }

    fn has_validity_expired(&self) -> bool {
        *self.held_until.borrow() <= BootInstant::now()
    }
}

fn is_lock_lost_error(error: &KeyError) -> bool {
    match error {
        KeyError::Failed(cause) => cause.is_wrong_cluster() && !cause.is_retriable(),
        other => matches!(other, KeyError::ConditionFailed(_)),
    }
}
