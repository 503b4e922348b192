//! Tells one thread of the application what the node has made durable, without a lock.

use quorate_raft::Epoch;
use quorate_storage::{DurablePosition, Flushed};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicI32, AtomicI64, Ordering};
use std::thread::Thread;

/// The latest epoch and log end that a node has stored since its start.
#[derive(Debug, Default)]
pub struct DurableProgress {
    epoch: AtomicI32,
    last_log_epoch: AtomicI32,
    log_end: AtomicI64,
    watcher_thread: OnceLock<Thread>,
}

impl DurableProgress {
    pub(crate) fn on_election_stored(&self, epoch: Epoch) {
        self.epoch.store(epoch.0, Ordering::Release);
        self.watcher_thread.get().map(Thread::unpark);
    }

    pub(crate) fn on_flushed(&self, flushed: &Flushed) {
        self.log_end.store(flushed.end_offset.0, Ordering::Release);
        self.last_log_epoch
            .store(flushed.epoch.0, Ordering::Release);
        self.watcher_thread.get().map(Thread::unpark);
    }

    /// Returns the current position. The first thread to call this is unparked at each change.
    pub fn read_and_subscribe(&self) -> DurablePosition {
        self.watcher_thread.get_or_init(std::thread::current);
        // In this order, a new epoch is never paired with an end that has been truncated since.
        let log_epoch = self.last_log_epoch.load(Ordering::Acquire);
        DurablePosition {
            log_epoch,
            log_end: self.log_end.load(Ordering::Acquire),
            epoch: self.epoch.load(Ordering::Acquire),
        }
    }
}
