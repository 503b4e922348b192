//! The log writer's background jobs: all disk work other than write groups.
//!
//! Jobs block, so they never run on an event loop that serves peers. Each job owns its inputs, runs
//! on a worker thread, and returns its result to `LogWriter::on_job_done`.

use crate::disk::reserve::write_file_atomically;
use crate::disk::{Disk, OpenMode};
use crate::error::{Context, Operation, StorageError};
use crate::log::clean_shutdown::{CleanShutdown, directory_checksum, write_clean_shutdown};
use crate::log::derived::StateAt;
use crate::log::in_place::{InPlace, OpenSegment, may_lack_space};
use crate::log::index_file::{IndexBuilder, IndexFiles};
use crate::log::known_end::KnownEnd;
use crate::log::recovery_point::{RecoveryPointPlan, lengths_if_all_there};
use crate::log::scan::{ScanError, Scanner};
use crate::log::seal::{
    SealAt, UnsealedSegment, activate, seal, unlink_segments_after, write_indexes,
};
use crate::log::shorten::{Replace, Trim};
use crate::log::spare::{STEP_BYTES_MAX, SpareInProgress, SpareSegment};
use crate::log::state_file::{PRODUCERS_NAME, declare_voter_set_in_log, write_epoch_checkpoint};
use crate::log::voter_sets::{VOTER_SETS_NAME, read_voter_sets};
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
    pub(crate) kind: Kind<D>,
}

#[derive(Debug)]
pub(crate) enum Kind<D: Disk> {
    /// Gives the preallocated segment the file name for this base offset. Writes to the file may
    /// already be in flight, but they are reported durable only after the rename.
    Roll(Offset),
    /// Truncates the end of the log.
    Truncate(Truncate<D>),
    /// Truncates the log within the active segment, which stays active because the disk is full.
    TruncateInPlace(InPlace, Generation),
    /// Records where a new epoch starts, before its first batch is written.
    WriteEpochCheckpoint(Vec<EpochStart>),
    /// Records in `quorate-log` that the log stores its voter set, before the first voters batch is
    /// written.
    NameVoters(LogIdentity),
    /// Zero-fills the given number of additional bytes of the next segment.
    PrepareSpare(SpareInProgress<D::File>, u64),
    /// Seals the previous segment after a roll and writes its indexes.
    FinishSegment(UnsealedSegment<D::File>),
    /// Updates the file that records the log end.
    NoteEnd(KnownEnd),
    /// Writes a recovery checkpoint, so that the next startup need not scan older segments.
    WriteRecoveryPoint(RecoveryPointPlan),
    /// Removes segments that a snapshot covers.
    Trim(Trim),
    /// Replaces the log with a snapshot.
    Replace(Replace<D>),
    /// Seals the log and writes the clean-shutdown marker.
    Close(Close<D>),
}

#[derive(Debug)]
pub(crate) struct Truncate<D: Disk> {
    /// All segments, ascending; the last is the active one.
    pub segments: Vec<Offset>,
    pub active: Arc<D::File>,
    /// The byte position where the active segment's last batch ends.
    pub active_position: u64,
    pub flushed_end: Offset,
    pub end_offset: Offset,
    pub generation: Generation,
    pub index_interval_bytes: u64,
    /// The next active segment, or `None` if nothing on disk needs to be truncated.
    pub spare_segment: Option<SpareSegment<D::File>>,
}

#[derive(Debug)]
pub(crate) struct Close<D: Disk> {
    pub segments: Vec<Offset>,
    pub at: SealAt<D::File>,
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
    pub is_checkpoint_stale: bool,
    /// The derived state at `end_offset`, or `None` if the next startup must rebuild it.
    pub derived_state: Option<StateAt>,
    /// The latest batches that contain a voter set, saved for the next startup.
    pub voters: Vec<u8>,
    /// A partly preallocated segment to complete, so that the next startup can reuse it.
    pub spare_segment: Option<SpareInProgress<D::File>>,
}

/// A finished job, for `LogWriter::on_job_done`.
#[derive(Debug)]
pub struct JobDone<D: Disk> {
    pub(crate) result: Result<Done<D>, StorageError>,
}

impl<D: Disk> JobDone<D> {
    /// Returns whether the job finished without a fatal error.
    #[must_use]
    pub fn is_ok(&self) -> bool {
        self.result.is_ok()
    }
}

#[derive(Debug)]
pub(crate) enum Done<D: Disk> {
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
    SpareStep(SpareInProgress<D::File>),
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
    NoRoom(StorageError, RetryState<D>),
}

/// The state needed to retry a job that ran out of disk space.
#[derive(Debug)]
pub(crate) enum RetryState<D: Disk> {
    Trim(OffsetAndEpoch),
    /// A write of the epoch checkpoint, or of the `quorate-log` flag that declares that the log
    /// stores its voter set.
    EpochCheckpoint,
    Spare(SpareInProgress<D::File>),
    Segment(UnsealedSegment<D::File>),
}

impl<D: Disk> Job<D> {
    /// Returns whether this is a maintenance job, which may be deferred in favour of other jobs.
    #[must_use]
    pub fn is_prepare(&self) -> bool {
        matches!(
            self.kind,
            Kind::PrepareSpare(..)
                | Kind::FinishSegment(_)
                | Kind::NoteEnd(_)
                | Kind::WriteRecoveryPoint(_)
                | Kind::Trim(_)
        )
    }

    /// Returns whether a maintenance job should run unthrottled, because it is overdue or very
    /// short.
    #[must_use]
    pub fn is_urgent(&self) -> bool {
        matches!(
            self.kind,
            Kind::PrepareSpare(_, STEP_BYTES_MAX..) | Kind::NoteEnd(_)
        )
    }

    /// Returns the number of bytes that the job zero-fills.
    #[doc(hidden)]
    #[must_use]
    pub fn zero_bytes(&self) -> u64 {
        match &self.kind {
            Kind::PrepareSpare(spare, bytes) if !spare.skips_zero_fill => {
                spare.bytes_left().min(*bytes)
            }
            _ => 0,
        }
    }

    /// Returns the job's name for log messages.
    #[must_use]
    pub fn name(&self) -> &'static str {
        match self.kind {
            Kind::Roll(_) => "roll",
            Kind::Truncate(_) => "truncate",
            Kind::TruncateInPlace(..) => "truncate in place",
            Kind::WriteEpochCheckpoint(_) => "write epoch checkpoint",
            Kind::NameVoters(_) => "note that the log names the voters",
            Kind::PrepareSpare(..) => "prepare segment",
            Kind::FinishSegment(_) => "finish segment",
            Kind::NoteEnd(_) => "note end",
            Kind::WriteRecoveryPoint(_) => "write proof",
            Kind::Trim(_) => "trim",
            Kind::Replace(_) => "replace by a snapshot",
            Kind::Close(_) => "close",
        }
    }

    /// Runs the job, blocking the calling thread.
    #[must_use]
    pub fn run(self) -> JobDone<D> {
        let disk = &self.disk;
        let dir = &self.dir;
        let result = match self.kind {
            Kind::Roll(base) => roll(disk, dir, base).map(|()| Done::Rolled),
            Kind::Truncate(truncate) => truncate.run(disk, dir),
            Kind::TruncateInPlace(in_place, generation) => {
                in_place.run(disk, dir).map(|active| Done::Truncated {
                    end_offset: in_place.end.offset,
                    generation,
                    active: Some(active),
                    unfinished: None,
                })
            }
            Kind::WriteEpochCheckpoint(epochs) => {
                let written = write_epoch_checkpoint(disk, dir, &epochs)
                    .map(|()| Done::EpochCheckpointWritten(epochs));
                retriable_if_disk_full(written, RetryState::EpochCheckpoint)
            }
            Kind::NameVoters(identity) => {
                let written = declare_voter_set_in_log(disk, dir, identity);
                retriable_if_disk_full(
                    written.map(|()| Done::NamesVoters),
                    RetryState::EpochCheckpoint,
                )
            }
            Kind::PrepareSpare(mut spare, bytes) => match spare.step(disk, dir, bytes) {
                Ok(Some(ready)) => Ok(Done::SpareReady(ready)),
                Ok(None) => Ok(Done::SpareStep(spare)),
                Err(error) => retriable_if_disk_full(Err(error), RetryState::Spare(spare)),
            },
            Kind::FinishSegment(segment) => {
                let finished = segment.finish(disk, dir).map(|()| Done::SegmentFinished);
                retriable_if_disk_full(finished, RetryState::Segment(segment))
            }
            Kind::NoteEnd(known) => known.raise(disk, dir).map(|()| Done::EndNoted),
            Kind::WriteRecoveryPoint(plan) => {
                plan.run(disk, dir).map(|()| Done::RecoveryPointWritten)
            }
            Kind::Trim(trim) => {
                let trimmed = trim.run(disk, dir).map(|()| Done::Trimmed(trim.start));
                retriable_if_disk_full(trimmed, RetryState::Trim(trim.start))
            }
            Kind::Replace(replace) => {
                let at = replace.at;
                let generation = replace.generation;
                replace.run(disk, dir).map(|active| Done::Replaced {
                    at,
                    generation,
                    active,
                })
            }
            Kind::Close(close) => close.run(disk, dir),
        };
        JobDone { result }
    }
}

/// Renames the preallocated segment into the log, and records it as the active segment in
/// `quorate-end.tmp`.
///
/// Without that record, recovery could not detect the loss of the new file, because the previous
/// segment may still look active.
fn roll<D: Disk>(disk: &D, dir: &Path, base: Offset) -> Result<(), StorageError> {
    activate(disk, dir, base)?;
    KnownEnd::for_active_segment(base, base).raise(disk, dir)
}

/// Converts an out-of-space error into a retriable result.
fn retriable_if_disk_full<D: Disk>(
    result: Result<Done<D>, StorageError>,
    undone: RetryState<D>,
) -> Result<Done<D>, StorageError> {
    match result {
        Err(error) if error.is_no_room() => Ok(Done::NoRoom(error, undone)),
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
impl<D: Disk> Truncate<D> {
    fn run(self, disk: &D, dir: &Path) -> Result<Done<D>, StorageError> {
        let unfinished = match self.spare_segment {
            Some(_) => self.cut(disk, dir)?,
            None => None,
        };
        Ok(Done::Truncated {
            end_offset: self.end_offset,
            generation: self.generation,
            active: self
                .spare_segment
                .map(|spare| OpenSegment::empty(self.end_offset, spare, self.index_interval_bytes)),
            unfinished,
        })
    }

    fn cut(&self, disk: &D, dir: &Path) -> Result<Option<UnsealedSegment<D::File>>, StorageError> {
        let end = self.end_offset;
        let holder = self.segments.iter().rev().find(|base| **base <= end);
        let Some(&segment) = holder.filter(|_| end <= self.flushed_end) else {
            return Err(self.not_here(dir, end, "the offset is outside the log"));
        };
        let unfinished = if segment < end {
            Some(self.find_end(disk, dir, segment)?)
        } else {
            None
        };
        KnownEnd::sealing(end).write(disk, dir)?;
        unlink_segments_after(disk, dir, &self.segments, segment)?;
        if let Some(segment) = &unfinished {
            segment.seal(dir)?;
        }
        activate(disk, dir, end)?;
        KnownEnd::for_active_segment(end, end).write(disk, dir)?;
        Ok(unfinished)
    }

    /// Scans `segment` for the truncation position and builds indexes for the batches before it.
    fn find_end(
        &self,
        disk: &D,
        dir: &Path,
        segment: Offset,
    ) -> Result<UnsealedSegment<D::File>, StorageError> {
        let path = segment_path(dir, segment, SegmentFile::Log);
        let is_active = self.segments.last() == Some(&segment);
        let file = if is_active {
            Arc::clone(&self.active)
        } else {
            let opened = disk.open(&path, OpenMode::Direct);
            Arc::new(opened.during(Operation::Open, &path)?)
        };
        let limit = if is_active {
            self.active_position
        } else {
            u64::MAX
        };
        let mut indexes = IndexBuilder::new(segment, self.index_interval_bytes);
        let mut scanner = Scanner::new(&*file, 0, limit).during(Operation::Read, &path)?;
        let mut next = segment;
        while next < self.end_offset {
            match scanner.next() {
                Ok(Some(batch)) => {
                    indexes.add(&batch.header, batch.position);
                    next = batch.header.end_offset();
                }
                Ok(None) => {
                    return Err(self.not_here(dir, segment, "the segment ends before this offset"));
                }
                Err(ScanError::Io(source)) => {
                    let at = scanner.position();
                    return Err(StorageError::new(Operation::Read, &path, at, source));
                }
                Err(ScanError::Fault(fault)) => {
                    return Err(self.not_here(dir, segment, &fault.to_string()));
                }
            }
        }
        if next != self.end_offset {
            return Err(self.not_here(dir, segment, "the offset is inside a batch"));
        }
        let position = scanner.position();
        Ok(UnsealedSegment {
            file,
            position,
            indexes: indexes.finish(),
        })
    }

    fn not_here(&self, dir: &Path, segment: Offset, why: &str) -> StorageError {
        let path = segment_path(dir, segment, SegmentFile::Log);
        let message = format!("no batch ends at offset {}: {why}", self.end_offset);
        let source = io::Error::new(io::ErrorKind::InvalidData, message);
        StorageError::new(Operation::Truncate, &path, 0, source)
    }
}

impl<D: Disk> Close<D> {
    /// Seals the log and writes the clean-shutdown marker. If the disk has no space for the marker,
    /// it is skipped and the next startup scans the log.
    fn run(mut self, disk: &D, dir: &Path) -> Result<Done<D>, StorageError> {
        if self.is_disk_full || may_lack_space(disk, dir, 0) {
            // Leave the segment active, because the next startup may find no space for another one.
            KnownEnd::for_active_segment(self.end_offset, self.at.segment).write(disk, dir)?;
            return Ok(Done::Closed);
        }
        KnownEnd::sealing(self.end_offset).write(disk, dir)?;
        for segment in &self.unsealed_segments {
            segment.seal(dir)?;
        }
        seal(disk, dir, &self.segments, &self.at)?;
        if none_if_disk_full(self.write_files(disk, dir))?.is_none() {
            return Ok(Done::Closed);
        }
        // This may be slow and only speeds up the next startup, so it comes last.
        if let Some(spare) = self.spare_segment.take() {
            none_if_disk_full(spare.finish(disk, dir))?;
        }
        Ok(Done::Closed)
    }

    /// Makes the indexes and state files durable, then writes the clean-shutdown marker. If the
    /// indexes do not fit on disk, the marker records only the log end.
    fn write_files(&self, disk: &D, dir: &Path) -> Result<(), StorageError> {
        let before = self
            .unsealed_segments
            .iter()
            .map(|segment| &segment.indexes);
        let mut indexes = before.chain([&self.indexes]);
        let indexed = indexes.try_for_each(|indexes| write_indexes(disk, dir, indexes));
        let manifest = match none_if_disk_full(indexed)? {
            Some(()) => none_if_disk_full(self.write_manifest(disk, dir))?.flatten(),
            None => None,
        };
        if self.is_checkpoint_stale {
            write_epoch_checkpoint(disk, dir, &self.epochs)?;
        }
        disk.sync_dir(dir).during(Operation::FlushDir, dir)?;
        let marker = CleanShutdown {
            has_group_offsets: true,
            log_end_offset: self.end_offset,
            epoch: self.epoch,
            manifest,
        };
        write_clean_shutdown(disk, dir, marker)
    }

    fn write_manifest(&self, disk: &D, dir: &Path) -> Result<Option<u32>, StorageError> {
        let Some(producers) = &self.derived_state else {
            return Ok(None);
        };
        assert_eq!(producers.end, self.end_offset, "where the producers stand");
        let producers = &producers.encode();
        write_file_atomically(disk, dir, PRODUCERS_NAME, producers)
            .during(Operation::WriteStateFile, &dir.join(PRODUCERS_NAME))?;
        let path = dir.join(VOTER_SETS_NAME);
        let before = read_voter_sets(disk, dir).during(Operation::Read, &path)?;
        if self.voters != before {
            write_file_atomically(disk, dir, VOTER_SETS_NAME, &self.voters)
                .during(Operation::WriteStateFile, &path)?;
        }
        let segments = lengths_if_all_there(disk, dir, &self.segments)?;
        Ok(segments
            .map(|segments| directory_checksum(&segments, &self.epochs, producers, &self.voters)))
    }
}
