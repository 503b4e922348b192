//! Detects that a crashed node's log was replaced by a copy from earlier in the same run.
//!
//! Nothing inside a log's directory can show that, so the caller keeps a position elsewhere.

use crate::disk::file_disk::FileDisk;
use crate::disk::{Disk, OpenMode, read_full};
use crate::log::marks::{log_identity_in_recovery_marks, read_recovery_marks};
use crate::log::state_file::read_quorum_state;
use crate::recovery::inspect::segment_base_offsets;
use crate::segment::{SegmentFile, segment_path};
use quorate_format::batches;
use quorate_raft::Offset;
use std::path::Path;

/// A position that a node has made durable.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DurablePosition {
    /// The epoch in the election state.
    pub epoch: i32,
    /// The epoch of the last flushed record.
    pub log_epoch: i32,
    /// The offset after the last durable record.
    pub log_end: i64,
}

impl DurablePosition {
    /// Returns whether the stopped log in `dir` has provably gone back behind this position.
    /// Unreadable files prove nothing, and are left for recovery to report.
    #[must_use]
    pub fn is_ahead_of_stored_log(self, dir: &Path) -> bool {
        let Ok(Some(election)) = read_quorum_state(&FileDisk, dir) else {
            return false;
        };
        // Only the leader of a later epoch can have truncated these records.
        let are_records_due = election.epoch.0 == self.log_epoch;
        election.epoch.0 < self.epoch
            || are_records_due && end_of_active_segment(dir).is_some_and(|end| end.0 < self.log_end)
    }
}

/// Returns the offset up to which recovery will either find the records or report damage. Reads
/// only the last writes, so that a start after a crash does not scan the log twice.
fn end_of_active_segment(dir: &Path) -> Option<Offset> {
    let base = segment_base_offsets(&FileDisk.list(dir).ok()?)
        .into_iter()
        .max()?;
    let path = segment_path(dir, base, SegmentFile::Log);
    let file = FileDisk.open(&path, OpenMode::Read).ok()?;
    let identity = log_identity_in_recovery_marks(&file).ok()??;
    let marks = read_recovery_marks(&file, identity, base).ok()??;
    let mark = &marks.newest;
    // Damage to later journal entries is for recovery to report.
    if marks.acknowledged_end_max()? > mark.end_offset {
        return marks.acknowledged_end_max();
    }
    let mut last_writes = vec![0; mark.end_position.checked_sub(mark.durable_position)? as usize];
    read_full(&file, &mut last_writes, mark.durable_position).ok()?;
    marks
        .unplaced
        .copy_into(&mut last_writes, mark.durable_position);
    let last_batch = batches(&last_writes).map_while(Result::ok).last();
    // The mark of a segment without writes has no offsets.
    let durable = mark.durable_offset.max(base);
    Some(last_batch.map_or(durable, |(header, _)| header.end_offset()))
}
