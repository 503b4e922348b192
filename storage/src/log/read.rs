//! Reads of the durable log for lagging replicas and consumers. They block, so they run on a worker
//! thread, independently of the writer. Every batch is validated before it is returned.
//!
//! The newest batches may be only in the journal, with zeros in their place. The cache of the log's
//! tail normally serves those. So a read tries the place first, and turns to the journal only if
//! its first batch is not there.

use crate::disk::{Disk, DiskFile, OpenMode};
use crate::error::{Context, Operation, ReadError, ReadFault, StorageError};
use crate::log::index_file::{IndexEntry, find_entry_and_next};
use crate::log::journal::read_unplaced_batches;
use crate::log::read_buffer::ReadBuffer;
use crate::log::read_history::ReadHistory;
use crate::log::scan::{BatchScanner, READ_BUFFER_BYTES, ScanError, ScannedBatch};
use crate::log::unplaced::UnplacedBatches;
use crate::segment::{BLOCK_BYTES, SegmentFile, segment_path};
use bytes::Bytes;
use quorate_format::{BATCH_HEADER_BYTES, BatchHeader};
use quorate_raft::{EpochStart, Generation, Offset};
use quorate_ring::AlignedBuf;
use std::io;
use std::path::PathBuf;

/// Extra bytes read so that one disk read usually suffices. They cover block alignment, the
/// distance from the index entry, and the following batch's header.
const READ_SIZE_MARGIN_BYTES: usize = 4 * BLOCK_BYTES;

/// The size from which a read may bypass the page cache. Smaller reads need the kernel's
/// read-ahead.
pub const LARGE_READ_BYTES: usize = 512 << 10;

/// The most that a small read fetches at once when its batch turns out to be large. Its caller
/// waits for one record, and each step would add the disk's latency.
const BATCH_READ_BYTES_MAX: usize = 1 << 20;

/// The size of the reusable read buffer: one huge page, enough for the largest default Kafka batch.
const REUSED_READ_BUFFER_BYTES: usize = 2 << 20;

/// The state that a thread keeps from one read to the next.
#[derive(Debug, Default)]
pub struct ReadState {
    read_buffer: Option<AlignedBuf>,
    recent_reads: ReadHistory,
}

/// A planned read of the log, to be run on a worker thread. If it stops at the end of a segment,
/// the caller plans another read for the rest.
#[derive(Clone, Debug)]
pub struct ReadPlan {
    pub(crate) dir: PathBuf,
    /// Base offset of the segment.
    pub(crate) segment_base_offset: Offset,
    /// Whether this was the last segment when the read was planned. That segment may still receive
    /// writes, so it is read with direct I/O.
    pub(crate) is_last_segment: bool,
    pub(crate) generation: Generation,
    pub(crate) start_location: ReadStartLocation,
    pub(crate) end_position: u64,
    /// The epochs that overlap the segment. The first may start before it.
    pub(crate) epochs: Vec<EpochStart>,
    pub(crate) start_offset: Offset,
    pub(crate) end_offset: Offset,
    pub(crate) max_bytes: usize,
    /// A follow-up read in the next segment, used if this segment yields less than `max_bytes`.
    pub(crate) next_segment_read: Option<Box<ReadPlan>>,
    pub(crate) requester: ReadRequester,
}

/// The origin of a read, which determines how it shares the disk with commits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadRequester {
    /// The node itself, which is waiting for the records.
    Node,
    /// A client that reads the log.
    Consumer,
    /// A replica that catches up, or loads a snapshot.
    Replica,
    /// The background check for damage.
    Scrub,
    /// The job that builds the next snapshot.
    Snapshot,
}

/// Where a read begins.
#[derive(Clone, Copy, Debug)]
pub(crate) enum ReadStartLocation {
    /// The base offset and file position of a batch at or before the requested offset.
    At((Offset, u64)),
    /// The start position must be looked up in the segment's `.index` file.
    Indexed,
}

impl ReadPlan {
    /// Returns the log generation in which the read was planned. If the log has been truncated
    /// since, the result must be discarded, including any error.
    #[must_use]
    pub fn generation(&self) -> Generation {
        self.generation
    }

    /// Returns whether this is a large consumer read, which can be delayed without affecting
    /// commits.
    #[must_use]
    pub fn may_wait(&self) -> bool {
        self.requester == ReadRequester::Consumer && self.max_bytes >= LARGE_READ_BYTES
    }

    /// Sets the origin of the read.
    #[must_use]
    pub fn with_requester(self, requester: ReadRequester) -> Self {
        Self { requester, ..self }
    }

    /// Returns the origin of the read.
    #[must_use]
    pub fn requester(&self) -> ReadRequester {
        self.requester
    }

    /// Runs the read, blocking the calling thread.
    ///
    /// Returns complete, validated batches, starting with the one that contains `start_offset`. The
    /// result is empty only if that batch ends past `end_offset`.
    ///
    /// # Errors
    /// Returns `Gone` if the segment no longer contains the offset, `Corrupt` if the first
    /// requested batch or the way to it has a wrong CRC, offset or epoch, and `Storage` on an I/O
    /// error. A concurrent truncation can cause any of these.
    pub fn run<D: Disk>(&self, disk: &D) -> Result<Bytes, ReadError> {
        let mut once = ReadState {
            read_buffer: Some(AlignedBuf::zeroed(0)),
            recent_reads: ReadHistory::default(),
        };
        self.run_with(disk, &mut once, &mut |_| true)
    }

    /// Runs the read like [`Self::run`], reusing the buffer in `state`. `go_on` is called with the
    /// size of each batch that was read, and returns `false` to stop early.
    ///
    /// # Errors
    /// See [`Self::run`].
    pub fn run_with<D: Disk>(
        &self,
        disk: &D,
        state: &mut ReadState,
        go_on: &mut impl FnMut(usize) -> bool,
    ) -> Result<Bytes, ReadError> {
        let there = self.segment_bytes_left()
            + self
                .next_segment_read
                .as_deref()
                .map_or(0, Self::segment_bytes_left);
        let mut buffer = ReadBuffer::new(there.min(self.max_bytes as u64) as usize);
        let out = &mut buffer.bytes;
        let next = self.read_segment(disk, state, out, go_on)?;
        if let Some(then) = &self.next_segment_read
            && then.start_offset == next
            && out.len() < self.max_bytes
        {
            // After a failure, the next read begins in that segment and reports it.
            let _ = then.read_segment(disk, state, out, go_on);
        }
        Ok(buffer.freeze())
    }

    /// Returns an upper bound on the bytes that this segment can contribute.
    fn segment_bytes_left(&self) -> u64 {
        match self.start_location {
            ReadStartLocation::At((_, position)) => self.end_position.saturating_sub(position),
            ReadStartLocation::Indexed => self.end_position,
        }
    }

    /// Adds batches to `out`, and returns the offset after them.
    fn read_segment<D: Disk>(
        &self,
        disk: &D,
        state: &mut ReadState,
        out: &mut Vec<u8>,
        go_on: &mut impl FnMut(usize) -> bool,
    ) -> Result<Offset, ReadError> {
        let is_large = self.max_bytes >= LARGE_READ_BYTES;
        // Work that must keep up with the log reads ahead, which needs the page cache.
        let is_cached = matches!(
            self.requester,
            ReadRequester::Snapshot | ReadRequester::Replica
        ) || state
            .recent_reads
            .was_recently_read(self.segment_base_offset, self.start_offset);
        let mode = if self.is_last_segment {
            OpenMode::Direct
        } else if is_large && !is_cached {
            OpenMode::ReadDirect
        } else {
            OpenMode::Read
        };
        let path = self.path();
        let file = match disk.open(&path, mode) {
            Ok(file) => file,
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                return Err(self.segment_gone_error());
            }
            Err(error) => return Err(StorageError::new(Operation::Open, &path, 0, error).into()),
        };
        let window = state.read_buffer.take();
        let window = window.unwrap_or_else(|| AlignedBuf::contiguous(REUSED_READ_BUFFER_BYTES));
        // An fsync may have to wait for one read, so each is short.
        let step = self
            .max_bytes
            .saturating_add(READ_SIZE_MARGIN_BYTES)
            .min(READ_BUFFER_BYTES);
        let scanner = BatchScanner::with_buffer(window, &file, 0, self.end_position, step);
        let mut scanner = scanner.during(Operation::Read, &path)?;
        // A long read first looks where its batch begins, because the index usually names the batch
        // before it.
        let is_long = step == READ_BUFFER_BYTES;
        scanner.set_read_size(if is_long { 2 * BLOCK_BYTES } else { step });
        let first = self.seek_to_start_batch(disk, &mut scanner);
        let start = scanner.position();
        let first_needed = self.skip_large_batch(&mut scanner, first);
        scanner.set_read_size(step);
        if !is_long {
            scanner.set_batch_read_size(BATCH_READ_BYTES_MAX);
        }
        let mut next = self.copy_batches(&mut scanner, first_needed, out, go_on);
        if matches!(next, Err(ReadError::Corrupt { .. })) {
            // Without a journal, the segment may have been completed and sealed meanwhile. This
            // attempt also checks a skipped batch, whose length may be the damage.
            scanner.overlay(self.unplaced_batches(&file).unwrap_or_default(), u64::MAX);
            scanner.seek(start);
            next = self.copy_batches(&mut scanner, first, out, go_on);
        }
        let window = scanner.into_buffer();
        state.read_buffer = (window.len() <= REUSED_READ_BUFFER_BYTES).then_some(window);
        next.inspect(|next| {
            state
                .recent_reads
                .record_read(self.segment_base_offset, *next)
        })
    }

    /// Returns the batches in the journal of the segment's `file`, or `None` if it has no journal.
    pub(crate) fn unplaced_batches(&self, file: &impl DiskFile) -> Option<UnplacedBatches> {
        let found = read_unplaced_batches(file, Some(self.segment_base_offset), self.end_position);
        found.map(|(unplaced, _)| unplaced)
    }

    /// Skips the batch at offset `next` by its header if it is large and ends before the requested
    /// offset, as the batch of an index entry usually does. Returns the scanner's new offset.
    fn skip_large_batch<F: DiskFile>(
        &self,
        scanner: &mut BatchScanner<&F>,
        next: Offset,
    ) -> Offset {
        match scanner.peek() {
            Ok(Some(header))
                if header.size > READ_SIZE_MARGIN_BYTES
                    && header.end_offset() <= self.start_offset
                    && self.check_offset_and_epoch(&header, next).is_ok() =>
            {
                scanner.seek(scanner.position() + header.size as u64);
                header.end_offset()
            }
            _ => next,
        }
    }

    /// Copies batches to `out` and returns the offset after them. The scanner must be at offset
    /// `next`.
    fn copy_batches<F: DiskFile>(
        &self,
        scanner: &mut BatchScanner<&F>,
        mut next: Offset,
        out: &mut Vec<u8>,
        go_on: &mut impl FnMut(usize) -> bool,
    ) -> Result<Offset, ReadError> {
        while next < self.end_offset && (out.is_empty() || self.batch_fits(scanner, out.len())) {
            let room = self.max_bytes.saturating_sub(out.len());
            let batch = match self.next_batch(scanner, next, room) {
                Ok(Some(batch)) if batch.header.end_offset() <= self.end_offset => batch,
                Ok(None) if next <= self.start_offset => return Err(self.segment_gone_error()),
                Err(error) if out.is_empty() => return Err(error),
                // The batches before a fault are sound. The next read begins at the fault.
                _ => break,
            };
            next = batch.header.end_offset();
            if next > self.start_offset {
                out.extend_from_slice(batch.bytes);
                if !go_on(batch.bytes.len()) {
                    break;
                }
            }
        }
        Ok(next)
    }

    /// Returns whether the next batch fits after `taken` bytes. Only its header is read.
    fn batch_fits<F: DiskFile>(&self, scanner: &mut BatchScanner<&F>, taken: usize) -> bool {
        let room = self.max_bytes.saturating_sub(taken);
        room > 0 && matches!(scanner.peek(), Ok(Some(header)) if header.size <= room)
    }

    /// Reads and validates the batch at offset `next`. Returns `None` at the end of the segment.
    ///
    /// It reads ahead only as far as batches of the same size would fit in `room`, because the
    /// following read would fetch any other bytes again.
    fn next_batch<'a, F: DiskFile>(
        &self,
        scanner: &'a mut BatchScanner<&F>,
        next: Offset,
        room: usize,
    ) -> Result<Option<ScannedBatch<'a>>, ReadError> {
        let position = scanner.position();
        let convert = |error| self.convert_scan_error(error, position, next);
        if let Some(header) = scanner.peek().map_err(convert)? {
            let bytes = (room - room % header.size).max(header.size) as u64;
            let end = (position + BATCH_HEADER_BYTES as u64).saturating_add(bytes);
            scanner.set_read_ahead_end(end);
        }
        let batch = scanner.next().map_err(convert)?;
        if let Some(batch) = &batch {
            self.check_offset_and_epoch(&batch.header, next)
                .map_err(|fault| self.corruption_error(position, next, fault))?;
        }
        Ok(batch)
    }

    /// Returns the path of the segment to read.
    #[must_use]
    pub fn segment(&self) -> PathBuf {
        self.path()
    }

    fn path(&self) -> PathBuf {
        segment_path(&self.dir, self.segment_base_offset, SegmentFile::Log)
    }

    /// Seeks to a batch at or before `start_offset` and returns its offset. Falls back to the
    /// segment start if the index is damaged.
    fn seek_to_start_batch<D: Disk>(
        &self,
        disk: &D,
        scanner: &mut BatchScanner<&D::File>,
    ) -> Offset {
        let (offset, position) = match self.start_location {
            ReadStartLocation::At(start) => start,
            ReadStartLocation::Indexed => self
                .look_up_in_offset_index(disk, scanner)
                .unwrap_or((self.segment_base_offset, 0)),
        };
        scanner.seek(position);
        offset
    }

    fn look_up_in_offset_index<D: Disk>(
        &self,
        disk: &D,
        scanner: &mut BatchScanner<&D::File>,
    ) -> Option<(Offset, u64)> {
        let path = segment_path(
            &self.dir,
            self.segment_base_offset,
            SegmentFile::OffsetIndex,
        );
        let index = disk.open(&path, OpenMode::Read).ok()?;
        let found = find_entry_and_next(&index, self.segment_base_offset, self.start_offset);
        let [entry, next] = found.ok()?;
        // After a large batch, the next entry usually names the wanted batch itself.
        let position = entry.map_or(0, |entry| entry.position);
        let is_far = |next: &IndexEntry| {
            next.position > position + READ_SIZE_MARGIN_BYTES as u64
                && entry.is_none_or(|entry| entry.last_offset < self.start_offset)
        };
        let at_next = next
            .filter(is_far)
            .and_then(|next| Self::check_index_entry(scanner, next));
        (at_next.filter(|(offset, _)| *offset <= self.start_offset))
            .or_else(|| Self::check_index_entry(scanner, entry?))
    }

    /// Returns the base offset and the position of the batch that `entry` names, if it is there.
    fn check_index_entry<F: DiskFile>(
        scanner: &mut BatchScanner<&F>,
        entry: IndexEntry,
    ) -> Option<(Offset, u64)> {
        scanner.seek(entry.position);
        let header = match scanner.peek() {
            // A long read also fails at a bad block far after the entry.
            Err(ScanError::Io(_)) => {
                scanner.set_read_size(READ_SIZE_MARGIN_BYTES);
                scanner.peek().ok()??
            }
            header => header.ok()??,
        };
        (header.last_offset() == entry.last_offset).then_some((header.base_offset, entry.position))
    }

    /// Checks a batch's base offset and epoch, which its CRC does not cover.
    pub(crate) fn check_offset_and_epoch(
        &self,
        header: &BatchHeader,
        next: Offset,
    ) -> Result<(), ReadFault> {
        if header.base_offset != next {
            let found = header.base_offset;
            return Err(ReadFault::Offset { found });
        }
        let begun = |entry: &EpochStart| entry.start_offset <= next;
        let current = self.epochs[..self.epochs.partition_point(begun)].last();
        match current {
            Some(entry) if entry.epoch != header.epoch => Err(ReadFault::Epoch {
                expected: entry.epoch,
                found: header.epoch,
            }),
            _ => Ok(()),
        }
    }

    fn segment_gone_error(&self) -> ReadError {
        ReadError::Gone {
            segment: self.path(),
            offset: self.start_offset,
        }
    }

    fn corruption_error(&self, position: u64, offset: Offset, fault: ReadFault) -> ReadError {
        ReadError::Corrupt {
            segment: self.path(),
            position,
            offset,
            fault,
        }
    }

    fn convert_scan_error(&self, error: ScanError, position: u64, offset: Offset) -> ReadError {
        match error {
            // The file became shorter under the read: it was cut.
            ScanError::Io(source) if source.kind() == io::ErrorKind::UnexpectedEof => {
                self.segment_gone_error()
            }
            ScanError::Io(source) => {
                StorageError::new(Operation::Read, &self.path(), position, source).into()
            }
            ScanError::Fault(fault) => self.corruption_error(position, offset, fault.into()),
        }
    }
}
