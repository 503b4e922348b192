//! The jobs that remove the beginning of the log, once a snapshot holds what they remove.

use crate::disk::Disk;
use crate::error::StorageError;
use crate::log::deletion::delete_files;
use crate::log::known_end::LogEndCheckpoint;
use crate::log::log_start::LogStart;
use crate::log::seal::{activate_spare_segment, unlink_later_segments};
use crate::log::spare::{SegmentPreallocation, SpareSegment};
use crate::log::state_file::{declare_voter_set_in_log, write_epoch_checkpoint};
use crate::segment::{SegmentFile, segment_path};
use quorate_format::LogIdentity;
use quorate_raft::{Generation, Offset, OffsetAndEpoch};
use std::path::Path;

/// The job that advances the log start to a segment boundary.
#[derive(Debug)]
pub(crate) struct TrimPrefixJob {
    pub new_log_start: OffsetAndEpoch,
    /// The base offsets of the segments to remove.
    pub segments_to_remove: Vec<Offset>,
}

impl TrimPrefixJob {
    /// Stores the new log start, then removes the segments. Their order does not matter, because
    /// recovery ignores segments before the start.
    pub(crate) fn run<D: Disk>(&self, disk: &D, dir: &Path) -> Result<(), StorageError> {
        let start = LogStart {
            offset_and_epoch: self.new_log_start,
            is_snapshot_replacing_log: false,
        };
        start.write(disk, dir)?;
        let files = |base: &Offset| SegmentFile::ALL.map(|file| segment_path(dir, *base, file));
        delete_files(disk, dir, self.segments_to_remove.iter().flat_map(files))
    }
}

/// Replaces the whole log by a snapshot that is on the disk already.
#[derive(Debug)]
pub(crate) struct ReplaceWithSnapshotJob<D: Disk> {
    pub snapshot_id: OffsetAndEpoch,
    pub generation: Generation,
    pub segments: Vec<Offset>,
    /// The next active segment, which may be only partly preallocated.
    pub next_segment: NextSegment<D>,
    pub log_identity: LogIdentity,
    /// Whether `quorate-log` must first be updated to declare that the log stores its voter set.
    pub stores_voter_set: bool,
}

#[derive(Debug)]
pub(crate) enum NextSegment<D: Disk> {
    Ready(SpareSegment<D::File>),
    InProgress(SegmentPreallocation<D::File>),
}

impl<D: Disk> ReplaceWithSnapshotJob<D> {
    /// Replaces the log and returns the new active segment.
    pub(crate) fn run(self, disk: &D, dir: &Path) -> Result<SpareSegment<D::File>, StorageError> {
        if self.stores_voter_set {
            declare_voter_set_in_log(disk, dir, self.log_identity)?;
        }
        let start = LogStart {
            offset_and_epoch: self.snapshot_id,
            is_snapshot_replacing_log: true,
        };
        start.write(disk, dir)?;
        remove_log(disk, dir, &self.segments)?;
        // Only now: the old log may have taken all the room.
        let spare = match self.next_segment {
            NextSegment::Ready(spare) => spare,
            NextSegment::InProgress(spare) => spare.finish(disk, dir)?,
        };
        let base = self.snapshot_id.offset;
        activate_spare_segment(disk, dir, base)?;
        let start = LogStart {
            is_snapshot_replacing_log: false,
            ..start
        };
        start.write(disk, dir)?;
        LogEndCheckpoint::for_active_segment(base, base).write(disk, dir)?;
        Ok(spare)
    }
}

/// Removes all segments, and resets the recorded log end and the epoch checkpoint.
pub(crate) fn remove_log<D: Disk>(
    disk: &D,
    dir: &Path,
    segments: &[Offset],
) -> Result<(), StorageError> {
    LogEndCheckpoint::without_active_segment(Offset(0)).write(disk, dir)?;
    unlink_later_segments(disk, dir, segments, Offset(-1))?;
    write_epoch_checkpoint(disk, dir, &[])
}
