//! Schedules snapshots and trims the start of the log.
//!
//! Each replica creates its own snapshots, and `cleanup.rs` decides what they omit. A new snapshot
//! is due once the log has grown by half the size of the last one, or by its full size for a state
//! machine snapshot. This keeps the total disk usage within a small multiple of the state.
//!
//! The log is then trimmed to the segment that contains the snapshot's end. Earlier segments are
//! kept, within limits, while another replica still reads them.

use super::{RepairState, Replica};
use crate::now::Now;
use crate::work::Work;
use crate::work::snapshot_tasks::{SnapshotDone, SnapshotTask, WholeSnapshot};
use quorate_format::{Cleanup, CleanupPolicy};
use quorate_raft::{Epoch, Gap, Instant, Offset, OffsetAndEpoch, Role, StoredSnapshot};
use quorate_storage::{LogCommand, ProducerLimits, ReadError, SnapshotError, SnapshotInfo};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// Interval between checks for snapshot and trimming work.
const CHECK_MS: u64 = 250;

/// Interval at which an observer asks for a newer snapshot if its leader has trimmed further.
const ASK_LEADER_MS: u64 = 60_000;

/// Time after its last request for which a replica counts as active.
pub(super) const REPLICA_ACTIVE_MS: u64 = 10_000;

/// Maximum log size retained for lagging replicas, as a multiple of snapshot size plus snapshot
/// interval. With less, a slow replica would download one snapshot after another.
const RETAINED_LOG_FACTOR_MAX: u64 = 2;

/// Log growth, in snapshot intervals, after which a snapshot counts as overdue.
const OVERDUE_INTERVALS: u64 = 2;

/// The status of log retention, snapshots and repair.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogKeeping {
    /// The latest cleanup policy in the log, whether committed or not.
    pub policy: CleanupPolicy,
    /// The end offset (exclusive) of the newest snapshot.
    pub snapshot_end: Option<Offset>,
    /// The size of the newest snapshot. For a compacted log, this approximates the live data.
    pub snapshot_bytes: u64,
    /// When the newest snapshot was created, in milliseconds since the Unix epoch, if known.
    pub snapshot_made_ms: Option<i64>,
    /// The progress of the snapshot being created, in percent.
    pub making_percent: Option<u64>,
    /// The bytes received so far of a snapshot being downloaded from the leader.
    pub loaded_bytes: Option<u64>,
    /// The status of the repair of damaged records.
    pub repair: RepairState,
}

/// A replica's stored snapshots, and the snapshot or trim in progress.
#[derive(Debug, Default)]
pub(crate) struct Snapshots {
    /// The snapshots on disk, sorted by end offset.
    stored: Vec<SnapshotInfo>,
    pub(crate) limits: ProducerLimits,
    pub(crate) interval_bytes: u64,
    check_at: Instant,
    ask_leader_at: Instant,
    /// The progress of the snapshot being created: bytes read so far, and the estimated total.
    creation_progress: Option<(Arc<AtomicU64>, u64)>,
    /// The end offset of the snapshot on which the one being created is based.
    base_snapshot_end: Option<Offset>,
    /// The new log start offset, while a trim is in progress.
    trimming_to: Option<Offset>,
    /// The base offset of the segment that contains the last recovery point.
    recovery_segment: Offset,
}

impl Snapshots {
    pub(super) fn new(limits: ProducerLimits, interval_bytes: u64) -> Self {
        Self {
            limits,
            interval_bytes,
            ..Self::default()
        }
    }

    pub(super) fn stored(&self) -> &[SnapshotInfo] {
        &self.stored
    }

    fn add(&mut self, info: SnapshotInfo) {
        self.stored.retain(|other| other.id != info.id);
        self.stored.push(info);
        self.stored.sort_by_key(|info| info.id.offset);
    }

    pub(super) fn remove(&mut self, id: OffsetAndEpoch) -> Option<SnapshotInfo> {
        let at = self.stored.iter().position(|info| info.id == id)?;
        Some(self.stored.remove(at))
    }

    pub(super) fn remove_below(&mut self, below: Offset) {
        self.stored.retain(|info| info.id.offset >= below);
    }

    pub(super) fn is_making(&self) -> bool {
        self.creation_progress.is_some()
    }

    /// Marks a snapshot with about `bytes` of input as in progress, and returns its progress
    /// counter.
    pub(super) fn begin_creation(&mut self, bytes: u64) -> Arc<AtomicU64> {
        let progress = Arc::new(AtomicU64::new(0));
        self.base_snapshot_end = self.newest().map(|newest| newest.id.offset);
        self.creation_progress = Some((Arc::clone(&progress), bytes));
        progress
    }

    pub(super) fn is_trimming(&self) -> bool {
        self.trimming_to.is_some()
    }

    /// Stops waiting for a trim. When the writer replaces the log, it drops a trim that has not
    /// begun, and never reports that trim as complete.
    pub(super) fn abandon_trim(&mut self) {
        self.trimming_to = None;
    }

    /// Schedules an immediate check for snapshot and trimming work.
    pub(super) fn check_soon(&mut self, now: Now) {
        self.check_at = now.instant;
    }

    /// Returns how many bytes the log must grow between snapshots. A larger state is written less
    /// often.
    pub(super) fn interval(&self) -> u64 {
        let for_state = self.newest().map_or(0, |newest| match newest.state {
            Some(_) => newest.bytes,
            // Consumers read a compacted log in full, so it is kept shorter.
            None => newest.bytes / 2,
        });
        self.interval_bytes.max(for_state)
    }

    pub(super) fn newest(&self) -> Option<&SnapshotInfo> {
        self.stored.last()
    }

    /// Forgets the snapshots beyond `end`, which are useless after the log was reset to that
    /// offset.
    pub(super) fn on_replace(&mut self, end: Offset) {
        self.stored.retain(|info| info.id.offset <= end);
    }
}

impl Replica {
    /// Adopts the snapshot on which the log is based, at startup or after a restore.
    pub(crate) fn start_with_snapshot(&mut self, whole: WholeSnapshot) {
        if let Some(set) = whole
            .info
            .voters
            .as_ref()
            .filter(|set| set.voters.is_only_policy())
        {
            self.derived.policies.apply_voter_set(set);
        }
        self.cleaner.on_start(&whole.info);
        self.adopt_snapshot(whole);
    }

    /// Returns the latest cleanup policy in the log, whether committed or not.
    #[must_use]
    pub fn cleanup_policy(&self) -> CleanupPolicy {
        self.derived.policies.newest().unwrap_or_default()
    }

    pub(crate) fn needs_keys(&self) -> bool {
        self.cleanup_policy().cleanup == Cleanup::Compact
    }

    /// Returns the latest committed cleanup policy, or the latest one if the high watermark is
    /// unknown.
    pub(crate) fn committed_policy(&self) -> CleanupPolicy {
        let committed = self.raft.high_watermark().unwrap_or(Offset(i64::MAX));
        self.derived.policies.policy_before(committed)
    }

    /// Returns the newest snapshot on disk.
    #[must_use]
    pub fn snapshot(&self) -> Option<&SnapshotInfo> {
        self.snapshots.newest()
    }

    /// Returns the status of log retention, snapshots and repair.
    #[must_use]
    pub fn log_keeping(&self) -> LogKeeping {
        let newest = self.snapshots.newest();
        let making = self
            .snapshots
            .creation_progress
            .as_ref()
            .map(|(done, all)| {
                let percent = 100 * done.load(Ordering::Relaxed) / (*all).max(1);
                percent.min(99)
            });
        LogKeeping {
            policy: self.cleanup_policy(),
            snapshot_end: newest.map(|newest| newest.id.offset),
            snapshot_bytes: newest.map_or(0, |newest| newest.bytes),
            snapshot_made_ms: newest.and_then(SnapshotInfo::made_ms),
            making_percent: making,
            loaded_bytes: self.raft.loading_snapshot().map(|(_, bytes)| bytes),
            repair: self.repair_state(),
        }
    }

    /// Appends a new cleanup policy. The change is complete once the returned offset is committed.
    ///
    /// # Errors
    /// Fails without appending the policy if the Raft core rejects the change.
    pub fn change_policy(
        &mut self,
        now: Now,
        policy: CleanupPolicy,
    ) -> Result<Offset, quorate_raft::VoterChangeError> {
        // If cleanup is already enabled, all voters have already confirmed that they support
        // snapshots.
        let loses_records =
            policy.cleanup != Cleanup::Keep && self.cleanup_policy().cleanup == Cleanup::Keep;
        let raft = &mut self.raft;
        let written = raft.repeat_voters(now.instant, loses_records, &mut self.outputs);
        self.process_outputs_with(now, Some(policy));
        written
    }

    pub(super) fn report_snapshots(&mut self) {
        let stored = self.snapshots.stored.iter();
        let stored: Vec<StoredSnapshot> = stored
            .map(|info| StoredSnapshot {
                id: info.id,
                size: info.bytes,
            })
            .collect();
        self.raft.know_snapshots(&stored);
    }

    pub(super) fn snapshots_deadline(&self) -> Option<Instant> {
        if self.raft.gap() != Gap::Settled {
            return self.gap_deadline();
        }
        (self.has_cleanup() || self.has_longer_log() || self.machine.record_filter.is_some())
            .then_some(self.snapshots.check_at)
    }

    /// Returns whether this observer has no cleanup policy but its leader has trimmed the log
    /// further, as happens with a Kafka leader.
    fn has_longer_log(&self) -> bool {
        let raft = &self.raft;
        let keeps = self.cleanup_policy().cleanup == Cleanup::Keep;
        keeps
            && !self.saves_state()
            && !raft.is_voter()
            && raft.leader_log_start() > raft.log_start_offset()
    }

    /// Periodically trims the log, reserves disk space and starts a snapshot if one is due.
    pub(super) fn maintain_snapshots(&mut self, now: Now) {
        if self.snapshots.check_at > now.instant {
            return;
        }
        self.snapshots.check_at = now.instant.plus_ms(CHECK_MS);
        if !self.may_read_disk() || self.raft.role() == Role::Resigned {
            return;
        }
        self.note_recovery_point();
        self.trim_log(now);
        self.maintain_disk_space(now);
        self.make_snapshot(now);
        if self.has_longer_log() && self.snapshots.ask_leader_at <= now.instant {
            self.snapshots.ask_leader_at = now.instant.plus_ms(ASK_LEADER_MS);
            self.raft.look_for_snapshot();
        }
    }

    /// Records a recovery point once per segment, so that crash recovery can skip the log before
    /// it.
    fn note_recovery_point(&mut self) {
        if let Some((at, states)) = self.derived.replay.committed_checkpoint()
            && let Some(base) = self.index.segment_of(at)
            && base > self.snapshots.recovery_segment
        {
            self.snapshots.recovery_segment = base;
            let producers = quorate_storage::StateAt::shared(Arc::clone(states), at);
            self.emit(Work::Log(LogCommand::Prove(producers)));
        }
    }

    fn make_snapshot(&mut self, now: Now) {
        if self.snapshots.creation_progress.is_some() || !self.may_make_snapshot(now) {
            return;
        }
        // A state snapshot can replace a damaged one, whereas compaction would have to read it.
        let may_clean = !self.saves_state() && !self.is_snapshot_damaged();
        let plan = self.plan_state(now);
        let Some(plan) = plan.or_else(|| may_clean.then(|| self.plan_cleanup(now))?) else {
            return;
        };
        let waiting_bytes = self.index.bytes_from(self.snapshot_start());
        let is_late =
            self.is_space_scarce() || waiting_bytes > OVERDUE_INTERVALS * self.snapshots.interval();
        let plan = plan.late(is_late);
        let progress = self.snapshots.begin_creation(plan.work_bytes());
        let index = &self.index;
        let limits = self.snapshots.limits;
        let task = SnapshotTask::Make {
            plan: Box::new(plan),
            dir: index.dir().to_path_buf(),
            limits,
            progress,
        };
        self.emit(Work::Snapshot(task));
    }

    /// Handles the result of a [`SnapshotTask`].
    pub fn on_snapshot_done(&mut self, now: Now, done: SnapshotDone) {
        match done {
            SnapshotDone::Made(made) => self.on_snapshot_made(now, made),
            SnapshotDone::Stored {
                number,
                download,
                result,
            } => self.on_piece_stored(now, number, download, result),
            SnapshotDone::Searched(found, known) => self.on_searched(found, known),
            SnapshotDone::Removed => self.on_files_done(now),
        }
    }

    fn on_snapshot_made(
        &mut self,
        now: Now,
        made: Result<Option<Box<WholeSnapshot>>, SnapshotError>,
    ) {
        let making = self.snapshots.creation_progress.take();
        assert!(making.is_some(), "a snapshot was made without an order");
        // The leader's snapshot has replaced the files that this one was made of.
        let is_outdated =
            self.snapshots.newest().map(|one| one.id.offset) > self.snapshots.base_snapshot_end;
        let made = made.map_err(|error| {
            if is_outdated {
                SnapshotError::Stopped
            } else {
                error
            }
        });
        self.record_snapshot_result(now, made.as_ref().map(Option::is_some));
        match made {
            Ok(Some(whole)) if self.raft.gap() == Gap::Agreed => self.on_gap_copied(now, *whole),
            Ok(Some(whole)) => {
                let info = &whole.info;
                tracing::info!(
                    end_offset = %info.id.offset,
                    bytes = info.bytes,
                    "made a snapshot of the log"
                );
                self.snapshot_check.on_snapshot_created(info);
                self.adopt_snapshot(*whole);
                self.apply_condition_settings();
                self.snapshots.check_at = now.instant;
            }
            Err(SnapshotError::Read(error)) if self.was_removed(&error) => {}
            Err(SnapshotError::Read(error)) if self.index.unreadable(&error).is_some() => {
                self.damaged_records = self.damaged_records.or(self.index.unreadable(&error));
                self.emit(Work::ReadFault(error));
            }
            Ok(None) | Err(_) => {}
        }
    }

    pub(super) fn adopt_snapshot(&mut self, whole: WholeSnapshot) {
        let WholeSnapshot { info, producers } = whole;
        let newest = self.snapshots.newest().map(|newest| newest.id.offset);
        if newest.is_none_or(|newest| newest < info.id.offset) {
            self.derived
                .replay
                .set_snapshot_state(info.id.offset, producers);
        }
        self.snapshots.add(info);
        self.report_snapshots();
    }

    /// Trims the start of the log as far as the newest snapshot and active readers allow.
    fn trim_log(&mut self, now: Now) {
        let Some(newest) = self.snapshots.newest() else {
            return;
        };
        // After a switch to `keep`, segments that still exist are retained.
        let keeps = self.cleanup_policy().cleanup == Cleanup::Keep;
        if self.snapshots.trimming_to.is_some() || keeps && newest.serves_consumers() {
            return;
        }
        if self.is_snapshot_damaged() {
            return;
        }
        let start = self.index.log_start();
        let end = newest.id.offset;
        let held_bytes = RETAINED_LOG_FACTOR_MAX * (newest.bytes + self.snapshots.interval());
        let mut limit = if self.index.bytes() > held_bytes || self.is_space_scarce() {
            end
        } else {
            end.min(self.read_from(now, start))
        };
        if let Some(needed) = self.machine.needed_from.filter(|_| !self.is_space_scarce()) {
            limit = limit.min(needed);
            // A saved state has no records, so consumers get time to pass its end.
            let grace_bytes = self.snapshots.interval_bytes.max(newest.bytes / 4);
            if newest.state.is_some() && self.bytes_after(end) < grace_bytes {
                limit = limit.min(newest.previous_end());
            }
        }
        // The last batch stays, so that consumers of a snapshot come to the end of the log.
        let is_emptied =
            newest.earliest_offset() == Some(end) && limit == self.raft.log_end_offset();
        let last = Offset(self.index.flushed_end().0 - 1);
        let base = if is_emptied && last.0 + 1 == end.0 {
            Some(end)
        } else {
            self.index.segment_of(limit.min(last))
        };
        let Some(base) = base.filter(|base| *base > start) else {
            return;
        };
        let epoch = self.index.epoch_before(base).unwrap_or(Epoch(0));
        self.snapshots.trimming_to = Some(base);
        self.emit(Work::Log(LogCommand::Trim {
            start: OffsetAndEpoch::new(base, epoch),
        }));
    }

    /// Returns the lowest offset at or after `start` that an active replica or snapshot reader
    /// still needs.
    fn read_from(&self, now: Now, start: Offset) -> Offset {
        let described = self.raft.describe(now.instant);
        let replicas = described
            .iter()
            .flat_map(|quorum| quorum.voters.iter().chain(&quorum.observers));
        let is_present = |at: Instant| now.instant.ms_since(at) < REPLICA_ACTIVE_MS;
        let present = replicas.filter(|one| one.last_fetch.is_some_and(is_present));
        let ends = present.filter_map(|one| one.log_end_offset);
        let loaded = self.loading.pinned_snapshots(now).map(|id| id.offset);
        let reads = ends.chain(loaded).filter(|offset| *offset >= start);
        reads.min().unwrap_or(Offset(i64::MAX))
    }

    /// Returns the log start offset as it will be after any trim in progress. A snapshot must cover
    /// everything below it.
    pub(super) fn next_log_start(&self) -> Offset {
        let trimming_to = self.snapshots.trimming_to.unwrap_or_default();
        trimming_to.max(self.index.log_start())
    }

    /// Returns whether a read failed only because its segment was trimmed or replaced by a
    /// snapshot.
    pub(super) fn was_removed(&self, error: &ReadError) -> bool {
        let start = self.next_log_start().max(self.raft.log_start_offset());
        matches!(error, ReadError::Gone { offset, .. } if *offset < start)
    }

    /// Handles a completed trim, after which the log begins at `start`.
    pub(super) fn on_trimmed(&mut self, now: Now, start: OffsetAndEpoch) {
        self.snapshots.trimming_to = None;
        self.raft.on_log_trimmed(start);
        self.snapshots.check_soon(now);
        self.remove_old_snapshots(now);
    }
}
