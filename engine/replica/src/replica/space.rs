//! Space for snapshots. Only a snapshot can make a log shorter, so it must be possible when the
//! disk or `log.max.bytes` is nearly used up.
//!
//! - Room for the next snapshot is kept on the disk. It can be as large as the last one and the log
//!   since. Without room for one as large as the last, the disk counts as full.
//! - When space is scarce, a snapshot is due at once.
//! - A snapshot that fails is tried again soon. After a lack of room it covers less of the log.

use super::Replica;
use crate::now::Now;
use crate::work::Work;
use crate::work::snapshot_tasks::{FileWork, Piece, SnapshotTask};
use quorate_format::{Cleanup, CleanupPolicy};
use quorate_raft::{Instant, Offset};
use quorate_storage::{SnapshotError, is_no_room};
use std::sync::{Arc, OnceLock};

/// Room for the header and the index of a snapshot to grow.
const SLACK_BYTES: u64 = 1 << 20;

/// Room that is kept beyond the need, at most.
const MARGIN_BYTES_MAX: u64 = 32 << 20;

/// Between two tries to get room, and between two snapshots that can free only little.
const SCARCE_PAUSE_MS: u64 = 1_000;

/// The pause after a failed snapshot: twice as long each time, up to the longest.
const RETRY_MS: u64 = 1_000;
const RETRY_MAX_MS: u64 = 8_000;

/// The snapshots that this replica could not make.
#[doc(hidden)]
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct SnapshotFailures {
    /// Since the start.
    pub count: u64,
    /// Why the last one failed, until one succeeds.
    pub reason: Option<String>,
}

/// The room that is kept, and the snapshots that have failed.
#[derive(Debug, Default)]
pub(super) struct Space {
    /// The log writer finds no room.
    pub(super) is_log_full: bool,
    /// Tasks under way that end with `SnapshotDone::Removed`.
    pending: usize,
    /// Older snapshots are removed.
    removed_below: Offset,
    /// Bytes that are kept for the next snapshot.
    held: u64,
    asked: Option<Asked>,
    ask_at: Instant,
    room: Room,
    failures: SnapshotFailures,
    failed_in_a_row: u32,
    /// The last snapshot failed for lack of room.
    found_no_room: bool,
    make_at: Instant,
    /// When a snapshot may be made that can free only little.
    small_at: Instant,
}

/// A request for room that is under way.
#[derive(Debug)]
struct Asked {
    kept: Arc<OnceLock<u64>>,
    /// For a snapshot as large as the last one, and for the largest that is possible.
    least: u64,
    enough: u64,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Room {
    #[default]
    Enough,
    /// The next snapshot fits only if compaction removes records.
    Scarce,
    /// It fits only if it is smaller than the last one.
    Lacking,
}

impl Space {
    /// A snapshot is written into the room that was kept.
    pub(super) fn on_room_taken(&mut self) {
        (self.held, self.asked) = (0, None);
    }

    pub(super) fn is_full(&self) -> bool {
        self.is_log_full || self.room == Room::Lacking || self.found_no_room
    }

    fn forget_failures(&mut self) {
        self.failures.reason = None;
        (self.failed_in_a_row, self.found_no_room) = (0, false);
    }
}

impl Replica {
    /// The snapshots that this replica could not make.
    #[doc(hidden)]
    #[must_use]
    pub fn snapshot_failures(&self) -> &SnapshotFailures {
        &self.space.failures
    }

    /// Bytes of the disk that are kept for the next snapshot.
    #[doc(hidden)]
    #[must_use]
    pub fn snapshot_room(&self) -> u64 {
        self.space.held
    }

    /// No snapshot is made until this is done: it could get the name of a file that is removed.
    pub(super) fn work_on_files(&mut self, work: FileWork) {
        self.space.pending += 1;
        let task = SnapshotTask::Store(Piece(work));
        self.emit(Work::Snapshot(task));
    }

    pub(super) fn on_files_done(&mut self, now: Now) {
        let space = &mut self.space;
        assert!(
            space.pending > 0,
            "work on files has ended that never began"
        );
        space.pending -= 1;
        if space.pending > 0 {
            return;
        }
        self.snapshots.check_soon(now);
        let Some(asked) = space.asked.take() else {
            return;
        };
        let kept = asked.kept.get().copied();
        space.held = kept.unwrap_or(0);
        // Another failure of the disk shows when the snapshot is made.
        let room = match kept {
            Some(kept) if kept < asked.least => Room::Lacking,
            Some(kept) if kept < asked.enough => Room::Scarce,
            _ => Room::Enough,
        };
        if space.held < asked.enough {
            space.ask_at = now.instant.plus_ms(SCARCE_PAUSE_MS);
        } else if space.found_no_room {
            space.make_at = now.instant;
        }
        match (space.room, room) {
            (Room::Enough | Room::Scarce, Room::Lacking) => tracing::error!(
                bytes = asked.least,
                "the disk is full: it has no room for the next snapshot. A leader rejects client \
                 appends and tries to hand over leadership. Free disk space; the node recovers \
                 within seconds, without a restart"
            ),
            (Room::Lacking, Room::Enough | Room::Scarce) => {
                tracing::info!("the disk has room for the next snapshot again");
            }
            _ => {}
        }
        space.room = room;
        self.tell_core_of_room(now);
    }

    /// Whether the log is to become as short as it can, even if a slow replica still reads it.
    pub(super) fn is_space_scarce(&self) -> bool {
        let is_half_used = |room: u64| self.index.bytes() >= room / 2;
        self.space.is_full()
            || self.space.room != Room::Enough
            || self.quota_for_batches().is_some_and(is_half_used)
    }

    /// Removes snapshots that nobody needs, and keeps room for the next one.
    pub(super) fn care_for_space(&mut self, now: Now) {
        self.remove_old_snapshots(now);
        // A saved state needs room as a compacted one does.
        let cleanup = match self.snapshot().is_some_and(|info| info.state.is_some()) {
            true => Cleanup::Compact,
            false => self.cleanup_policy().cleanup,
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
            self.tell_core_of_room(now);
        }
        let (space, snapshots) = (&self.space, &self.snapshots);
        // Each of them holds room for a moment.
        let is_busy = space.pending > 0 || self.loading.has_file() || snapshots.is_trimming();
        if is_busy || snapshots.is_making() || space.ask_at > now.instant {
            return;
        }
        let (least, enough) = match cleanup {
            Cleanup::Keep => (0, 0),
            Cleanup::Delete => (SLACK_BYTES, SLACK_BYTES),
            Cleanup::Compact => {
                let least = snapshots.newest().map_or(0, |newest| newest.bytes) + SLACK_BYTES;
                (least, least + self.index.bytes_from(self.snapshot_start()))
            }
        };
        let has_it = space.held >= enough && (enough > 0 || space.held == 0);
        if has_it && space.room == Room::Enough {
            return;
        }
        let kept = Arc::new(OnceLock::new());
        let work = FileWork::KeepRoom {
            dir: self.index.dir().to_path_buf(),
            held: space.held,
            // With a margin, so that a growing log asks seldom.
            wanted: least..=enough + (enough / 8).min(MARGIN_BYTES_MAX),
            kept: Arc::clone(&kept),
        };
        self.space.asked = Some(Asked {
            kept,
            least,
            enough,
        });
        self.work_on_files(work);
    }

    /// Removes the snapshots before the newest one. One that a replica loads stays, unless the disk
    /// is full.
    pub(super) fn remove_old_snapshots(&mut self, now: Now) {
        // One that is ahead of the log does not replace an older one yet.
        let reached = self.raft.high_watermark().unwrap_or_default();
        let reached = reached.min(self.index.flushed_end());
        let ends = self.snapshots.stored().iter().map(|info| info.id.offset);
        let newest = ends.rev().find(|end| *end <= reached);
        let Some(newest) = newest.filter(|_| !self.is_snapshot_damaged()) else {
            return;
        };
        let served = self.loading.served(now).filter(|_| !self.space.is_full());
        let served: Vec<_> = served.collect();
        let stored = self.snapshots.stored().iter().map(|info| info.id);
        let older = stored.take_while(|id| id.offset < newest);
        let mut from_served = older.skip_while(|id| !served.contains(id));
        let below = from_served.next().map_or(newest, |oldest| oldest.offset);
        // A slow download must not make the snapshots after its own pile up.
        let unread: Vec<_> = from_served.filter(|id| !served.contains(id)).collect();
        for id in unread {
            let info = self.snapshots.remove(id).expect("it is stored");
            self.tell_core_of_snapshots();
            self.work_on_files(FileWork::Discard(info.path(self.index.dir())));
        }
        if std::mem::replace(&mut self.space.removed_below, below) >= below {
            return;
        }
        self.snapshots.remove_below(below);
        self.tell_core_of_snapshots();
        self.space.pending += 1;
        let dir = self.index.dir().to_path_buf();
        let task = SnapshotTask::Remove { dir, below };
        self.emit(Work::Snapshot(task));
    }

    /// The first offset that the next snapshot takes from the log.
    pub(super) fn snapshot_start(&self) -> Offset {
        let newest = self.snapshots.newest();
        newest.map_or(self.index.log_start(), |newest| newest.id.offset)
    }

    /// When a snapshot is tried again that has failed.
    pub(super) fn next_snapshot_try(&self) -> Instant {
        self.space.make_at
    }

    /// Whether the files allow a snapshot, and the pause after a failure is over.
    pub(super) fn may_make_snapshot(&self, now: Now) -> bool {
        // Its room is kept after the trim. Without that, appends could fill the disk meanwhile.
        let awaits_room = self.space.held == 0 && self.snapshots.is_trimming();
        self.space.pending == 0 && self.space.make_at <= now.instant && !awaits_room
    }

    /// Where the next snapshot is to end and by which policy, if one is to be made now. `is_due`:
    /// the policy of the log asks for one.
    pub(super) fn order_snapshot(
        &self,
        now: Now,
        (committed, policy): (Offset, CleanupPolicy),
        is_due: bool,
    ) -> Option<(Offset, CleanupPolicy)> {
        let space = &self.space;
        let (start, end) = (
            self.snapshot_start(),
            committed.min(self.index.flushed_end()),
        );
        let is_possible = |wanted: &Offset| start < *wanted && *wanted <= end;
        let wanted = self.raft.wanted_snapshot().filter(is_possible);
        match policy.cleanup {
            // The replica that asks, or each voter, has compacted that far already.
            Cleanup::Keep | Cleanup::Delete => {
                let compact = CleanupPolicy {
                    cleanup: Cleanup::Compact,
                    delete_retention_ms: i64::MAX,
                    ..policy
                };
                // After a start only the newest policies are known, so each one counts.
                let may_have_lost_records =
                    self.snapshots.newest().is_some() || self.derived.policies.newest().is_some();
                let wanted = wanted.filter(|_| may_have_lost_records);
                let hidden = Some(self.cleaner.hidden_by_voters()).filter(is_possible);
                wanted.max(hidden).map(|wanted| (wanted, compact))
            }
            Cleanup::Compact if space.found_no_room && start < end => {
                let part = (end.0 - start.0) >> (space.failed_in_a_row % 4);
                Some((Offset(start.0 + part.max(1)), policy))
            }
            Cleanup::Compact => {
                let frees_much = |room: u64| self.index.bytes_from(start) >= room / 4;
                let is_worth = space.small_at <= now.instant
                    || self.quota_for_batches().is_some_and(frees_much);
                let is_urgent = start < end && self.is_space_scarce() && is_worth;
                (is_due || is_urgent || wanted.is_some()).then_some((committed, policy))
            }
        }
    }

    /// Takes note of what came of a snapshot: whether one was made, or why not.
    pub(super) fn note_snapshot(&mut self, now: Now, made: Result<bool, &SnapshotError>) {
        let is_compacted = self.cleanup_policy().cleanup == Cleanup::Compact;
        let space = &mut self.space;
        if !matches!(made, Ok(false)) {
            space.small_at = now.instant.plus_ms(SCARCE_PAUSE_MS);
            space.on_room_taken();
            space.ask_at = now.instant;
        }
        match made {
            // A part of the log may hold no whole batch. The next part is another one.
            Ok(false) if is_compacted => space.failed_in_a_row += u32::from(space.found_no_room),
            Ok(_) => space.forget_failures(),
            Err(SnapshotError::Stopped) => {}
            Err(SnapshotError::Read(error)) if self.was_removed(error) => {}
            Err(error) => self.on_snapshot_failed(now, error),
        }
        self.tell_core_of_room(now);
    }

    fn on_snapshot_failed(&mut self, now: Now, error: &SnapshotError) {
        self.suspect_previous_snapshot(error);
        let space = &mut self.space;
        let pause_ms = RETRY_MS << space.failed_in_a_row.min(10);
        space.make_at = now.instant.plus_ms(pause_ms.min(RETRY_MAX_MS));
        space.found_no_room =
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

    /// A snapshot of the leader does what the failed ones were to do.
    pub(super) fn forget_snapshot_failures(&mut self, now: Now) {
        self.space.forget_failures();
        self.tell_core_of_room(now);
    }
}
