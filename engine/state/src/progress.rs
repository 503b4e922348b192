//! Status and counters that the agent, the applier and the application share across threads.

use crate::error::Error;
use crate::machine::Status;
use crate::pending::{Pending, Promise};
use quorate_raft::Offset;
use quorate_replica::replica::{Fault, Health};
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

/// Smoothing for the moving average of `apply` times: each sample has a weight of 1/16.
const APPLY_TIME_SMOOTHING_FACTOR: u64 = 16;

type DivergenceCallback = Box<dyn Fn(&str) + Send + Sync>;

/// The status that a caller last saw, and the promise to complete when it changes.
type StatusWatcher = (Status, Arc<Promise<Status>>);

/// A node's status and apply progress, shared between threads.
#[derive(Default)]
pub struct Progress {
    /// The status last published by the Raft event loop. It changes rarely.
    status: Mutex<Status>,
    status_watchers: Mutex<Vec<StatusWatcher>>,
    pub(crate) committed_offset: AtomicU64,
    pub(crate) applied_offset: AtomicU64,
    /// The last epoch in which the state machine was notified that this node is the leader.
    notified_leader_epoch: AtomicU32,
    /// Whether the state machine has applied everything that was committed when the node started.
    has_caught_up: AtomicBool,
    /// The total size of all work items that the state machine has finished, as counted by
    /// `ApplierTask::queue_cost_bytes`.
    pub(crate) completed_task_bytes: AtomicU64,
    /// The moving average of `apply` times, or 0 before the first sample.
    average_apply_ns: AtomicU64,
    /// Whether the state machine's `on_request` is running.
    pub(crate) is_handling_request: AtomicBool,
    /// Whether the replica and its leader refuse each other.
    pub(crate) is_refused: AtomicBool,
    /// A callback that persists the reason when the local state is found to differ from the
    /// quorum's.
    pub divergence_callback: OnceLock<DivergenceCallback>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Progress {
    /// Returns the current status without waiting for the state machine.
    #[must_use]
    pub fn status(&self) -> Status {
        let mut status = lock(&self.status).clone();
        status.leads &= self.was_notified_of_leadership(status.epoch);
        status.health = self.add_fault_if_catching_up(status.health);
        status.applied = self.applied_offset.load(Ordering::Acquire);
        status.committed = self
            .committed_offset
            .load(Ordering::Acquire)
            .max(status.applied);
        status
    }

    /// Returns the current health, without cloning the rest of the status.
    #[must_use]
    pub fn health(&self) -> Health {
        let health = lock(&self.status).health;
        self.add_fault_if_catching_up(health)
    }

    /// Adds `Fault::Behind` to `health` if the state machine has not caught up since startup. The
    /// published health is not enough, because it treats queued batches as already applied.
    fn add_fault_if_catching_up(&self, mut health: Health) -> Health {
        if health.is_current && !self.has_caught_up() {
            health.mark_out_of_date(Fault::Behind);
        }
        health
    }

    /// Returns whether the replica and its leader refuse each other, so that the state may hold
    /// changes that the quorum lacks.
    #[must_use]
    pub fn is_refused(&self) -> bool {
        self.is_refused.load(Ordering::Relaxed)
    }

    pub(crate) fn has_caught_up(&self) -> bool {
        self.has_caught_up.load(Ordering::Acquire)
    }

    /// Returns whether the state machine has been notified that this node leads `epoch`.
    pub(crate) fn was_notified_of_leadership(&self, epoch: u32) -> bool {
        self.notified_leader_epoch.load(Ordering::Acquire) == epoch
    }

    /// Returns a [`Pending`] that completes when the status differs from `known`, ignoring offsets.
    /// It fails if the node has stopped and no further change can come.
    pub fn wait_for_status_change(&self, known: &Status) -> Pending<Status> {
        let (promise, pending) = Promise::new_with_receiver();
        // The lock is held while the status is read, so that no change passes unnoticed.
        let mut watchers = lock(&self.status_watchers);
        let status = self.status();
        if status.differs_ignoring_offsets(known) {
            promise.finish(Ok(status));
        } else if status.health.fault == Some(Fault::Stopped) {
            let text = "its status can no longer change";
            promise.finish(Err(Error::Stopped(text.to_owned())));
        } else {
            watchers.retain(|(_, promise)| promise.is_awaited());
            watchers.push((status, promise));
        }
        pending
    }

    /// Records how long one `apply` took. Only the state machine's thread may call this.
    pub fn record_apply_time(&self, time: Duration) {
        let new = u64::try_from(time.as_nanos()).unwrap_or(u64::MAX);
        let mean = self.average_apply_ns().map_or(new, |mean| {
            mean - mean / APPLY_TIME_SMOOTHING_FACTOR + new / APPLY_TIME_SMOOTHING_FACTOR
        });
        self.average_apply_ns.store(mean.max(1), Ordering::Relaxed);
    }

    pub(crate) fn average_apply_ns(&self) -> Option<u64> {
        Some(self.average_apply_ns.load(Ordering::Relaxed)).filter(|ns| *ns > 0)
    }

    /// Persists `reason`, which explains how the local state differs from the quorum's, and returns
    /// it unchanged. Call this before failing any pending call, because the application may then
    /// exit.
    pub(crate) fn record_divergence(&self, reason: String) -> String {
        if let Some(note) = self.divergence_callback.get() {
            note(&reason);
        }
        reason
    }

    pub(crate) fn publish_status(&self, change: impl FnOnce(&mut Status)) {
        change(&mut lock(&self.status));
        self.notify_watchers();
    }

    /// Records that the state machine has received `status`, and so has applied all batches queued
    /// before it.
    pub(crate) fn on_status_delivered(&self, status: &Status) {
        if status.leads {
            self.notified_leader_epoch
                .store(status.epoch, Ordering::Release);
        }
        self.has_caught_up
            .fetch_or(status.health.is_current, Ordering::AcqRel);
        self.notify_watchers();
    }

    fn notify_watchers(&self) {
        let mut watchers = lock(&self.status_watchers);
        if watchers.is_empty() {
            return;
        }
        let status = self.status();
        let has_news = |(known, _): &mut StatusWatcher| status.differs_ignoring_offsets(known);
        let told: Vec<StatusWatcher> = watchers.extract_if(.., has_news).collect();
        // Release the lock first, because a waker may call back into the node.
        drop(watchers);
        for (_, promise) in told {
            promise.finish(Ok(status.clone()));
        }
    }

    pub(crate) fn applied_offset(&self) -> Offset {
        Offset(self.applied_offset.load(Ordering::Acquire).cast_signed())
    }
}
