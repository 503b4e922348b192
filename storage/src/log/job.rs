//! The log writer's background jobs: all disk work other than write groups.
//!
//! Jobs block, so they never run on an event loop that serves peers. Each job owns its inputs, runs
//! on a worker thread, and returns its result to `LogWriter::on_job_done`.

use crate::disk::reserve::write_file_atomically;
use crate::disk::{Disk, OpenMode};
use crate::error::{Context, Operation, StorageError};
use crate::log::clean_shutdown::{CleanShutdown, directory_checksum, write_clean_shutdown};
use crate::log::derived::StateAt;
use crate::log::in_place::{OpenSegment, SegmentReopenRequest, may_lack_space};
use crate::log::index_file::{IndexBuilder, IndexFiles};
use crate::log::known_end::LogEndCheckpoint;
use crate::log::recovery_point::{RecoveryPointPlan, segment_lengths_if_all_exist};
use crate::log::scan::{BatchScanner, ScanError};
use crate::log::seal::{
    SealPoint, UnsealedSegment, activate_spare_segment, seal_log, unlink_later_segments,
    write_indexes,
};
use crate::log::shorten::{ReplaceWithSnapshotJob, TrimPrefixJob};
use crate::log::spare::{SegmentPreallocation, SpareSegment, ZERO_FILL_STEP_BYTES_MAX};
use crate::log::state_file::{
    PRODUCERS_FILE_NAME, declare_voter_set_in_log, write_epoch_checkpoint,
};
use crate::log::voter_sets::{VOTER_SETS_FILE_NAME, read_voter_sets};
use crate::segment::{SegmentFile, segment_path};
use quorate_format::LogIdentity;
use quorate_raft::{Epoch, EpochStart, Generation, Offset, OffsetAndEpoch};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// A blocking disk operation that the log writer delegates to a worker thread.
#[derive(Debug)]
pub struct Job<D: Disk> {
    pub(crate) disk: D,
    pub(crate) dir: PathBuf,
    pub(crate) kind: JobKind<D>,
}

#[derive(Debug)]
pub(crate) enum JobKind<D: Disk> {
    /// Gives the preallocated segment the file name for this base offset. Writes to the file may
    /// already be in flight, but they are reported durable only after the rename.
    Roll(Offset),
    /// Truncates the end of the log.
    Truncate(TruncateJob<D>),
    /// Truncates the log within the active segment, which stays active because the disk is full.
    TruncateInPlace(SegmentReopenRequest, Generation),
    /// Records where a new epoch starts, before its first batch is written.
    WriteEpochCheckpoint(Vec<EpochStart>),
    /// Records in `quorate-log` that the log stores its voter set, before the first voters batch is
    /// written.
    NameVoters(LogIdentity),
    /// Zero-fills the given number of additional bytes of the next segment.
    PrepareSpare(SegmentPreallocation<D::File>, u64),
    /// Seals the previous segment after a roll and writes its indexes.
    FinishSegment(UnsealedSegment<D::File>),
    /// Updates the file that records the log end.
    NoteEnd(LogEndCheckpoint),
    /// Writes a recovery checkpoint, so that the next startup need not scan older segments.
    WriteRecoveryPoint(RecoveryPointPlan),
    /// Removes segments that a snapshot covers.
    Trim(TrimPrefixJob),
    /// Replaces the log with a snapshot.
    Replace(ReplaceWithSnapshotJob<D>),
    /// Seals the log and writes the clean-shutdown marker.
    Close(CloseJob<D>),
}

#[derive(Debug)]
pub(crate) struct TruncateJob<D: Disk> {
    /// All segments, ascending; the last is the active one.
    pub segments: Vec<Offset>,
    pub active_segment_file: Arc<D::File>,
    /// The byte position where the active segment's last batch ends.
    pub active_write_position: u64,
    pub flushed_end: Offset,
    pub end_offset: Offset,
    pub generation: Generation,
    pub index_interval_bytes: u64,
    /// The next active segment, or `None` if nothing on disk needs to be truncated.
    pub spare_segment: Option<SpareSegment<D::File>>,
}

#[derive(Debug)]
pub(crate) struct CloseJob<D: Disk> {
    pub segments: Vec<Offset>,
    pub seal_point: SealPoint<D::File>,
    /// Earlier segments that still need sealing and indexing.
    pub unsealed_segments: Vec<UnsealedSegment<D::File>>,
    /// Whether the writer has found no space for its next segment or for a file.
    pub is_disk_full: bool,
    /// The indexes of the active segment.
    pub indexes: IndexFiles,
    pub end_offset: Offset,
    pub epoch: Epoch,
    pub epochs: Vec<EpochStart>,
    /// Whether the epoch checkpoint on disk differs from `epochs`.
    pub is_epoch_checkpoint_stale: bool,
    /// The derived state at `end_offset`, or `None` if the next startup must rebuild it.
    pub derived_state: Option<StateAt>,
    /// The latest batches that contain a voter set, saved for the next startup.
    pub voter_set_batches: Vec<u8>,
    /// A partly preallocated segment to complete, so that the next startup can reuse it.
    pub spare_segment: Option<SegmentPreallocation<D::File>>,
}

/// A finished job, for `LogWriter::on_job_done`.
#[derive(Debug)]
pub struct JobDone<D: Disk> {
    pub(crate) result: Result<JobOutput<D>, StorageError>,
}

impl<D: Disk> JobDone<D> {
    /// Returns whether the job finished without a fatal error.
    #[must_use]
    pub fn is_ok(&self) -> bool {
        self.result.is_ok()
    }
}

#[derive(Debug)]
pub(crate) enum JobOutput<D: Disk> {
    Rolled,
    Truncated {
        end_offset: Offset,
        generation: Generation,
        /// The active segment, if anything on disk was truncated.
        active: Option<OpenSegment<D::File>>,
        /// The truncated segment, whose indexes need rewriting. `None` if no partial segment
        /// remains.
        unfinished: Option<UnsealedSegment<D::File>>,
    },
    EpochCheckpointWritten(Vec<EpochStart>),
    NamesVoters,
    SpareStep(SegmentPreallocation<D::File>),
    SpareReady(SpareSegment<D::File>),
    SegmentFinished,
    EndNoted,
    RecoveryPointWritten,
    Trimmed(OffsetAndEpoch),
    Replaced {
        at: OffsetAndEpoch,
        generation: Generation,
        active: SpareSegment<D::File>,
    },
    Closed,
    /// The job ran out of disk space. Nothing depends on it yet, so it can be retried.
    NoRoom(StorageError, DiskFullRetryState<D>),
}

/// The state needed to retry a job that ran out of disk space.
#[derive(Debug)]
pub(crate) enum DiskFullRetryState<D: Disk> {
    Trim(OffsetAndEpoch),
    /// A write of the epoch checkpoint, or of the `quorate-log` flag that declares that the log
    /// stores its voter set.
    EpochCheckpoint,
    Spare(SegmentPreallocation<D::File>),
    Segment(UnsealedSegment<D::File>),
}

impl<D: Disk> Job<D> {
    /// Returns whether this is a maintenance job, which may be deferred in favour of other jobs.
    #[must_use]
    pub fn is_prepare(&self) -> bool {
        matches!(
            self.kind,
            JobKind::PrepareSpare(..)
                | JobKind::FinishSegment(_)
                | JobKind::NoteEnd(_)
                | JobKind::WriteRecoveryPoint(_)
                | JobKind::Trim(_)
        )
    }

    /// Returns whether a maintenance job should run unthrottled, because it is overdue or very
    /// short.
    #[must_use]
    pub fn is_urgent(&self) -> bool {
        matches!(
            self.kind,
            JobKind::PrepareSpare(_, ZERO_FILL_STEP_BYTES_MAX..) | JobKind::NoteEnd(_)
        )
    }

    /// Returns the number of bytes that the job zero-fills.
    #[must_use]
    pub fn zero_fill_bytes(&self) -> u64 {
        match &self.kind {
            JobKind::PrepareSpare(spare, bytes) if !spare.skips_zero_fill => {
                spare.zero_fill_bytes_left().min(*bytes)
            }
            _ => 0,
        }
    }

    /// Returns the job's name for log messages.
    #[must_use]
    pub fn name(&self) -> &'static str {
        match self.kind {
            JobKind::Roll(_) => "roll",
            JobKind::Truncate(_) => "truncate",
            JobKind::TruncateInPlace(..) => "truncate in place",
            JobKind::WriteEpochCheckpoint(_) => "write epoch checkpoint",
            JobKind::NameVoters(_) => "note that the log names the voters",
            JobKind::PrepareSpare(..) => "prepare segment",
            JobKind::FinishSegment(_) => "finish segment",
            JobKind::NoteEnd(_) => "note end",
            JobKind::WriteRecoveryPoint(_) => "write proof",
            JobKind::Trim(_) => "trim",
            JobKind::Replace(_) => "replace by a snapshot",
            JobKind::Close(_) => "close",
        }
    }

    /// Runs the job, blocking the calling thread.
    #[must_use]
    pub fn run(self) -> JobDone<D> {
        let disk = &self.disk;
        let dir = &self.dir;
        let result = match self.kind {
            JobKind::Roll(base) => roll_segment(disk, dir, base).map(|()| JobOutput::Rolled),
            JobKind::Truncate(truncate) => truncate.run(disk, dir),
            JobKind::TruncateInPlace(in_place, generation) => {
                in_place.run(disk, dir).map(|active| JobOutput::Truncated {
                    end_offset: in_place.log_end.offset,
                    generation,
                    active: Some(active),
                    unfinished: None,
                })
            }
            JobKind::WriteEpochCheckpoint(epochs) => {
                let written = write_epoch_checkpoint(disk, dir, &epochs)
                    .map(|()| JobOutput::EpochCheckpointWritten(epochs));
                retriable_if_disk_full(written, DiskFullRetryState::EpochCheckpoint)
            }
            JobKind::NameVoters(identity) => {
                let written = declare_voter_set_in_log(disk, dir, identity);
                retriable_if_disk_full(
                    written.map(|()| JobOutput::NamesVoters),
                    DiskFullRetryState::EpochCheckpoint,
                )
            }
            JobKind::PrepareSpare(mut spare, bytes) => match spare.zero_fill_step(disk, dir, bytes)
            {
                Ok(Some(ready)) => Ok(JobOutput::SpareReady(ready)),
                Ok(None) => Ok(JobOutput::SpareStep(spare)),
                Err(error) => retriable_if_disk_full(Err(error), DiskFullRetryState::Spare(spare)),
            },
            JobKind::FinishSegment(segment) => {
                let finished = segment
                    .seal_and_write_indexes(disk, dir)
                    .map(|()| JobOutput::SegmentFinished);
                retriable_if_disk_full(finished, DiskFullRetryState::Segment(segment))
            }
            JobKind::NoteEnd(known) => known
                .advance_without_flush(disk, dir)
                .map(|()| JobOutput::EndNoted),
            JobKind::WriteRecoveryPoint(plan) => plan
                .run(disk, dir)
                .map(|()| JobOutput::RecoveryPointWritten),
            JobKind::Trim(trim) => {
                let trimmed = trim
                    .run(disk, dir)
                    .map(|()| JobOutput::Trimmed(trim.new_log_start));
                retriable_if_disk_full(trimmed, DiskFullRetryState::Trim(trim.new_log_start))
            }
            JobKind::Replace(replace) => {
                let at = replace.snapshot_id;
                let generation = replace.generation;
                replace.run(disk, dir).map(|active| JobOutput::Replaced {
                    at,
                    generation,
                    active,
                })
            }
            JobKind::Close(close) => close.run(disk, dir),
        };
        JobDone { result }
    }
}

/// Renames the preallocated segment into the log, and records it as the active segment in
/// `quorate-end.tmp`.
///
/// Without that record, recovery could not detect the loss of the new file, because the previous
/// segment may still look active.
fn roll_segment<D: Disk>(disk: &D, dir: &Path, base: Offset) -> Result<(), StorageError> {
    activate_spare_segment(disk, dir, base)?;
    LogEndCheckpoint::for_active_segment(base, base).advance_without_flush(disk, dir)
}

/// Converts an out-of-space error into a retriable result.
fn retriable_if_disk_full<D: Disk>(
    result: Result<JobOutput<D>, StorageError>,
    undone: DiskFullRetryState<D>,
) -> Result<JobOutput<D>, StorageError> {
    match result {
        Err(error) if error.is_no_room() => Ok(JobOutput::NoRoom(error, undone)),
        other => other,
    }
}

/// Converts an out-of-space error into `None`.
pub(crate) fn none_if_disk_full<T>(
    result: Result<T, StorageError>,
) -> Result<Option<T>, StorageError> {
    match result {
        Err(error) if error.is_no_room() => Ok(None),
        result => result.map(Some),
    }
}

/// Truncation allocates no disk space, so it succeeds on a full disk. The indexes and the epoch
/// checkpoint are rewritten later.
impl<D: Disk> TruncateJob<D> {
    fn run(self, disk: &D, dir: &Path) -> Result<JobOutput<D>, StorageError> {
        let unfinished = match self.spare_segment {
            Some(_) => self.truncate_segments(disk, dir)?,
            None => None,
        };
        Ok(JobOutput::Truncated {
            end_offset: self.end_offset,
            generation: self.generation,
            active: self
                .spare_segment
                .map(|spare| OpenSegment::empty(self.end_offset, spare, self.index_interval_bytes)),
            unfinished,
        })
    }

    fn truncate_segments(
        &self,
        disk: &D,
        dir: &Path,
    ) -> Result<Option<UnsealedSegment<D::File>>, StorageError> {
        let end = self.end_offset;
        let holder = self.segments.iter().rev().find(|base| **base <= end);
        let Some(&segment) = holder.filter(|_| end <= self.flushed_end) else {
            return Err(self.invalid_truncation_error(dir, end, "the offset is outside the log"));
        };
        let unfinished = if segment < end {
            Some(self.find_truncation_point(disk, dir, segment)?)
        } else {
            None
        };
        LogEndCheckpoint::without_active_segment(end).write(disk, dir)?;
        unlink_later_segments(disk, dir, &self.segments, segment)?;
        if let Some(segment) = &unfinished {
            segment.seal(dir)?;
        }
        activate_spare_segment(disk, dir, end)?;
        LogEndCheckpoint::for_active_segment(end, end).write(disk, dir)?;
        Ok(unfinished)
    }

    /// Scans `segment` for the truncation position and builds indexes for the batches before it.
    fn find_truncation_point(
        &self,
        disk: &D,
        dir: &Path,
        segment: Offset,
    ) -> Result<UnsealedSegment<D::File>, StorageError> {
        let path = segment_path(dir, segment, SegmentFile::Log);
        let is_active = self.segments.last() == Some(&segment);
        let file = if is_active {
            Arc::clone(&self.active_segment_file)
        } else {
            let opened = disk.open(&path, OpenMode::Direct);
            Arc::new(opened.during(Operation::Open, &path)?)
        };
        let limit = if is_active {
            self.active_write_position
        } else {
            u64::MAX
        };
        let mut indexes = IndexBuilder::new(segment, self.index_interval_bytes);
        let mut scanner = BatchScanner::new(&*file, 0, limit).during(Operation::Read, &path)?;
        let mut next = segment;
        while next < self.end_offset {
            match scanner.next() {
                Ok(Some(batch)) => {
                    indexes.add_batch(&batch.header, batch.position);
                    next = batch.header.end_offset();
                }
                Ok(None) => {
                    return Err(self.invalid_truncation_error(
                        dir,
                        segment,
                        "the segment ends before this offset",
                    ));
                }
                Err(ScanError::Io(source)) => {
                    let at = scanner.position();
                    return Err(StorageError::new(Operation::Read, &path, at, source));
                }
                Err(ScanError::Fault(fault)) => {
                    return Err(self.invalid_truncation_error(dir, segment, &fault.to_string()));
                }
            }
        }
        if next != self.end_offset {
            return Err(self.invalid_truncation_error(
                dir,
                segment,
                "the offset is inside a batch",
            ));
        }
        let end_position = scanner.position();
        Ok(UnsealedSegment {
            file,
            end_position,
            indexes: indexes.finish(),
        })
    }

    fn invalid_truncation_error(&self, dir: &Path, segment: Offset, why: &str) -> StorageError {
        let path = segment_path(dir, segment, SegmentFile::Log);
        let message = format!("no batch ends at offset {}: {why}", self.end_offset);
        let source = io::Error::new(io::ErrorKind::InvalidData, message);
        StorageError::new(Operation::Truncate, &path, 0, source)
    }
}

impl<D: Disk> CloseJob<D> {
    /// Seals the log and writes the clean-shutdown marker. If the disk has no space for the marker,
    /// it is skipped and the next startup scans the log.
    fn run(mut self, disk: &D, dir: &Path) -> Result<JobOutput<D>, StorageError> {
        if self.is_disk_full || may_lack_space(disk, dir, 0) {
            // Leave the segment active, because the next startup may find no space for another one.
            tracing::warn!(
                "the disk is almost full, so the last segment keeps its journal. Before you go \
                 back to release 0.8.0, free some space, and start and stop this release again"
            );
            LogEndCheckpoint::for_active_segment(
                self.end_offset,
                self.seal_point.segment_base_offset,
            )
            .write(disk, dir)?;
            return Ok(JobOutput::Closed);
        }
        LogEndCheckpoint::without_active_segment(self.end_offset).write(disk, dir)?;
        for segment in &self.unsealed_segments {
            segment.seal(dir)?;
        }
        seal_log(disk, dir, &self.segments, &self.seal_point)?;
        if none_if_disk_full(self.write_shutdown_files(disk, dir))?.is_none() {
            return Ok(JobOutput::Closed);
        }
        // This may be slow and only speeds up the next startup, so it comes last.
        if let Some(spare) = self.spare_segment.take() {
            none_if_disk_full(spare.finish(disk, dir))?;
        }
        Ok(JobOutput::Closed)
    }

    /// Makes the indexes and state files durable, then writes the clean-shutdown marker. If the
    /// indexes do not fit on disk, the marker records only the log end.
    fn write_shutdown_files(&self, disk: &D, dir: &Path) -> Result<(), StorageError> {
        let before = self
            .unsealed_segments
            .iter()
            .map(|segment| &segment.indexes);
        let mut indexes = before.chain([&self.indexes]);
        let indexed = indexes.try_for_each(|indexes| write_indexes(disk, dir, indexes));
        let directory_checksum = match none_if_disk_full(indexed)? {
            Some(()) => none_if_disk_full(self.write_checksummed_state(disk, dir))?.flatten(),
            None => None,
        };
        if self.is_epoch_checkpoint_stale {
            write_epoch_checkpoint(disk, dir, &self.epochs)?;
        }
        disk.sync_dir(dir).during(Operation::FlushDir, dir)?;
        let marker = CleanShutdown {
            has_group_offsets: true,
            log_end_offset: self.end_offset,
            epoch: self.epoch,
            directory_checksum,
        };
        write_clean_shutdown(disk, dir, marker)
    }

    fn write_checksummed_state(&self, disk: &D, dir: &Path) -> Result<Option<u32>, StorageError> {
        let Some(producers) = &self.derived_state else {
            return Ok(None);
        };
        assert_eq!(
            producers.end_offset, self.end_offset,
            "where the producers stand"
        );
        let producers = &producers.encode();
        write_file_atomically(disk, dir, PRODUCERS_FILE_NAME, producers)
            .during(Operation::WriteStateFile, &dir.join(PRODUCERS_FILE_NAME))?;
        let path = dir.join(VOTER_SETS_FILE_NAME);
        let before = read_voter_sets(disk, dir).during(Operation::Read, &path)?;
        if self.voter_set_batches != before {
            write_file_atomically(disk, dir, VOTER_SETS_FILE_NAME, &self.voter_set_batches)
                .during(Operation::WriteStateFile, &path)?;
        }
        let segments = segment_lengths_if_all_exist(disk, dir, &self.segments)?;
        Ok(segments.map(|segments| {
            directory_checksum(&segments, &self.epochs, producers, &self.voter_set_batches)
        }))
    }
}
