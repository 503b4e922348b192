//! The thread that frees the blocks of deleted segments and snapshots, one step at a time.
//!
//! [`DeletedFiles`] decides what a step may truncate, and this module decides when it runs. A file
//! system can discard blocks after the step has returned, where the disk budget cannot attribute
//! the delay to it. So steps are spaced by a minimum pause in addition to the budget's pauses. Both
//! are skipped while the freeing is behind the log.
//!
//! The thread does not own the queue. A node that stops drops it, which closes the remaining files.

use super::DiskBudget;
use super::share::{JobPacer, PAUSE_POLL_INTERVAL};
use crate::thread_group;
use quorate_storage::{DeletedFiles, FsKind};
use std::io;
use std::path::Path;
use std::sync::mpsc::{Receiver, RecvTimeoutError, sync_channel};
use std::sync::{Arc, Weak};

/// Minimum number of bytes to free per byte appended, so that the backlog shrinks under any load.
const FREE_TO_APPEND_RATIO: u64 = 2;

/// Minimum pause between steps, unless the freeing is behind the log.
const STEP_PAUSE_MIN_MS: u64 = 60;

/// Starts the thread for `log_dir` and returns its queue. Returns `None` if the file system cannot
/// prove that a file is unused, in which case deleted files are freed at once.
pub(crate) fn spawn_reclaim_thread(
    log_dir: &Path,
    budget: &Arc<DiskBudget>,
) -> io::Result<Option<Arc<DeletedFiles>>> {
    if !FsKind::detect_for_dir(log_dir).is_ok_and(FsKind::has_reliable_file_leases) {
        return Ok(None);
    }
    let (wake, woken) = sync_channel(1);
    let queue = DeletedFiles::register_for_dir(log_dir, wake);
    let weak = Arc::downgrade(&queue);
    let budget = Arc::clone(budget);
    // It never yields the CPU, because a truncation holds locks that commits need.
    thread_group::spawn("freeing", move || {
        while woken.recv().is_ok() {
            reclaim_deleted_files(&weak, &budget, &woken);
        }
    })?;
    Ok(Some(queue))
}

/// Runs steps until the queue is empty or dropped.
fn reclaim_deleted_files(
    queue: &Weak<DeletedFiles>,
    budget: &Arc<DiskBudget>,
    woken: &Receiver<()>,
) {
    let share = JobPacer::new(budget, FREE_TO_APPEND_RATIO);
    while queue
        .upgrade()
        .is_some_and(|queue| queue.backlog_bytes() > 0)
    {
        let step = share.wait_and_begin_step(share.step_start_deadline());
        let freed = queue.upgrade().map_or(0, |queue| {
            queue.free_next_chunk(share.extra_in_flight_bytes())
        });
        drop(step);
        share.record_progress(freed);
        let pause_end = budget.clock.instant().plus_ms(STEP_PAUSE_MIN_MS);
        // If nothing was freed, the remaining files are in use, and hurrying would not help.
        while budget.clock.instant() < pause_end && (freed == 0 || share.record_progress(0) <= 0) {
            if woken.recv_timeout(PAUSE_POLL_INTERVAL) == Err(RecvTimeoutError::Disconnected) {
                return;
            }
        }
    }
}
