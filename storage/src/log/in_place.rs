//! Continues the active segment in place when the disk has no space for a new one.
//!
//! Recovery and truncation normally seal the active segment and begin another (`seal.rs`). Sealing
//! gives the unused blocks back to the file system, where another program may take them. On a full
//! disk the log keeps its segment instead, so that it can still store the records of new leaders.
//!
//! Only zeros may follow the log end. Two steps restore that invariant, each with its own flush:
//!
//! 1. Write the mark of an empty write group at the new end. Recovery then treats all later bytes
//!    as never acknowledged: it keeps intact batches, and discards the rest.
//! 2. Zero all bytes after the new end.
//!
//! A crash at any point leaves a prefix of the old log that reaches at least the new end. The marks
//! have their usual format, so older releases recover such a segment too.

use crate::disk::{Disk, DiskFile, OpenMode, write_blocks};
use crate::error::{Context, Operation, StorageError};
use crate::log::index_file::IndexBuilder;
use crate::log::known_end::KnownEnd;
use crate::log::marks::{Marks, read_marks};
use crate::log::scan::{ScanError, Scanner, read_blocks};
use crate::log::spare::{STEP_BYTES_MAX, SpareSegment};
use crate::segment::{
    BLOCK, BLOCK_BYTES, Layout, MARK_SLOTS, SegmentFile, block_floor, segment_path,
};
use quorate_format::{GroupSums, LogIdentity, Mark};
use quorate_raft::{Offset, OffsetAndEpoch};
use quorate_ring::AlignedBuf;
use std::io;
use std::path::Path;
use std::sync::Arc;

/// The free space below which the log does not count on creating files. XFS needs a few hundred
/// KiB for one.
const FREE_BYTES_MIN: u64 = 1 << 20;

/// Returns whether the disk may lack space for new files with `bytes` in total.
pub(crate) fn may_lack_space<D: Disk>(disk: &D, dir: &Path, bytes: u64) -> bool {
    disk.free_bytes(dir)
        .is_some_and(|free| free < bytes + FREE_BYTES_MIN)
}

/// The segment in which the writer appends next, with the state of the batches that it has.
#[derive(Debug)]
pub(crate) struct OpenSegment<F> {
    pub base: Offset,
    pub space: SpareSegment<F>,
    /// The file position where the last batch ends.
    pub position: u64,
    /// The content of the partly filled last block.
    pub tail: Vec<u8>,
    /// The sequence number of the next write group.
    pub sequence: u64,
    pub indexes: IndexBuilder,
}

impl<F> OpenSegment<F> {
    pub(crate) fn empty(base: Offset, space: SpareSegment<F>, index_interval_bytes: u64) -> Self {
        Self {
            base,
            position: 0,
            tail: Vec::with_capacity(BLOCK_BYTES),
            sequence: 1,
            indexes: IndexBuilder::with_capacity(
                base,
                index_interval_bytes,
                space.layout.data_bytes(),
            ),
            space,
        }
    }
}

/// A request to continue the active segment at `end`. All batches before `end` must be durable.
#[derive(Debug)]
pub(crate) struct InPlace {
    pub base: Offset,
    pub end: OffsetAndEpoch,
    pub identity: LogIdentity,
    pub index_interval_bytes: u64,
}

impl InPlace {
    /// Returns the segment's layout, or `None` if the segment is sealed or has the marks of release
    /// 0.1, and so cannot be continued.
    pub(crate) fn layout<D: Disk>(
        &self,
        disk: &D,
        dir: &Path,
    ) -> Result<Option<Layout>, StorageError> {
        let path = segment_path(dir, self.base, SegmentFile::Log);
        let newest = disk
            .open(&path, OpenMode::ReadDirect)
            .and_then(|file| self.newest_mark(&file));
        Ok(newest
            .during(Operation::Read, &path)?
            .map(|(layout, _)| layout))
    }

    /// Durably removes everything after `end`, and returns the segment for further appends.
    pub(crate) fn run<D: Disk>(
        &self,
        disk: &D,
        dir: &Path,
    ) -> Result<OpenSegment<D::File>, StorageError> {
        let path = segment_path(dir, self.base, SegmentFile::Log);
        let file = disk
            .open(&path, OpenMode::Direct)
            .during(Operation::Open, &path)?;
        // Even if it fails, `fallocate` waits for the writes that a killed process left in flight.
        let _ = file.reserve_room(BLOCK);
        let mut segment = self.read_segment(file).during(Operation::Read, &path)?;
        KnownEnd::for_active_segment(self.end.offset, self.base).write(disk, dir)?;
        self.mark_end(&mut segment)
            .during(Operation::Write, &path)?;
        zero_rest(&segment).during(Operation::Write, &path)?;
        Ok(segment)
    }

    fn newest_mark(&self, file: &impl DiskFile) -> io::Result<Option<(Layout, Box<Mark>)>> {
        let Some(layout) = Layout::of_file(file.len()?) else {
            return Ok(None);
        };
        Ok(
            match read_marks(file, layout, Some(self.identity), self.base)? {
                Marks::Of(newest, _) if newest.slots() == MARK_SLOTS => Some((layout, newest)),
                _ => None,
            },
        )
    }

    /// Rebuilds the writer's state from the batches before `end`.
    fn read_segment<F: DiskFile>(&self, file: F) -> io::Result<OpenSegment<F>> {
        let invalid = |text: String| io::Error::new(io::ErrorKind::InvalidData, text);
        let (layout, newest) = self
            .newest_mark(&file)?
            .ok_or_else(|| invalid("the active segment has no mark".to_owned()))?;
        let file = Arc::new(file);
        let space = SpareSegment {
            zero_filled_end: file.first_unwritten().unwrap_or(layout.file_bytes()),
            file: Arc::clone(&file),
            layout,
        };
        let mut segment = OpenSegment::empty(self.base, space, self.index_interval_bytes);
        let mut scanner = Scanner::new(&*file, 0, layout.data_bytes())?;
        let mut next = self.base;
        while next < self.end.offset {
            let batch = match scanner.next() {
                Ok(Some(batch)) => batch,
                Ok(None) => break,
                Err(ScanError::Io(error)) => return Err(error),
                Err(ScanError::Fault(fault)) => return Err(invalid(fault.to_string())),
            };
            segment.indexes.add(&batch.header, batch.position);
            next = batch.header.end_offset();
        }
        if next != self.end.offset {
            return Err(invalid(format!(
                "no batch ends at offset {}",
                self.end.offset
            )));
        }
        segment.position = scanner.position();
        segment.sequence = newest.sequence + 1;
        let mut block = AlignedBuf::zeroed(BLOCK_BYTES);
        read_blocks(
            &*file,
            &mut block,
            block_floor(segment.position),
            BLOCK_BYTES,
        )?;
        segment
            .tail
            .extend_from_slice(&block[..(segment.position % BLOCK) as usize]);
        Ok(segment)
    }

    fn mark_end<F: DiskFile>(&self, segment: &mut OpenSegment<F>) -> io::Result<()> {
        let mark = Mark {
            segment_base: self.base,
            sequence: segment.sequence,
            durable_position: segment.position,
            durable_offset: self.end.offset,
            durable_epoch: self.end.epoch,
            start_position: segment.position,
            end_position: segment.position,
            end_offset: self.end.offset,
            end_epoch: self.end.epoch,
            sums: GroupSums::default(),
        };
        let mut block = AlignedBuf::zeroed(BLOCK_BYTES);
        mark.encode(self.identity, &mut block);
        let SpareSegment { file, layout, .. } = &segment.space;
        write_blocks(&**file, &block, layout.mark_position(segment.sequence))?;
        segment.sequence += 1;
        file.sync_data()
    }
}

/// Zeroes the segment after its last batch. The first part is written even if it reads as zeros,
/// because after a failed flush the disk may hold other bytes than a read returns.
fn zero_rest<F: DiskFile>(segment: &OpenSegment<F>) -> io::Result<()> {
    let SpareSegment { file, layout, .. } = &segment.space;
    let first = block_floor(segment.position);
    for at in (first..layout.data_bytes()).step_by(STEP_BYTES_MAX as usize) {
        let count = STEP_BYTES_MAX.min(layout.data_bytes() - at) as usize;
        let mut wanted = AlignedBuf::zeroed(count);
        if at == first {
            wanted[..segment.tail.len()].copy_from_slice(&segment.tail);
        } else {
            let mut found = AlignedBuf::zeroed(count);
            if read_blocks(&**file, &mut found, at, count).is_ok() && found[..] == wanted[..] {
                continue;
            }
        }
        write_blocks(&**file, &wanted, at)?;
    }
    file.sync_data()
}
