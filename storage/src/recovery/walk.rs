//! Scans the segments in order and classifies each stop as the log end, a torn write or corruption.
//! See `inspect.rs` for the rules.

use crate::disk::{Disk, DiskFile, OpenMode, read_file};
use crate::error::{
    Context, FileCorruption, Operation, RecoveryError, StateFileError, StorageError,
};
use crate::log::clean_shutdown::CleanShutdown;
use crate::log::derived::DerivedState;
use crate::log::index_file::{IndexBuilder, IndexFiles};
use crate::log::marks::{
    MarkFormat, SegmentMarks, has_nonzero_byte, log_identity_in_recovery_marks, read_recovery_marks,
};
use crate::log::scan::{BatchScanner, READ_BUFFER_BYTES, ScanError};
use crate::log::segment_index::{ENTRIES_MAX, IndexedSegment, keep_newest_entries};
use crate::log::state_file::LOG_IDENTITY_FILE_NAME;
use crate::log::unplaced::UnplacedBatches;
use crate::log::voter_sets::VoterSets;
use crate::recovery::found::{
    InspectionParams, LastSegmentState, ProgressCallback, Torn, UnsealedEnd,
};
use crate::recovery::read_ahead::ReadAhead;
use crate::segment::{SegmentFile, segment_path};
use quorate_format::{BatchHeader, LogIdentity, Mark};
use quorate_raft::{Epoch, EpochStart, Instant, Offset, OffsetAndEpoch};
use quorate_ring::AlignedBuf;
use std::mem;
use std::path::{Path, PathBuf};

/// The state of recovery's sequential scan over the segments.
pub(crate) struct RecoveryScan<'a> {
    params: &'a InspectionParams<'a>,
    /// The epoch checkpoint to validate against, or `None` to accept the batches' epochs.
    epoch_checkpoint: Option<&'a [EpochStart]>,
    /// The expected offset of the next batch. After the scan, this is the log end.
    pub next_offset: Offset,
    /// The epoch of the last batch scanned.
    pub epoch: Epoch,
    /// The epoch start offsets derived from the batches.
    pub epochs: Vec<EpochStart>,
    /// The in-memory indexes of the non-empty segments.
    pub indexed_segments: Vec<IndexedSegment>,
    /// Rebuilt contents for index files that are missing or incorrect.
    pub stale_indexes: Vec<IndexFiles>,
    /// The end of the second-to-last segment, if it was not sealed.
    pub unsealed_segment: Option<UnsealedEnd>,
    /// The latest voter sets scanned.
    pub voter_sets: VoterSets,
    /// The state derived from the batches so far.
    pub derived_state: DerivedState,
    /// The offset below which batches are already reflected in `derived_state`.
    derived_state_offset: Offset,
    pub scanned_batch_count: u64,
    pub log_bytes: u64,
    /// The reusable read buffer for small segments.
    read_buffer: AlignedBuf,
    /// The prefetching reader for large segments.
    prefetcher: Option<ReadAhead>,
    progress_callback: ProgressCallback<'a>,
    /// The value of `log_bytes` at the last progress report.
    bytes_at_last_progress_report: u64,
}

/// The log prefix that recovery need not scan, because a recovery checkpoint covers it.
pub(crate) struct SkippedPrefix {
    /// The number of skipped segments.
    pub segment_count: usize,
    /// The end offset and last epoch of the skipped segments.
    pub end: OffsetAndEpoch,
    pub epochs: Vec<EpochStart>,
    pub indexed_segments: Vec<IndexedSegment>,
    pub voter_sets: VoterSets,
    /// The derived state at `derived_state_offset`, which may be past `end`.
    pub derived_state: DerivedState,
    pub derived_state_offset: Offset,
    pub bytes: u64,
}

/// The number of bytes scanned between progress reports.
const PROGRESS_INTERVAL_BYTES: u64 = 8 * 1024 * 1024;

/// A segment's position relative to the end of the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SegmentPositionInLog {
    Before,
    LastButOne,
    Last,
}

/// The intact prefix of a scanned segment, and the fault that ended it.
#[derive(Debug)]
struct IntactPrefix {
    end_position: u64,
    corruption: Option<FileCorruption>,
    /// Whether each expected batch boundary was found.
    expected_boundaries_found: Vec<bool>,
    indexes: IndexFiles,
}

/// A batch boundary that the scan must find, according to the segment's recovery metadata.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct BatchBoundary {
    position: u64,
    offset: Offset,
    epoch: Epoch,
}

impl<'a> RecoveryScan<'a> {
    pub(crate) fn new(
        params: &'a InspectionParams<'a>,
        log_start: OffsetAndEpoch,
        (derived_state, derived_state_offset): (DerivedState, Offset),
        epoch_checkpoint: Option<&'a [EpochStart]>,
        prefetcher: Option<ReadAhead>,
        progress_callback: ProgressCallback<'a>,
    ) -> Self {
        Self {
            params,
            epoch_checkpoint,
            next_offset: log_start.offset,
            epoch: log_start.epoch,
            epochs: Vec::new(),
            indexed_segments: Vec::new(),
            stale_indexes: Vec::new(),
            unsealed_segment: None,
            voter_sets: VoterSets::default(),
            derived_state,
            derived_state_offset,
            scanned_batch_count: 0,
            log_bytes: 0,
            read_buffer: AlignedBuf::zeroed(0),
            prefetcher,
            progress_callback,
            bytes_at_last_progress_report: 0,
        }
    }

    /// Advances the scan past the segments that a recovery checkpoint covers.
    pub(crate) fn skip_to_recovery_point(&mut self, recovery_point: SkippedPrefix) {
        (self.next_offset, self.epoch) = (recovery_point.end.offset, recovery_point.end.epoch);
        self.epochs = recovery_point.epochs;
        self.indexed_segments = recovery_point.indexed_segments;
        self.voter_sets = recovery_point.voter_sets;
        (self.log_bytes, self.bytes_at_last_progress_report) =
            (recovery_point.bytes, recovery_point.bytes);
    }

    /// Checks that the segments and the epoch checkpoint exist if other files imply that they must.
    pub(crate) fn check_required_files_exist(
        &self,
        segments: &[Offset],
        identity: Option<LogIdentity>,
        clean: Option<CleanShutdown>,
    ) -> Result<(), RecoveryError> {
        let expects_records = self
            .epoch_checkpoint
            .is_some_and(|epochs| !epochs.is_empty())
            || clean.is_some_and(|marker| marker.log_end_offset > Offset(0));
        if segments.is_empty() && expects_records {
            let dir = self.params.dir.to_path_buf();
            return Err(RecoveryError::NoSegments { dir });
        }
        // The checkpoint is written before the first batch of an epoch.
        let needs_checkpoint = identity.is_some() && !self.params.may_rebuild_missing_metadata;
        if needs_checkpoint && self.epoch_checkpoint.is_none() && !segments.is_empty() {
            return Err(RecoveryError::StateFile(StateFileError::Malformed {
                path: self
                    .params
                    .dir
                    .join(crate::log::state_file::EPOCH_CHECKPOINT_FILE_NAME),
                reason: "the file is missing".into(),
            }));
        }
        Ok(())
    }

    /// Scans and validates the segment with base offset `base`, and returns the state it is in.
    pub(crate) fn scan_segment<D: Disk>(
        &mut self,
        disk: &D,
        base: Offset,
        place: SegmentPositionInLog,
        identity: Option<LogIdentity>,
    ) -> Result<LastSegmentState, RecoveryError> {
        let path = segment_path(self.params.dir, base, SegmentFile::Log);
        if base != self.next_offset {
            let from = self.next_offset;
            return Err(segment_gap_or_overlap_error(from, base, path));
        }
        let file = disk
            .open(&path, OpenMode::ReadDirect)
            .during(Operation::Open, &path)?;
        let may_have_marks = place != SegmentPositionInLog::Before;
        let marks = match identity.filter(|_| may_have_marks) {
            Some(identity) => {
                read_recovery_marks(&file, identity, base).during(Operation::Read, &path)?
            }
            None => None,
        };
        if self.params.ignores_recovery_marks {
            let unplaced = marks.map(|marks| marks.unplaced).unwrap_or_default();
            return self.scan_kafka_segment(&file, &path, base, &unplaced, disk);
        }
        let is_of_another_log = || -> Result<bool, StorageError> {
            let marked = log_identity_in_recovery_marks(&file).during(Operation::Read, &path)?;
            Ok(marked.is_some() && marked != identity)
        };
        match (marks, place) {
            (Some(marks), SegmentPositionInLog::Last) => {
                self.scan_active_segment(&file, &path, base, marks)
            }
            (Some(marks), _) => self.scan_unsealed_segment(&file, &path, base, marks),
            _ if identity.is_none() && may_have_marks && is_of_another_log()? => {
                Err(self.wrong_log_identity_error(&path))
            }
            (_, SegmentPositionInLog::Last) if identity.is_none() => {
                self.scan_kafka_segment(&file, &path, base, &UnplacedBatches::default(), disk)
            }
            _ => match self.scan_sealed_segment(&file, &path, base, disk) {
                // Under a wrong identity, an active segment looks like a damaged sealed one.
                Err(RecoveryError::Corrupt { .. })
                    if self.params.may_rebuild_missing_metadata
                        && may_have_marks
                        && is_of_another_log()? =>
                {
                    Err(self.wrong_log_identity_error(&path))
                }
                tail => tail,
            },
        }
    }

    fn wrong_log_identity_error(&self, segment: &Path) -> RecoveryError {
        RecoveryError::StateFile(StateFileError::Malformed {
            path: self.params.dir.join(LOG_IDENTITY_FILE_NAME),
            reason: format!("{} was written with another log_id", segment.display()),
        })
    }

    fn scan_sealed_segment<D: Disk>(
        &mut self,
        file: &D::File,
        path: &Path,
        base: Offset,
        disk: &D,
    ) -> Result<LastSegmentState, RecoveryError> {
        let unplaced = &UnplacedBatches::default();
        let extent = self.scan_intact_prefix(file, path, base, u64::MAX, unplaced, &[])?;
        if let Some(fault) = extent.corruption {
            return Err(fault.into_recovery_error(path));
        }
        self.detect_stale_indexes(disk, extent.indexes);
        let position = extent.end_position;
        Ok(LastSegmentState::Sealed { position })
    }

    fn scan_kafka_segment<D: Disk>(
        &mut self,
        file: &D::File,
        path: &Path,
        base: Offset,
        unplaced: &UnplacedBatches,
        disk: &D,
    ) -> Result<LastSegmentState, RecoveryError> {
        let extent = self.scan_intact_prefix(file, path, base, u64::MAX, unplaced, &[])?;
        self.detect_stale_indexes(disk, extent.indexes);
        let torn = extent.corruption.map(|fault| to_torn_write(path, fault));
        let position = extent.end_position;
        Ok(LastSegmentState::Foreign { position, torn })
    }

    /// Scans a segment that was rolled but not yet sealed. A torn write here counts as corruption.
    fn scan_unsealed_segment<F: DiskFile>(
        &mut self,
        file: &F,
        path: &Path,
        base: Offset,
        mut marks: SegmentMarks,
    ) -> Result<LastSegmentState, RecoveryError> {
        // The next segment's base offset tells where this one ends.
        marks.destroyed_head = None;
        let marked_end = marks.newest.end_position;
        let tail = self.scan_active_segment(file, path, base, marks)?;
        let LastSegmentState::Active { end, torn } = &tail else {
            unreachable!("an active segment");
        };
        if let Some(torn) = torn {
            let fault = FileCorruption {
                position: torn.position,
                expected: format!("batches up to byte {marked_end} and only zeros after them"),
                found: torn.reason.clone(),
            };
            return Err(fault.into_recovery_error(path));
        }
        self.unsealed_segment = Some(end.clone());
        Ok(tail)
    }

    fn scan_active_segment<F: DiskFile>(
        &mut self,
        file: &F,
        path: &Path,
        base: Offset,
        marks: SegmentMarks,
    ) -> Result<LastSegmentState, RecoveryError> {
        let mark = &marks.newest;
        let awaited @ [durable, end] = self.expected_batch_boundaries(mark, base);
        let data_bytes = marks.layout.data_capacity_bytes();
        let extent =
            self.scan_intact_prefix(file, path, base, data_bytes, &marks.unplaced, &awaited)?;
        // Zeros after the data also stop the scan. The marks decide whether the stop is an error.
        let fault = extent
            .corruption
            .clone()
            .unwrap_or_else(|| unexpected_segment_end_error(extent.end_position));
        if !extent.expected_boundaries_found[0] {
            return Err(missing_boundary_error(extent.end_position, fault, durable)
                .into_recovery_error(path));
        }
        if extent.end_position >= mark.end_position && !extent.expected_boundaries_found[1] {
            return Err(
                missing_boundary_error(extent.end_position, fault, end).into_recovery_error(path)
            );
        }
        let damage = marks.find_corruption(file, self.next_offset, &fault);
        if let Some(damage) = damage.during(Operation::Read, path)? {
            return Err(damage.into_recovery_error(path));
        }
        let is_torn = extent.end_position < mark.end_position
            || marks
                .torn_end_offset
                .is_some_and(|end| end > self.next_offset)
            || has_nonzero_byte(file, extent.end_position, data_bytes)
                .during(Operation::Read, path)?;
        if self.next_offset > base {
            self.stale_indexes.push(extent.indexes);
        }
        Ok(LastSegmentState::Active {
            end: UnsealedEnd {
                position: extent.end_position,
                unplaced: marks.unplaced,
                damaged_journal_sectors: match marks.format {
                    MarkFormat::Journal {
                        damaged_sectors, ..
                    } => damaged_sectors,
                    MarkFormat::Blocks => 0,
                },
            },
            torn: is_torn.then(|| to_torn_write(path, fault)),
        })
    }

    /// Scans one segment up to the first corrupt or out-of-sequence batch, as if `unplaced` were in
    /// their place.
    fn scan_intact_prefix<F: DiskFile>(
        &mut self,
        file: &F,
        path: &Path,
        base: Offset,
        limit: u64,
        unplaced: &UnplacedBatches,
        awaited: &[BatchBoundary],
    ) -> Result<IntactPrefix, RecoveryError> {
        let limit = limit.min(file.len().during(Operation::Read, path)?);
        // Move the reader out of `self`, so that both can be borrowed mutably.
        let mut ahead = self.prefetcher.take();
        let maps = Some(base) < self.params.mmap_below_offset;
        let is_ahead =
            !maps && (ahead.as_mut()).is_some_and(|ahead| ahead.switch_to_file(path, limit));
        let see = |header: &BatchHeader, batch: &[u8], control: &mut Vec<u8>| {
            if header.is_control() {
                batch.clone_into(control);
            }
        };
        // The prefetcher reads only the file, so the scanner takes over where the journal begins.
        let prefetched_end = match (is_ahead, unplaced.groups.is_empty()) {
            (false, _) => 0,
            (true, false) => unplaced.placed_position,
            (true, true) => u64::MAX,
        };
        let window = mem::replace(&mut self.read_buffer, AlignedBuf::zeroed(0));
        let scanner = BatchScanner::with_buffer(window, file, 0, limit, READ_BUFFER_BYTES);
        let mut scanner = scanner.during(Operation::Read, path)?;
        scanner.overlay(unplaced.clone(), limit);
        let mut scanner = scanner.with_mmap(maps && unplaced.groups.is_empty());
        let next = |control: &mut _| match &mut ahead {
            Some(ahead) if scanner.position() < prefetched_end => {
                let next = ahead.next_batch(|header, batch| see(header, batch, control))?;
                scanner.seek(scanner.position() + next.map_or(0, |header| header.size as u64));
                Ok(next)
            }
            _ => Ok(scanner.next()?.map(|batch| {
                see(&batch.header, batch.bytes, control);
                batch.header
            })),
        };
        let extent = self.validate_and_index_batches(next, path, base, awaited);
        self.read_buffer = scanner.into_buffer();
        self.prefetcher = ahead;
        extent
    }

    /// Validates and indexes the batches of one segment. Each call to `next` returns a batch
    /// header. For a control batch, it also copies the batch into the given buffer.
    fn validate_and_index_batches(
        &mut self,
        mut next: impl FnMut(&mut Vec<u8>) -> Result<Option<BatchHeader>, ScanError>,
        path: &Path,
        base: Offset,
        awaited: &[BatchBoundary],
    ) -> Result<IntactPrefix, RecoveryError> {
        let mut indexes = IndexBuilder::new(base, self.params.index_interval_bytes);
        let mut indexed = IndexedSegment::new(base);
        let mut met = Vec::new();
        self.record_boundary_if_expected(0, awaited, &mut met);
        let mut control = Vec::new();
        let corruption = loop {
            let position = indexed.end_position;
            match next(&mut control) {
                Ok(Some(header)) => {
                    if let Err(fault) = self.check_offset_and_epoch(&header, position, base) {
                        break Some(fault);
                    }
                    self.check_against_quorum_epoch(&header)?;
                    let end_position = position + header.size as u64;
                    indexes.add_batch(&header, position);
                    indexed.add_batches(header.base_offset, position, end_position);
                    self.apply_batch(&header, &control);
                    // This must follow `check_offset_and_epoch`, because the CRC does not cover a
                    // batch's offset.
                    self.voter_sets.observe_batch(&header, &control);
                    if self.log_bytes - self.bytes_at_last_progress_report
                        >= PROGRESS_INTERVAL_BYTES
                    {
                        self.report_progress(path);
                    }
                    self.record_boundary_if_expected(end_position, awaited, &mut met);
                }
                Ok(None) => break None,
                Err(ScanError::Io(source)) => {
                    return Err(StorageError::new(Operation::Read, path, position, source).into());
                }
                Err(ScanError::Fault(error)) => {
                    break Some(FileCorruption {
                        position,
                        expected: format!("a batch at offset {}", self.next_offset),
                        found: error.to_string(),
                    });
                }
            }
        };
        self.report_progress(path);
        let position = indexed.end_position;
        if position > 0 {
            self.indexed_segments.push(indexed);
            keep_newest_entries(&mut self.indexed_segments, ENTRIES_MAX);
        }
        Ok(IntactPrefix {
            end_position: position,
            corruption,
            expected_boundaries_found: awaited
                .iter()
                .map(|boundary| met.contains(boundary))
                .collect(),
            indexes: indexes.finish(),
        })
    }

    /// Returns the two batch boundaries that the recovery metadata `mark` records: the end of the
    /// data that was already durable, and the end of the write. In an unused segment, both are the
    /// segment start.
    fn expected_batch_boundaries(&self, mark: &Mark, base: Offset) -> [BatchBoundary; 2] {
        if mark.sequence == 0 {
            let start = BatchBoundary {
                position: 0,
                offset: base,
                epoch: self.epoch,
            };
            return [start, start];
        }
        let durable = BatchBoundary {
            position: mark.durable_position,
            offset: mark.durable_offset,
            epoch: mark.durable_epoch,
        };
        let end = BatchBoundary {
            position: mark.end_position,
            offset: mark.end_offset,
            epoch: mark.end_epoch,
        };
        [durable, end]
    }

    /// Invokes the progress callback.
    fn report_progress(&mut self, path: &Path) {
        self.bytes_at_last_progress_report = self.log_bytes;
        (self.progress_callback)(path, self.log_bytes);
    }

    fn record_boundary_if_expected(
        &self,
        position: u64,
        awaited: &[BatchBoundary],
        met: &mut Vec<BatchBoundary>,
    ) {
        let here = BatchBoundary {
            position,
            offset: self.next_offset,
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
    ) -> Result<(), FileCorruption> {
        let fault = |expected: String, found: String| {
            Err(FileCorruption {
                position,
                expected,
                found,
            })
        };
        let offset = header.base_offset;
        if offset != self.next_offset {
            let expected = format!("a batch at offset {}", self.next_offset);
            return fault(expected, format!("a batch at offset {offset}"));
        }
        if header.end_offset().0 - base.0 > i64::from(i32::MAX) + 1 {
            let found = format!("a batch that ends at offset {}", header.end_offset());
            return fault(
                "an offset less than 2^31 above the segment's base offset".into(),
                found,
            );
        }
        let expected = match self.epoch_checkpoint {
            Some(epochs) => epoch_at_offset(epochs, offset),
            None => header.epoch.max(self.epoch),
        };
        if header.epoch != expected {
            let expected = format!("epoch {expected} at offset {offset}");
            return fault(expected, format!("epoch {}", header.epoch));
        }
        Ok(())
    }

    fn check_against_quorum_epoch(&self, header: &BatchHeader) -> Result<(), RecoveryError> {
        if header.epoch <= self.params.quorum_epoch {
            return Ok(());
        }
        Err(RecoveryError::EpochAhead {
            dir: self.params.dir.to_path_buf(),
            log_epoch: header.epoch,
            quorum_epoch: self.params.quorum_epoch,
        })
    }

    /// Applies a validated batch to the scan state. `control` holds its bytes if it is a control
    /// batch.
    fn apply_batch(&mut self, header: &BatchHeader, control: &[u8]) {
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
        if header.base_offset >= self.derived_state_offset {
            self.derived_state.follow(Instant(0), header, control);
        }
        self.epoch = header.epoch;
        self.next_offset = header.end_offset();
        self.scanned_batch_count += 1;
        self.log_bytes += header.size as u64;
    }

    /// Schedules the index files for rewriting if they differ from `indexes`.
    fn detect_stale_indexes<D: Disk>(&mut self, disk: &D, indexes: IndexFiles) {
        let same = |file, content: &Vec<u8>| {
            let path = segment_path(self.params.dir, indexes.base_offset, file);
            read_file(disk, &path, content.len()).is_ok_and(|found| found == *content)
        };
        let are_same = same(SegmentFile::OffsetIndex, &indexes.offset_index)
            && same(SegmentFile::TimeIndex, &indexes.time_index);
        if !are_same {
            self.stale_indexes.push(indexes);
        }
    }
}

/// Returns the epoch that the checkpoint gives for `offset`; -1 before its first entry.
fn epoch_at_offset(epochs: &[EpochStart], offset: Offset) -> Epoch {
    let after = epochs.partition_point(|entry| entry.start_offset <= offset);
    after
        .checked_sub(1)
        .map_or(Epoch(-1), |index| epochs[index].epoch)
}

fn segment_gap_or_overlap_error(from: Offset, base: Offset, path: PathBuf) -> RecoveryError {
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

fn to_torn_write(path: &Path, fault: FileCorruption) -> Torn {
    Torn {
        segment: path.to_path_buf(),
        position: fault.position,
        reason: fault.found,
    }
}

fn unexpected_segment_end_error(position: u64) -> FileCorruption {
    FileCorruption {
        position,
        expected: "batches".into(),
        found: "the end of the segment".into(),
    }
}

/// Returns the error to report when the scan did not find the expected batch `boundary`. If the
/// scan stopped before that position, this is the scan's own `fault`.
fn missing_boundary_error(
    position: u64,
    fault: FileCorruption,
    boundary: BatchBoundary,
) -> FileCorruption {
    if position < boundary.position {
        return fault;
    }
    FileCorruption {
        position: boundary.position,
        expected: format!(
            "a batch boundary at offset {} of epoch {}",
            boundary.offset, boundary.epoch
        ),
        found: "another batch boundary, or none".into(),
    }
}
