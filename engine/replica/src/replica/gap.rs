//! Completes a restore by extending the backup's snapshot to the end of the offset gap that the
//! voters agreed on. The gap keeps the offsets of lost records from being reused.

use super::{Replica, voters_record};
use crate::now::Now;
use crate::work::Work;
use crate::work::snapshot_tasks::{FileOperation, Piece, SnapshotTask, WholeSnapshot};
use quorate_raft::{Instant, OffsetAndEpoch};

impl Replica {
    /// Returns the offset and epoch to which the restored snapshot must be copied, if that copy can
    /// start.
    fn restored_snapshot_copy_target(&self) -> Option<OffsetAndEpoch> {
        let is_idle =
            !self.snapshots.is_creating_snapshot() && !self.snapshots.stored_snapshots().is_empty();
        self.raft.agreed_restore_position().filter(|_| is_idle)
    }

    pub(super) fn restored_snapshot_copy_deadline(&self) -> Option<Instant> {
        self.restored_snapshot_copy_target()
            .map(|_| self.next_snapshot_attempt_at())
    }

    pub(super) fn advance_restored_snapshot_copy(&mut self, now: Now) {
        let is_due = self.next_snapshot_attempt_at() <= now.instant;
        let Some(to) = self.restored_snapshot_copy_target().filter(|_| is_due) else {
            return;
        };
        let from = Box::new(self.snapshots.stored_snapshots()[0].clone());
        self.snapshots.begin_snapshot_creation(from.bytes);
        let work = FileOperation::CopyOverGap {
            dir: self.segment_index.dir().to_path_buf(),
            from,
            to,
            limits: self.snapshots.limits,
        };
        self.emit_work(Work::Snapshot(SnapshotTask::Store(Piece(work))));
    }

    pub(super) fn on_restored_snapshot_copied(&mut self, now: Now, whole: WholeSnapshot) {
        let id = whole.info.id;
        tracing::info!(offset = %id.offset, "the restored log continues after the offset gap");
        let set = whole.info.voters.as_ref();
        let set = set.filter(|set| !set.voters.has_only_cleanup_policy());
        let voters = set.and_then(|set| voters_record(&self.derived.voters.listener, set));
        self.snapshot_scrub.on_snapshot_created(&whole.info);
        self.snapshot_transfers.on_download_complete(whole.clone());
        self.start_with_snapshot(whole);
        self.raft
            .on_restore_snapshot_copied(now.instant, id, voters, &mut self.raft_outputs);
        self.process_raft_outputs(now);
    }
}
