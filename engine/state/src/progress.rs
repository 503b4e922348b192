//! The facts that the agent, the applier and the program share without a message.

use crate::error::Error;
use crate::machine::Status;
use crate::pending::{Pending, Promise};
use quorate_raft::Offset;
use quorate_replica::replica::{Fault, Health};
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

/// A new time of `apply` counts as this part of the mean.
const APPLY_WEIGHT: u64 = 16;

type Note = Box<dyn Fn(&str) + Send + Sync>;

/// A status that a caller knows, and its wait for another one.
type Watcher = (Status, Arc<Promise<Status>>);

/// The status of a node, and the progress of its state.
#[derive(Default)]
pub struct Progress {
    /// The agent's status. It changes seldom.
    status: Mutex<Status>,
    watchers: Mutex<Vec<Watcher>>,
    pub(crate) committed: AtomicU64,
    pub(crate) applied: AtomicU64,
    /// The last epoch in which the state has heard that it leads.
    led_epoch: AtomicU32,
    /// The state has applied all that was committed at the node's start.
    has_caught_up: AtomicBool,
    /// The sum of `Order::bytes` of the finished orders.
    pub(crate) done_bytes: AtomicU64,
    /// The mean time of the last applies. 0: there was none.
    apply_ns: AtomicU64,
    /// `on_request` is running.
    pub(crate) is_in_request: AtomicBool,
    /// It stores why the state is not that of the quorum.
    pub on_difference: OnceLock<Note>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Progress {
    /// The status of now, even if the state is busy.
    #[must_use]
    pub fn status(&self) -> Status {
        let mut status = lock(&self.status).clone();
        status.leads &= self.has_state_led(status.epoch);
        status.health = self.with_catching_up(status.health);
        status.applied = self.applied.load(Ordering::Acquire);
        status.committed = self.committed.load(Ordering::Acquire).max(status.applied);
        status
    }

    /// The health of the status, without a copy of its voters.
    #[must_use]
    pub fn health(&self) -> Health {
        let health = lock(&self.status).health;
        self.with_catching_up(health)
    }

    /// The agent knows only that the applier has the orders for catching up.
    fn with_catching_up(&self, mut health: Health) -> Health {
        if health.is_current && !self.has_caught_up() {
            health.note_outdated_state(Fault::Behind);
        }
        health
    }

    pub(crate) fn has_caught_up(&self) -> bool {
        self.has_caught_up.load(Ordering::Acquire)
    }

    /// Whether the state has heard that it leads `epoch`.
    pub(crate) fn has_state_led(&self, epoch: u32) -> bool {
        self.led_epoch.load(Ordering::Acquire) == epoch
    }

    /// Ends with the status once that differs from `known`. A stopped node has no further one.
    pub fn status_change(&self, known: &Status) -> Pending<Status> {
        let (promise, pending) = Promise::pair();
        // The lock is held while the status is read, so that no change passes unnoticed.
        let mut watchers = lock(&self.watchers);
        let status = self.status();
        if status.differs_from(known) {
            promise.finish(Ok(status));
        } else if status.health.fault == Some(Fault::Stopped) {
            let text = "its status changes no more";
            promise.finish(Err(Error::Stopped(text.to_owned())));
        } else {
            watchers.retain(|(_, promise)| promise.is_awaited());
            watchers.push((status, promise));
        }
        pending
    }

    /// The applier has taken this time for one batch. Only its thread may call this.
    pub fn note_apply_time(&self, time: Duration) {
        let new = u64::try_from(time.as_nanos()).unwrap_or(u64::MAX);
        let mean = self
            .apply_ns()
            .map_or(new, |mean| mean - mean / APPLY_WEIGHT + new / APPLY_WEIGHT);
        self.apply_ns.store(mean.max(1), Ordering::Relaxed);
    }

    pub(crate) fn apply_ns(&self) -> Option<u64> {
        Some(self.apply_ns.load(Ordering::Relaxed)).filter(|ns| *ns > 0)
    }

    /// Stores the reason before any call hears it, because a program may exit then.
    pub(crate) fn differs(&self, reason: String) -> String {
        if let Some(note) = self.on_difference.get() {
            note(&reason);
        }
        reason
    }

    pub(crate) fn publish(&self, change: impl FnOnce(&mut Status)) {
        change(&mut lock(&self.status));
        self.tell_watchers();
    }

    /// The state has heard of `status`, so it has applied all batches that came before that.
    pub(crate) fn on_state_told(&self, status: &Status) {
        if status.leads {
            self.led_epoch.store(status.epoch, Ordering::Release);
        }
        self.has_caught_up
            .fetch_or(status.health.is_current, Ordering::AcqRel);
        self.tell_watchers();
    }

    fn tell_watchers(&self) {
        let mut watchers = lock(&self.watchers);
        if watchers.is_empty() {
            return;
        }
        let status = self.status();
        let has_news = |(known, _): &mut Watcher| status.differs_from(known);
        let told: Vec<Watcher> = watchers.extract_if(.., has_news).collect();
        // A waker may call the node again.
        drop(watchers);
        for (_, promise) in told {
            promise.finish(Ok(status.clone()));
        }
    }

    pub(crate) fn applied(&self) -> Offset {
        Offset(self.applied.load(Ordering::Acquire).cast_signed())
    }
}
