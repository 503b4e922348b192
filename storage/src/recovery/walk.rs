//! Scans the segments in order and classifies each stop as the log end, a torn write or corruption.
//! See `inspect.rs` for the rules.

use crate::disk::{Disk, DiskFile, OpenMode, read_file};
use crate::error::{Context, Fault, Operation, RecoveryError, StateFileError, StorageError};
use crate::log::clean_shutdown::CleanShutdown;
use crate::log::derived::DerivedState;
use crate::log::index_file::{IndexBuilder, IndexFiles};
use crate::log::marks::{Marks, damage_in_group, has_nonzero_byte, identity_in_marks, read_marks};
use crate::log::scan::{ScanError, Scanner, WINDOW_BYTES};
use crate::log::segment_index::{ENTRIES_MAX, IndexedSegment, keep_newest_entries};
use crate::log::state_file::LOG_IDENTITY_NAME;
use crate::log::voter_sets::VoterSets;
use crate::recovery::found::{Inspection, LastSegmentState, Progress, Torn};
use crate::recovery::read_ahead::ReadAhead;
use crate::segment::{Layout, SegmentFile, segment_path};
use quorate_format::{BatchHeader, LogIdentity, Mark};
use quorate_raft::{Epoch, EpochStart, Instant, Offset, OffsetAndEpoch};
use quorate_ring::AlignedBuf;
use std::mem;
use std::path::{Path, PathBuf};

/// The state of recovery's sequential scan over the segments.
pub(crate) struct Walk<'a> {
    what: &'a Inspection<'a>,
    /// The epoch checkpoint to validate against, or `None` to accept the batches' epochs.
    checkpoint: Option<&'a [EpochStart]>,
    /// The expected offset of the next batch. After the scan, this is the log end.
    pub next: Offset,
    /// The epoch of the last batch scanned.
    pub epoch: Epoch,
    /// The epoch start offsets derived from the batches.
    pub epochs: Vec<EpochStart>,
    /// The in-memory indexes of the non-empty segments.
    pub indexed: Vec<IndexedSegment>,
    /// Rebuilt contents for index files that are missing or incorrect.
    pub stale_indexes: Vec<IndexFiles>,
    /// The base offset and data length of the second-to-last segment, if it was not sealed.
    pub unsealed: Option<(Offset, u64)>,
    /// The latest voter sets scanned.
    pub voter_sets: VoterSets,
    /// The state derived from the batches so far.
    pub derived_state: DerivedState,
    /// The offset below which batches are already reflected in `derived_state`.
    producers_at: Offset,
    pub batches: u64,
    pub bytes: u64,
    /// The reusable read buffer for small segments.
    read_buffer: AlignedBuf,
    /// The prefetching reader for large segments.
    prefetcher: Option<ReadAhead>,
    progress: Progress<'a>,
    /// The value of `bytes` at the last progress report.
    reported_bytes: u64,
}

/// The log prefix that recovery need not scan, because a recovery checkpoint covers it.
pub(crate) struct SkippedPrefix {
    /// The number of skipped segments.
    pub segments: usize,
    /// The end offset and last epoch of the skipped segments.
    pub end: OffsetAndEpoch,
    pub epochs: Vec<EpochStart>,
    pub indexed: Vec<IndexedSegment>,
    pub voter_sets: VoterSets,
    /// The derived state at `producers_at`, which may be past `end`.
    pub producers: DerivedState,
    pub producers_at: Offset,
    pub bytes: u64,
}

/// The number of bytes scanned between progress reports.
const PROGRESS_BYTES: u64 = 8 * 1024 * 1024;

/// A segment's position relative to the end of the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SegmentPosition {
    Before,
    LastButOne,
    Last,
}

/// The intact prefix of a scanned segment, and the fault that ended it.
#[derive(Debug)]
struct IntactPrefix {
    position: u64,
    fault: Option<Fault>,
    /// Whether each expected batch boundary was found.
    boundaries_found: Vec<bool>,
    indexes: IndexFiles,
}

/// A batch boundary that the scan must find, according to the segment's recovery metadata.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Boundary {
    position: u64,
    offset: Offset,
    epoch: Epoch,
}

impl<'a> Walk<'a> {
    pub(crate) fn new(
        what: &'a Inspection<'a>,
        log_start: OffsetAndEpoch,
        (derived_state, producers_at): (DerivedState, Offset),
        checkpoint: Option<&'a [EpochStart]>,
        prefetcher: Option<ReadAhead>,
        progress: Progress<'a>,
    ) -> Self {
        Self {
            what,
            checkpoint,
            next: log_start.offset,
            epoch: log_start.epoch,
            epochs: Vec::new(),
            indexed: Vec::new(),
            stale_indexes: Vec::new(),
            unsealed: None,
            voter_sets: VoterSets::default(),
            derived_state,
            producers_at,
            batches: 0,
            bytes: 0,
            read_buffer: AlignedBuf::zeroed(0),
            prefetcher,
            progress,
            reported_bytes: 0,
        }
    }

    /// Advances the scan past the segments that a recovery checkpoint covers.
    pub(crate) fn skip_checkpointed(&mut self, recovery_point: SkippedPrefix) {
        (self.next, self.epoch) = (recovery_point.end.offset, recovery_point.end.epoch);
        self.epochs = recovery_point.epochs;
        self.indexed = recovery_point.indexed;
        self.voter_sets = recovery_point.voter_sets;
        (self.bytes, self.reported_bytes) = (recovery_point.bytes, recovery_point.bytes);
    }

    /// Checks that the segments and the epoch checkpoint exist if other files imply that they must.
    pub(crate) fn check_presence(
        &self,
        segments: &[Offset],
        identity: Option<LogIdentity>,
        clean: Option<CleanShutdown>,
    ) -> Result<(), RecoveryError> {
        let expects_records = self.checkpoint.is_some_and(|epochs| !epochs.is_empty())
            || clean.is_some_and(|marker| marker.log_end_offset > Offset(0));
        if segments.is_empty() && expects_records {
            let dir = self.what.dir.to_path_buf();
            return Err(RecoveryError::NoSegments { dir });
        }
        // The checkpoint is written before the first batch of an epoch.
        let needs_checkpoint = identity.is_some() && !self.what.is_salvage;
        if needs_checkpoint && self.checkpoint.is_none() && !segments.is_empty() {
            return Err(RecoveryError::StateFile(StateFileError::Malformed {
                path: self
                    .what
                    .dir
                    .join(crate::log::state_file::EPOCH_CHECKPOINT_NAME),
                reason: "the file is missing".into(),
            }));
        }
        Ok(())
    }

    /// Scans and validates the segment with base offset `base`, and returns the state it is in.
    pub(crate) fn segment<D: Disk>(
        &mut self,
        disk: &D,
        base: Offset,
        place: SegmentPosition,
        identity: Option<LogIdentity>,
    ) -> Result<LastSegmentState, RecoveryError> {
        let path = segment_path(self.what.dir, base, SegmentFile::Log);
        if base != self.next {
            let from = self.next;
            return Err(missing_or_overlapping(from, base, path));
        }
        let file = disk
            .open(&path, OpenMode::ReadDirect)
            .during(Operation::Open, &path)?;
        if self.what.ignores_marks {
            return self.foreign(&file, &path, base, disk);
        }
        let file_bytes = file.len().during(Operation::Read, &path)?;
        let layout = Layout::of_file(file_bytes).filter(|_| place != SegmentPosition::Before);
        let marks = match layout {
            Some(layout) => {
                read_marks(&file, layout, identity, base).during(Operation::Read, &path)?
            }
            None => Marks::None,
        };
        match (marks, layout) {
            (Marks::Of(mark, before), Some(layout)) => {
                let marks = (&*mark, before.as_deref());
                match place {
                    SegmentPosition::Last => self.active(&file, &path, base, layout, marks),
                    _ => self.scan_unsealed(&file, &path, base, layout, marks),
                }
            }
            (Marks::OfAnotherLog, _) => Err(self.wrong_identity(&path)),
            _ if place == SegmentPosition::Last && identity.is_none() => {
                self.foreign(&file, &path, base, disk)
            }
            _ => match self.scan_sealed(&file, &path, base, disk) {
                // Under a wrong identity, an active segment looks like a damaged sealed one.
                Err(error @ RecoveryError::Corrupt { .. }) if self.what.is_salvage => {
                    let marked = identity_in_marks(&file).during(Operation::Read, &path)?;
                    let is_other = layout.is_some() && marked.is_some() && marked != identity;
                    Err(if is_other {
                        self.wrong_identity(&path)
                    } else {
                        error
                    })
                }
                tail => tail,
            },
        }
    }

    fn wrong_identity(&self, segment: &Path) -> RecoveryError {
        RecoveryError::StateFile(StateFileError::Malformed {
            path: self.what.dir.join(LOG_IDENTITY_NAME),
            reason: format!("{} was written with another log_id", segment.display()),
        })
    }

    fn scan_sealed<D: Disk>(
        &mut self,
        file: &D::File,
        path: &Path,
        base: Offset,
        disk: &D,
    ) -> Result<LastSegmentState, RecoveryError> {
        let extent = self.walk(file, path, base, u64::MAX, &[])?;
        if let Some(fault) = extent.fault {
            return Err(fault.corrupt(path));
        }
        self.compare_indexes(disk, extent.indexes);
        let position = extent.position;
        Ok(LastSegmentState::Sealed { position })
    }

    fn foreign<D: Disk>(
        &mut self,
        file: &D::File,
        path: &Path,
        base: Offset,
        disk: &D,
    ) -> Result<LastSegmentState, RecoveryError> {
        let extent = self.walk(file, path, base, u64::MAX, &[])?;
        self.compare_indexes(disk, extent.indexes);
        let torn = extent.fault.map(|fault| torn(path, fault));
        let position = extent.position;
        Ok(LastSegmentState::Foreign { position, torn })
    }

    /// Scans a segment that was rolled but not yet sealed. A torn write here counts as corruption.
    fn scan_unsealed<F: DiskFile>(
        &mut self,
        file: &F,
        path: &Path,
        base: Offset,
        layout: Layout,
        marks: (&Mark, Option<&Mark>),
    ) -> Result<LastSegmentState, RecoveryError> {
        let tail = self.active(file, path, base, layout, marks)?;
        let LastSegmentState::Active { position, torn, .. } = &tail else {
            unreachable!("an active segment");
        };
        if let Some(torn) = torn {
            let fault = Fault {
                position: torn.position,
                expected: format!(
                    "batches up to byte {} and only zeros after them",
                    marks.0.end_position
                ),
                found: torn.reason.clone(),
            };
            return Err(fault.corrupt(path));
        }
        self.unsealed = Some((base, *position));
        Ok(tail)
    }

    fn active<F: DiskFile>(
        &mut self,
        file: &F,
        path: &Path,
        base: Offset,
        layout: Layout,
        marks: (&Mark, Option<&Mark>),
    ) -> Result<LastSegmentState, RecoveryError> {
        let (mark, before) = marks;
        let [durable, end] = self.boundaries(mark, base);
        let data_bytes = layout.data_bytes_before(mark.slots());
        let extent = self.walk(file, path, base, data_bytes, &[durable, end])?;
        // Zeros after the data also stop the scan. The marks decide whether the stop is an error.
        let fault = extent
            .fault
            .clone()
            .unwrap_or_else(|| full(extent.position));
        if !extent.boundaries_found[0] {
            return Err(missing_boundary_error(extent.position, fault, durable).corrupt(path));
        }
        if extent.position >= mark.end_position {
            if !extent.boundaries_found[1] {
                return Err(missing_boundary_error(extent.position, fault, end).corrupt(path));
            }
        } else {
            // Without a mark of its own the group before was never flushed.
            let is_newest = extent.position >= mark.start_position;
            let group = if is_newest { Some(mark) } else { before };
            let judged = group.map(|mark| damage_in_group(file, mark, &fault));
            let damage = judged.transpose().during(Operation::Read, path)?;
            if let Some(damage) = damage.flatten() {
                return Err(damage.corrupt(path));
            }
        }
        let is_torn = extent.position < mark.end_position
            || has_nonzero_byte(file, extent.position, data_bytes).during(Operation::Read, path)?;
        if self.next > base {
            self.stale_indexes.push(extent.indexes);
        }
        Ok(LastSegmentState::Active {
            durable_position: mark.durable_position,
            position: extent.position,
            torn: is_torn.then(|| torn(path, fault)),
        })
    }

    /// Scans one segment up to the first corrupt or out-of-sequence batch.
    fn walk<F: DiskFile>(
        &mut self,
        file: &F,
        path: &Path,
        base: Offset,
        limit: u64,
        awaited: &[Boundary],
    ) -> Result<IntactPrefix, RecoveryError> {
        let limit = limit.min(file.len().during(Operation::Read, path)?);
        // Move the reader out of `self`, so that both can be borrowed mutably.
        let mut ahead = self.prefetcher.take();
        let maps = Some(base) < self.what.mapped_below;
        let is_ahead = !maps && (ahead.as_mut()).is_some_and(|ahead| ahead.open(path, limit));
        let see = |header: &BatchHeader, batch: &[u8], control: &mut Vec<u8>| {
            if header.is_control() {
                batch.clone_into(control);
            }
        };
        let extent = match &mut ahead {
            Some(ahead) if is_ahead => {
                let next =
                    |control: &mut _| ahead.next(|header, batch| see(header, batch, control));
                self.walk_over(next, path, base, awaited)
            }
            _ => {
                let window = mem::replace(&mut self.read_buffer, AlignedBuf::zeroed(0));
                let scanner = Scanner::reusing(window, file, 0, limit, WINDOW_BYTES);
                let mut scanner = scanner.during(Operation::Read, path)?.mapping(maps);
                let next = |control: &mut _| {
                    Ok(scanner.next()?.map(|batch| {
                        see(&batch.header, batch.bytes, control);
                        batch.header
                    }))
                };
                let extent = self.walk_over(next, path, base, awaited);
                self.read_buffer = scanner.into_buffer();
                extent
            }
        };
        self.prefetcher = ahead;
        extent
    }

    /// Validates and indexes the batches of one segment. Each call to `next` returns a batch
    /// header. For a control batch, it also copies the batch into the given buffer.
    fn walk_over(
        &mut self,
        mut next: impl FnMut(&mut Vec<u8>) -> Result<Option<BatchHeader>, ScanError>,
        path: &Path,
        base: Offset,
        awaited: &[Boundary],
    ) -> Result<IntactPrefix, RecoveryError> {
        let mut indexes = IndexBuilder::new(base, self.what.index_interval_bytes);
        let mut indexed = IndexedSegment::new(base);
        let mut met = Vec::new();
        self.meet(0, awaited, &mut met);
        let mut control = Vec::new();
        let fault = loop {
            let position = indexed.end_position;
            match next(&mut control) {
                Ok(Some(header)) => {
                    if let Err(fault) = self.check_offset_and_epoch(&header, position, base) {
                        break Some(fault);
                    }
                    self.check_epoch_is_known(&header)?;
                    let end_position = position + header.size as u64;
                    indexes.add(&header, position);
                    indexed.add(header.base_offset, position, end_position);
                    self.advance(&header, &control);
                    // This must follow `check_offset_and_epoch`, because the CRC does not cover a
                    // batch's offset.
                    self.voter_sets.observe(&header, &control);
                    if self.bytes - self.reported_bytes >= PROGRESS_BYTES {
                        self.report_progress(path);
                    }
                    self.meet(end_position, awaited, &mut met);
                }
                Ok(None) => break None,
                Err(ScanError::Io(source)) => {
                    return Err(StorageError::new(Operation::Read, path, position, source).into());
                }
                Err(ScanError::Fault(error)) => {
                    break Some(Fault {
                        position,
                        expected: format!("a batch at offset {}", self.next),
                        found: error.to_string(),
                    });
                }
            }
        };
        self.report_progress(path);
        let position = indexed.end_position;
        if position > 0 {
            self.indexed.push(indexed);
            keep_newest_entries(&mut self.indexed, ENTRIES_MAX);
        }
        Ok(IntactPrefix {
            position,
            fault,
            boundaries_found: awaited
                .iter()
                .map(|boundary| met.contains(boundary))
                .collect(),
            indexes: indexes.finish(),
        })
    }

    /// Returns the two batch boundaries that the recovery metadata `mark` records: the end of the
    /// data that was already durable, and the end of the write. In an unused segment, both are the
    /// segment start.
    fn boundaries(&self, mark: &Mark, base: Offset) -> [Boundary; 2] {
        if mark.sequence == 0 {
            let start = Boundary {
                position: 0,
                offset: base,
                epoch: self.epoch,
            };
            return [start, start];
        }
        let durable = Boundary {
            position: mark.durable_position,
            offset: mark.durable_offset,
            epoch: mark.durable_epoch,
        };
        let end = Boundary {
            position: mark.end_position,
            offset: mark.end_offset,
            epoch: mark.end_epoch,
        };
        [durable, end]
    }

    /// Invokes the progress callback.
    fn report_progress(&mut self, path: &Path) {
        self.reported_bytes = self.bytes;
        (self.progress)(path, self.bytes);
    }

    fn meet(&self, position: u64, awaited: &[Boundary], met: &mut Vec<Boundary>) {
        let here = Boundary {
            position,
            offset: self.next,
            epoch: self.epoch,
        };
        if awaited.contains(&here) {
            met.push(here);
        }
    }

    /// Checks a batch's base offset and epoch, which its CRC does not cover.
    fn check_offset_and_epoch(
        &self,
        header: &BatchHeader,
        position: u64,
        base: Offset,
    ) -> Result<(), Fault> {
        let fault = |expected: String, found: String| {
            Err(Fault {
                position,
                expected,
                found,
            })
        };
        let offset = header.base_offset;
        if offset != self.next {
            let expected = format!("a batch at offset {}", self.next);
            return fault(expected, format!("a batch at offset {offset}"));
        }
        if header.end_offset().0 - base.0 > i64::from(i32::MAX) + 1 {
            let found = format!("a batch that ends at offset {}", header.end_offset());
            return fault(
                "an offset less than 2^31 above the segment's base offset".into(),
                found,
            );
        }
        let expected = match self.checkpoint {
            Some(epochs) => epoch_at(epochs, offset),
            None => header.epoch.max(self.epoch),
        };
        if header.epoch != expected {
            let expected = format!("epoch {expected} at offset {offset}");
            return fault(expected, format!("epoch {}", header.epoch));
        }
        Ok(())
    }

    fn check_epoch_is_known(&self, header: &BatchHeader) -> Result<(), RecoveryError> {
        if header.epoch <= self.what.quorum_epoch {
            return Ok(());
        }
        Err(RecoveryError::EpochAhead {
            dir: self.what.dir.to_path_buf(),
            log_epoch: header.epoch,
            quorum_epoch: self.what.quorum_epoch,
        })
    }

    /// Applies a validated batch to the scan state. `control` holds its bytes if it is a control
    /// batch.
    fn advance(&mut self, header: &BatchHeader, control: &[u8]) {
        if self
            .epochs
            .last()
            .is_none_or(|last| last.epoch < header.epoch)
        {
            self.epochs.push(EpochStart {
                epoch: header.epoch,
                start_offset: header.base_offset,
            });
        }
        if header.base_offset >= self.producers_at {
            self.derived_state.follow(Instant(0), header, control);
        }
        self.epoch = header.epoch;
        self.next = header.end_offset();
        self.batches += 1;
        self.bytes += header.size as u64;
    }

    /// Schedules the index files for rewriting if they differ from `indexes`.
    fn compare_indexes<D: Disk>(&mut self, disk: &D, indexes: IndexFiles) {
        let same = |file, content: &Vec<u8>| {
            let path = segment_path(self.what.dir, indexes.base, file);
            read_file(disk, &path, content.len()).is_ok_and(|found| found == *content)
        };
        let are_same = same(SegmentFile::OffsetIndex, &indexes.offsets)
            && same(SegmentFile::TimeIndex, &indexes.times);
        if !are_same {
            self.stale_indexes.push(indexes);
        }
    }
}

/// Returns the epoch that the checkpoint gives for `offset`; -1 before its first entry.
fn epoch_at(epochs: &[EpochStart], offset: Offset) -> Epoch {
    let after = epochs.partition_point(|entry| entry.start_offset <= offset);
    after
        .checked_sub(1)
        .map_or(Epoch(-1), |index| epochs[index].epoch)
}

fn missing_or_overlapping(from: Offset, base: Offset, path: PathBuf) -> RecoveryError {
    if base > from {
        return RecoveryError::MissingSegment {
            from,
            to: base,
            next: path,
        };
    }
    RecoveryError::Corrupt {
        segment: path,
        position: 0,
        expected: format!("a segment at offset {from}"),
        found: format!("a segment at offset {base}"),
    }
}

fn torn(path: &Path, fault: Fault) -> Torn {
    Torn {
        segment: path.to_path_buf(),
        position: fault.position,
        reason: fault.found,
    }
}

fn full(position: u64) -> Fault {
    Fault {
        position,
        expected: "batches".into(),
        found: "the end of the segment".into(),
    }
}

/// Returns the error to report when the scan did not find the expected batch `boundary`. If the
/// scan stopped before that position, this is the scan's own `fault`.
fn missing_boundary_error(position: u64, fault: Fault, boundary: Boundary) -> Fault {
    if position < boundary.position {
        return fault;
    }
    Fault {
        position: boundary.position,
        expected: format!(
            "a batch boundary at offset {} of epoch {}",
            boundary.offset, boundary.epoch
        ),
        found: "another batch boundary, or none".into(),
    }
}
