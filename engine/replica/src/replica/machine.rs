//! The replica's interface for an embedded state machine: appending proposals, reading committed
//! batches and saving snapshots. The `quorate-state` crate drives it.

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

/// The status of a node's state machine, for monitoring.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[doc(hidden)]
pub struct MachineReport {
    pub name: &'static str,
    pub version: u16,
    pub lowest_version: u16,
    pub applied: Offset,
    /// Whether the state machine has applied everything that was committed when the node started.
    pub has_caught_up: bool,
    /// The last offset at which this node's state hash matched a majority of the voters.
    pub checked: Offset,
    /// The last offset at which state hashes differed, if the divergence alarm is active.
    pub differs_at: Option<Offset>,
}

#[derive(Default)]
pub(crate) struct Machine {
    /// The state machine's filter for produced records, or `None` if there is no state machine.
    pub(crate) record_filter: Option<Admits>,
    report: Option<MachineReport>,
    /// The lowest log offset that the state machine or a backup still needs.
    pub(super) needed_from: Option<Offset>,
    /// The latest captured state that is waiting to be written as a snapshot.
    pending_save: Option<Arc<StateSave>>,
    pub(super) reads: Vec<(ReadId, Result<Bytes, ErrorCode>)>,
}

#[doc(hidden)]
impl Replica {
    /// Registers a state machine. From then on, producers may append only records that `admits`
    /// accepts.
    pub fn attach_machine(&mut self, admits: Admits) {
        self.machine.record_filter = Some(admits);
    }

    /// Returns the latest state machine descriptor in the log, whether committed or not.
    #[must_use]
    pub fn logged_machine(&self) -> Option<&LoggedMachine> {
        self.derived.replay.state().machine.as_ref()
    }

    #[must_use]
    pub fn machine_report(&self) -> Option<MachineReport> {
        self.machine.report
    }

    /// Records the state machine's status and the lowest log offset that it still needs.
    pub fn know_machine(&mut self, report: MachineReport, needed_from: Offset) {
        (self.machine.report, self.machine.needed_from) = (Some(report), Some(needed_from));
    }

    /// Appends a single-record control batch. Returns `false` if this replica cannot append.
    pub fn append_for_machine(&mut self, now: Now, batch: &[u8]) -> bool {
        let is_appended = !self.space.is_log_full && self.append_as_leader(now, batch, 1).is_ok();
        self.apply_condition_settings();
        is_appended
    }

    /// Transfers leadership to `successor` because the local state machine cannot keep up.
    pub fn hand_over_for_state(&mut self, now: Now, successor: NodeId) {
        let raft = &mut self.raft;
        let outputs = &mut self.outputs;
        raft.hand_over_for_state(now.instant, successor, outputs);
        self.is_replication_only = false;
        self.process_outputs(now);
    }

    /// Appends a validated proposal of `count` records.
    ///
    /// # Errors
    /// Fails if this replica does not accept appends, or if disk space or the quota is exhausted.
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

    /// Reads the batches from `from` up to `below`, which must be committed. [`Self::next_lent`]
    /// returns the result of a pending read.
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

    /// Starts reading raw bytes from the snapshot that ends at offset `end`. `position` is relative
    /// to the end of its header.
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
        self.loading.pin_for_backup(now, info.id);
        let read = SnapshotRead::part_of_records(self.index.dir(), info, position, bytes_max);
        let id = self.note_read(PendingRead::LentSnapshot);
        self.emit(Work::ReadSnapshot(id, read));
        CommittedRead::Pending(id)
    }

    pub fn next_lent(&mut self) -> Option<(ReadId, Result<Bytes, ErrorCode>)> {
        self.machine.reads.pop()
    }

    /// Reports that the state machine could not read a snapshot, which triggers a check and repair.
    pub fn on_state_unreadable(&mut self, error: StorageError) {
        self.is_replication_only = false;
        self.on_snapshot_unreadable(ReadError::Storage(error));
    }

    /// Returns the size of the flushed log from `offset` on, in bytes.
    #[must_use]
    pub fn bytes_after(&self, offset: Offset) -> u64 {
        if offset < self.index.flushed_end() {
            self.index.bytes_from(offset)
        } else {
            0
        }
    }

    /// Returns how many bytes the log must grow before the next snapshot is due.
    #[must_use]
    pub fn snapshot_interval(&self) -> u64 {
        self.snapshots.interval()
    }

    /// Returns whether a state snapshot is needed now, for a repair, a retry or to free disk space.
    #[must_use]
    pub fn needs_saved_state(&self) -> bool {
        let has_need = self.is_snapshot_damaged()
            || self.raft.wanted_snapshot().is_some()
            || self.snapshot_failures().reason.is_some()
            || self.is_space_scarce()
                && self.derived.replay.state().data_end > self.snapshot_start();
        has_need
            && self.saves_state()
            && self.machine.pending_save.is_none()
            && !self.snapshots.is_making()
    }

    /// Queues a captured state to be hashed and written as a snapshot, replacing any that is still
    /// queued.
    pub fn save_state(&mut self, now: Now, save: Arc<StateSave>) {
        self.machine.pending_save = Some(save);
        self.snapshots.check_soon(now);
        self.is_replication_only = false;
    }
}

impl Replica {
    /// Returns whether the log is trimmed by state machine snapshots instead of the cleanup policy.
    pub(super) fn saves_state(&self) -> bool {
        match self.logged_machine() {
            Some(machine) => !machine.is_compacted,
            None => self.machine.record_filter.is_some(),
        }
    }

    /// Plans the snapshot of the queued state, once the log is flushed up to that state's offset.
    pub(super) fn plan_state(&mut self, now: Now) -> Option<SnapshotPlan> {
        let save = self
            .machine
            .pending_save
            .take_if(|save| save.state.end <= self.index.flushed_end())?;
        let cleanup = if self.saves_state() && save.state.end > self.snapshot_start() {
            Cleanup::Delete
        } else {
            Cleanup::Keep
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
