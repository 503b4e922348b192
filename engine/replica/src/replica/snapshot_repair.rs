//! Detects and replaces a damaged snapshot.
//!
//! Snapshots are not byte-identical across nodes, so a damaged one is replaced as a whole. If the
//! log or an older snapshot still covers its records, the replica just drops it. Otherwise a leader
//! transfers leadership, and a follower downloads the leader's snapshot while keeping its log.
//!
//! Only the slow background check declares a snapshot damaged. Any other read may have failed
//! because the file was replaced, so such a failure only makes the check examine that position
//! next.
//!
//! That check pauses after each pass for 100 times the duration of the pass, but at most a day. It
//! begins with the pause if the node has just created a snapshot of 1 MiB or more. Each batch is
//! also verified before it is served or copied into the next snapshot.
//!
//! A follower accepts any snapshot that leaves no gap before its log. If the leader's ends too
//! early, the leader makes a new one. It compacts the records for that under every cleanup policy,
//! because the damaged replica has already compacted or removed them.

use super::repair::{RepairAttempts, SCRUB_CHUNK_BYTES, SCRUB_INTERVAL_MS, SCRUB_PAUSE_MS};
use super::{PendingRead, ReadId, RepairState, Replica};
use crate::now::Now;
use crate::work::Work;
use crate::work::snapshot_tasks::FileOperation;
use quorate_raft::{ErrorCode, Instant, Offset, OffsetAndEpoch, OffsetRange, RestoreGapState};
use quorate_storage::{
    ReadError, ReadRequester, ScrubPosition, SnapshotError, SnapshotInfo, SnapshotRead,
};
use std::path::Path;

/// Pause between two complete checks of a snapshot, as a multiple of the duration of one check.
const SCRUB_PAUSE_MULTIPLIER: u64 = 100;

/// The progress of the integrity check and repair of the newest snapshot.
#[derive(Debug, Default)]
pub(super) struct SnapshotScrub {
    snapshot_id: Option<OffsetAndEpoch>,
    /// The file position to check next.
    next_file_position: u64,
    /// Whether this check began before the node's start, so that a whole one must follow at once.
    is_resumed_check: bool,
    next_scrub_at: Instant,
    pending_read: Option<ReadId>,
    /// A file position at which another read failed, which is checked first.
    failed_read_position: Option<u64>,
    /// Whether the check has just found damage, to be handled at the end of the iteration.
    has_found_damage: bool,
    /// The repair's retry state, if the snapshot is damaged.
    repair_attempts: Option<RepairAttempts>,
    /// Extra delay before the first check of the next snapshot.
    first_scrub_delay_ms: u64,
}

/// Returns the pause between two checks of a snapshot that consists of `pieces` chunks.
fn pause_between_scrubs_ms(pieces: u64) -> u64 {
    (pieces * SCRUB_PAUSE_MS * SCRUB_PAUSE_MULTIPLIER).min(SCRUB_INTERVAL_MS)
}

impl SnapshotScrub {
    /// Returns the end offset of the snapshot, and the file position at which its check continues.
    pub(super) fn position(&self) -> (Offset, u64) {
        let end = self.snapshot_id.map_or(Offset(0), |id| id.offset);
        (end, self.next_file_position)
    }

    /// Postpones the first check of a snapshot that this replica has just written, unless it is
    /// small.
    pub(super) fn on_snapshot_created(&mut self, snapshot: &SnapshotInfo) {
        self.first_scrub_delay_ms =
            pause_between_scrubs_ms(snapshot.bytes / SCRUB_CHUNK_BYTES as u64);
    }
}

impl Replica {
    /// Continues the check of the snapshot, if the stored `position` refers to the newest one.
    pub(super) fn resume_snapshot_scrub(&mut self, now: Now, position: ScrubPosition) {
        let resumed = self.snapshots.newest().filter(|newest| {
            newest.id.offset == position.snapshot_end_offset
                && (1..newest.bytes).contains(&position.snapshot_position)
        });
        if let Some(id) = resumed.map(|newest| newest.id)
            && self.raft.should_repair_snapshots()
            && self.raft.restore_gap() == RestoreGapState::Settled
        {
            self.on_snapshot_changed(now, Some(id));
            self.snapshot_scrub.next_file_position = position.snapshot_position;
            self.snapshot_scrub.is_resumed_check = true;
        }
    }

    /// Returns whether the newest snapshot is damaged, and so cannot be the base for another one.
    pub(super) fn is_snapshot_damaged(&self) -> bool {
        self.snapshot_scrub.has_found_damage || self.snapshot_scrub.repair_attempts.is_some()
    }

    pub(super) fn snapshot_repair_state(&self) -> RepairState {
        let is_loading = (self.raft.loading_snapshot()).is_some_and(|(_, bytes)| bytes > 0);
        match &self.snapshot_scrub.repair_attempts {
            None => RepairState::Sound,
            Some(tries) if tries.has_failed_repeatedly() && !is_loading => RepairState::Lacking,
            Some(_) => RepairState::Repairing,
        }
    }

    /// Returns the offset range that exists only in the damaged snapshot.
    pub(super) fn damaged_snapshot_offset_range(&self) -> Option<OffsetRange> {
        let end = self.segment_index.log_start();
        let first = self.earliest_offset().min(Offset(end.0 - 1));
        let is_damaged = self.snapshot_scrub.repair_attempts.is_some() && end > Offset(0);
        is_damaged.then_some(OffsetRange { first, end })
    }

    pub(super) fn snapshot_scrub_deadline(&self) -> Option<Instant> {
        let check = &self.snapshot_scrub;
        match &check.repair_attempts {
            Some(tries) => Some(tries.next_attempt_at),
            None => (check.snapshot_id.is_some() && check.pending_read.is_none())
                .then_some(check.next_scrub_at),
        }
    }

    /// Schedules a check of `position` if `path` is the newest snapshot, and returns whether it is.
    fn schedule_snapshot_scrub(&mut self, path: &Path, position: u64) -> bool {
        let newest = self.snapshots.newest();
        let is_newest = newest.is_some_and(|newest| newest.path(self.segment_index.dir()) == path);
        if is_newest {
            self.snapshot_scrub.failed_read_position = Some(position);
        }
        is_newest
    }

    /// Schedules a check if `error` occurred in the newest snapshot, and returns whether it did.
    pub(super) fn scrub_snapshot_after_read_error(&mut self, error: &ReadError) -> bool {
        match error {
            ReadError::Storage(error) => self.schedule_snapshot_scrub(&error.path, error.position),
            ReadError::Corrupt {
                segment, position, ..
            } => self.schedule_snapshot_scrub(segment, *position),
            ReadError::Gone { segment, .. } => self.schedule_snapshot_scrub(segment, 0),
        }
    }

    /// Schedules a check of the newest snapshot if reading it failed while its successor was being
    /// built.
    pub(super) fn scrub_base_snapshot_after_error(&mut self, error: &SnapshotError) {
        match error {
            SnapshotError::Storage(error) => {
                self.schedule_snapshot_scrub(&error.path, error.position)
            }
            SnapshotError::Corrupt { path, position, .. } => {
                self.schedule_snapshot_scrub(path, *position)
            }
            SnapshotError::Read(_) | SnapshotError::Stopped => false,
        };
    }

    /// Handles a failed snapshot read, and returns the error code for the requester.
    pub(super) fn on_snapshot_unreadable(&mut self, error: ReadError) -> ErrorCode {
        let is_newest = self.scrub_snapshot_after_read_error(&error);
        if !is_newest || matches!(error, ReadError::Gone { .. }) {
            // The requester asks again, and gets the newest one.
            return ErrorCode::KAFKA_STORAGE_ERROR;
        }
        // An undamaged voter is about to take over, so make the requester look for the leader and
        // retry.
        let code = if self.raft.has_sounder_voter() {
            ErrorCode::KAFKA_STORAGE_ERROR
        } else {
            super::read_error_code(&error)
        };
        self.emit_work(Work::ReadFault(error));
        code
    }

    /// Handles the result of checking one snapshot chunk.
    pub(super) fn on_snapshot_chunk_scrubbed(&mut self, id: ReadId, fault: Option<ReadError>) {
        let check = &mut self.snapshot_scrub;
        if check
            .pending_read
            .take_if(|reading| *reading == id)
            .is_none()
        {
            return;
        }
        let is_newest = check.snapshot_id == self.snapshots.newest().map(|newest| newest.id);
        let Some(fault) = fault.filter(|_| is_newest) else {
            return;
        };
        check.has_found_damage =
            !matches!(&fault, ReadError::Storage(error) if !error.is_corruption());
        self.emit_work(Work::ReadFault(fault));
    }

    /// Advances the check of the newest snapshot, or its replacement if it is damaged.
    pub(super) fn scrub_and_repair_snapshot(&mut self, now: Now) {
        // The first snapshot of a restored log changes until its offset gap is settled.
        let is_final = self.raft.restore_gap() == RestoreGapState::Settled;
        if !is_final || !self.raft.should_repair_snapshots() {
            return;
        }
        let newest = self.snapshots.newest().map(|newest| newest.id);
        if newest != self.snapshot_scrub.snapshot_id {
            self.on_snapshot_changed(now, newest);
        }
        let has_failed = std::mem::take(&mut self.snapshot_scrub.has_found_damage);
        if has_failed {
            self.snapshot_scrub.repair_attempts = Some(RepairAttempts::default());
        }
        if self.snapshot_scrub.repair_attempts.is_none() {
            return self.scrub_snapshot(now);
        }
        let older = self.snapshots.stored_snapshots().iter().rev().nth(1);
        let older = older.map(|older| older.id);
        let covered = older.map_or(Offset(0), |older| older.offset);
        if covered >= self.log_start_after_trim() {
            return self.on_snapshot_changed(now, older);
        }
        if let Some(range) = self.damaged_snapshot_offset_range()
            && self
                .raft
                .damaged_records()
                .is_none_or(|told| told.first > range.first)
        {
            self.raft
                .on_log_damaged(now.instant, range, &mut self.raft_outputs);
            self.process_raft_outputs(now);
        }
        self.request_replacement_snapshot(now);
    }

    /// Reads the next chunk of the snapshot to verify its integrity, if that is due.
    fn scrub_snapshot(&mut self, now: Now) {
        let check = &mut self.snapshot_scrub;
        let is_due = check.failed_read_position.is_some() || check.next_scrub_at <= now.instant;
        let newest = self.snapshots.newest();
        let Some(newest) = newest.filter(|_| is_due && check.pending_read.is_none()) else {
            return;
        };
        let reader = check
            .failed_read_position
            .map_or(ReadRequester::Scrub, |_| ReadRequester::Node);
        let piece = SCRUB_CHUNK_BYTES as u64;
        let start = check.failed_read_position.take().unwrap_or_else(|| {
            let start = check.next_file_position;
            let is_last = start + piece >= newest.bytes;
            let pause_ms = if is_last && !std::mem::take(&mut check.is_resumed_check) {
                pause_between_scrubs_ms(newest.bytes.div_ceil(piece))
            } else {
                SCRUB_PAUSE_MS
            };
            check.next_file_position = if is_last { 0 } else { start + piece };
            check.next_scrub_at = now.instant.plus_ms(pause_ms);
            start
        });
        let read =
            SnapshotRead::for_validation(self.segment_index.dir(), newest, start..start + piece);
        let id = self.register_pending_read(PendingRead::SnapshotCheck);
        self.snapshot_scrub.pending_read = Some(id);
        self.count_scrub_step();
        self.emit_work(Work::ReadSnapshot(id, read.with_requester(reader)));
    }

    fn request_replacement_snapshot(&mut self, now: Now) {
        let repair = self.snapshot_scrub.repair_attempts.as_mut();
        let Some(tries) = repair.filter(|tries| tries.next_attempt_at <= now.instant) else {
            return;
        };
        tries.begin_attempt(now.instant);
        let is_loading = (self.raft.loading_snapshot()).is_some_and(|(_, bytes)| bytes > 0);
        if !is_loading && tries.record_failure() {
            tracing::error!(
                "no leader has a snapshot that can replace the damaged one. The node tries again \
                 every 10 seconds. Start the other voters, or restore the file and restart the node"
            );
        }
        self.raft
            .replace_damaged_snapshot(now.instant, &mut self.raft_outputs);
        self.process_raft_outputs(now);
    }

    /// Resets the check and repair state if the downloaded snapshot `id` replaces the one being
    /// checked.
    pub(super) fn reset_scrub_before_install(&mut self, now: Now, id: OffsetAndEpoch) {
        let replaces = self.is_snapshot_damaged() && id.offset >= self.log_start_after_trim();
        if replaces || self.snapshot_scrub.snapshot_id == Some(id) {
            self.on_snapshot_changed(now, Some(id));
        }
    }

    /// Restarts the integrity check for snapshot `next`, and removes the previous one if it was
    /// damaged.
    fn on_snapshot_changed(&mut self, now: Now, next: Option<OffsetAndEpoch>) {
        let was_damaged = self.is_snapshot_damaged();
        let check = SnapshotScrub {
            snapshot_id: next,
            next_scrub_at: now
                .instant
                .plus_ms(SCRUB_PAUSE_MS + self.snapshot_scrub.first_scrub_delay_ms),
            ..SnapshotScrub::default()
        };
        let before = std::mem::replace(&mut self.snapshot_scrub, check).snapshot_id;
        let Some(damaged) = before.filter(|_| was_damaged) else {
            return;
        };
        tracing::info!(
            end_offset = %damaged.offset,
            "repaired the log: its damaged snapshot was replaced, or is not needed because the \
             log still has its records"
        );
        let info = self.snapshots.remove(damaged);
        if let Some(info) = info.filter(|_| next != before) {
            self.start_file_task(FileOperation::Discard(info.path(self.segment_index.dir())));
        }
        self.report_snapshots_to_raft();
        self.report_repair_state(now);
    }
}
