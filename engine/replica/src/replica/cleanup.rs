//! Decides which records retention and compaction may remove. `snapshots.rs` does the removal.
//!
//! | what is removed | who decides | based on |
//! |---|---|---|
//! | old records | the leader | size, timestamps on the majority's clock, or its running time |
//! | overwritten records | each node | the policy and their ages, once it has caught up |
//! | tombstones | the leader | its running time since all voters hid the deleted values |
//!
//! The leader decides what expires, because another node may have an outdated policy or a wrong
//! clock. Records also age by running time, so that a client's timestamp in the future cannot stop
//! retention.
//!
//! A record is hidden once consumers read its offset range from a compacted snapshot, even if a
//! segment still contains it. A consumer can move between voters, so a tombstone must stay as long
//! as any voter could serve the value that it deletes.
//!
//! Followers report their wall clock and compaction progress in each Fetch, and the leader's
//! response says what it has removed. A Kafka leader reports only its log start offset, so its
//! followers keep all tombstones.
//!
//! Records that all voters have hidden stay hidden under any later policy, because their tombstones
//! may be gone. A node that was offline compacts that far before it serves those offsets.

mod reports;

use super::Replica;
use super::clock_check::{ClockSkewCheck, ClockSkewWarning, JumpFilteredClock};
use crate::now::Now;
use quorate_format::{Cleanup, CleanupPolicy, no_op_batch};
use quorate_raft::{CleanupProgress, Epoch, Instant, Mutant, Offset, Role};
use quorate_storage::{RecordAges, SnapshotInfo, SnapshotPlan};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// Interval between updates of the record ages.
const AGE_UPDATE_INTERVAL_MS: u64 = 250;

/// Maximum time that one update adds to the record ages. A longer gap indicates a process pause or
/// a clock jump.
const AGE_INCREMENT_MAX_MS: u64 = 1_000;

/// Maximum lag at which a follower counts as caught up.
const CAUGHT_UP_LAG_MAX_MS: u64 = 1_000;

/// Period after a process pause in which received responses may predate the pause.
const POST_PAUSE_DRAIN_MS: u64 = 500;

/// Delay before consumers are switched to a new compacted snapshot. Consumers that lag less than
/// this see every record.
const SNAPSHOT_SWITCH_DELAY_MS: u64 = 2_000;

/// Extra time that tombstones are kept, to cover values that were prefetched for consumers.
const TOMBSTONE_PREFETCH_GRACE_MS: u64 = 2_000;

/// Interval between scans for segments that have exceeded `retention.ms`.
const AGE_RETENTION_INTERVAL_MS: u64 = 10_000;
const SIZE_RETENTION_INTERVAL_MS: u64 = 1_000;

/// The state behind retention and compaction decisions.
#[derive(Debug, Default)]
pub(super) struct Cleaner {
    record_ages: RecordAges,
    last_tick_at: Instant,
    /// When this process started or last resumed from a pause.
    process_resumed_at: Instant,
    /// When to next persist the record ages, or `None` if no record is waiting to expire.
    next_ages_persist_at: Option<Instant>,
    clock_skew_warning: ClockSkewWarning,
    clock: JumpFilteredClock,
    /// The cleanup progress that this replica decided as leader, and the epoch in which it did.
    progress_decided_as_leader: Option<(Epoch, CleanupProgress)>,
    /// The offset below which consumers read from the compacted snapshot.
    compacted_end_offset: Offset,
    /// The next value of `compacted_end_offset`, and when it takes effect.
    next_compacted_end: Option<(Offset, Instant)>,
    /// The offset below which all voters serve only compacted records, as reported by a leader.
    leader_compacted_end: Offset,
    /// The highest earliest-available offset that another voter has reported.
    leader_earliest_offset: Offset,
    /// The value of [`Self::known_quorum_compacted_end`] that was last submitted for storage.
    stored_quorum_compacted_end: Offset,
    /// The offset below which retention has removed every data record.
    data_removed_below_offset: Offset,
    /// When the log first had uncompacted data that is still waiting for compaction.
    uncompacted_since: Option<Instant>,
    last_retention_scan_at: Option<Instant>,
    /// The policy that the latest snapshot plan is based on, and the flag that cancels the plan.
    planned_policy_and_cancel_flag: Option<(CleanupPolicy, Arc<AtomicBool>)>,
    /// Whether the latest snapshot plan removes records by this replica's own decision.
    is_retention_planned: bool,
    retention_paused_until: Instant,
}

impl Cleaner {
    pub(super) fn new(now: Now, record_ages: RecordAges) -> Self {
        Self {
            stored_quorum_compacted_end: record_ages.compaction_timeline.newest_offset(),
            record_ages,
            last_tick_at: now.instant,
            process_resumed_at: now.instant,
            clock: JumpFilteredClock::new(now),
            ..Self::default()
        }
    }

    /// Switches consumers to the startup snapshot immediately, because the node may already have
    /// reported that compaction to a leader.
    pub(super) fn on_start(&mut self, snapshot: &SnapshotInfo) {
        self.compacted_end_offset = snapshot.id.offset;
    }

    /// Returns the highest offset up to which all voters are known to have compacted.
    pub(super) fn known_quorum_compacted_end(&self) -> Offset {
        self.record_ages
            .compaction_timeline
            .newest_offset()
            .max(self.leader_compacted_end)
    }
}

/// Returns how long compaction waits to accumulate more work.
///
/// Each snapshot rewrites the whole state, so a larger state waits longer. A short
/// `delete.retention.ms` shortens the delay.
fn compaction_delay_ms(policy: &CleanupPolicy, state_bytes: u64) -> u64 {
    let relaxed_ms = 30_000 + state_bytes / 64;
    let hasty_ms = tombstone_retention_ms(policy).max(3_000) + state_bytes / 4096;
    relaxed_ms.min(hasty_ms)
}

fn tombstone_retention_ms(policy: &CleanupPolicy) -> u64 {
    policy.delete_retention_ms.max(0).unsigned_abs()
}

/// Returns the time for which compaction leaves new records alone, if the policy has one.
fn compaction_lag_ms(policy: &CleanupPolicy) -> Option<u64> {
    let lag_ms = u64::try_from(policy.min_compaction_lag_ms).ok();
    lag_ms.filter(|ms| *ms > 0 && policy.cleanup == Cleanup::Compact)
}

/// Returns the age at which the policy removes records or tombstones, if it has such a limit.
fn age_limit_ms(policy: &CleanupPolicy) -> Option<u64> {
    match policy.cleanup {
        Cleanup::Keep => None,
        Cleanup::Compact => Some(tombstone_retention_ms(policy) + TOMBSTONE_PREFETCH_GRACE_MS),
        Cleanup::Delete => u64::try_from(policy.retention_ms).ok(),
    }
}

impl Replica {
    /// Returns the cleanup progress announced by the current leader, which may be this replica.
    pub(super) fn cleanup_progress(&self) -> Option<CleanupProgress> {
        let decided = self.cleaner.progress_decided_as_leader;
        let own = decided.filter(|(epoch, _)| *epoch == self.raft.epoch());
        let own = own.map(|(_, progress)| progress);
        own.or_else(|| self.raft.leader_cleanup_progress())
    }

    // ---- Visibility to consumers ----

    /// Returns the offset below which consumers read from the snapshot, even if segments still hold
    /// the records.
    pub(super) fn compacted_end_offset(&self) -> Offset {
        let readable = self
            .snapshot()
            .filter(|info| info.is_readable_by_consumers());
        let end = readable.map_or(Offset(0), |info| info.id.offset);
        let start = self.raft.log_start_offset();
        end.min(self.cleaner.compacted_end_offset).max(start)
    }

    /// Returns the offset below which this replica serves at most one record per key.
    fn reported_compacted_end(&self) -> Offset {
        if self.may_serve_duplicate_keys() {
            Offset(0)
        } else {
            self.compacted_end_offset()
        }
    }

    /// Returns the offset from which a consumer that starts now needs every tombstone. Values
    /// deleted by earlier tombstones are no longer served.
    pub(crate) fn tombstones_needed_from(&self) -> Offset {
        let kept_from = self.snapshot().map(|info| info.tombstones_kept_from_offset);
        self.reported_compacted_end()
            .max(kept_from.unwrap_or_default())
    }

    fn may_serve_duplicate_keys(&self) -> bool {
        self.snapshot()
            .is_some_and(SnapshotInfo::may_have_duplicate_keys)
    }

    /// Returns whether the snapshot may lack records of a reader at `from`. Either a compaction has
    /// removed them, also under an earlier policy, or the reader has got further than the backup
    /// from which the log was restored.
    pub(crate) fn may_lack_records(&self, from: Offset) -> bool {
        let lacks_records = |snapshot: &SnapshotInfo| {
            let is_compacted = snapshot.has_records() && !snapshot.may_have_duplicate_keys();
            is_compacted || from > snapshot.restored_data_end
        };
        self.cleanup_policy().cleanup == Cleanup::Compact
            || from < self.cleaner.known_quorum_compacted_end()
            || self.snapshot().is_some_and(lacks_records)
    }

    /// Returns whether a read at `from` must wait for the next compaction. A new voter may still
    /// hold values whose tombstones the other voters are about to remove.
    pub(super) fn awaits_compaction(&self, from: Offset) -> bool {
        let everywhere = self.cleaner.known_quorum_compacted_end();
        from < everywhere && self.compacted_end_offset() < everywhere
    }

    /// Returns whether this replica may have retention or compaction work to do.
    pub(super) fn has_cleanup_work(&self) -> bool {
        self.cleanup_policy().cleanup != Cleanup::Keep
            || self.awaits_compaction(Offset(0))
            || self.is_retention_behind_leader()
    }

    /// Returns the earliest offset for ListOffsets, which is `end` if retention has removed all
    /// data.
    pub(crate) fn earliest_for_list_offsets(&self, end: Offset) -> Offset {
        if self.is_emptied_by_retention() {
            end
        } else {
            self.earliest_offset()
                .max(self.cleaner.data_removed_below_offset)
                .min(end)
        }
    }

    fn is_emptied_by_retention(&self) -> bool {
        self.snapshot().is_some_and(|info| {
            info.earliest_offset() == Some(info.id.offset)
                && self.data_end_offset() <= info.id.offset
        })
    }

    /// Returns an exclusive upper bound on the offsets of data (non-control) records.
    fn data_end_offset(&self) -> Offset {
        let end = self.raft.log_end_offset();
        self.derived_state()
            .map_or(end, |known| known.data_end.min(end))
    }

    // ---- Record ages and clocks ----

    pub(super) fn cleanup_deadline(&self) -> Option<Instant> {
        (self.has_cleanup_work()).then(|| self.cleaner.last_tick_at.plus_ms(AGE_UPDATE_INTERVAL_MS))
    }

    /// Updates the record ages and cleanup decisions, and cancels work based on an outdated policy.
    pub(super) fn tick_cleanup(&mut self, now: Now) {
        let policy = self.cleanup_policy();
        let cleaner = &mut self.cleaner;
        cleaner.clock.update(now);
        // Do this in every iteration, because an observer could become leader before the next tick.
        if let Some(told) = self.raft.leader_cleanup_progress() {
            cleaner.leader_compacted_end = cleaner.leader_compacted_end.max(told.compacted_end);
            cleaner.leader_earliest_offset = cleaner.leader_earliest_offset.max(told.earliest);
        }
        if let Some((_, stop)) = cleaner
            .planned_policy_and_cancel_flag
            .take_if(|(planned, _)| *planned != policy)
        {
            stop.store(true, Ordering::Relaxed);
            cleaner.last_retention_scan_at = None;
        }
        let gap_ms = now.instant.ms_since(cleaner.last_tick_at);
        // Decide at once in a new epoch, or followers would assume that the leader is a Kafka node.
        let is_silent = self.raft.role() == Role::Leader
            && (policy.cleanup != Cleanup::Keep
                || cleaner.known_quorum_compacted_end() > Offset(0))
            && (cleaner.progress_decided_as_leader)
                .is_none_or(|(epoch, _)| epoch != self.raft.epoch());
        if gap_ms < AGE_UPDATE_INTERVAL_MS && !is_silent {
            return;
        }
        cleaner.last_tick_at = now.instant;
        cleaner.record_ages.total_uptime_ms += gap_ms.min(AGE_INCREMENT_MAX_MS);
        if gap_ms > AGE_INCREMENT_MAX_MS {
            cleaner.process_resumed_at = now.instant;
        }
        self.switch_to_compacted_snapshot(now);
        if self.raft.role() == Role::Leader {
            self.decide_cleanup_as_leader(now, &policy);
        } else {
            self.cleaner.clock_skew_warning = ClockSkewWarning::default();
        }
        let Some(committed) = self.raft.high_watermark() else {
            return;
        };
        let age_ms = age_limit_ms(&policy);
        if age_ms.is_some() && self.is_emptied_by_retention() {
            self.cleaner.data_removed_below_offset =
                self.consumer_high_watermark().unwrap_or_default();
        }
        let everywhere = self.cleanup_progress().map(|told| told.compacted_end);
        let ages = &mut self.cleaner.record_ages;
        if let Some(end) = everywhere {
            (ages.compaction_timeline).record_sample(
                end.min(committed),
                ages.total_uptime_ms,
                age_ms.unwrap_or(0),
            );
        }
        let retention_ms = age_ms.filter(|_| policy.cleanup == Cleanup::Delete);
        if let Some(age_ms) = retention_ms.or(compaction_lag_ms(&policy)) {
            ages.commit_timeline
                .record_sample(committed, ages.total_uptime_ms, age_ms);
        }
    }

    fn switch_to_compacted_snapshot(&mut self, now: Now) {
        let end = self.snapshot().map_or(Offset(0), |info| info.id.offset);
        let cleaner = &mut self.cleaner;
        let next = &mut cleaner.next_compacted_end;
        if let Some((end, _)) = next.take_if(|(_, at)| *at <= now.instant) {
            cleaner.compacted_end_offset = end;
        }
        if next.is_none() && end > cleaner.compacted_end_offset {
            *next = Some((end, now.instant.plus_ms(SNAPSHOT_SWITCH_DELAY_MS)));
        }
    }

    fn check_clock_skew(&self, now: Now) -> ClockSkewCheck {
        if self.raft.has_planted_bug(Mutant::ClockUnchecked) {
            ClockSkewCheck::Agreed(now.wall_ms)
        } else {
            (self.cleaner.clock)
                .cap_agreed_time(now, ClockSkewCheck::compare_with_voters(now, &self.raft))
        }
    }

    /// Returns the offset below which all voters currently serve only compacted records.
    fn current_quorum_compacted_end(&self) -> Offset {
        if self.raft.cleanup_reports().count() + 1 < self.raft.voters().len() {
            return Offset(0);
        }
        let reports = self.raft.cleanup_reports();
        let ends = reports.map(|(_, report)| report.compacted_end);
        ends.fold(self.reported_compacted_end(), Offset::min)
    }

    fn decide_cleanup_as_leader(&mut self, now: Now, policy: &CleanupPolicy) {
        let clock = self.check_clock_skew(now);
        let age_ms = age_limit_ms(policy);
        self.cleaner
            .clock_skew_warning
            .update(now.instant, age_ms.map(|_| clock));
        let compacted_end = match policy.cleanup {
            Cleanup::Compact => self.current_quorum_compacted_end(),
            Cleanup::Keep | Cleanup::Delete => self.cleaner.known_quorum_compacted_end(),
        };
        let ages = &self.cleaner.record_ages;
        let may_expire = policy.cleanup == Cleanup::Compact
            && !matches!(clock, ClockSkewCheck::Differs(_))
            && self.policy_if_committed().is_some()
            && self.is_caught_up(now);
        let old = age_ms.filter(|_| may_expire);
        let old = old.map(|age_ms| {
            ages.compaction_timeline
                .highest_offset_older_than(ages.total_uptime_ms, age_ms)
        });
        let tombstones_end = old.unwrap_or_default().min(compacted_end);
        let progress = CleanupProgress::new(self.earliest_offset(), compacted_end, tombstones_end);
        let has_news =
            policy.cleanup != Cleanup::Keep || progress.earliest.max(compacted_end) > Offset(0);
        self.cleaner.progress_decided_as_leader =
            (has_news && !self.uses_state_snapshots()).then_some((self.raft.epoch(), progress));
    }

    // ---- Planning the next snapshot ----

    /// Returns the cleanup policy, or `None` if it is not known to be committed.
    fn policy_if_committed(&self) -> Option<CleanupPolicy> {
        let policy = self
            .derived
            .cleanup_policies
            .policy_before_offset(self.raft.high_watermark()?);
        (policy == self.cleanup_policy()).then_some(policy)
    }

    /// Returns whether this replica is up to date enough to trust the latest policy in its own log.
    fn is_caught_up(&self, now: Now) -> bool {
        let awake_ms = now.instant.ms_since(self.cleaner.process_resumed_at);
        let is_recent =
            |ms: u64| ms <= CAUGHT_UP_LAG_MAX_MS && ms + POST_PAUSE_DRAIN_MS <= awake_ms;
        match self.raft.role() {
            _ if self.raft.has_planted_bug(Mutant::ReplacedPolicyUsed) => true,
            Role::Leader => self.raft.leads_for_sure(now.instant),
            Role::Follower => self.raft.behind_ms(now.instant).is_some_and(is_recent),
            _ => false,
        }
    }

    /// Returns a plan for the retention or compaction work that is due, if any.
    pub(super) fn plan_cleanup(&mut self, now: Now) -> Option<SnapshotPlan> {
        let policy = self.policy_if_committed()?;
        let committed = self.raft.high_watermark()?;
        if self.should_persist_record_ages(now, &policy) {
            let keep = CleanupPolicy::default();
            let plan = self.new_snapshot_plan(keep, committed, now.wall_ms);
            self.cleaner.stored_quorum_compacted_end =
                self.cleaner.record_ages.compaction_timeline.newest_offset();
            self.cleaner.is_retention_planned = false;
            return Some(plan.with_record_ages(self.cleaner.record_ages.clone()));
        }
        let decides =
            self.raft.role() == Role::Leader || self.raft.has_planted_bug(Mutant::FollowerExpires);
        let following = self.plan_retention_to_match_leader(now, policy, committed);
        let is_following = following.is_some();
        let plan = following.or_else(|| match policy.cleanup {
            Cleanup::Compact => self.plan_compaction(now, policy, committed),
            Cleanup::Delete if decides => (self.plan_retention(now, policy, committed))
                .or_else(|| self.plan_catch_up_compaction(now, policy, committed)),
            Cleanup::Keep | Cleanup::Delete => {
                self.plan_catch_up_compaction(now, policy, committed)
            }
        })?;
        self.cleaner.planned_policy_and_cancel_flag = Some((policy, plan.cancel_flag()));
        self.cleaner.is_retention_planned =
            policy.cleanup == Cleanup::Delete && decides && !is_following;
        Some(plan)
    }

    pub(super) fn new_snapshot_plan(
        &self,
        policy: CleanupPolicy,
        end: Offset,
        wall_ms: i64,
    ) -> SnapshotPlan {
        let newest = self.snapshot();
        let limits = self.snapshots.limits;
        let cluster_id = self.cluster_id();
        SnapshotPlan::new(
            &self.segment_index,
            newest,
            end,
            policy,
            cluster_id,
            limits,
            wall_ms,
        )
        .with_state_checkpoints(self.derived.replay.sparse_state_index())
    }

    /// Returns whether the record ages should be persisted now.
    ///
    /// They are stored periodically while records wait to expire, so that restarts do not stall
    /// retention. They are also stored once after compaction is turned off, because nothing else
    /// records how far all voters had compacted.
    fn should_persist_record_ages(&mut self, now: Now, policy: &CleanupPolicy) -> bool {
        let ages = &self.cleaner.record_ages;
        let waits = match policy.cleanup {
            Cleanup::Delete => ages.commit_timeline.newest_offset() > self.earliest_offset(),
            _ => self.has_tombstones_below_offset(ages.compaction_timeline.newest_offset()),
        };
        let awaited_lag_ms = compaction_lag_ms(policy)
            .filter(|_| self.data_end_offset() > self.first_offset_after_snapshot());
        // A successful write of the ages would wrongly clear the snapshot failure.
        let is_failing = self.is_disk_full() || self.snapshot_failures().reason.is_some();
        let is_unstored =
            ages.compaction_timeline.newest_offset() > self.cleaner.stored_quorum_compacted_end;
        if is_unstored && policy.cleanup != Cleanup::Compact && !is_failing {
            return true;
        }
        let awaited_ms = age_limit_ms(policy).filter(|_| waits).into_iter();
        let Some(age_ms) = awaited_ms
            .chain(awaited_lag_ms)
            .min()
            .filter(|_| !is_failing)
        else {
            self.cleaner.next_ages_persist_at = None;
            return false;
        };
        let store_at = &mut self.cleaner.next_ages_persist_at;
        let next = now.instant.plus_ms((age_ms / 16).clamp(2_000, 60_000));
        let is_due = store_at.is_some_and(|at| at <= now.instant);
        *store_at = Some(store_at.filter(|_| !is_due).unwrap_or(next).min(next));
        is_due
    }

    fn has_tombstones_below_offset(&self, end: Offset) -> bool {
        self.snapshot()
            .is_some_and(|info| info.first_tombstone_offset() < end)
    }

    /// Plans a compaction for a log whose policy is no longer `compact`. It goes only as far as all
    /// voters had compacted, or as a replica needs to replace its damaged snapshot.
    fn plan_catch_up_compaction(
        &self,
        now: Now,
        policy: CleanupPolicy,
        committed: Offset,
    ) -> Option<SnapshotPlan> {
        let (end, policy) = self.plan_due_snapshot(now, (committed, policy), false)?;
        Some(
            self.new_snapshot_plan(policy, end, now.wall_ms)
                .with_tombstone_removal_limit(Offset(0)),
        )
    }

    fn plan_compaction(
        &mut self,
        now: Now,
        policy: CleanupPolicy,
        committed: Offset,
    ) -> Option<SnapshotPlan> {
        let start = self.first_offset_after_snapshot();
        let is_current = self.is_caught_up(now);
        let told = self.cleanup_progress();
        let tombstones_end = told.map_or(Offset(0), |told| told.tombstones_end);
        let is_dirty = self.data_end_offset().min(committed) > start
            || self.may_serve_duplicate_keys()
            || self.has_tombstones_below_offset(tombstones_end);
        let since = self.cleaner.uncompacted_since.unwrap_or(now.instant);
        self.cleaner.uncompacted_since = is_dirty.then_some(since);
        let delay_ms = compaction_delay_ms(&policy, self.snapshot().map_or(0, |info| info.bytes));
        let is_late = is_current && is_dirty && now.instant.ms_since(since) >= delay_ms;
        if is_late && start == self.raft.log_end_offset() && !self.is_disk_full() {
            // A snapshot is identified by its end offset, so a new one needs a longer log. Only the
            // leader can append, and followers wait for its record.
            let _ = self.append_as_leader(now, &no_op_batch(now.wall_ms), 1);
        }
        // Compacting up to the leader's log start is safe under any policy.
        let end = if is_current {
            committed.min(self.compactable_end_offset(&policy))
        } else {
            committed.min(self.raft.leader_log_start())
        };
        let end = end.min(self.segment_index.flushed_end());
        let bytes = (self.segment_index.bytes_from(start))
            .saturating_sub(self.segment_index.bytes_from(end));
        let is_behind = is_current && start < self.cleaner.known_quorum_compacted_end();
        let is_due = is_late || is_behind || bytes >= self.snapshots.effective_interval_bytes();
        let order = self.plan_due_snapshot(now, (end, policy), is_due);
        let (end, policy) = order.filter(|(end, _)| *end > start)?;
        self.cleaner.uncompacted_since = None;
        let plan = self.new_snapshot_plan(policy, end, now.wall_ms);
        Some(if self.raft.has_planted_bug(Mutant::DeletionsExpireAlone) {
            plan
        } else {
            plan.with_tombstone_removal_limit(tombstones_end)
        })
    }

    /// Returns the offset up to which `min.compaction.lag.ms` allows compaction.
    ///
    /// The history gives way to appends when space is scarce. It also does not hold back what
    /// another replica needs, or what all voters have compacted.
    fn compactable_end_offset(&self, policy: &CleanupPolicy) -> Offset {
        let Some(lag_ms) = compaction_lag_ms(policy).filter(|_| !self.is_space_scarce()) else {
            return Offset(i64::MAX);
        };
        let ages = &self.cleaner.record_ages;
        (ages.commit_timeline)
            .highest_offset_older_than(ages.total_uptime_ms, lag_ms)
            .max(self.raft.requested_snapshot_end().unwrap_or_default())
            .max(self.cleaner.known_quorum_compacted_end())
    }

    fn plan_retention(
        &mut self,
        now: Now,
        mut policy: CleanupPolicy,
        committed: Offset,
    ) -> Option<SnapshotPlan> {
        let mut clock = self.check_clock_skew(now);
        if self.raft.has_planted_bug(Mutant::FollowerExpires) && self.raft.role() != Role::Leader {
            clock = ClockSkewCheck::Agreed(now.wall_ms);
        } else if !self.is_caught_up(now) || now.instant < self.cleaner.retention_paused_until {
            return None;
        }
        let ages = &self.cleaner.record_ages;
        let age_ms = age_limit_ms(&policy).filter(|_| !matches!(clock, ClockSkewCheck::Differs(_)));
        let old = age_ms.map(|age_ms| {
            ages.commit_timeline
                .highest_offset_older_than(ages.total_uptime_ms, age_ms)
        });
        let expired_end = old.unwrap_or_default().min(committed);
        if policy.retention_bytes >= 0 {
            // Consumer group records must not cause data to be deleted.
            let of_groups = self.group_record_bytes_from_offset(self.segment_index.log_start());
            policy.retention_bytes = policy.retention_bytes.saturating_add_unsigned(of_groups);
        }
        let is_large =
            u64::try_from(policy.retention_bytes).is_ok_and(|max| self.segment_index.bytes() > max);
        let pause_ms = if is_large {
            SIZE_RETENTION_INTERVAL_MS
        } else {
            AGE_RETENTION_INTERVAL_MS
        };
        let searched_at = self.cleaner.last_retention_scan_at;
        let has_searched = searched_at.is_some_and(|at| now.instant.ms_since(at) < pause_ms);
        if has_searched && expired_end <= self.first_offset_after_snapshot() {
            return None;
        }
        self.cleaner.last_retention_scan_at = Some(now.instant);
        let wall_ms = match clock {
            ClockSkewCheck::Agreed(wall_ms) => wall_ms,
            ClockSkewCheck::Differs(_) | ClockSkewCheck::Unknown => {
                policy.retention_ms = -1;
                now.wall_ms
            }
        };
        let plan = self.new_snapshot_plan(policy, committed, wall_ms);
        Some(plan.with_expired_end_offset(expired_end))
    }

    /// Plans the removal of exactly the records that the leader has removed. This continues even if
    /// the policy changes or this replica becomes the leader.
    fn plan_retention_to_match_leader(
        &self,
        now: Now,
        policy: CleanupPolicy,
        committed: Offset,
    ) -> Option<SnapshotPlan> {
        let leaders_start = self.raft.leader_log_start();
        let end = match self.cleanup_progress() {
            _ if self.raft.role() == Role::Leader => self.cleaner.leader_earliest_offset,
            _ if self.raft.has_planted_bug(Mutant::FollowerExpires) => {
                return None;
            }
            Some(told) => told.earliest,
            None if policy.cleanup != Cleanup::Delete => return None,
            // A log start from before the current policy may be the result of compaction, not
            // retention.
            None if self.is_caught_up(now)
                && leaders_start > self.derived.cleanup_policies.cleanup_mode_start_offset() =>
            {
                leaders_start
            }
            None => return None,
        };
        let end = end.min(committed).min(self.segment_index.flushed_end());
        let no_limits = CleanupPolicy {
            cleanup: Cleanup::Delete,
            retention_bytes: -1,
            retention_ms: -1,
            ..policy
        };
        let told = self
            .raft
            .following()
            .and_then(|leader| leader.leader_high_watermark);
        let high_watermark = committed.max(told.unwrap_or_default());
        let plan = || {
            self.new_snapshot_plan(no_limits, end, now.wall_ms)
                .with_high_watermark(high_watermark)
        };
        (end > self.first_offset_after_snapshot()).then(|| plan().with_expired_end_offset(end))
    }
}

#[cfg(test)]
mod tests;
