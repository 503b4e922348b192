//! The thread that frees the blocks of deleted segments and snapshots, one step at a time.
//!
//! [`DeletedFiles`] decides what a step may truncate, and this module decides when it runs. A file
//! system can discard blocks after the step has returned, where the disk budget cannot attribute
//! the delay to it. So steps are spaced by a minimum pause in addition to the budget's pauses. Both
//! are skipped while the freeing is behind the log.
//!
//! The thread does not own the queue. A node that stops drops it, which closes the remaining files.

use super::DiskBudget;
use super::share::{CHECK, Share};
use crate::thread_group;
use quorate_storage::{DeletedFiles, FsKind};
use std::io;
use std::path::Path;
use std::sync::mpsc::{Receiver, RecvTimeoutError, sync_channel};
use std::sync::{Arc, Weak};

/// Minimum number of bytes to free per byte appended, so that the backlog shrinks under any load.
const FREED_PER_LOG_BYTE: u64 = 2;

/// Minimum pause between steps, unless the freeing is behind the log.
const PAUSE_MS: u64 = 60;

/// Starts the thread for `log_dir` and returns its queue. Returns `None` if the file system cannot
/// prove that a file is unused, in which case deleted files are freed at once.
pub(crate) fn start(
    log_dir: &Path,
    budget: &Arc<DiskBudget>,
) -> io::Result<Option<Arc<DeletedFiles>>> {
    if !FsKind::of_dir(log_dir).is_ok_and(FsKind::has_reliable_leases) {
        return Ok(None);
    }
    let (wake, woken) = sync_channel(1);
    let queue = DeletedFiles::register(log_dir, wake);
    let weak = Arc::downgrade(&queue);
    let budget = Arc::clone(budget);
    // It keeps the normal CPU priority, because a truncation holds locks that commits need.
    thread_group::spawn("freeing", move || {
        while woken.recv().is_ok() {
            drain(&weak, &budget, &woken);
        }
    })?;
    Ok(Some(queue))
}

/// Runs steps until the queue is empty or dropped.
fn drain(queue: &Weak<DeletedFiles>, budget: &Arc<DiskBudget>, woken: &Receiver<()>) {
    let share = Share::new(budget, FREED_PER_LOG_BYTE);
    while queue.upgrade().is_some_and(|queue| queue.bytes() > 0) {
        let step = share.next_step(share.deadline());
        let freed = queue
            .upgrade()
            .map_or(0, |queue| queue.free_step(share.extra_bytes()));
        drop(step);
        share.advance(freed);
        let pause_end = budget.clock.instant().plus_ms(PAUSE_MS);
        // If nothing was freed, the remaining files are in use, and hurrying would not help.
        while budget.clock.instant() < pause_end && (freed == 0 || share.advance(0) <= 0) {
            if woken.recv_timeout(CHECK) == Err(RecvTimeoutError::Disconnected) {
                return;
            }
        }
    }
}
