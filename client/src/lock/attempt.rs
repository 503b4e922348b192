//! Lets a call of `lock` continue the one that was cancelled just before it.
//!
//! A `select!` in a loop cancels and repeats the call whenever another branch is ready. The
//! contender therefore outlives its call briefly, and keeps its place and its progress. It also
//! claims the lock meanwhile, because a busy loop polls each call only once. That claim has a short
//! TTL until a call picks it up (`contender`), in case the process is about to exit.

use super::contender::Contender;
use super::held::Lock;
use super::keys::{LockKeys, LockRequest};
use super::registry::ActiveClaim;
use crate::key_error::KeyError;
use crate::task::{Task, lock_ignoring_poison, task_dropped_error};
use bytes::Bytes;
use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::runtime::{Handle, Id};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::sleep;

/// The longest time for which a cancelled call keeps its place.
const CANCELLED_ATTEMPT_TTL: Duration = Duration::from_secs(1);

/// A running contender. Dropping this value makes it leave the queue, or release the lock.
struct AcquireAttempt {
    request: LockRequest,
    active_claim: ActiveClaim,
    has_waiting_call: watch::Sender<bool>,
    contender_task: JoinHandle<Result<Option<Lock>, KeyError>>,
    runtime_id: Id,
    /// The task that discards the attempt, while it is cancelled.
    discard_timer: Option<Task<()>>,
}

impl AcquireAttempt {
    fn start(keys: &LockKeys, request: &LockRequest) -> Self {
        let active_claim = keys.registry.new_claim();
        let (has_waiting_call, receiver) = watch::channel(true);
        let contender = Contender::new(
            keys.clone(),
            request.clone(),
            active_claim.id.clone(),
            receiver,
        );
        Self {
            request: request.clone(),
            active_claim,
            has_waiting_call,
            contender_task: tokio::spawn(contender.run()),
            runtime_id: Handle::current().id(),
            discard_timer: None,
        }
    }

    fn is_on_current_runtime(&self) -> bool {
        Handle::try_current().is_ok_and(|current| current.id() == self.runtime_id)
    }
}

/// The attempts without a call, by the key of their lock.
#[derive(Clone, Default)]
pub(super) struct CancelledAttempts(Arc<Mutex<HashMap<Bytes, Vec<AcquireAttempt>>>>);

impl CancelledAttempts {
    fn insert(&self, key: &Bytes, mut attempt: AcquireAttempt) {
        attempt.has_waiting_call.send_replace(false);
        let delay = CANCELLED_ATTEMPT_TTL.min(attempt.request.ttl / 2);
        let attempts = Arc::downgrade(&self.0);
        let id = attempt.active_claim.id.clone();
        let own_key = key.clone();
        // The mutex is locked first, so that the timer cannot miss the attempt.
        let mut by_key = lock_ignoring_poison(&self.0);
        attempt.discard_timer = Some(Task::spawn(async move {
            sleep(delay).await;
            if let Some(attempts) = attempts.upgrade() {
                Self(attempts).remove(&own_key, |attempt| attempt.active_claim.id == id);
            }
        }));
        by_key.entry(key.clone()).or_default().push(attempt);
    }

    fn remove(
        &self,
        key: &Bytes,
        matches: impl Fn(&AcquireAttempt) -> bool,
    ) -> Option<AcquireAttempt> {
        let mut by_key = lock_ignoring_poison(&self.0);
        let attempts = by_key.get_mut(key)?;
        let attempt = attempts.remove(attempts.iter().position(matches)?);
        if attempts.is_empty() {
            by_key.remove(key);
        }
        Some(attempt)
    }
}

/// The attempt of a call in progress.
pub(super) struct PendingCall<'a> {
    cancelled_attempts: &'a CancelledAttempts,
    key: &'a Bytes,
    attempt: Option<AcquireAttempt>,
}

impl<'a> PendingCall<'a> {
    pub(super) fn resume_or_start(
        cancelled_attempts: &'a CancelledAttempts,
        keys: &'a LockKeys,
        request: &LockRequest,
    ) -> Self {
        let key = &keys.lock_key;
        let same = cancelled_attempts.remove(key, |one| {
            one.request == *request && one.is_on_current_runtime()
        });
        let mut attempt = same.unwrap_or_else(|| {
            // A different call must not wait behind the cancelled ones.
            while cancelled_attempts.remove(key, |_| true).is_some() {}
            AcquireAttempt::start(keys, request)
        });
        attempt.discard_timer = None;
        attempt.has_waiting_call.send_replace(true);
        Self {
            cancelled_attempts,
            key,
            attempt: Some(attempt),
        }
    }

    pub(super) async fn await_result(mut self) -> Result<Option<Lock>, KeyError> {
        let running = self.attempt.as_mut().expect("the call is pending");
        let result = (&mut running.contender_task).await;
        let claim = self.attempt.take().map(|attempt| attempt.active_claim);
        let mut acquired = result.map_err(|_| task_dropped_error())??;
        if let Some(lock) = &mut acquired {
            lock.active_claim = claim;
        }
        Ok(acquired)
    }
}

impl Drop for PendingCall<'_> {
    fn drop(&mut self) {
        // The result of a `try_lock` would be out of date for a later call.
        let is_resumable = |attempt: &mut AcquireAttempt| {
            attempt.request.may_wait && attempt.is_on_current_runtime()
        };
        if let Some(attempt) = self.attempt.take_if(is_resumable) {
            self.cancelled_attempts.insert(self.key, attempt);
        }
    }
}
