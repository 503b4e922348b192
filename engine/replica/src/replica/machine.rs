//! A replica serves a state machine: it appends its records, lends it committed batches,
//! and makes snapshots of its state. The package `quorate-state` decides when.

use super::reads::PendingRead;
use super::{CommittedRead, ProduceError, ReadId, Replica};
use crate::now::Now;
use crate::work::Work;
use crate::work::batch_check::Admits;
use bytes::Bytes;
use quorate_format::{Cleanup, CleanupPolicy, LoggedMachine};
use quorate_raft::{ErrorCode, NodeId, Offset};
use quorate_storage::{ReadError, SnapshotPlan, SnapshotRead, StateSave, StorageError};
use std::sync::Arc;

/// The state machine of a node, as its operator sees it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[doc(hidden)]
pub struct MachineReport {
    pub name: &'static str,
    pub version: u16,
    pub lowest_version: u16,
    pub applied: Offset,
    /// The state has applied all that was committed at the node's start.
    pub has_caught_up: bool,
    /// The last offset at which a majority of the voters had the hash of this node.
    pub checked: Offset,
    /// The last offset at which hashes differed, while the alarm lasts.
    pub differs_at: Option<Offset>,
}

#[derive(Default)]
pub(crate) struct Machine {
    /// `None`: the node has no state machine.
    pub(crate) admits: Option<Admits>,
    report: Option<MachineReport>,
    /// The state and backups still need the log from here on.
    pub(super) needed_from: Option<Offset>,
    /// The newest view of the state that waits for its snapshot.
    save: Option<Arc<StateSave>>,
    pub(super) reads: Vec<(ReadId, Result<Bytes, ErrorCode>)>,
}

#[doc(hidden)]
impl Replica {
    /// The node has a state machine. Producers may append only the records that it `admits`.
    pub fn attach_machine(&mut self, admits: Admits) {
        self.machine.admits = Some(admits);
    }

    /// The state machine that the log names, committed or not.
    #[must_use]
    pub fn logged_machine(&self) -> Option<&LoggedMachine> {
        self.derived.replay.state().machine.as_ref()
    }

    #[must_use]
    pub fn machine_report(&self) -> Option<MachineReport> {
        self.machine.report
    }

    /// Takes the news of the state machine, which needs the log from `needed_from` on.
    pub fn know_machine(&mut self, report: MachineReport, needed_from: Offset) {
        (self.machine.report, self.machine.needed_from) = (Some(report), Some(needed_from));
    }

    /// Appends a control batch of one record, if this replica takes appends.
    pub fn append_for_machine(&mut self, now: Now, batch: &[u8]) -> bool {
        let is_appended = !self.space.is_log_full && self.append_as_leader(now, batch, 1).is_ok();
        self.obey_condition_settings();
        is_appended
    }

    /// Hands the leadership to a voter whose state keeps up.
    pub fn hand_over_for_state(&mut self, now: Now, successor: NodeId) {
        let (raft, outputs) = (&mut self.raft, &mut self.outputs);
        raft.hand_over_for_state(now.instant, successor, outputs);
        self.is_routine = false;
        self.carry_out(now);
    }

    /// Appends a checked proposal of `count` records.
    ///
    /// # Errors
    /// If this replica takes no appends, or has no room.
    pub fn append_proposal(
        &mut self,
        now: Now,
        batch: &[u8],
        count: u32,
    ) -> Result<(), ProduceError> {
        self.check_room(batch)?;
        self.append_as_leader(now, batch, count)
            .map_err(ProduceError::NotLeader)?;
        self.catch_up.on_append(now.instant, batch.len());
        Ok(())
    }

    /// The batches of the log from `from` to `below`, which must be committed. The result of a
    /// pending read comes from [`Self::next_lent`].
    pub fn lend_log(&mut self, from: Offset, bytes_max: usize, below: Offset) -> CommittedRead {
        if let Some(batches) = self.tail.lend(from, bytes_max, below) {
            return CommittedRead::Records(batches);
        }
        if from < self.next_log_start().max(self.raft.log_start_offset()) {
            return CommittedRead::OutOfRange;
        }
        match self
            .index
            .plan(from, bytes_max, below)
            .filter(|_| self.may_read_disk())
        {
            Some(plan) => CommittedRead::Pending(self.start_read(plan, PendingRead::Lent)),
            None => CommittedRead::Busy,
        }
    }

    /// The same for the bytes after the header of the snapshot that ends at `end`.
    pub fn lend_snapshot(
        &mut self,
        now: Now,
        end: Offset,
        position: u64,
        bytes_max: usize,
    ) -> CommittedRead {
        let mut stored = self.snapshots.stored().iter();
        let Some(info) =
            stored.find(|info| info.id.offset == end && position < info.record_bytes())
        else {
            return CommittedRead::OutOfRange;
        };
        self.loading.keep(now, info.id);
        let read = SnapshotRead::part_of_records(self.index.dir(), info, position, bytes_max);
        let id = self.note_read(PendingRead::LentSnapshot);
        self.emit(Work::ReadSnapshot(id, read));
        CommittedRead::Pending(id)
    }

    pub fn next_lent(&mut self) -> Option<(ReadId, Result<Bytes, ErrorCode>)> {
        self.machine.reads.pop()
    }

    /// The state could not read a snapshot. Damage is repaired.
    pub fn on_state_unreadable(&mut self, error: StorageError) {
        self.is_routine = false;
        self.on_snapshot_unreadable(ReadError::Storage(error));
    }

    /// The bytes of the log from `offset` on.
    #[must_use]
    pub fn bytes_after(&self, offset: Offset) -> u64 {
        match offset < self.index.flushed_end() {
            true => self.index.bytes_from(offset),
            false => 0,
        }
    }

    /// The bytes of new log after which a snapshot is due.
    #[must_use]
    pub fn snapshot_interval(&self) -> u64 {
        self.snapshots.interval()
    }

    /// Whether a repair, a failure or a lack of space asks for a snapshot of the state now.
    #[must_use]
    pub fn needs_saved_state(&self) -> bool {
        let has_need = self.is_snapshot_damaged()
            || self.raft.wanted_snapshot().is_some()
            || self.snapshot_failures().reason.is_some()
            || self.is_space_scarce()
                && self.derived.replay.state().data_end > self.snapshot_start();
        has_need && self.saves_state() && self.machine.save.is_none() && !self.snapshots.is_making()
    }

    /// Has a view of the state hashed, and written as a snapshot. It replaces one that still waits.
    pub fn save_state(&mut self, now: Now, save: Arc<StateSave>) {
        self.machine.save = Some(save);
        self.snapshots.check_soon(now);
        self.is_routine = false;
    }
}

impl Replica {
    /// Whether only a snapshot with the state may replace records. The policy has no say then.
    pub(super) fn saves_state(&self) -> bool {
        match self.logged_machine() {
            Some(machine) => !machine.is_compacted,
            None => self.machine.admits.is_some(),
        }
    }

    /// The snapshot of the view that waits. It gets its name only when the log is flushed that far.
    pub(super) fn plan_state(&mut self, now: Now) -> Option<SnapshotPlan> {
        let save = self
            .machine
            .save
            .take_if(|save| save.state.end <= self.index.flushed_end())?;
        let cleanup = match self.saves_state() && save.state.end > self.snapshot_start() {
            true => Cleanup::Delete,
            false => Cleanup::Keep,
        };
        let policy = CleanupPolicy {
            cleanup,
            ..CleanupPolicy::default()
        };
        Some(
            self.new_plan(policy, save.state.end, now.wall_ms)
                .saving(save),
        )
    }
}
