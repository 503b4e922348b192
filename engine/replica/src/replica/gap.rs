//! Completes a restore by copying the backup's snapshot to the end of the offset gap that the
//! voters agreed on. The gap keeps the offsets of lost records from being reused.

use super::{Replica, voters_record};
use crate::now::Now;
use crate::work::Work;
use crate::work::snapshot_tasks::{FileWork, Piece, SnapshotTask, WholeSnapshot};
use quorate_raft::{Instant, OffsetAndEpoch};

impl Replica {
    /// Returns the offset and epoch to which the restored snapshot must be copied, if that copy can
    /// start.
    fn snapshot_copy_target(&self) -> Option<OffsetAndEpoch> {
        let is_idle = !self.snapshots.is_making() && !self.snapshots.stored().is_empty();
        self.raft.agreed_start().filter(|_| is_idle)
    }

    pub(super) fn gap_deadline(&self) -> Option<Instant> {
        self.snapshot_copy_target()
            .map(|_| self.next_snapshot_try())
    }

    pub(super) fn advance_gap_copy(&mut self, now: Now) {
        let is_due = self.next_snapshot_try() <= now.instant;
        let Some(to) = self.snapshot_copy_target().filter(|_| is_due) else {
            return;
        };
        let from = Box::new(self.snapshots.stored()[0].clone());
        self.snapshots.begin_creation(from.bytes);
        let work = FileWork::CopyOverGap {
            dir: self.index.dir().to_path_buf(),
            from,
            to,
            limits: self.snapshots.limits,
        };
        self.emit(Work::Snapshot(SnapshotTask::Store(Piece(work))));
    }

    pub(super) fn on_gap_copied(&mut self, now: Now, whole: WholeSnapshot) {
        let id = whole.info.id;
        tracing::info!(offset = %id.offset, "the restored log continues after the offset gap");
        let set = whole.info.voters.as_ref();
        let set = set.filter(|set| !set.voters.is_only_policy());
        let voters = set.and_then(|set| voters_record(&self.derived.voters.listener, set));
        self.loading.on_download_complete(whole.clone());
        self.start_with_snapshot(whole);
        self.raft
            .on_gap_copied(now.instant, id, voters, &mut self.outputs);
        self.process_outputs(now);
    }
}
