//! Lets a call of `lock` continue the one that was cancelled just before it.
//!
//! A `select!` in a loop cancels and repeats the call whenever another branch is ready. The
//! contender therefore outlives its call briefly, and keeps its place and its progress. It begins
//! no claim while no call waits for it.

use super::contender::{Contender, LockRequest};
use super::held::Lock;
use super::keys::LockKeys;
use super::registry::ActiveClaim;
use crate::key_error::KeyError;
use crate::task::{Task, lock, task_ended};
use bytes::Bytes;
use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::runtime::{Handle, Id};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::sleep;

/// The longest time for which a cancelled call keeps its place.
const RESUME_WITHIN: Duration = Duration::from_millis(250);

/// A running contender. Dropping this value makes it leave the queue, or release the lock.
struct Attempt {
    request: LockRequest,
    claim: ActiveClaim,
    is_wanted: watch::Sender<bool>,
    result: JoinHandle<Result<Option<Lock>, KeyError>>,
    runtime: Id,
    /// The task that discards the attempt, while it is cancelled.
    discard_timer: Option<Task<()>>,
}

impl Attempt {
    fn start(keys: &LockKeys, request: &LockRequest) -> Self {
        let claim = keys.registry.new_claim();
        let (is_wanted, receiver) = watch::channel(true);
        let contender = Contender::new(keys.clone(), request.clone(), claim.id.clone(), receiver);
        Self {
            request: request.clone(),
            claim,
            is_wanted,
            result: tokio::spawn(contender.run()),
            runtime: Handle::current().id(),
            discard_timer: None,
        }
    }

    fn is_local(&self) -> bool {
        Handle::try_current().is_ok_and(|current| current.id() == self.runtime)
    }
}

/// The attempts without a call, by the key of their lock.
#[derive(Clone, Default)]
pub(super) struct CancelledAttempts(Arc<Mutex<HashMap<Bytes, Vec<Attempt>>>>);

impl CancelledAttempts {
    fn insert(&self, key: &Bytes, mut attempt: Attempt) {
        attempt.is_wanted.send_replace(false);
        let delay = RESUME_WITHIN.min(attempt.request.ttl / 2);
        let attempts = Arc::downgrade(&self.0);
        let id = attempt.claim.id.clone();
        let own_key = key.clone();
        // The mutex is locked first, so that the timer cannot miss the attempt.
        let mut by_key = lock(&self.0);
        attempt.discard_timer = Some(Task::spawn(async move {
            sleep(delay).await;
            if let Some(attempts) = attempts.upgrade() {
                Self(attempts).remove(&own_key, |attempt| attempt.claim.id == id);
            }
        }));
        by_key.entry(key.clone()).or_default().push(attempt);
    }

    fn remove(&self, key: &Bytes, matches: impl Fn(&Attempt) -> bool) -> Option<Attempt> {
        let mut by_key = lock(&self.0);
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
    cancelled: &'a CancelledAttempts,
    key: &'a Bytes,
    attempt: Option<Attempt>,
}

impl<'a> PendingCall<'a> {
    pub(super) fn resume_or_start(
        cancelled: &'a CancelledAttempts,
        keys: &'a LockKeys,
        request: &LockRequest,
    ) -> Self {
        let key = &keys.lock;
        let same = cancelled.remove(key, |one| one.request == *request && one.is_local());
        let mut attempt = same.unwrap_or_else(|| {
            // A different call must not wait behind the cancelled ones.
            while cancelled.remove(key, |_| true).is_some() {}
            Attempt::start(keys, request)
        });
        attempt.discard_timer = None;
        attempt.is_wanted.send_replace(true);
        Self {
            cancelled,
            key,
            attempt: Some(attempt),
        }
    }

    pub(super) async fn finish(mut self) -> Result<Option<Lock>, KeyError> {
        let running = self.attempt.as_mut().expect("the call is pending");
        let result = (&mut running.result).await;
        let claim = self.attempt.take().map(|attempt| attempt.claim);
        let mut acquired = result.map_err(|_| task_ended())??;
        if let Some(lock) = &mut acquired {
            lock.claim = claim;
        }
        Ok(acquired)
    }
}

impl Drop for PendingCall<'_> {
    fn drop(&mut self) {
        // The result of a `try_lock` would be out of date for a later call.
        let is_resumable = |attempt: &mut Attempt| attempt.request.may_wait && attempt.is_local();
        if let Some(attempt) = self.attempt.take_if(is_resumable) {
            self.cancelled.insert(self.key, attempt);
        }
    }
}
