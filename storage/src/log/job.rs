//! The log writer's slow work: everything on disk that is not a group. A job owns all it needs and
//! runs on a background thread; its result goes back to `LogWriter::on_job_done`. It blocks, and it
//! is never carried out on a loop that responds to peers.

use crate::disk::reserve::write_file_atomically;
use crate::disk::{Disk, OpenMode};
use crate::error::{Context, Operation, StorageError};
use crate::log::clean_shutdown::{CleanShutdown, manifest, write_clean_shutdown};
use crate::log::derived::StateAt;
use crate::log::index_file::{IndexBuilder, IndexFiles};
use crate::log::known_end::KnownEnd;
use crate::log::recovery_point::{RecoveryPointPlan, lengths_if_all_there};
use crate::log::scan::{ScanError, Scanner};
use crate::log::seal::{SealAt, Unfinished, activate, seal, unlink_behind, write_indexes};
use crate::log::shorten::{Replace, Trim};
use crate::log::spare::{STEP_BYTES_MAX, Spare, SpareInProgress};
use crate::log::state_file::{PRODUCERS_NAME, write_epoch_checkpoint, write_log_names_voters};
use crate::log::voter_sets::{VOTER_SETS_NAME, read_voter_sets};
use crate::segment::{SegmentFile, segment_path};
use quorate_format::LogIdentity;
use quorate_raft::{Epoch, EpochStart, Generation, Offset, OffsetAndEpoch};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// A piece of blocking work.
#[derive(Debug)]
pub struct Job<D: Disk> {
    pub(crate) disk: D,
    pub(crate) dir: PathBuf,
    pub(crate) kind: Kind<D>,
}

#[derive(Debug)]
pub(crate) enum Kind<D: Disk> {
    /// Give the spare the name of the segment that begins at this offset. Groups are written to it
    /// already; they count when this is done.
    Roll(Offset),
    /// Cut the log.
    Truncate(Truncate<D>),
    /// Say where a new epoch begins, before its first batch is written.
    WriteEpochCheckpoint(Vec<EpochStart>),
    /// Say that the log names the voters, before its first batch that does is written.
    NameVoters(LogIdentity),
    /// Zero so many bytes more of the next segment.
    PrepareSpare(SpareInProgress<D::File>, u64),
    /// Seal a segment that a roll has ended, and write its indexes.
    FinishSegment(Unfinished<D::File>),
    /// Note how far the log is.
    NoteEnd(KnownEnd),
    /// Note what the next start need not read.
    Prove(RecoveryPointPlan),
    /// Remove segments that a snapshot has made needless.
    Trim(Trim),
    /// Replace the log by a snapshot.
    Replace(Replace<D>),
    /// Seal and write the clean-shutdown marker.
    Close(Close<D>),
}

#[derive(Debug)]
pub(crate) struct Truncate<D: Disk> {
    /// All segments, ascending; the last is the active one.
    pub segments: Vec<Offset>,
    pub active: Arc<D::File>,
    /// Byte of the active segment where its last batch ends.
    pub active_position: u64,
    pub flushed_end: Offset,
    pub end_offset: Offset,
    pub generation: Generation,
    pub index_interval_bytes: u64,
    /// `None` if nothing on disk lies behind the end.
    pub spare: Option<Spare<D::File>>,
}

#[derive(Debug)]
pub(crate) struct Close<D: Disk> {
    pub segments: Vec<Offset>,
    pub at: SealAt<D::File>,
    /// Segments before the active one.
    pub unfinished: Vec<Unfinished<D::File>>,
    /// Of the active one.
    pub indexes: IndexFiles,
    pub end_offset: Offset,
    pub epoch: Epoch,
    pub epochs: Vec<EpochStart>,
    /// The checkpoint on disk says something else.
    pub is_checkpoint_stale: bool,
    /// Taken at `end_offset`; `None` if the next start has to find the states itself.
    pub producers: Option<StateAt>,
    /// The newest batches that name the voters, for the next start.
    pub voters: Vec<u8>,
    /// To be made ready, so that the next start need not make one.
    pub spare: Option<SpareInProgress<D::File>>,
}

/// A finished job, for `LogWriter::on_job_done`.
#[derive(Debug)]
pub struct JobDone<D: Disk> {
    pub(crate) result: Result<Done<D>, StorageError>,
}

impl<D: Disk> JobDone<D> {
    /// Whether it went well: what it changed is durable.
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
        /// The new active segment, if the old one was sealed.
        active: Option<Spare<D::File>>,
        /// The segment that was cut, unless nothing of it is left: its indexes are old.
        unfinished: Option<Unfinished<D::File>>,
    },
    EpochCheckpointWritten(Vec<EpochStart>),
    NamesVoters,
    SpareStep(SpareInProgress<D::File>),
    SpareReady(Spare<D::File>),
    SegmentFinished,
    EndNoted,
    Proved,
    Trimmed(OffsetAndEpoch),
    Replaced {
        at: OffsetAndEpoch,
        generation: Generation,
        active: Spare<D::File>,
    },
    Closed,
    /// There is no room for it. Nothing depends on it yet, so it can be done again.
    NoRoom(StorageError, Undone<D>),
}

/// A job that found no room.
#[derive(Debug)]
pub(crate) enum Undone<D: Disk> {
    Trim(OffsetAndEpoch),
    /// Neither a checkpoint nor a note on voters.
    EpochCheckpoint,
    Spare(SpareInProgress<D::File>),
    Segment(Unfinished<D::File>),
}

impl<D: Disk> Job<D> {
    /// Whether the job only prepares for later: it may wait while others are to be done.
    #[must_use]
    pub fn is_prepare(&self) -> bool {
        matches!(
            self.kind,
            Kind::PrepareSpare(..)
                | Kind::FinishSegment(_)
                | Kind::NoteEnd(_)
                | Kind::Prove(_)
                | Kind::Trim(_)
        )
    }

    /// Whether a job that prepares should not leave pauses for others: it is late, or so short that
    /// nobody notices it.
    #[must_use]
    pub fn is_urgent(&self) -> bool {
        matches!(
            self.kind,
            Kind::PrepareSpare(_, STEP_BYTES_MAX..) | Kind::NoteEnd(_)
        )
    }

    /// The bytes of zeros that it writes.
    #[doc(hidden)]
    #[must_use]
    pub fn zero_bytes(&self) -> u64 {
        match &self.kind {
            Kind::PrepareSpare(spare, bytes) if !spare.skips_zeros => {
                spare.bytes_left().min(*bytes)
            }
            _ => 0,
        }
    }

    /// What the job is, for the log.
    #[must_use]
    pub fn name(&self) -> &'static str {
        match self.kind {
            Kind::Roll(_) => "roll",
            Kind::Truncate(_) => "truncate",
            Kind::WriteEpochCheckpoint(_) => "write epoch checkpoint",
            Kind::NameVoters(_) => "note that the log names the voters",
            Kind::PrepareSpare(..) => "prepare segment",
            Kind::FinishSegment(_) => "finish segment",
            Kind::NoteEnd(_) => "note end",
            Kind::Prove(_) => "write proof",
            Kind::Trim(_) => "trim",
            Kind::Replace(_) => "replace by a snapshot",
            Kind::Close(_) => "close",
        }
    }

    /// Carries the job out. Blocks.
    #[must_use]
    pub fn run(self) -> JobDone<D> {
        let (disk, dir) = (&self.disk, &self.dir);
        let result = match self.kind {
            Kind::Roll(base) => roll(disk, dir, base).map(|()| Done::Rolled),
            Kind::Truncate(truncate) => truncate.run(disk, dir),
            Kind::WriteEpochCheckpoint(epochs) => {
                let written = write_epoch_checkpoint(disk, dir, &epochs)
                    .map(|()| Done::EpochCheckpointWritten(epochs));
                or_undone(written, Undone::EpochCheckpoint)
            }
            Kind::NameVoters(identity) => {
                let written = write_log_names_voters(disk, dir, identity);
                or_undone(written.map(|()| Done::NamesVoters), Undone::EpochCheckpoint)
            }
            Kind::PrepareSpare(mut spare, bytes) => match spare.step(disk, dir, bytes) {
                Ok(Some(ready)) => Ok(Done::SpareReady(ready)),
                Ok(None) => Ok(Done::SpareStep(spare)),
                Err(error) => or_undone(Err(error), Undone::Spare(spare)),
            },
            Kind::FinishSegment(segment) => {
                let finished = segment.finish(disk, dir).map(|()| Done::SegmentFinished);
                or_undone(finished, Undone::Segment(segment))
            }
            Kind::NoteEnd(known) => known.raise(disk, dir).map(|()| Done::EndNoted),
            Kind::Prove(plan) => plan.run(disk, dir).map(|()| Done::Proved),
            Kind::Trim(trim) => {
                let trimmed = trim.run(disk, dir).map(|()| Done::Trimmed(trim.start));
                or_undone(trimmed, Undone::Trim(trim.start))
            }
            Kind::Replace(replace) => {
                let (at, generation) = (replace.at, replace.generation);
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

/// Gives the spare its name, then notes it: the segment before may still have its marks, and would
/// pass for the last one if the new one were lost.
fn roll<D: Disk>(disk: &D, dir: &Path, base: Offset) -> Result<(), StorageError> {
    activate(disk, dir, base)?;
    KnownEnd::writing(base, base).raise(disk, dir)
}

/// A job that failed for want of room is no failure of the disk.
fn or_undone<D: Disk>(
    result: Result<Done<D>, StorageError>,
    undone: Undone<D>,
) -> Result<Done<D>, StorageError> {
    match result {
        Err(error) if error.is_no_room() => Ok(Done::NoRoom(error, undone)),
        other => other,
    }
}

/// Nothing, if there was no room for it.
fn if_room<T>(result: Result<T, StorageError>) -> Result<Option<T>, StorageError> {
    match result {
        Err(error) if error.is_no_room() => Ok(None),
        result => result.map(Some),
    }
}

/// Does only what needs no new room, so that a cut succeeds on a full disk. What it leaves, indexes
/// and the epoch checkpoint, can wait for room.
impl<D: Disk> Truncate<D> {
    fn run(self, disk: &D, dir: &Path) -> Result<Done<D>, StorageError> {
        let unfinished = match self.spare {
            Some(_) => self.cut(disk, dir)?,
            None => None,
        };
        Ok(Done::Truncated {
            end_offset: self.end_offset,
            generation: self.generation,
            active: self.spare,
            unfinished,
        })
    }

    fn cut(&self, disk: &D, dir: &Path) -> Result<Option<Unfinished<D::File>>, StorageError> {
        let end = self.end_offset;
        let holder = self.segments.iter().rev().find(|base| **base <= end);
        let Some(&segment) = holder.filter(|_| end <= self.flushed_end) else {
            return Err(self.not_here(dir, end, "the offset is outside the log"));
        };
        let unfinished = match segment < end {
            true => Some(self.find_end(disk, dir, segment)?),
            false => None,
        };
        KnownEnd::sealing(end).write(disk, dir)?;
        unlink_behind(disk, dir, &self.segments, segment)?;
        if let Some(segment) = &unfinished {
            segment.seal(dir)?;
        }
        activate(disk, dir, end)?;
        KnownEnd::writing(end, end).write(disk, dir)?;
        Ok(unfinished)
    }

    /// Where in `segment` the new end is, and the indexes of what stays.
    fn find_end(
        &self,
        disk: &D,
        dir: &Path,
        segment: Offset,
    ) -> Result<Unfinished<D::File>, StorageError> {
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
        Ok(Unfinished {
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
    /// Sealing gives room back; for what comes then there may be too little all the same. The next
    /// start finds no marker, reads the log, and makes it.
    fn run(mut self, disk: &D, dir: &Path) -> Result<Done<D>, StorageError> {
        KnownEnd::sealing(self.end_offset).write(disk, dir)?;
        for segment in &self.unfinished {
            segment.seal(dir)?;
        }
        seal(disk, dir, &self.segments, &self.at)?;
        if if_room(self.write_files(disk, dir))?.is_none() {
            return Ok(Done::Closed);
        }
        // Last, since it may take long: without one the next start takes longer, that is all.
        if let Some(spare) = self.spare.take() {
            let _ = spare.finish(disk, dir);
        }
        Ok(Done::Closed)
    }

    /// All that the marker vouches for is durable before it. Without indexes it vouches for the end
    /// of the log alone.
    fn write_files(&self, disk: &D, dir: &Path) -> Result<(), StorageError> {
        let before = self.unfinished.iter().map(|segment| &segment.indexes);
        let mut indexes = before.chain([&self.indexes]);
        let indexed = indexes.try_for_each(|indexes| write_indexes(disk, dir, indexes));
        let manifest = match if_room(indexed)? {
            Some(()) => if_room(self.write_manifest(disk, dir))?.flatten(),
            None => None,
        };
        if self.is_checkpoint_stale {
            write_epoch_checkpoint(disk, dir, &self.epochs)?;
        }
        disk.sync_dir(dir).during(Operation::FlushDir, dir)?;
        let marker = CleanShutdown {
            knows_groups: true,
            log_end_offset: self.end_offset,
            epoch: self.epoch,
            manifest,
        };
        write_clean_shutdown(disk, dir, marker)
    }

    fn write_manifest(&self, disk: &D, dir: &Path) -> Result<Option<u32>, StorageError> {
        let Some(producers) = &self.producers else {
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
        Ok(segments.map(|segments| manifest(&segments, &self.epochs, producers, &self.voters)))
    }
}
