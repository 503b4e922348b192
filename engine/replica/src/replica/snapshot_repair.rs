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

use super::repair::{RepairAttempts, SCRUB_BYTES, SCRUB_INTERVAL_MS, SCRUB_PAUSE_MS};
use super::{PendingRead, ReadId, RepairState, Replica};
use crate::now::Now;
use crate::work::Work;
use crate::work::snapshot_tasks::FileWork;
use quorate_raft::{ErrorCode, Instant, Offset, OffsetAndEpoch, OffsetRange};
use quorate_storage::{ReadError, Reader, SnapshotError, SnapshotInfo, SnapshotRead};
use std::path::Path;

/// Pause between two complete checks of a snapshot, as a multiple of the duration of one check.
const CHECK_PAUSE_FACTOR: u64 = 100;

/// The progress of the integrity check and repair of the newest snapshot.
#[derive(Debug, Default)]
pub(super) struct SnapshotCheck {
    id: Option<OffsetAndEpoch>,
    /// The file position to check next.
    next: u64,
    check_at: Instant,
    reading: Option<ReadId>,
    /// A file position at which another read failed, which is checked first.
    suspect_position: Option<u64>,
    /// Whether the check has just found damage, to be handled at the end of the iteration.
    has_failed: bool,
    /// The repair's retry state, if the snapshot is damaged.
    repair: Option<RepairAttempts>,
    /// Extra delay before the first check of the next snapshot.
    delay_ms: u64,
}

/// Returns the pause between two checks of a snapshot that consists of `pieces` chunks.
fn check_pause_ms(pieces: u64) -> u64 {
    (pieces * SCRUB_PAUSE_MS * CHECK_PAUSE_FACTOR).min(SCRUB_INTERVAL_MS)
}

impl SnapshotCheck {
    /// Postpones the first check of a snapshot that this replica has just written, unless it is
    /// small.
    pub(super) fn on_snapshot_created(&mut self, snapshot: &SnapshotInfo) {
        self.delay_ms = check_pause_ms(snapshot.bytes / SCRUB_BYTES as u64);
    }
}

impl Replica {
    /// Returns whether the newest snapshot is damaged, and so cannot be the base for another one.
    pub(super) fn is_snapshot_damaged(&self) -> bool {
        self.snapshot_check.has_failed || self.snapshot_check.repair.is_some()
    }

    pub(super) fn snapshot_repair_state(&self) -> RepairState {
        let is_loading = (self.raft.loading_snapshot()).is_some_and(|(_, bytes)| bytes > 0);
        match &self.snapshot_check.repair {
            None => RepairState::Sound,
            Some(tries) if tries.are_many() && !is_loading => RepairState::Lacking,
            Some(_) => RepairState::Repairing,
        }
    }

    /// Returns the offset range that exists only in the damaged snapshot.
    pub(super) fn records_of_damaged_snapshot(&self) -> Option<OffsetRange> {
        let end = self.index.log_start();
        let first = self.earliest_offset().min(Offset(end.0 - 1));
        let is_damaged = self.snapshot_check.repair.is_some() && end > Offset(0);
        is_damaged.then_some(OffsetRange { first, end })
    }

    pub(super) fn snapshot_check_deadline(&self) -> Option<Instant> {
        let check = &self.snapshot_check;
        match &check.repair {
            Some(tries) => Some(tries.next_at),
            None => (check.id.is_some() && check.reading.is_none()).then_some(check.check_at),
        }
    }

    /// Schedules a check of `position` if `path` is the newest snapshot, and returns whether it is.
    fn schedule_check(&mut self, path: &Path, position: u64) -> bool {
        let newest = self.snapshots.newest();
        let is_newest = newest.is_some_and(|newest| newest.path(self.index.dir()) == path);
        if is_newest {
            self.snapshot_check.suspect_position = Some(position);
        }
        is_newest
    }

    /// Schedules a check if `error` occurred in the newest snapshot, and returns whether it did.
    pub(super) fn suspect_snapshot(&mut self, error: &ReadError) -> bool {
        match error {
            ReadError::Storage(error) => self.schedule_check(&error.path, error.position),
            ReadError::Corrupt {
                segment, position, ..
            } => self.schedule_check(segment, *position),
            ReadError::Gone { segment, .. } => self.schedule_check(segment, 0),
        }
    }

    /// Schedules a check of the newest snapshot if reading it failed while its successor was being
    /// built.
    pub(super) fn suspect_previous_snapshot(&mut self, error: &SnapshotError) {
        match error {
            SnapshotError::Storage(error) => self.schedule_check(&error.path, error.position),
            SnapshotError::Corrupt { path, position, .. } => self.schedule_check(path, *position),
            SnapshotError::Read(_) | SnapshotError::Stopped => false,
        };
    }

    /// Handles a failed snapshot read, and returns the error code for the requester.
    pub(super) fn on_snapshot_unreadable(&mut self, error: ReadError) -> ErrorCode {
        let is_newest = self.suspect_snapshot(&error);
        if !is_newest || matches!(error, ReadError::Gone { .. }) {
            // The requester asks again, and gets the newest one.
            return ErrorCode::KAFKA_STORAGE_ERROR;
        }
        // An undamaged voter is about to take over, so make the requester look for the leader and
        // retry.
        let code = if self.raft.has_sounder_voter() {
            ErrorCode::KAFKA_STORAGE_ERROR
        } else {
            super::error_code_of(&error)
        };
        self.emit(Work::ReadFault(error));
        code
    }

    /// Handles the result of checking one snapshot chunk.
    pub(super) fn on_snapshot_checked(&mut self, id: ReadId, fault: Option<ReadError>) {
        let check = &mut self.snapshot_check;
        if check.reading.take_if(|reading| *reading == id).is_none() {
            return;
        }
        let is_newest = check.id == self.snapshots.newest().map(|newest| newest.id);
        let Some(fault) = fault.filter(|_| is_newest) else {
            return;
        };
        check.has_failed = !matches!(&fault, ReadError::Storage(error) if !error.is_damage());
        self.emit(Work::ReadFault(fault));
    }

    /// Advances the check of the newest snapshot, or its replacement if it is damaged.
    pub(super) fn check_and_repair_snapshot(&mut self, now: Now) {
        if !self.raft.repairs_snapshots() {
            return;
        }
        let newest = self.snapshots.newest().map(|newest| newest.id);
        if newest != self.snapshot_check.id {
            self.on_snapshot_changed(now, newest);
        }
        let has_failed = std::mem::take(&mut self.snapshot_check.has_failed);
        if has_failed {
            self.snapshot_check.repair = Some(RepairAttempts::default());
        }
        if self.snapshot_check.repair.is_none() {
            return self.check_snapshot(now);
        }
        let older = self.snapshots.stored().iter().rev().nth(1);
        let older = older.map(|older| older.id);
        let covered = older.map_or(Offset(0), |older| older.offset);
        if covered >= self.next_log_start() {
            return self.on_snapshot_changed(now, older);
        }
        if let Some(range) = self.records_of_damaged_snapshot()
            && self
                .raft
                .damaged_records()
                .is_none_or(|told| told.first > range.first)
        {
            self.raft
                .on_log_damaged(now.instant, range, &mut self.outputs);
            self.process_outputs(now);
        }
        self.ask_for_snapshot(now);
    }

    /// Reads the next chunk of the snapshot to verify its integrity, if that is due.
    fn check_snapshot(&mut self, now: Now) {
        let check = &mut self.snapshot_check;
        let is_due = check.suspect_position.is_some() || check.check_at <= now.instant;
        let newest = self.snapshots.newest();
        let Some(newest) = newest.filter(|_| is_due && check.reading.is_none()) else {
            return;
        };
        let reader = check
            .suspect_position
            .map_or(Reader::Scrub, |_| Reader::Node);
        let piece = SCRUB_BYTES as u64;
        let start = check.suspect_position.take().unwrap_or_else(|| {
            let start = check.next;
            let is_last = start + piece >= newest.bytes;
            let pause_ms = if is_last {
                check_pause_ms(newest.bytes.div_ceil(piece))
            } else {
                SCRUB_PAUSE_MS
            };
            check.next = if is_last { 0 } else { start + piece };
            check.check_at = now.instant.plus_ms(pause_ms);
            start
        });
        let read = SnapshotRead::check(self.index.dir(), newest, start..start + piece);
        let id = self.note_read(PendingRead::SnapshotCheck);
        self.snapshot_check.reading = Some(id);
        self.emit(Work::ReadSnapshot(id, read.by(reader)));
    }

    fn ask_for_snapshot(&mut self, now: Now) {
        let repair = self.snapshot_check.repair.as_mut();
        let Some(tries) = repair.filter(|tries| tries.next_at <= now.instant) else {
            return;
        };
        tries.begin(now.instant);
        let is_loading = (self.raft.loading_snapshot()).is_some_and(|(_, bytes)| bytes > 0);
        if !is_loading && tries.fail() {
            tracing::error!(
                "no leader has a snapshot that can replace the damaged one. The node tries again \
                 every 10 seconds. Start the other voters, or restore the file and restart the node"
            );
        }
        self.raft.replace_snapshot(now.instant, &mut self.outputs);
        self.process_outputs(now);
    }

    /// Resets the check and repair state if the downloaded snapshot `id` replaces the one being
    /// checked.
    pub(super) fn before_loaded_snapshot(&mut self, now: Now, id: OffsetAndEpoch) {
        let replaces = self.is_snapshot_damaged() && id.offset >= self.next_log_start();
        if replaces || self.snapshot_check.id == Some(id) {
            self.on_snapshot_changed(now, Some(id));
        }
    }

    /// Restarts the integrity check for snapshot `next`, and removes the previous one if it was
    /// damaged.
    fn on_snapshot_changed(&mut self, now: Now, next: Option<OffsetAndEpoch>) {
        let was_damaged = self.is_snapshot_damaged();
        let check = SnapshotCheck {
            id: next,
            check_at: now
                .instant
                .plus_ms(SCRUB_PAUSE_MS + self.snapshot_check.delay_ms),
            ..SnapshotCheck::default()
        };
        let before = std::mem::replace(&mut self.snapshot_check, check).id;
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
            self.start_file_task(FileWork::Discard(info.path(self.index.dir())));
        }
        self.report_snapshots();
        self.report_repair(now);
    }
}
