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
use crate::work::snapshot_tasks::{FileOperation, Piece, SnapshotTask};
use quorate_format::{Cleanup, CleanupPolicy};
use quorate_raft::{Instant, Offset};
use quorate_storage::{SnapshotError, is_no_room};
use std::sync::{Arc, OnceLock};

/// Extra space reserved for growth of a snapshot's header and index.
const SNAPSHOT_OVERHEAD_BYTES: u64 = 1 << 20;

/// Maximum space reserved beyond the estimated need.
const RESERVATION_MARGIN_BYTES_MAX: u64 = 32 << 20;

/// Minimum interval between reservation attempts, and between low-yield snapshots, when space is
/// scarce.
const LOW_SPACE_RETRY_INTERVAL_MS: u64 = 1_000;

/// Initial backoff after a failed snapshot. It doubles each time, up to `SNAPSHOT_BACKOFF_MAX_MS`.
const SNAPSHOT_BACKOFF_INITIAL_MS: u64 = 1_000;
const SNAPSHOT_BACKOFF_MAX_MS: u64 = 8_000;

/// Statistics about failed attempts to create a snapshot.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SnapshotFailures {
    /// The number of failed snapshots since startup.
    pub count: u64,
    /// The error message of the last failure. Cleared when a snapshot succeeds.
    pub reason: Option<String>,
}

/// The state of disk space reservation and snapshot retries.
#[derive(Debug, Default)]
pub(super) struct DiskSpace {
    /// Whether the log writer has reported a full disk.
    pub(super) is_log_disk_full: bool,
    /// The number of file removal and space reservation tasks in flight.
    file_tasks_in_flight: usize,
    /// The offset below which the removal of snapshots has been requested.
    snapshots_removed_below: Offset,
    /// The number of bytes reserved for the next snapshot.
    reserved_bytes: u64,
    pending_reservation: Option<Reservation>,
    next_reservation_at: Instant,
    free_space: FreeSpaceLevel,
    snapshot_failures: SnapshotFailures,
    consecutive_snapshot_failures: u32,
    /// Whether the last snapshot failed because the disk was full.
    snapshot_failed_on_full_disk: bool,
    next_snapshot_attempt_at: Instant,
    /// The earliest time for another snapshot that would free only a little space.
    next_low_gain_snapshot_at: Instant,
}

/// A disk space reservation in progress.
#[derive(Debug)]
struct Reservation {
    reserved_bytes: Arc<OnceLock<u64>>,
    /// The bytes needed for a snapshot as large as the previous one.
    min_bytes: u64,
    /// The bytes needed for the largest possible snapshot.
    max_bytes: u64,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum FreeSpaceLevel {
    #[default]
    Enough,
    /// The next snapshot fits only if compaction removes records.
    Scarce,
    /// The next snapshot fits only if it is smaller than the previous one.
    Lacking,
}

impl DiskSpace {
    /// Records that writing a snapshot has consumed the reserved space.
    pub(super) fn on_reservation_used(&mut self) {
        (self.reserved_bytes, self.pending_reservation) = (0, None);
    }

    pub(super) fn is_full(&self) -> bool {
        self.is_log_disk_full
            || self.free_space == FreeSpaceLevel::Lacking
            || self.snapshot_failed_on_full_disk
    }

    fn clear_snapshot_failures(&mut self) {
        self.snapshot_failures.reason = None;
        (
            self.consecutive_snapshot_failures,
            self.snapshot_failed_on_full_disk,
        ) = (0, false);
    }
}

impl Replica {
    /// Returns statistics about failed attempts to create a snapshot.
    #[must_use]
    pub fn snapshot_failures(&self) -> &SnapshotFailures {
        &self.disk_space.snapshot_failures
    }

    /// Returns the disk space reserved for the next snapshot, in bytes.
    #[must_use]
    pub fn reserved_snapshot_bytes(&self) -> u64 {
        self.disk_space.reserved_bytes
    }

    /// Starts a file removal or space reservation. New snapshots wait for it, because they could
    /// reuse the name of a file being removed.
    pub(super) fn start_file_task(&mut self, work: FileOperation) {
        self.disk_space.file_tasks_in_flight += 1;
        let task = SnapshotTask::Store(Piece(work));
        self.emit_work(Work::Snapshot(task));
    }

    pub(super) fn on_file_task_done(&mut self, now: Now) {
        let space = &mut self.disk_space;
        assert!(
            space.file_tasks_in_flight > 0,
            "work on files has ended that never began"
        );
        space.file_tasks_in_flight -= 1;
        if space.file_tasks_in_flight > 0 {
            return;
        }
        self.snapshots.schedule_maintenance_now(now);
        let Some(asked) = space.pending_reservation.take() else {
            return;
        };
        let kept = asked.reserved_bytes.get().copied();
        space.reserved_bytes = kept.unwrap_or(0);
        // Other disk errors will surface when the snapshot is written.
        let room = match kept {
            Some(kept) if kept < asked.min_bytes => FreeSpaceLevel::Lacking,
            Some(kept) if kept < asked.max_bytes => FreeSpaceLevel::Scarce,
            _ => FreeSpaceLevel::Enough,
        };
        if space.reserved_bytes < asked.max_bytes {
            space.next_reservation_at = now.instant.plus_ms(LOW_SPACE_RETRY_INTERVAL_MS);
        } else if space.snapshot_failed_on_full_disk {
            space.next_snapshot_attempt_at = now.instant;
        }
        match (space.free_space, room) {
            (FreeSpaceLevel::Enough | FreeSpaceLevel::Scarce, FreeSpaceLevel::Lacking) => {
                tracing::error!(
                    bytes = asked.min_bytes,
                    "the disk is full: it has no space for the next snapshot. A leader rejects \
                 client appends and tries to transfer leadership. Free disk space; the node \
                 recovers within seconds, without a restart"
                )
            }
            (FreeSpaceLevel::Lacking, FreeSpaceLevel::Enough | FreeSpaceLevel::Scarce) => {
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
        let is_half_used = |room: u64| self.segment_index.bytes() >= room / 2;
        self.disk_space.is_full()
            || self.disk_space.free_space != FreeSpaceLevel::Enough
            || self.quota_excluding_snapshot().is_some_and(is_half_used)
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
            Cleanup::Keep => !self.uses_state_snapshots(),
            // A snapshot that is still due would have been tried again by now.
            Cleanup::Delete => {
                !self.snapshots.is_creating_snapshot()
                    && self
                        .disk_space
                        .next_snapshot_attempt_at
                        .plus_ms(SNAPSHOT_BACKOFF_INITIAL_MS)
                        <= now.instant
            }
            Cleanup::Compact => false,
        };
        if is_needless && self.disk_space.consecutive_snapshot_failures > 0 {
            self.disk_space.clear_snapshot_failures();
            self.report_disk_space(now);
        }
        let space = &self.disk_space;
        let snapshots = &self.snapshots;
        // Each of these operations occupies disk space temporarily.
        let is_busy = space.file_tasks_in_flight > 0
            || self.snapshot_transfers.has_partial_download()
            || snapshots.is_trimming();
        if is_busy || snapshots.is_creating_snapshot() || space.next_reservation_at > now.instant {
            return;
        }
        let (min_bytes, max_bytes) = match cleanup {
            Cleanup::Keep => (0, 0),
            Cleanup::Delete => (SNAPSHOT_OVERHEAD_BYTES, SNAPSHOT_OVERHEAD_BYTES),
            Cleanup::Compact => {
                let min_bytes =
                    snapshots.newest().map_or(0, |newest| newest.bytes) + SNAPSHOT_OVERHEAD_BYTES;
                (
                    min_bytes,
                    min_bytes
                        + self
                            .segment_index
                            .bytes_from(self.first_offset_after_snapshot()),
                )
            }
        };
        let has_it =
            space.reserved_bytes >= max_bytes && (max_bytes > 0 || space.reserved_bytes == 0);
        if has_it && space.free_space == FreeSpaceLevel::Enough {
            return;
        }
        let reserved_bytes = Arc::new(OnceLock::new());
        let work = FileOperation::ReserveSpace {
            dir: self.segment_index.dir().to_path_buf(),
            held: space.reserved_bytes,
            // Add a margin, so that a growing log rarely needs a new reservation.
            wanted: min_bytes..=max_bytes + (max_bytes / 8).min(RESERVATION_MARGIN_BYTES_MAX),
            kept: Arc::clone(&reserved_bytes),
        };
        self.disk_space.pending_reservation = Some(Reservation {
            reserved_bytes,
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
        let reached = reached.min(self.segment_index.flushed_end());
        let ends = self
            .snapshots
            .stored_snapshots()
            .iter()
            .map(|info| info.id.offset);
        let newest = ends.rev().find(|end| *end <= reached);
        let Some(newest) = newest.filter(|_| !self.is_snapshot_damaged()) else {
            return;
        };
        let served = self
            .snapshot_transfers
            .pinned_snapshots(now)
            .filter(|_| !self.disk_space.is_full());
        let served: Vec<_> = served.collect();
        let stored = self.snapshots.stored_snapshots().iter().map(|info| info.id);
        let older = stored.take_while(|id| id.offset < newest);
        let mut from_served = older.skip_while(|id| !served.contains(id));
        let below = from_served.next().map_or(newest, |oldest| oldest.offset);
        // A slow download must not make the snapshots after its own pile up.
        let unread: Vec<_> = from_served.filter(|id| !served.contains(id)).collect();
        for id in unread {
            let info = self.snapshots.remove(id).expect("it is stored");
            self.report_snapshots_to_raft();
            self.start_file_task(FileOperation::Discard(info.path(self.segment_index.dir())));
        }
        if std::mem::replace(&mut self.disk_space.snapshots_removed_below, below) >= below {
            return;
        }
        self.snapshots.remove_below_offset(below);
        self.report_snapshots_to_raft();
        self.disk_space.file_tasks_in_flight += 1;
        let dir = self.segment_index.dir().to_path_buf();
        let task = SnapshotTask::Remove { dir, below };
        self.emit_work(Work::Snapshot(task));
    }

    /// Returns the first log offset that no snapshot covers yet.
    pub(super) fn first_offset_after_snapshot(&self) -> Offset {
        let newest = self.snapshots.newest();
        newest.map_or(self.segment_index.log_start(), |newest| newest.id.offset)
    }

    /// Returns the earliest time at which a failed snapshot may be retried.
    pub(super) fn next_snapshot_attempt_at(&self) -> Instant {
        self.disk_space.next_snapshot_attempt_at
    }

    /// Returns whether a snapshot can start: no file task is in the way, and any backoff has
    /// elapsed.
    pub(super) fn may_make_snapshot(&self, now: Now) -> bool {
        // Space is reserved after the trim. Without the reservation, appends could fill the disk
        // meanwhile.
        let awaits_room = self.disk_space.reserved_bytes == 0 && self.snapshots.is_trimming();
        self.disk_space.file_tasks_in_flight == 0
            && self.disk_space.next_snapshot_attempt_at <= now.instant
            && !awaits_room
    }

    /// Returns the end offset and policy for a snapshot, if one should be created now. `is_due`
    /// says whether the regular compaction schedule calls for one.
    pub(super) fn plan_due_snapshot(
        &self,
        now: Now,
        (committed, policy): (Offset, CleanupPolicy),
        is_due: bool,
    ) -> Option<(Offset, CleanupPolicy)> {
        let space = &self.disk_space;
        let start = self.first_offset_after_snapshot();
        let end = committed.min(self.segment_index.flushed_end());
        let is_possible = |wanted: &Offset| start < *wanted && *wanted <= end;
        let wanted = self.raft.requested_snapshot_end().filter(is_possible);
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
                let may_have_lost_records = self.snapshots.newest().is_some()
                    || self.derived.cleanup_policies.newest().is_some();
                let wanted = wanted.filter(|_| may_have_lost_records);
                let hidden = Some(self.cleaner.known_quorum_compacted_end()).filter(is_possible);
                wanted.max(hidden).map(|wanted| (wanted, compact))
            }
            Cleanup::Compact if space.snapshot_failed_on_full_disk && start < end => {
                let part = (end.0 - start.0) >> (space.consecutive_snapshot_failures % 4);
                Some((Offset(start.0 + part.max(1)), policy))
            }
            Cleanup::Compact => {
                let frees_much = |room: u64| self.segment_index.bytes_from(start) >= room / 4;
                let is_worth = space.next_low_gain_snapshot_at <= now.instant
                    || self.quota_excluding_snapshot().is_some_and(frees_much);
                let is_urgent = start < end && self.is_space_scarce() && is_worth;
                (is_due || is_urgent || wanted.is_some()).then_some((committed, policy))
            }
        }
    }

    /// Updates the reservation and retry state after a snapshot attempt. `Ok(false)` means that no
    /// snapshot was written.
    pub(super) fn record_snapshot_result(&mut self, now: Now, made: Result<bool, &SnapshotError>) {
        let is_compacted = self.cleanup_policy().cleanup == Cleanup::Compact;
        let space = &mut self.disk_space;
        if !matches!(made, Ok(false)) {
            space.next_low_gain_snapshot_at = now.instant.plus_ms(LOW_SPACE_RETRY_INTERVAL_MS);
            space.on_reservation_used();
            space.next_reservation_at = now.instant;
        }
        match made {
            // A partial range may contain no complete batch, so try a different fraction next.
            Ok(false) if is_compacted => {
                space.consecutive_snapshot_failures += u32::from(space.snapshot_failed_on_full_disk)
            }
            Ok(_) => space.clear_snapshot_failures(),
            Err(SnapshotError::Stopped) => {}
            Err(SnapshotError::Read(error)) if self.is_removed_segment_error(error) => {}
            Err(error) => self.on_snapshot_failed(now, error),
        }
        self.report_disk_space(now);
    }

    fn on_snapshot_failed(&mut self, now: Now, error: &SnapshotError) {
        self.scrub_base_snapshot_after_error(error);
        let space = &mut self.disk_space;
        let pause_ms = SNAPSHOT_BACKOFF_INITIAL_MS << space.consecutive_snapshot_failures.min(10);
        space.next_snapshot_attempt_at = now.instant.plus_ms(pause_ms.min(SNAPSHOT_BACKOFF_MAX_MS));
        space.snapshot_failed_on_full_disk =
            matches!(error, SnapshotError::Storage(error) if is_no_room(&error.source));
        space.consecutive_snapshot_failures += 1;
        space.snapshot_failures.count += 1;
        space.snapshot_failures.reason = Some(error.to_string());
        if space.consecutive_snapshot_failures.is_power_of_two() {
            tracing::error!(
                %error,
                "cannot make a snapshot, so the log keeps all records. The node tries again every \
                 few seconds. If the disk is full, free disk space"
            );
        }
    }

    /// Clears the snapshot failure state, after a snapshot from the leader has made it irrelevant.
    pub(super) fn clear_snapshot_failures(&mut self, now: Now) {
        self.disk_space.clear_snapshot_failures();
        self.report_disk_space(now);
    }
}
