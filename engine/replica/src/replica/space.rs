//! Reserves disk space for snapshots.
//!
//! Only a snapshot can shorten the log, so creating one must remain possible when the disk or
//! `log.max.bytes` is nearly exhausted. Checking the free space would not be enough, because
//! another process can take it at any time.
//!
//! - Space for the next snapshot is reserved in advance. That snapshot can be as large as the last
//!   one plus the log since. If not even the last one's size is available, the disk counts as full.
//! - When space is scarce, a snapshot is due immediately.
//! - A failed snapshot is retried with backoff. If it ran out of space, the retry covers less of
//!   the log.

use super::Replica;
use crate::now::Now;
use crate::work::Work;
use crate::work::snapshot_tasks::{FileWork, Piece, SnapshotTask};
use quorate_format::{Cleanup, CleanupPolicy};
use quorate_raft::{Instant, Offset};
use quorate_storage::{SnapshotError, is_no_room};
use std::sync::{Arc, OnceLock};

/// Extra space reserved for growth of a snapshot's header and index.
const SLACK_BYTES: u64 = 1 << 20;

/// Maximum space reserved beyond the estimated need.
const MARGIN_BYTES_MAX: u64 = 32 << 20;

/// Minimum interval between reservation attempts, and between low-yield snapshots, when space is
/// scarce.
const LOW_SPACE_PAUSE_MS: u64 = 1_000;

/// Initial backoff after a failed snapshot. It doubles each time, up to `RETRY_MAX_MS`.
const RETRY_MS: u64 = 1_000;
const RETRY_MAX_MS: u64 = 8_000;

/// Statistics about failed attempts to create a snapshot.
#[doc(hidden)]
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct SnapshotFailures {
    /// The number of failed snapshots since startup.
    pub count: u64,
    /// The error message of the last failure. Cleared when a snapshot succeeds.
    pub reason: Option<String>,
}

/// The state of disk space reservation and snapshot retries.
#[derive(Debug, Default)]
pub(super) struct Space {
    /// Whether the log writer has reported a full disk.
    pub(super) is_log_full: bool,
    /// The number of file removal and space reservation tasks in flight.
    tasks_in_flight: usize,
    /// The offset below which the removal of snapshots has been requested.
    removed_below: Offset,
    /// The number of bytes reserved for the next snapshot.
    reserved_bytes: u64,
    requested: Option<Reservation>,
    ask_at: Instant,
    free_space: FreeSpace,
    failures: SnapshotFailures,
    failed_in_a_row: u32,
    /// Whether the last snapshot failed because the disk was full.
    failed_on_full_disk: bool,
    make_at: Instant,
    /// The earliest time for another snapshot that would free only a little space.
    next_low_yield_at: Instant,
}

/// A disk space reservation in progress.
#[derive(Debug)]
struct Reservation {
    kept: Arc<OnceLock<u64>>,
    /// The bytes needed for a snapshot as large as the previous one.
    min_bytes: u64,
    /// The bytes needed for the largest possible snapshot.
    max_bytes: u64,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum FreeSpace {
    #[default]
    Enough,
    /// The next snapshot fits only if compaction removes records.
    Scarce,
    /// The next snapshot fits only if it is smaller than the previous one.
    Lacking,
}

impl Space {
    /// Records that writing a snapshot has consumed the reserved space.
    pub(super) fn on_reservation_used(&mut self) {
        (self.reserved_bytes, self.requested) = (0, None);
    }

    pub(super) fn is_full(&self) -> bool {
        self.is_log_full || self.free_space == FreeSpace::Lacking || self.failed_on_full_disk
    }

    fn forget_failures(&mut self) {
        self.failures.reason = None;
        (self.failed_in_a_row, self.failed_on_full_disk) = (0, false);
    }
}

impl Replica {
    /// Returns statistics about failed attempts to create a snapshot.
    #[doc(hidden)]
    #[must_use]
    pub fn snapshot_failures(&self) -> &SnapshotFailures {
        &self.space.failures
    }

    /// Returns the disk space reserved for the next snapshot, in bytes.
    #[doc(hidden)]
    #[must_use]
    pub fn snapshot_room(&self) -> u64 {
        self.space.reserved_bytes
    }

    /// Starts a file removal or space reservation. New snapshots wait for it, because they could
    /// reuse the name of a file being removed.
    pub(super) fn start_file_task(&mut self, work: FileWork) {
        self.space.tasks_in_flight += 1;
        let task = SnapshotTask::Store(Piece(work));
        self.emit(Work::Snapshot(task));
    }

    pub(super) fn on_files_done(&mut self, now: Now) {
        let space = &mut self.space;
        assert!(
            space.tasks_in_flight > 0,
            "work on files has ended that never began"
        );
        space.tasks_in_flight -= 1;
        if space.tasks_in_flight > 0 {
            return;
        }
        self.snapshots.check_soon(now);
        let Some(asked) = space.requested.take() else {
            return;
        };
        let kept = asked.kept.get().copied();
        space.reserved_bytes = kept.unwrap_or(0);
        // Other disk errors will surface when the snapshot is written.
        let room = match kept {
            Some(kept) if kept < asked.min_bytes => FreeSpace::Lacking,
            Some(kept) if kept < asked.max_bytes => FreeSpace::Scarce,
            _ => FreeSpace::Enough,
        };
        if space.reserved_bytes < asked.max_bytes {
            space.ask_at = now.instant.plus_ms(LOW_SPACE_PAUSE_MS);
        } else if space.failed_on_full_disk {
            space.make_at = now.instant;
        }
        match (space.free_space, room) {
            (FreeSpace::Enough | FreeSpace::Scarce, FreeSpace::Lacking) => tracing::error!(
                bytes = asked.min_bytes,
                "the disk is full: it has no space for the next snapshot. A leader rejects client \
                 appends and tries to transfer leadership. Free disk space; the node recovers \
                 within seconds, without a restart"
            ),
            (FreeSpace::Lacking, FreeSpace::Enough | FreeSpace::Scarce) => {
                tracing::info!("the disk has space for the next snapshot again");
            }
            _ => {}
        }
        space.free_space = room;
        self.report_disk_space(now);
    }

    /// Returns whether disk space or quota is so low that the log should be trimmed regardless of
    /// slow replicas.
    pub(super) fn is_space_scarce(&self) -> bool {
        let is_half_used = |room: u64| self.index.bytes() >= room / 2;
        self.space.is_full()
            || self.space.free_space != FreeSpace::Enough
            || self.quota_for_batches().is_some_and(is_half_used)
    }

    /// Removes obsolete snapshots and reserves space for the next one.
    pub(super) fn maintain_disk_space(&mut self, now: Now) {
        self.remove_old_snapshots(now);
        // A state machine snapshot needs the same reservation as a compacted one.
        let cleanup = if self.snapshot().is_some_and(|info| info.state.is_some()) {
            Cleanup::Compact
        } else {
            self.cleanup_policy().cleanup
        };
        let is_needless = match cleanup {
            Cleanup::Keep => !self.saves_state(),
            // A snapshot that is still due would have been tried again by now.
            Cleanup::Delete => {
                !self.snapshots.is_making() && self.space.make_at.plus_ms(RETRY_MS) <= now.instant
            }
            Cleanup::Compact => false,
        };
        if is_needless && self.space.failed_in_a_row > 0 {
            self.space.forget_failures();
            self.report_disk_space(now);
        }
        let space = &self.space;
        let snapshots = &self.snapshots;
        // Each of these operations occupies disk space temporarily.
        let is_busy =
            space.tasks_in_flight > 0 || self.loading.has_file() || snapshots.is_trimming();
        if is_busy || snapshots.is_making() || space.ask_at > now.instant {
            return;
        }
        let (min_bytes, max_bytes) = match cleanup {
            Cleanup::Keep => (0, 0),
            Cleanup::Delete => (SLACK_BYTES, SLACK_BYTES),
            Cleanup::Compact => {
                let min_bytes = snapshots.newest().map_or(0, |newest| newest.bytes) + SLACK_BYTES;
                (
                    min_bytes,
                    min_bytes + self.index.bytes_from(self.snapshot_start()),
                )
            }
        };
        let has_it =
            space.reserved_bytes >= max_bytes && (max_bytes > 0 || space.reserved_bytes == 0);
        if has_it && space.free_space == FreeSpace::Enough {
            return;
        }
        let kept = Arc::new(OnceLock::new());
        let work = FileWork::ReserveSpace {
            dir: self.index.dir().to_path_buf(),
            held: space.reserved_bytes,
            // Add a margin, so that a growing log rarely needs a new reservation.
            wanted: min_bytes..=max_bytes + (max_bytes / 8).min(MARGIN_BYTES_MAX),
            kept: Arc::clone(&kept),
        };
        self.space.requested = Some(Reservation {
            kept,
            min_bytes,
            max_bytes,
        });
        self.start_file_task(work);
    }

    /// Removes all but the newest snapshot. Snapshots being downloaded are kept unless the disk is
    /// full.
    pub(super) fn remove_old_snapshots(&mut self, now: Now) {
        // A snapshot that is ahead of the log does not supersede older ones yet.
        let reached = self.raft.high_watermark().unwrap_or_default();
        let reached = reached.min(self.index.flushed_end());
        let ends = self.snapshots.stored().iter().map(|info| info.id.offset);
        let newest = ends.rev().find(|end| *end <= reached);
        let Some(newest) = newest.filter(|_| !self.is_snapshot_damaged()) else {
            return;
        };
        let served = self
            .loading
            .pinned_snapshots(now)
            .filter(|_| !self.space.is_full());
        let served: Vec<_> = served.collect();
        let stored = self.snapshots.stored().iter().map(|info| info.id);
        let older = stored.take_while(|id| id.offset < newest);
        let mut from_served = older.skip_while(|id| !served.contains(id));
        let below = from_served.next().map_or(newest, |oldest| oldest.offset);
        // A slow download must not make the snapshots after its own pile up.
        let unread: Vec<_> = from_served.filter(|id| !served.contains(id)).collect();
        for id in unread {
            let info = self.snapshots.remove(id).expect("it is stored");
            self.report_snapshots();
            self.start_file_task(FileWork::Discard(info.path(self.index.dir())));
        }
        if std::mem::replace(&mut self.space.removed_below, below) >= below {
            return;
        }
        self.snapshots.remove_below(below);
        self.report_snapshots();
        self.space.tasks_in_flight += 1;
        let dir = self.index.dir().to_path_buf();
        let task = SnapshotTask::Remove { dir, below };
        self.emit(Work::Snapshot(task));
    }

    /// Returns the first log offset that no snapshot covers yet.
    pub(super) fn snapshot_start(&self) -> Offset {
        let newest = self.snapshots.newest();
        newest.map_or(self.index.log_start(), |newest| newest.id.offset)
    }

    /// Returns the earliest time at which a failed snapshot may be retried.
    pub(super) fn next_snapshot_try(&self) -> Instant {
        self.space.make_at
    }

    /// Returns whether a snapshot can start: no file task is in the way, and any backoff has
    /// elapsed.
    pub(super) fn may_make_snapshot(&self, now: Now) -> bool {
        // Space is reserved after the trim. Without the reservation, appends could fill the disk
        // meanwhile.
        let awaits_room = self.space.reserved_bytes == 0 && self.snapshots.is_trimming();
        self.space.tasks_in_flight == 0 && self.space.make_at <= now.instant && !awaits_room
    }

    /// Returns the end offset and policy for a snapshot, if one should be created now. `is_due`
    /// says whether the regular compaction schedule calls for one.
    pub(super) fn plan_due_snapshot(
        &self,
        now: Now,
        (committed, policy): (Offset, CleanupPolicy),
        is_due: bool,
    ) -> Option<(Offset, CleanupPolicy)> {
        let space = &self.space;
        let start = self.snapshot_start();
        let end = committed.min(self.index.flushed_end());
        let is_possible = |wanted: &Offset| start < *wanted && *wanted <= end;
        let wanted = self.raft.wanted_snapshot().filter(is_possible);
        match policy.cleanup {
            // Compacting this far is safe, because the requesting replica or all voters have
            // already done so.
            Cleanup::Keep | Cleanup::Delete => {
                let compact = CleanupPolicy {
                    cleanup: Cleanup::Compact,
                    delete_retention_ms: i64::MAX,
                    ..policy
                };
                // After a restart only the latest policies are known, so any policy record may mean
                // that records were removed.
                let may_have_lost_records =
                    self.snapshots.newest().is_some() || self.derived.policies.newest().is_some();
                let wanted = wanted.filter(|_| may_have_lost_records);
                let hidden = Some(self.cleaner.compacted_by_all_voters()).filter(is_possible);
                wanted.max(hidden).map(|wanted| (wanted, compact))
            }
            Cleanup::Compact if space.failed_on_full_disk && start < end => {
                let part = (end.0 - start.0) >> (space.failed_in_a_row % 4);
                Some((Offset(start.0 + part.max(1)), policy))
            }
            Cleanup::Compact => {
                let frees_much = |room: u64| self.index.bytes_from(start) >= room / 4;
                let is_worth = space.next_low_yield_at <= now.instant
                    || self.quota_for_batches().is_some_and(frees_much);
                let is_urgent = start < end && self.is_space_scarce() && is_worth;
                (is_due || is_urgent || wanted.is_some()).then_some((committed, policy))
            }
        }
    }

    /// Updates the reservation and retry state after a snapshot attempt. `Ok(false)` means that no
    /// snapshot was written.
    pub(super) fn record_snapshot_result(&mut self, now: Now, made: Result<bool, &SnapshotError>) {
        let is_compacted = self.cleanup_policy().cleanup == Cleanup::Compact;
        let space = &mut self.space;
        if !matches!(made, Ok(false)) {
            space.next_low_yield_at = now.instant.plus_ms(LOW_SPACE_PAUSE_MS);
            space.on_reservation_used();
            space.ask_at = now.instant;
        }
        match made {
            // A partial range may contain no complete batch, so try a different fraction next.
            Ok(false) if is_compacted => {
                space.failed_in_a_row += u32::from(space.failed_on_full_disk)
            }
            Ok(_) => space.forget_failures(),
            Err(SnapshotError::Stopped) => {}
            Err(SnapshotError::Read(error)) if self.was_removed(error) => {}
            Err(error) => self.on_snapshot_failed(now, error),
        }
        self.report_disk_space(now);
    }

    fn on_snapshot_failed(&mut self, now: Now, error: &SnapshotError) {
        self.suspect_previous_snapshot(error);
        let space = &mut self.space;
        let pause_ms = RETRY_MS << space.failed_in_a_row.min(10);
        space.make_at = now.instant.plus_ms(pause_ms.min(RETRY_MAX_MS));
        space.failed_on_full_disk =
            matches!(error, SnapshotError::Storage(error) if is_no_room(&error.source));
        space.failed_in_a_row += 1;
        space.failures.count += 1;
        space.failures.reason = Some(error.to_string());
        if space.failed_in_a_row.is_power_of_two() {
            tracing::error!(
                %error,
                "cannot make a snapshot, so the log keeps all records. The node tries again every \
                 few seconds. If the disk is full, free disk space"
            );
        }
    }

    /// Clears the snapshot failure state, after a snapshot from the leader has made it irrelevant.
    pub(super) fn forget_snapshot_failures(&mut self, now: Now) {
        self.space.forget_failures();
        self.report_disk_space(now);
    }
}
