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
use quorate_raft::{Epoch, Instant, Offset, OffsetAndEpoch, RestoreGapState, Role, StoredSnapshot};
use quorate_storage::{LogCommand, ProducerLimits, ReadError, SnapshotError, SnapshotInfo};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// Interval between checks for snapshot and trimming work.
const MAINTENANCE_INTERVAL_MS: u64 = 250;

/// Interval at which an observer asks for a newer snapshot if its leader has trimmed further.
const SNAPSHOT_REQUEST_INTERVAL_MS: u64 = 60_000;

/// Time after its last request for which a replica counts as active.
pub(super) const REPLICA_IDLE_TIMEOUT_MS: u64 = 10_000;

/// Maximum log size retained for lagging replicas, as a multiple of snapshot size plus snapshot
/// interval. With less, a slow replica would download one snapshot after another.
const RETAINED_LOG_SIZE_RATIO_MAX: u64 = 2;

/// Log growth, in snapshot intervals, after which a snapshot counts as overdue.
const INTERVALS_UNTIL_OVERDUE: u64 = 2;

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
    stored_snapshots: Vec<SnapshotInfo>,
    pub(crate) limits: ProducerLimits,
    pub(crate) interval_bytes: u64,
    next_maintenance_at: Instant,
    next_snapshot_request_at: Instant,
    /// The progress of the snapshot being created: bytes read so far, and the estimated total.
    creation_progress: Option<(Arc<AtomicU64>, u64)>,
    /// The end offset of the snapshot on which the one being created is based.
    base_snapshot_end: Option<Offset>,
    /// The new log start offset, while a trim is in progress.
    trim_target_offset: Option<Offset>,
    /// The base offset of the segment that contains the last recovery point.
    recovery_point_segment: Offset,
}

impl Snapshots {
    pub(super) fn new(limits: ProducerLimits, interval_bytes: u64) -> Self {
        Self {
            limits,
            interval_bytes,
            ..Self::default()
        }
    }

    pub(super) fn stored_snapshots(&self) -> &[SnapshotInfo] {
        &self.stored_snapshots
    }

    fn add(&mut self, info: SnapshotInfo) {
        self.stored_snapshots.retain(|other| other.id != info.id);
        self.stored_snapshots.push(info);
        self.stored_snapshots.sort_by_key(|info| info.id.offset);
    }

    pub(super) fn remove(&mut self, id: OffsetAndEpoch) -> Option<SnapshotInfo> {
        let at = self
            .stored_snapshots
            .iter()
            .position(|info| info.id == id)?;
        Some(self.stored_snapshots.remove(at))
    }

    pub(super) fn remove_below_offset(&mut self, below: Offset) {
        self.stored_snapshots.retain(|info| info.id.offset >= below);
    }

    pub(super) fn is_creating_snapshot(&self) -> bool {
        self.creation_progress.is_some()
    }

    /// Marks a snapshot with about `bytes` of input as in progress, and returns its progress
    /// counter.
    pub(super) fn begin_snapshot_creation(&mut self, bytes: u64) -> Arc<AtomicU64> {
        let progress = Arc::new(AtomicU64::new(0));
        self.base_snapshot_end = self.newest().map(|newest| newest.id.offset);
        self.creation_progress = Some((Arc::clone(&progress), bytes));
        progress
    }

    pub(super) fn is_trimming(&self) -> bool {
        self.trim_target_offset.is_some()
    }

    /// Stops waiting for a trim. When the writer replaces the log, it drops a trim that has not
    /// begun, and never reports that trim as complete.
    pub(super) fn abandon_trim(&mut self) {
        self.trim_target_offset = None;
    }

    /// Schedules an immediate check for snapshot and trimming work.
    pub(super) fn schedule_maintenance_now(&mut self, now: Now) {
        self.next_maintenance_at = now.instant;
    }

    /// Returns how many bytes the log must grow between snapshots. A larger state is written less
    /// often.
    pub(super) fn effective_interval_bytes(&self) -> u64 {
        let for_state = self.newest().map_or(0, |newest| match newest.state {
            Some(_) => newest.bytes,
            // Consumers read a compacted log in full, so it is kept shorter.
            None => newest.bytes / 2,
        });
        self.interval_bytes.max(for_state)
    }

    pub(super) fn newest(&self) -> Option<&SnapshotInfo> {
        self.stored_snapshots.last()
    }

    /// Forgets the snapshots beyond `end`, which are useless after the log was reset to that
    /// offset.
    pub(super) fn on_log_replaced(&mut self, end: Offset) {
        self.stored_snapshots.retain(|info| info.id.offset <= end);
    }
}

impl Replica {
    /// Adopts the snapshot on which the log is based, at startup or after a restore.
    pub(crate) fn start_with_snapshot(&mut self, whole: WholeSnapshot) {
        if let Some(set) = whole
            .info
            .voters
            .as_ref()
            .filter(|set| set.voters.has_only_cleanup_policy())
        {
            self.derived.cleanup_policies.apply_voter_set(set);
        }
        self.cleaner.on_start(&whole.info);
        self.adopt_snapshot(whole);
    }

    /// Returns the latest cleanup policy in the log, whether committed or not.
    #[must_use]
    pub fn cleanup_policy(&self) -> CleanupPolicy {
        self.derived.cleanup_policies.newest().unwrap_or_default()
    }

    pub(crate) fn requires_record_keys(&self) -> bool {
        self.cleanup_policy().cleanup == Cleanup::Compact
    }

    /// Returns the latest committed cleanup policy, or the latest one if the high watermark is
    /// unknown.
    pub(crate) fn committed_policy(&self) -> CleanupPolicy {
        let committed = self.raft.high_watermark().unwrap_or(Offset(i64::MAX));
        self.derived
            .cleanup_policies
            .policy_before_offset(committed)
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
        let written = raft.repeat_voters(now.instant, loses_records, &mut self.raft_outputs);
        self.process_outputs_with_policy(now, Some(policy));
        written
    }

    pub(super) fn report_snapshots_to_raft(&mut self) {
        let stored = self.snapshots.stored_snapshots.iter();
        let stored: Vec<StoredSnapshot> = stored
            .map(|info| StoredSnapshot {
                id: info.id,
                size: info.bytes,
            })
            .collect();
        self.raft.know_snapshots(&stored);
    }

    pub(super) fn snapshot_maintenance_deadline(&self) -> Option<Instant> {
        if self.raft.restore_gap() != RestoreGapState::Settled {
            return self.restored_snapshot_copy_deadline();
        }
        (self.has_cleanup_work()
            || self.has_leader_trimmed_further()
            || self.state_machine.record_filter.is_some())
        .then_some(self.snapshots.next_maintenance_at)
    }

    /// Returns whether this observer has no cleanup policy but its leader has trimmed the log
    /// further, as happens with a Kafka leader.
    fn has_leader_trimmed_further(&self) -> bool {
        let raft = &self.raft;
        let keeps = self.cleanup_policy().cleanup == Cleanup::Keep;
        keeps
            && !self.uses_state_snapshots()
            && !raft.is_voter()
            && raft.leader_log_start() > raft.log_start_offset()
    }

    /// Periodically trims the log, reserves disk space and starts a snapshot if one is due.
    pub(super) fn maintain_snapshots(&mut self, now: Now) {
        if self.snapshots.next_maintenance_at > now.instant {
            return;
        }
        self.snapshots.next_maintenance_at = now.instant.plus_ms(MAINTENANCE_INTERVAL_MS);
        if !self.may_read_segment_files() || self.raft.role() == Role::Resigned {
            return;
        }
        self.record_recovery_point();
        self.trim_log(now);
        self.maintain_disk_space(now);
        self.create_snapshot_if_due(now);
        if self.has_leader_trimmed_further()
            && self.snapshots.next_snapshot_request_at <= now.instant
        {
            self.snapshots.next_snapshot_request_at =
                now.instant.plus_ms(SNAPSHOT_REQUEST_INTERVAL_MS);
            self.raft.look_for_snapshot();
        }
    }

    /// Records a recovery point once per segment, so that crash recovery can skip the log before
    /// it.
    fn record_recovery_point(&mut self) {
        if let Some((at, states)) = self.derived.replay.committed_checkpoint()
            && let Some(base) = self.segment_index.segment_of(at)
            && base > self.snapshots.recovery_point_segment
        {
            self.snapshots.recovery_point_segment = base;
            let producers = quorate_storage::StateAt::from_shared(Arc::clone(states), at);
            self.emit_work(Work::Log(LogCommand::Prove(producers)));
        }
    }

    fn create_snapshot_if_due(&mut self, now: Now) {
        if self.snapshots.creation_progress.is_some() || !self.may_make_snapshot(now) {
            return;
        }
        // A state snapshot can replace a damaged one, whereas compaction would have to read it.
        let may_clean = !self.uses_state_snapshots() && !self.is_snapshot_damaged();
        let plan = self.plan_state_snapshot(now);
        let Some(plan) = plan.or_else(|| may_clean.then(|| self.plan_cleanup(now))?) else {
            return;
        };
        let waiting_bytes = self
            .segment_index
            .bytes_from(self.first_offset_after_snapshot());
        let is_late = self.is_space_scarce()
            || waiting_bytes > INTERVALS_UNTIL_OVERDUE * self.snapshots.effective_interval_bytes();
        let plan = plan.with_overdue_flag(is_late);
        let progress = self.snapshots.begin_snapshot_creation(plan.work_bytes());
        let index = &self.segment_index;
        let limits = self.snapshots.limits;
        let task = SnapshotTask::Make {
            plan: Box::new(plan),
            dir: index.dir().to_path_buf(),
            limits,
            progress,
        };
        self.emit_work(Work::Snapshot(task));
    }

    /// Handles the result of a [`SnapshotTask`].
    pub fn on_snapshot_done(&mut self, now: Now, done: SnapshotDone) {
        match done {
            SnapshotDone::Made(made) => self.on_snapshot_created(now, made),
            SnapshotDone::Stored {
                number,
                download,
                result,
            } => self.on_snapshot_chunk_stored(now, number, download, result),
            SnapshotDone::Searched(found, known) => self.on_timestamp_search_done(found, known),
            SnapshotDone::Removed => match self.index_cache.take_outcome() {
                Some(outcome) => self.on_key_index_file_step_done(now, outcome),
                None => self.on_file_task_done(now),
            },
        }
    }

    fn on_snapshot_created(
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
            Ok(Some(whole)) if self.raft.restore_gap() == RestoreGapState::Agreed => {
                self.on_restored_snapshot_copied(now, *whole)
            }
            Ok(Some(whole)) => {
                let info = &whole.info;
                tracing::info!(
                    end_offset = %info.id.offset,
                    bytes = info.bytes,
                    "made a snapshot of the log"
                );
                self.snapshot_scrub.on_snapshot_created(info);
                self.adopt_snapshot(*whole);
                self.apply_condition_settings();
                self.snapshots.next_maintenance_at = now.instant;
            }
            Err(SnapshotError::Read(error)) if self.is_removed_segment_error(&error) => {}
            Err(SnapshotError::Read(error)) if self.segment_index.unreadable(&error).is_some() => {
                self.damaged_records = self
                    .damaged_records
                    .or(self.segment_index.unreadable(&error));
                self.emit_work(Work::ReadFault(error));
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
        self.report_snapshots_to_raft();
    }

    /// Trims the start of the log as far as the newest snapshot and active readers allow.
    fn trim_log(&mut self, now: Now) {
        let Some(newest) = self.snapshots.newest() else {
            return;
        };
        // After a switch to `keep`, segments that still exist are retained.
        let keeps = self.cleanup_policy().cleanup == Cleanup::Keep;
        if self.snapshots.trim_target_offset.is_some() || keeps && newest.is_readable_by_consumers()
        {
            return;
        }
        if self.is_snapshot_damaged() {
            return;
        }
        let start = self.segment_index.log_start();
        let end = newest.id.offset;
        let held_bytes = RETAINED_LOG_SIZE_RATIO_MAX
            * (newest.bytes + self.snapshots.effective_interval_bytes());
        let mut limit = if self.segment_index.bytes() > held_bytes || self.is_space_scarce() {
            end
        } else {
            end.min(self.lowest_offset_in_use(now, start))
        };
        if let Some(needed) = self
            .state_machine
            .lowest_needed_offset
            .filter(|_| !self.is_space_scarce())
        {
            limit = limit.min(needed);
            // A saved state has no records, so consumers get time to pass its end.
            let grace_bytes = self.snapshots.interval_bytes.max(newest.bytes / 4);
            if newest.state.is_some() && self.log_bytes_from_offset(end) < grace_bytes {
                limit = limit.min(newest.previous_snapshot_end_offset());
            }
        }
        // The last batch stays, so that consumers of a snapshot come to the end of the log.
        let is_emptied =
            newest.earliest_offset() == Some(end) && limit == self.raft.log_end_offset();
        let last = Offset(self.segment_index.flushed_end().0 - 1);
        let base = if is_emptied && last.0 + 1 == end.0 {
            Some(end)
        } else {
            self.segment_index.segment_of(limit.min(last))
        };
        let Some(base) = base.filter(|base| *base > start) else {
            return;
        };
        let epoch = self.segment_index.epoch_before(base).unwrap_or(Epoch(0));
        self.snapshots.trim_target_offset = Some(base);
        self.emit_work(Work::Log(LogCommand::Trim {
            start: OffsetAndEpoch::new(base, epoch),
        }));
    }

    /// Returns the lowest offset at or after `start` that an active replica or snapshot reader
    /// still needs.
    fn lowest_offset_in_use(&self, now: Now, start: Offset) -> Offset {
        let described = self.raft.describe(now.instant);
        let replicas = described
            .iter()
            .flat_map(|quorum| quorum.voters.iter().chain(&quorum.observers));
        let is_present = |at: Instant| now.instant.ms_since(at) < REPLICA_IDLE_TIMEOUT_MS;
        let present = replicas.filter(|one| one.last_fetch.is_some_and(is_present));
        let ends = present.filter_map(|one| one.log_end_offset);
        let loaded = self
            .snapshot_transfers
            .pinned_snapshots(now)
            .map(|id| id.offset);
        let reads = ends.chain(loaded).filter(|offset| *offset >= start);
        reads.min().unwrap_or(Offset(i64::MAX))
    }

    /// Returns the log start offset as it will be after any trim in progress. A snapshot must cover
    /// everything below it.
    pub(super) fn log_start_after_trim(&self) -> Offset {
        let trimming_to = self.snapshots.trim_target_offset.unwrap_or_default();
        trimming_to.max(self.segment_index.log_start())
    }

    /// Returns whether a read failed only because its segment was trimmed or replaced by a
    /// snapshot.
    pub(super) fn is_removed_segment_error(&self, error: &ReadError) -> bool {
        let start = self
            .log_start_after_trim()
            .max(self.raft.log_start_offset());
        matches!(error, ReadError::Gone { offset, .. } if *offset < start)
    }

    /// Handles a completed trim, after which the log begins at `start`.
    pub(super) fn on_trimmed(&mut self, now: Now, start: OffsetAndEpoch) {
        self.snapshots.trim_target_offset = None;
        self.raft.on_log_trimmed(start);
        self.snapshots.schedule_maintenance_now(now);
        self.remove_old_snapshots(now);
    }
}
