//! Reads of what is below the flushed end, for lagging replicas and consumers. Blocking, for a
//! background thread; never in the writer's way. Every batch is checked again on its way out.

use crate::disk::{Disk, DiskFile, OpenMode};
use crate::error::{Context, Operation, ReadError, ReadFault, StorageError};
use crate::log::index_file::find_entry;
use crate::log::read_buffer::ReadBuffer;
use crate::log::read_history::ReadHistory;
use crate::log::scan::{ScanError, Scanned, Scanner, WINDOW_BYTES};
use crate::segment::{BLOCK_BYTES, SegmentFile, segment_path};
use bytes::Bytes;
use quorate_format::BatchHeader;
use quorate_raft::{EpochStart, Generation, Offset};
use quorate_ring::AlignedBuf;
use std::io;
use std::path::PathBuf;

/// What is read beside the wanted bytes, so that one read of the disk mostly does: the rest of
/// their first block, what stands between an entry of the index and them, and the batch behind
/// them, which is looked at before it is found to be too much.
const BESIDE_BYTES: usize = 4 * BLOCK_BYTES;

/// Smaller reads need the kernel's read-ahead, and so the page cache.
pub const LARGE_READ_BYTES: usize = 512 << 10;

/// One huge page. It holds the largest batch that Kafka's clients send by default.
const LARGE_WINDOW_BYTES: usize = 2 << 20;

/// The state that a thread keeps from one read to the next.
#[derive(Debug, Default)]
pub struct ReadState {
    window: Option<AlignedBuf>,
    history: ReadHistory,
}

/// One planned read. A read that ends with its segment is continued by the next plan.
#[derive(Clone, Debug)]
pub struct ReadPlan {
    pub(crate) dir: PathBuf,
    /// Base offset of the segment.
    pub(crate) base: Offset,
    /// Whether the segment was the last one: it may be active, so the page cache is not used.
    pub(crate) is_last: bool,
    pub(crate) generation: Generation,
    pub(crate) start: Start,
    pub(crate) end_position: u64,
    /// Of the segment's offsets; the first may begin before them.
    pub(crate) epochs: Vec<EpochStart>,
    pub(crate) from: Offset,
    pub(crate) below: Offset,
    pub(crate) max_bytes: usize,
    /// The read of the next segment, if this one has too few bytes.
    pub(crate) then: Option<Box<ReadPlan>>,
    pub(crate) reader: Reader,
}

/// For whom a read is. That decides how it shares the disk with commits.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reader {
    /// The node waits for the records.
    Node,
    Consumer,
    /// A replica that catches up, or loads a snapshot.
    Replica,
    Scrub,
    /// The next snapshot.
    Snapshot,
}

/// Where a read begins.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Start {
    /// Offset and position of a batch at or before `from`.
    At((Offset, u64)),
    /// To be found in the segment's `.index`.
    Indexed,
}

impl ReadPlan {
    /// Truncations that had been carried out when the read was planned. If the index knows of more
    /// when the result comes, the result is to be dropped, and an error is no fault of the log.
    #[must_use]
    pub fn generation(&self) -> Generation {
        self.generation
    }

    /// Whether the read is large, and no commit can depend on it.
    #[must_use]
    pub fn may_wait(&self) -> bool {
        self.reader == Reader::Consumer && self.max_bytes >= LARGE_READ_BYTES
    }

    #[doc(hidden)]
    #[must_use]
    pub fn by(self, reader: Reader) -> Self {
        Self { reader, ..self }
    }

    #[doc(hidden)]
    #[must_use]
    pub fn reader(&self) -> Reader {
        self.reader
    }

    /// Carries the read out. Blocks.
    ///
    /// Gives whole batches from the one that holds `from`, at least one if it ends at or below
    /// `below`, else nothing. Nothing that could not be checked is among them.
    ///
    /// # Errors
    /// `Gone` if the segment no longer reaches so far. `Corrupt` if the CRC, offset or epoch of the
    /// first batch, or of one on the way to it, is wrong. `Storage` if the disk failed. Of a log
    /// that was cut since, any of them.
    pub fn run<D: Disk>(&self, disk: &D) -> Result<Bytes, ReadError> {
        let mut once = ReadState {
            window: Some(AlignedBuf::zeroed(0)),
            history: ReadHistory::default(),
        };
        self.run_with(disk, &mut once, &mut |_| true)
    }

    /// Like [`Self::run`], for a thread that does many reads. `go_on` gets the size of each batch,
    /// and can end the read after it.
    ///
    /// # Errors
    /// As [`Self::run`].
    pub fn run_with<D: Disk>(
        &self,
        disk: &D,
        state: &mut ReadState,
        go_on: &mut impl FnMut(usize) -> bool,
    ) -> Result<Bytes, ReadError> {
        let there = self.bytes_left() + self.then.as_deref().map_or(0, Self::bytes_left);
        let mut buffer = ReadBuffer::new(there.min(self.max_bytes as u64) as usize);
        let out = &mut buffer.bytes;
        let next = self.read_segment(disk, state, out, go_on)?;
        if let Some(then) = &self.then
            && then.from == next
            && out.len() < self.max_bytes
        {
            // After a failure, the next read begins in that segment and reports it.
            let _ = then.read_segment(disk, state, out, go_on);
        }
        Ok(buffer.freeze())
    }

    /// Bytes of the segment that the read can give, at most.
    fn bytes_left(&self) -> u64 {
        match self.start {
            Start::At((_, position)) => self.end_position.saturating_sub(position),
            Start::Indexed => self.end_position,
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
        let is_cached = matches!(self.reader, Reader::Snapshot | Reader::Replica)
            || state.history.has(self.base, self.from);
        let mode = if self.is_last {
            OpenMode::Direct
        } else if is_large && !is_cached {
            OpenMode::ReadDirect
        } else {
            OpenMode::Read
        };
        let path = self.path();
        let file = match disk.open(&path, mode) {
            Ok(file) => file,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Err(self.gone()),
            Err(error) => return Err(StorageError::new(Operation::Open, &path, 0, error).into()),
        };
        let window = state.window.take();
        let window = window.unwrap_or_else(|| AlignedBuf::contiguous(LARGE_WINDOW_BYTES));
        // An fsync may have to wait for one read, so each is short.
        let step = self
            .max_bytes
            .saturating_add(BESIDE_BYTES)
            .min(WINDOW_BYTES);
        let scanner = Scanner::reusing(window, &file, 0, self.end_position, step);
        let mut scanner = scanner.during(Operation::Read, &path)?;
        scanner.set_step(step);
        let first = self.find_start(disk, &mut scanner);
        // The look-up may have shortened the step.
        scanner.set_step(step);
        let next = self.copy_batches(&mut scanner, first, out, go_on);
        let window = scanner.into_window();
        state.window = (window.len() <= LARGE_WINDOW_BYTES).then_some(window);
        next.inspect(|next| state.history.add(self.base, *next))
    }

    /// The scanner is at the batch with offset `next`. Returns the offset after the last copy.
    fn copy_batches<F: DiskFile>(
        &self,
        scanner: &mut Scanner<&F>,
        mut next: Offset,
        out: &mut Vec<u8>,
        go_on: &mut impl FnMut(usize) -> bool,
    ) -> Result<Offset, ReadError> {
        while next < self.below && (out.is_empty() || self.has_room(scanner, out.len())) {
            let batch = match self.next_batch(scanner, next) {
                Ok(Some(batch)) if batch.header.end_offset() <= self.below => batch,
                Ok(None) if next <= self.from => return Err(self.gone()),
                Err(error) if out.is_empty() => return Err(error),
                // The batches before a fault are sound. The next read begins at the fault.
                _ => break,
            };
            next = batch.header.end_offset();
            if next > self.from {
                out.extend_from_slice(batch.bytes);
                if !go_on(batch.bytes.len()) {
                    break;
                }
            }
        }
        Ok(next)
    }

    /// Whether the next batch fits after `taken` bytes. Only its header is read.
    fn has_room<F: DiskFile>(&self, scanner: &mut Scanner<&F>, taken: usize) -> bool {
        let room = self.max_bytes.saturating_sub(taken);
        room > 0 && matches!(scanner.peek(), Ok(Some(header)) if header.size <= room)
    }

    /// The batch at `next`, checked; `None` at the end of the segment.
    fn next_batch<'a, F: DiskFile>(
        &self,
        scanner: &'a mut Scanner<&F>,
        next: Offset,
    ) -> Result<Option<Scanned<'a>>, ReadError> {
        let position = scanner.position();
        let batch = match scanner.next() {
            Ok(batch) => batch,
            Err(error) => return Err(self.fault(error, position, next)),
        };
        if let Some(batch) = &batch {
            self.check_place(&batch.header, next)
                .map_err(|fault| self.corrupt(position, next, fault))?;
        }
        Ok(batch)
    }

    /// The file that is read.
    #[must_use]
    pub fn segment(&self) -> PathBuf {
        self.path()
    }

    fn path(&self) -> PathBuf {
        segment_path(&self.dir, self.base, SegmentFile::Log)
    }

    /// Moves the scanner to a batch at or before `from`, and returns its offset. Without a sound
    /// index that is the segment's first: a damaged index costs time, never records.
    fn find_start<D: Disk>(&self, disk: &D, scanner: &mut Scanner<&D::File>) -> Offset {
        let (offset, position) = match self.start {
            Start::At(start) => start,
            Start::Indexed => self.look_up(disk, scanner).unwrap_or((self.base, 0)),
        };
        scanner.seek(position);
        offset
    }

    fn look_up<D: Disk>(&self, disk: &D, scanner: &mut Scanner<&D::File>) -> Option<(Offset, u64)> {
        let path = segment_path(&self.dir, self.base, SegmentFile::OffsetIndex);
        let index = disk.open(&path, OpenMode::Read).ok()?;
        let entry = find_entry(&index, self.base, self.from).ok()??;
        scanner.seek(entry.position);
        let header = match scanner.next() {
            // A long read also fails at a bad block far after the entry.
            Err(ScanError::Io(_)) => {
                scanner.set_step(BESIDE_BYTES);
                scanner.next().ok()??.header
            }
            batch => batch.ok()??.header,
        };
        (header.last_offset() == entry.last_offset).then_some((header.base_offset, entry.position))
    }

    /// Offset and epoch lie outside the CRC: they must be what the log has there.
    pub(crate) fn check_place(&self, header: &BatchHeader, next: Offset) -> Result<(), ReadFault> {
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

    fn gone(&self) -> ReadError {
        ReadError::Gone {
            segment: self.path(),
            offset: self.from,
        }
    }

    fn corrupt(&self, position: u64, offset: Offset, fault: ReadFault) -> ReadError {
        ReadError::Corrupt {
            segment: self.path(),
            position,
            offset,
            fault,
        }
    }

    fn fault(&self, error: ScanError, position: u64, offset: Offset) -> ReadError {
        match error {
            // The file became shorter under the read: it was cut.
            ScanError::Io(source) if source.kind() == io::ErrorKind::UnexpectedEof => self.gone(),
            ScanError::Io(source) => {
                StorageError::new(Operation::Read, &self.path(), position, source).into()
            }
            ScanError::Fault(fault) => self.corrupt(position, offset, fault.into()),
        }
    }
}
