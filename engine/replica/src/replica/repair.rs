//! Damaged records: found by whoever reads them, or by a scrub of the whole log in the
//! background, and taken from another voter while this replica goes on. `snapshot_repair.rs`
//! does the same for snapshots.

use super::{PendingRead, ReadId, Replica, end_of_batches};
use crate::now::Now;
use crate::work::Work;
use bytes::Bytes;
use quorate_raft::{Endpoint, ErrorCode, Instant, Offset, OffsetRange};
use quorate_storage::{ReadPlan, Reader, Repaired, SegmentRepair, StorageError};
use std::collections::BTreeMap;

/// The log is scrubbed in pieces of this size, with a pause after each.
pub(super) const SCRUB_BYTES: usize = 1024 * 1024;
pub(super) const SCRUB_PAUSE_MS: u64 = 250;

/// After a scrub of the whole log comes a longer one.
pub(super) const SCRUB_AGAIN_MS: u64 = 24 * 3600 * 1000;

/// Before a repair is tried again for which nobody had the records: twice as long each time, up to
/// the longest.
const RETRY_MS: u64 = 500;
const RETRY_MAX_MS: u64 = 10_000;

/// So many tries may meet nothing but an election.
const TRIES_UNTOLD: u32 = 4;

/// The tries of a repair.
#[derive(Debug, Default)]
pub(super) struct Tries {
    /// Tries for which nobody who responded had the records.
    failed: u32,
    pub(super) next_at: Instant,
}

impl Tries {
    /// A try begins.
    pub(super) fn begin(&mut self, now: Instant) {
        let pause_ms = RETRY_MS << self.failed.min(10);
        self.next_at = now.plus_ms(pause_ms.min(RETRY_MAX_MS));
    }

    /// Counts a try in vain. Whether it is the one after which the operator is told.
    pub(super) fn fail(&mut self) -> bool {
        self.failed = self.failed.saturating_add(1);
        self.failed == TRIES_UNTOLD + 1
    }

    pub(super) fn are_many(&self) -> bool {
        self.failed > TRIES_UNTOLD
    }
}

/// What is known of damaged records, and of the scrub.
#[derive(Debug, Default)]
pub(super) struct Damage {
    /// The damaged records of each segment, by its base offset.
    known: BTreeMap<Offset, OffsetRange>,
    is_repairing: bool,
    tries: Tries,
    /// The next offset to scrub.
    scrub_next: Offset,
    /// The end of the log when this pass began. Newer records wait for the next pass.
    scrub_end: Option<Offset>,
    scrub_at: Instant,
    is_scrubbing: bool,
}

/// How the repair of damaged records goes on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RepairState {
    /// Nothing is damaged.
    Sound,
    /// They are being taken from another voter, or soon will be.
    Repairing,
    /// No other voter that responds has them.
    Lacking,
}

impl Replica {
    /// How the repair of damaged records goes on.
    #[must_use]
    pub fn repair_state(&self) -> RepairState {
        let snapshot = self.snapshot_repair_state();
        if self.damage.known.is_empty() || snapshot == RepairState::Lacking {
            return snapshot;
        }
        match self.damage.tries.are_many() {
            false => RepairState::Repairing,
            true => RepairState::Lacking,
        }
    }

    /// A read of committed records for a voter that repairs its log. `None`: the log does not have
    /// them.
    #[must_use]
    pub fn plan_repair_read(&self, from: Offset, bytes_max: usize) -> Option<ReadPlan> {
        let committed = self.raft.high_watermark()?;
        let is_here = self.may_read_disk();
        is_here.then(|| self.index.plan(from, bytes_max, committed))?
    }

    /// Starts a read of the segments for a voter that repairs its log. `ConsumerRead`
    /// follows.
    pub(crate) fn read_for_repair(
        &mut self,
        from: Offset,
        bytes_max: usize,
    ) -> Result<ReadId, ErrorCode> {
        let bytes_max = bytes_max.min(SCRUB_BYTES);
        let plan = self.index.plan(from, bytes_max, self.index.flushed_end());
        let plan = plan.filter(|_| self.may_read_disk() && self.reads.has_room_for_consumer());
        let plan = plan.ok_or(ErrorCode::OFFSET_NOT_AVAILABLE)?;
        Ok(self.start_read(plan, PendingRead::Consumer))
    }

    pub(super) fn damage_deadline(&self) -> Option<Instant> {
        // Once the log is cut, the next turn comes by itself.
        if !self.may_read_disk() {
            return None;
        }
        let damage = &self.damage;
        let repair = !damage.known.is_empty() && !damage.is_repairing;
        let scrub = (!damage.is_scrubbing).then_some(damage.scrub_at);
        let repair = repair.then_some(damage.tries.next_at);
        Instant::earliest([repair, scrub, self.snapshot_check_deadline()])
    }

    /// Records could not be read.
    pub(super) fn note_damage(&mut self, now: Now, range: OffsetRange) {
        let base = self.index.segment_of(range.first).unwrap_or(range.first);
        if self.damage.known.insert(base, range).is_none() {
            self.damage.tries.next_at = now.instant;
        }
    }

    /// Looks for damage, and has it repaired.
    pub(super) fn care_for_damage(&mut self, now: Now) {
        if !self.may_read_disk() {
            return;
        }
        self.care_for_snapshot_damage(now);
        let start = self.index.log_start();
        if self
            .damage
            .known
            .first_key_value()
            .is_some_and(|(base, _)| *base < start)
        {
            // A snapshot has the rest.
            self.damage.known.retain(|base, _| *base >= start);
            self.tell_core_of_repair(now);
        }
        self.scrub(now);
        let is_due = !self.damage.is_repairing && self.damage.tries.next_at <= now.instant;
        let Some((&base, &range)) = self.damage.known.first_key_value().filter(|_| is_due) else {
            return;
        };
        self.damage.tries.begin(now.instant);
        // Not the high watermark: a new leader may need this repair to get one.
        let committed = self.raft.known_committed();
        let in_part = || self.index.repair_in_place(range.first, committed);
        if let Some(repair) = self.index.repair(base, committed).or_else(in_part) {
            let own = self.raft.node_id();
            let others = self.raft.voters().voters().iter();
            let others = others.filter(|voter| voter.key.id != own);
            let others: Vec<Endpoint> = others
                .filter_map(|voter| self.raft.address_of(voter.key.id).cloned())
                .collect();
            self.damage.is_repairing = true;
            self.emit(Work::Repair(repair, others));
        }
    }

    /// Reads the next piece of the log, only to see that it can be read.
    fn scrub(&mut self, now: Now) {
        let damage = &mut self.damage;
        if damage.is_scrubbing || damage.scrub_at > now.instant {
            return;
        }
        damage.scrub_at = now.instant.plus_ms(SCRUB_PAUSE_MS);
        damage.scrub_next = damage.scrub_next.max(self.index.log_start());
        let end = self.index.flushed_end();
        let is_in_pass = damage.scrub_next < *damage.scrub_end.get_or_insert(end);
        let plan = self.index.plan(damage.scrub_next, SCRUB_BYTES, end);
        match plan.filter(|_| is_in_pass) {
            Some(plan) => {
                damage.is_scrubbing = true;
                self.start_read(plan.by(Reader::Scrub), PendingRead::Scrub);
            }
            None => {
                (damage.scrub_next, damage.scrub_end) = (Offset(0), None);
                damage.scrub_at = now.instant.plus_ms(SCRUB_AGAIN_MS);
            }
        }
    }

    /// A piece of the log was read, or not.
    pub(super) fn on_scrubbed(&mut self, records: Option<&Bytes>, damaged: Option<OffsetRange>) {
        assert!(
            self.damage.is_scrubbing,
            "a scrub has ended that never began"
        );
        self.damage.is_scrubbing = false;
        let end = records.and_then(|bytes| end_of_batches(bytes));
        let next = end.or(damaged.map(|range| range.end));
        self.damage.scrub_next = next.unwrap_or(self.damage.scrub_next);
    }

    /// A repair is over.
    pub fn on_repaired(
        &mut self,
        now: Now,
        repair: &SegmentRepair,
        result: Result<Repaired, StorageError>,
    ) {
        assert!(
            self.damage.is_repairing,
            "a repair has ended that never began"
        );
        self.damage.is_repairing = false;
        match result {
            Ok(Repaired::Whole { batches }) => {
                tracing::info!(
                    segment = %repair.base(),
                    batches,
                    "repaired the log: its damaged records came from another voter"
                );
                self.damage.known.remove(&repair.base());
                self.damage.tries = Tries::default();
                self.tell_core_of_repair(now);
            }
            Ok(Repaired::Lacking(offset)) => {
                if self.damage.tries.fail() {
                    tracing::error!(
                        %offset,
                        "no other voter that responds has the damaged record at this offset. The \
                         node tries again every 10 seconds. Start the other voters"
                    );
                }
                // They may have shortened their logs.
                self.raft.look_for_snapshot();
            }
            Err(error) => {
                tracing::error!(%error, "cannot repair the log. The node tries again");
            }
        }
    }

    pub(super) fn tell_core_of_repair(&mut self, now: Now) {
        let in_log = self.damage.known.values().next().copied();
        let rest = self.records_of_damaged_snapshot().or(in_log);
        self.raft
            .on_log_repaired(now.instant, rest, &mut self.outputs);
        self.carry_out(now);
    }
}
