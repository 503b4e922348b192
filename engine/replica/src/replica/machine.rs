//! The replica's interface for an embedded state machine: appending proposals, reading committed
//! batches and saving snapshots. The `quorate-state` crate drives it.

use super::reads::PendingRead;
use super::{CommittedRead, ProduceError, ReadId, Replica};
use crate::now::Now;
use crate::work::Work;
use crate::work::batch_check::RecordFilter;
use bytes::Bytes;
use quorate_format::{Cleanup, CleanupPolicy, Record, StateMachineRecord, records};
use quorate_raft::{ErrorCode, NodeId, Offset};
use quorate_storage::{PendingStateSave, ReadError, SnapshotPlan, SnapshotRead, StorageError};
use std::sync::Arc;

/// The status of a node's state machine, for monitoring.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StateMachineReport {
    /// The name of the state machine.
    pub name: &'static str,
    /// The version of the state machine in this process.
    pub version: u16,
    /// The version that the quorum uses.
    pub active_version: u16,
    /// The offset up to which the log has been applied.
    pub applied_offset: Offset,
    /// Whether the state machine has applied everything that was committed when the node started.
    pub has_caught_up: bool,
    /// The last offset at which this node's state hash matched a majority of the voters.
    pub hash_verified_offset: Offset,
    /// The last offset at which state hashes differed, if the divergence alarm is active.
    pub divergence_offset: Option<Offset>,
}

#[derive(Default)]
pub(crate) struct AttachedStateMachine {
    /// The state machine's filter for produced records, or `None` if there is no state machine.
    pub(crate) record_filter: Option<RecordFilter>,
    status_report: Option<StateMachineReport>,
    /// The lowest log offset that the state machine or a backup still needs.
    pub(super) lowest_needed_offset: Option<Offset>,
    /// The latest captured state that is waiting to be written as a snapshot.
    pending_snapshot: Option<Arc<PendingStateSave>>,
    pub(super) completed_reads: Vec<(ReadId, Result<Bytes, ErrorCode>)>,
}

impl Replica {
    /// Registers a state machine. From then on, producers may append only records that `admits`
    /// accepts.
    pub fn attach_state_machine(&mut self, admits: RecordFilter) {
        self.state_machine.record_filter = Some(admits);
    }

    /// Returns the latest state machine descriptor in the log, whether committed or not.
    #[must_use]
    pub fn state_machine_descriptor(&self) -> Option<&StateMachineRecord> {
        self.derived.replay.state().state_machine.as_ref()
    }

    /// Returns the status of the state machine, if the node has one.
    #[must_use]
    pub fn state_machine_report(&self) -> Option<StateMachineReport> {
        self.state_machine.status_report
    }

    /// Records the state machine's status and the lowest log offset that it still needs.
    pub fn update_state_machine_status(&mut self, report: StateMachineReport, needed_from: Offset) {
        (
            self.state_machine.status_report,
            self.state_machine.lowest_needed_offset,
        ) = (Some(report), Some(needed_from));
    }

    /// Appends a single-record control batch. Returns `false` if this replica cannot append.
    pub fn append_control_batch(&mut self, now: Now, batch: &[u8]) -> bool {
        let is_appended =
            !self.disk_space.is_log_disk_full && self.append_as_leader(now, batch, 1).is_ok();
        self.apply_condition_settings();
        is_appended
    }

    /// Transfers leadership to `successor` because the local state machine cannot keep up.
    pub fn transfer_leadership_on_lag(&mut self, now: Now, successor: NodeId) {
        let raft = &mut self.raft;
        let outputs = &mut self.raft_outputs;
        raft.transfer_for_state_machine_lag(now.instant, successor, outputs);
        self.is_replication_only = false;
        self.process_raft_outputs(now);
    }

    /// Resigns if this replica leads, so that a new epoch begins.
    pub fn end_own_epoch(&mut self, now: Now, reason: &'static str) {
        self.raft
            .end_own_epoch(now.instant, reason, &mut self.raft_outputs);
        self.process_raft_outputs(now);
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
        let is_tombstone = |record: Result<Record, _>| record.is_ok_and(|one| one.value.is_none());
        self.check_room(records(batch).is_ok_and(|mut all| all.all(is_tombstone)))?;
        let placed = self
            .append_as_leader(now, batch, count)
            .map_err(ProduceError::NotLeader)?;
        self.catch_up.on_append(now.instant, batch.len());
        self.catch_up
            .pace
            .on_append(now.instant, batch.len(), placed.end);
        Ok(())
    }

    /// Reads the batches from `from` up to `below`, which must be committed.
    /// [`Self::next_completed_read`] returns the result of a pending read.
    pub fn read_log_for_state_machine(
        &mut self,
        from: Offset,
        bytes_max: usize,
        below: Offset,
    ) -> CommittedRead {
        if let Some(batches) = self.log_tail.lend(from, bytes_max, below) {
            return CommittedRead::Records(batches);
        }
        if from
            < self
                .log_start_after_trim()
                .max(self.raft.log_start_offset())
        {
            return CommittedRead::OutOfRange;
        }
        match self
            .segment_index
            .plan(from, bytes_max, below)
            .filter(|_| self.may_read_segment_files())
        {
            Some(plan) => CommittedRead::Pending(self.start_disk_read(plan, PendingRead::Lent)),
            None => CommittedRead::Busy,
        }
    }

    /// Starts reading raw bytes from the snapshot that ends at offset `end`. `position` is relative
    /// to the end of its header.
    pub fn read_snapshot_bytes(
        &mut self,
        now: Now,
        end: Offset,
        position: u64,
        bytes_max: usize,
    ) -> CommittedRead {
        let mut stored = self.snapshots.stored_snapshots().iter();
        let Some(info) =
            stored.find(|info| info.id.offset == end && position < info.record_bytes())
        else {
            return CommittedRead::OutOfRange;
        };
        self.snapshot_transfers.pin_for_backup(now, info.id);
        let read = SnapshotRead::for_raw_bytes_after_header(
            self.segment_index.dir(),
            info,
            position,
            bytes_max,
        );
        let id = self.register_pending_read(PendingRead::LentSnapshot);
        self.emit_work(Work::ReadSnapshot(id, read));
        CommittedRead::Pending(id)
    }

    /// Takes the result of a read of the log that the state machine has requested.
    pub fn next_completed_read(&mut self) -> Option<(ReadId, Result<Bytes, ErrorCode>)> {
        self.state_machine.completed_reads.pop()
    }

    /// Reports that the state machine could not read a snapshot, which triggers a check and repair.
    pub fn on_state_snapshot_unreadable(&mut self, error: StorageError) {
        self.is_replication_only = false;
        self.on_snapshot_unreadable(ReadError::Storage(error));
    }

    /// Returns the size of the flushed log from `offset` on, in bytes.
    #[must_use]
    pub fn log_bytes_from_offset(&self, offset: Offset) -> u64 {
        if offset < self.segment_index.flushed_end() {
            self.segment_index.bytes_from(offset)
        } else {
            0
        }
    }

    /// Returns how many bytes the log must grow before the next snapshot is due.
    #[must_use]
    pub fn snapshot_interval_bytes(&self) -> u64 {
        self.snapshots.effective_interval_bytes()
    }

    /// Returns whether a state snapshot is needed now, for a repair, a retry or to free disk space.
    #[must_use]
    pub fn needs_state_snapshot(&self) -> bool {
        let has_need = self.is_snapshot_damaged()
            || self.raft.requested_snapshot_end().is_some()
            || self.snapshot_failures().reason.is_some()
            || self.is_space_scarce()
                && self.derived.replay.state().data_end > self.first_offset_after_snapshot();
        has_need
            && self.uses_state_snapshots()
            && self.state_machine.pending_snapshot.is_none()
            && !self.snapshots.is_creating_snapshot()
    }

    /// Queues a captured state to be hashed and written as a snapshot, replacing any that is still
    /// queued.
    pub fn queue_state_snapshot(&mut self, now: Now, save: Arc<PendingStateSave>) {
        self.state_machine.pending_snapshot = Some(save);
        self.snapshots.schedule_maintenance_now(now);
        self.is_replication_only = false;
    }
}

impl Replica {
    /// Returns whether the log is trimmed by state machine snapshots instead of the cleanup policy.
    pub(super) fn uses_state_snapshots(&self) -> bool {
        match self.state_machine_descriptor() {
            Some(machine) => !machine.is_compacted,
            None => self.state_machine.record_filter.is_some(),
        }
    }

    /// Plans the snapshot of the queued state, once the log is flushed up to that state's offset.
    pub(super) fn plan_state_snapshot(&mut self, now: Now) -> Option<SnapshotPlan> {
        let save = self
            .state_machine
            .pending_snapshot
            .take_if(|save| save.metadata.applied_end_offset <= self.segment_index.flushed_end())?;
        let cleanup = if self.uses_state_snapshots()
            && save.metadata.applied_end_offset > self.first_offset_after_snapshot()
        {
            Cleanup::Delete
        } else {
            Cleanup::Keep
        };
        let policy = CleanupPolicy {
            cleanup,
            ..CleanupPolicy::default()
        };
        Some(
            self.new_snapshot_plan(policy, save.metadata.applied_end_offset, now.wall_ms)
                .with_state_to_save(save),
        )
    }
}
