//! Detects damaged log records and repairs them from other voters while the replica keeps running.
//!
//! Any read can discover damage. Because old records may never be read, a background scrub also
//! reads the whole log slowly, with a day between passes. After a restart, the scrub first
//! completes the pass that was interrupted. Damaged ranges are reported to the Raft core and
//! repaired one segment at a time, with exponential backoff if no voter can supply the records.
//! Damage in records that are truncated is forgotten, because no other voter has a copy of them.
//! `snapshot_repair.rs` does the same for snapshots.

use super::{PendingRead, ReadId, Replica, batches_end_offset};
use crate::now::Now;
use crate::work::Work;
use crate::work::snapshot_tasks::FileOperation;
use bytes::Bytes;
use quorate_raft::{Endpoint, ErrorCode, Instant, Offset, OffsetRange};
use quorate_storage::{
    ReadPlan, ReadRequester, Repaired, ScrubPosition, SegmentRepair, StorageError,
};
use std::collections::BTreeMap;

/// Bytes read in each step of the background scrub.
pub(super) const SCRUB_CHUNK_BYTES: usize = 1024 * 1024;
pub(super) const SCRUB_PAUSE_MS: u64 = 250;

/// Pause between two complete scrubs of the log.
pub(super) const SCRUB_INTERVAL_MS: u64 = 24 * 3600 * 1000;

/// The number of scrub steps after which the position is stored.
const STEPS_PER_STORED_POSITION: u32 = 8;

/// Initial backoff after a failed repair. It doubles each time, up to `RETRY_BACKOFF_MAX_MS`.
const RETRY_BACKOFF_INITIAL_MS: u64 = 500;
const RETRY_BACKOFF_MAX_MS: u64 = 10_000;

/// Number of failed repair attempts that are not reported, because an election could explain them.
const FAILURES_BEFORE_REPORTING: u32 = 4;

/// The retry and backoff state of a repair.
#[derive(Debug, Default)]
pub(super) struct RepairAttempts {
    /// The number of attempts in which no reachable voter had the records.
    failure_count: u32,
    pub(super) next_attempt_at: Instant,
}

impl RepairAttempts {
    /// Records the start of an attempt and schedules the next one.
    pub(super) fn begin_attempt(&mut self, now: Instant) {
        let pause_ms = RETRY_BACKOFF_INITIAL_MS << self.failure_count.min(10);
        self.next_attempt_at = now.plus_ms(pause_ms.min(RETRY_BACKOFF_MAX_MS));
    }

    /// Counts a failed attempt. Returns `true` once, when the failure should be logged.
    pub(super) fn record_failure(&mut self) -> bool {
        self.failure_count = self.failure_count.saturating_add(1);
        self.failure_count == FAILURES_BEFORE_REPORTING + 1
    }

    pub(super) fn has_failed_repeatedly(&self) -> bool {
        self.failure_count > FAILURES_BEFORE_REPORTING
    }
}

/// The known damage in the log, and the progress of repair and scrubbing.
#[derive(Debug, Default)]
pub(super) struct LogDamage {
    /// The damaged offset range in each segment, by the segment's base offset.
    damaged_ranges: BTreeMap<Offset, OffsetRange>,
    /// Whether a truncation has removed damage that the Raft core still knows of.
    has_unreported_truncation: bool,
    is_repairing: bool,
    repair_attempts: RepairAttempts,
    /// The next offset to scrub.
    next_scrub_offset: Offset,
    /// The end of the log when this pass began. Newer records wait for the next pass.
    scrub_end_offset: Option<Offset>,
    next_scrub_at: Instant,
    is_scrubbing: bool,
    /// Whether this pass began before the node's start, so that a whole pass must follow at once.
    is_resumed_pass: bool,
    /// The steps in the log and the snapshot since the position was last stored.
    unstored_scrub_steps: u32,
    stored_scrub_position: ScrubPosition,
}

/// The status of the repair of damaged records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RepairState {
    /// No damage is known.
    Sound,
    /// Damaged records are being fetched from another voter, or will be soon.
    Repairing,
    /// No reachable voter has a copy of the damaged records.
    Lacking,
}

impl Replica {
    /// Returns the combined repair status of the log and its snapshot.
    #[must_use]
    pub fn repair_state(&self) -> RepairState {
        let snapshot = self.snapshot_repair_state();
        if self.log_damage.damaged_ranges.is_empty() || snapshot == RepairState::Lacking {
            return snapshot;
        }
        if self.log_damage.repair_attempts.has_failed_repeatedly() {
            RepairState::Lacking
        } else {
            RepairState::Repairing
        }
    }

    /// Plans a read of committed records for a voter that is repairing its log. Returns `None` if
    /// they are not available.
    #[must_use]
    pub fn plan_repair_read(&self, from: Offset, bytes_max: usize) -> Option<ReadPlan> {
        let committed = self.raft.high_watermark()?;
        let is_here = self.may_read_segment_files();
        is_here.then(|| self.segment_index.plan(from, bytes_max, committed))?
    }

    /// Starts a segment read for a voter that is repairing its log. The result is emitted as a
    /// `ConsumerRead`.
    pub(crate) fn read_for_repair(
        &mut self,
        from: Offset,
        bytes_max: usize,
    ) -> Result<ReadId, ErrorCode> {
        let bytes_max = bytes_max.min(SCRUB_CHUNK_BYTES);
        let plan = self
            .segment_index
            .plan(from, bytes_max, self.segment_index.flushed_end());
        let plan = plan
            .filter(|_| self.may_read_segment_files() && self.disk_reads.has_free_consumer_slot());
        let plan = plan.ok_or(ErrorCode::OFFSET_NOT_AVAILABLE)?;
        Ok(self.start_disk_read(plan, PendingRead::Consumer))
    }

    pub(super) fn scrub_or_repair_deadline(&self) -> Option<Instant> {
        // No timer is needed, because the end of the truncation wakes the loop.
        if !self.may_read_segment_files() {
            return None;
        }
        let damage = &self.log_damage;
        let repair = !damage.damaged_ranges.is_empty() && !damage.is_repairing;
        let scrub = (!damage.is_scrubbing).then_some(damage.next_scrub_at);
        let repair = repair.then_some(damage.repair_attempts.next_attempt_at);
        Instant::earliest([repair, scrub, self.snapshot_scrub_deadline()])
    }

    /// Records that `range` is unreadable and schedules its repair.
    pub(super) fn record_damaged_range(&mut self, now: Now, range: OffsetRange) {
        let base = self
            .segment_index
            .segment_of(range.first)
            .unwrap_or(range.first);
        if self.log_damage.damaged_ranges.insert(base, range).is_none() {
            self.log_damage.repair_attempts.next_attempt_at = now.instant;
        }
    }

    /// Forgets the damage in the records from offset `end` on, which the log no longer has.
    pub(super) fn forget_damage_from(&mut self, now: Now, end: Offset) {
        let keep = |range: &mut OffsetRange| {
            range.end = range.end.min(end);
            range.first < end
        };
        self.damaged_records.take_if(|range| !keep(range));
        let damage = &mut self.log_damage;
        let mut ranges = damage.damaged_ranges.iter();
        let Some((&base, _)) = ranges.find(|(_, range)| range.end > end) else {
            return;
        };
        damage.damaged_ranges.retain(|_, range| keep(range));
        damage.repair_attempts = RepairAttempts::default();
        damage.has_unreported_truncation = true;
        // Only one range is known for each segment, so its remaining records may be damaged too.
        damage.next_scrub_offset = damage.next_scrub_offset.min(base);
        damage.next_scrub_at = damage.next_scrub_at.min(now.instant);
    }

    /// Advances the background scrub, and starts a repair if one is due.
    pub(super) fn scrub_and_repair(&mut self, now: Now) {
        if std::mem::take(&mut self.log_damage.has_unreported_truncation) {
            self.report_repair_state(now);
        }
        if !self.may_read_segment_files() {
            return;
        }
        self.scrub_and_repair_snapshot(now);
        let start = self.segment_index.log_start();
        if self
            .log_damage
            .damaged_ranges
            .first_key_value()
            .is_some_and(|(base, _)| *base < start)
        {
            // Trimmed segments are covered by a snapshot and need no repair.
            self.log_damage
                .damaged_ranges
                .retain(|base, _| *base >= start);
            self.report_repair_state(now);
        }
        self.scrub(now);
        self.store_scrub_position_if_due();
        let is_due = !self.log_damage.is_repairing
            && self.log_damage.repair_attempts.next_attempt_at <= now.instant;
        let Some((&base, &range)) = self
            .log_damage
            .damaged_ranges
            .first_key_value()
            .filter(|_| is_due)
        else {
            return;
        };
        self.log_damage.repair_attempts.begin_attempt(now.instant);
        // Not the high watermark: a new leader may need this repair to get one.
        let committed = self.raft.known_committed_offset();
        let in_part = || {
            self.segment_index
                .plan_in_place_repair(range.first, committed)
        };
        if let Some(repair) = self.segment_index.repair(base, committed).or_else(in_part) {
            let own = self.raft.node_id();
            let others = self.raft.voters().voters().iter();
            let others = others.filter(|voter| voter.key.id != own);
            let others: Vec<Endpoint> = others
                .filter_map(|voter| self.raft.voter_address(voter.key.id).cloned())
                .collect();
            self.log_damage.is_repairing = true;
            self.emit_work(Work::Repair(repair, others));
        }
    }

    /// Reads the next chunk of the log to verify its integrity, if that is due.
    fn scrub(&mut self, now: Now) {
        let damage = &mut self.log_damage;
        if damage.is_scrubbing || damage.next_scrub_at > now.instant {
            return;
        }
        damage.next_scrub_at = now.instant.plus_ms(SCRUB_PAUSE_MS);
        damage.next_scrub_offset = damage.next_scrub_offset.max(self.segment_index.log_start());
        let end = self.segment_index.flushed_end();
        let is_in_pass = damage.next_scrub_offset < *damage.scrub_end_offset.get_or_insert(end);
        let plan = self
            .segment_index
            .plan(damage.next_scrub_offset, SCRUB_CHUNK_BYTES, end);
        match plan.filter(|_| is_in_pass) {
            Some(plan) => {
                damage.is_scrubbing = true;
                damage.unstored_scrub_steps += 1;
                self.start_disk_read(
                    plan.with_requester(ReadRequester::Scrub),
                    PendingRead::Scrub,
                );
            }
            None => {
                (damage.next_scrub_offset, damage.scrub_end_offset) = (Offset(0), None);
                if !std::mem::take(&mut damage.is_resumed_pass) {
                    damage.next_scrub_at = now.instant.plus_ms(SCRUB_INTERVAL_MS);
                }
            }
        }
    }

    /// Continues the scrub at the position that an earlier run of the node has stored.
    pub(super) fn resume_scrub(&mut self, now: Now, position: ScrubPosition) {
        self.log_damage.stored_scrub_position = position;
        self.log_damage.next_scrub_offset = position.log_offset;
        self.log_damage.is_resumed_pass = position.log_offset > Offset(0);
        self.resume_snapshot_scrub(now, position);
    }

    pub(super) fn count_scrub_step(&mut self) {
        self.log_damage.unstored_scrub_steps += 1;
    }

    /// Stores the position after every few steps, and when the scrub of the log has ended a pass
    /// in which it has stored one.
    fn store_scrub_position_if_due(&mut self) {
        let (snapshot_end_offset, snapshot_position) = self.snapshot_scrub.position();
        let damage = &mut self.log_damage;
        let position = ScrubPosition {
            log_offset: damage.next_scrub_offset,
            snapshot_end_offset,
            snapshot_position,
        };
        let has_ended_pass = position.log_offset < damage.stored_scrub_position.log_offset;
        if damage.unstored_scrub_steps >= STEPS_PER_STORED_POSITION || has_ended_pass {
            damage.unstored_scrub_steps = 0;
            let stored = std::mem::replace(&mut damage.stored_scrub_position, position);
            let is_at_start =
                |at: ScrubPosition| at.log_offset == Offset(0) && at.snapshot_position == 0;
            if !is_at_start(stored) || !is_at_start(position) {
                let dir = self.log_dir().to_owned();
                self.start_file_task(FileOperation::SaveScrubPosition(dir, position));
            }
        }
    }

    /// Moves the scrub position past the records that were verified or found damaged.
    pub(super) fn on_scrubbed(&mut self, records: Option<&Bytes>, damaged: Option<OffsetRange>) {
        assert!(
            self.log_damage.is_scrubbing,
            "a scrub has ended that never began"
        );
        self.log_damage.is_scrubbing = false;
        let end = records.and_then(|bytes| batches_end_offset(bytes));
        let next = end.or(damaged.map(|range| range.end));
        self.log_damage.next_scrub_offset = next.unwrap_or(self.log_damage.next_scrub_offset);
    }

    /// Handles the result of a segment repair.
    pub fn on_repaired(
        &mut self,
        now: Now,
        repair: &SegmentRepair,
        result: Result<Repaired, StorageError>,
    ) {
        assert!(
            self.log_damage.is_repairing,
            "a repair has ended that never began"
        );
        self.log_damage.is_repairing = false;
        match result {
            Ok(Repaired::Whole { batches }) => {
                tracing::info!(
                    segment = %repair.base(),
                    batches,
                    "repaired the log: its damaged records came from another voter"
                );
                self.log_damage.damaged_ranges.remove(&repair.base());
                self.log_damage.repair_attempts = RepairAttempts::default();
                self.report_repair_state(now);
            }
            // The records were truncated during the repair.
            _ if !self.log_damage.damaged_ranges.contains_key(&repair.base()) => {}
            Ok(Repaired::Lacking(offset)) => {
                if self.log_damage.repair_attempts.record_failure() {
                    tracing::error!(
                        %offset,
                        "no reachable voter has a copy of the damaged record at this offset. The \
                         node tries again every 10 seconds. Start the other voters"
                    );
                }
                // The other voters may have trimmed these records, so only a snapshot can help.
                self.raft.look_for_snapshot();
            }
            Err(error) => {
                tracing::error!(%error, "cannot repair the log. The node tries again");
            }
        }
    }

    pub(super) fn report_repair_state(&mut self, now: Now) {
        let in_log = self.log_damage.damaged_ranges.values().next().copied();
        let rest = self.damaged_snapshot_offset_range().or(in_log);
        self.raft
            .on_log_repaired(now.instant, rest, &mut self.raft_outputs);
        self.process_raft_outputs(now);
    }
}
