//! Lets a shutdown end all contenders and owners of a client, and wait for their last writes.
//!
//! Each task that may have keys in the log holds a [`CleanupDuty`], and watches the [`Phase`]. A
//! task that passes its keys on to another one drops its duty only after that one has its own.

use crate::key_error::KeyError;
use bytes::Bytes;
use std::collections::BTreeMap;
use tokio::sync::watch;

/// The progress of a client's shutdown.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Phase {
    Running,
    /// Contenders give up, but owners keep their locks for the records that are being flushed.
    LeavingQueues,
    ReleasingLocks,
}

#[derive(Default)]
struct Duties {
    /// The name of each duty's lock, by the number of the duty.
    open: BTreeMap<u64, Bytes>,
    next_number: u64,
    /// The locks whose keys could not be removed during the shutdown.
    failures: Vec<(Bytes, KeyError)>,
}

#[derive(Clone)]
pub(crate) struct LockCleanup {
    phase: watch::Sender<Phase>,
    duties: watch::Sender<Duties>,
}

impl LockCleanup {
    pub(super) fn new() -> Self {
        Self {
            phase: watch::Sender::new(Phase::Running),
            duties: watch::Sender::default(),
        }
    }

    pub(crate) fn enter(&self, phase: Phase) {
        self.phase.send_modify(|old| *old = phase.max(*old));
    }

    pub(super) fn has_reached(&self, phase: Phase) -> bool {
        *self.phase.borrow() >= phase
    }

    pub(super) async fn reached(&self, phase: Phase) {
        // This value has the sender, so the channel stays open.
        let _ = self.phase.subscribe().wait_for(|now| *now >= phase).await;
    }

    pub(super) fn new_duty(&self, lock_name: Bytes) -> CleanupDuty {
        let mut number = 0;
        self.duties.send_modify(|duties| {
            number = duties.next_number;
            duties.next_number += 1;
            duties.open.insert(number, lock_name);
        });
        CleanupDuty {
            cleanup: self.clone(),
            number,
        }
    }

    /// Waits until no task has anything left to remove.
    pub(crate) async fn finished(&self) {
        let mut duties = self.duties.subscribe();
        let _ = duties.wait_for(|duties| duties.open.is_empty()).await;
    }

    /// Returns the locks whose cleanup has failed, and with `timeout` those that are not finished.
    pub(crate) fn failures(&self, timeout: &KeyError) -> Vec<(Bytes, KeyError)> {
        let duties = self.duties.borrow();
        let open = duties.open.values();
        let late = open.map(|name| (name.clone(), timeout.clone()));
        let all = late.chain(duties.failures.iter().cloned());
        Vec::from_iter(BTreeMap::from_iter(all))
    }
}

/// The obligation to remove a contender's or an owner's keys. It ends when this value is dropped.
pub(super) struct CleanupDuty {
    cleanup: LockCleanup,
    number: u64,
}

impl CleanupDuty {
    /// Ends the duty with the result of its last write.
    pub(super) fn finish(self, result: Result<(), KeyError>) {
        if let Err(error) = result
            && self.cleanup.has_reached(Phase::LeavingQueues)
        {
            self.cleanup.duties.send_modify(|duties| {
                let name = duties.open[&self.number].clone();
                duties.failures.push((name, error));
            });
        }
    }
}

impl Drop for CleanupDuty {
    fn drop(&mut self) {
        self.cleanup.duties.send_modify(|duties| {
            duties.open.remove(&self.number);
        });
    }
}
