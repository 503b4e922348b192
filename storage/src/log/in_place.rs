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
use crate::log::known_end::LogEndCheckpoint;
use crate::log::marks::{RecoveryMarks, read_recovery_marks};
use crate::log::scan::{BatchScanner, ScanError, read_blocks};
use crate::log::spare::{SpareSegment, ZERO_FILL_STEP_BYTES_MAX};
use crate::segment::{
    BLOCK_BYTES, BLOCK_BYTES_U64, RECOVERY_MARKS_PER_SEGMENT, SegmentFile, SegmentLayout,
    round_down_to_block, segment_path,
};
use quorate_format::{GroupSums, LogIdentity, Mark};
use quorate_raft::{Offset, OffsetAndEpoch};
use quorate_ring::AlignedBuf;
use std::io;
use std::path::Path;
use std::sync::Arc;

/// The free space below which the log does not count on creating files. XFS needs a few hundred
/// KiB for one.
const LOW_DISK_SPACE_THRESHOLD_BYTES: u64 = 1 << 20;

/// Returns whether the disk may lack space for new files with `bytes` in total.
pub(crate) fn may_lack_space<D: Disk>(disk: &D, dir: &Path, bytes: u64) -> bool {
    disk.free_bytes(dir)
        .is_some_and(|free| free < bytes + LOW_DISK_SPACE_THRESHOLD_BYTES)
}

/// The segment in which the writer appends next, with the state of the batches that it has.
#[derive(Debug)]
pub(crate) struct OpenSegment<F> {
    pub base_offset: Offset,
    pub preallocated_file: SpareSegment<F>,
    /// The file position where the last batch ends.
    pub write_position: u64,
    /// The content of the partly filled last block.
    pub partial_last_block: Vec<u8>,
    /// The sequence number of the next write group.
    pub next_write_sequence: u64,
    pub indexes: IndexBuilder,
}

impl<F> OpenSegment<F> {
    pub(crate) fn empty(
        base_offset: Offset,
        preallocated_file: SpareSegment<F>,
        index_interval_bytes: u64,
    ) -> Self {
        Self {
            base_offset,
            write_position: 0,
            partial_last_block: Vec::with_capacity(BLOCK_BYTES),
            next_write_sequence: 1,
            indexes: IndexBuilder::with_capacity(
                base_offset,
                index_interval_bytes,
                preallocated_file.layout.data_capacity_bytes(),
            ),
            preallocated_file,
        }
    }
}

/// A request to continue the active segment at `log_end`. All batches before `log_end` must be
/// durable.
#[derive(Debug)]
pub(crate) struct SegmentReopenRequest {
    pub base_offset: Offset,
    pub log_end: OffsetAndEpoch,
    pub log_identity: LogIdentity,
    pub index_interval_bytes: u64,
}

impl SegmentReopenRequest {
    /// Returns the segment's layout, or `None` if the segment is sealed or has the marks of release
    /// 0.1, and so cannot be continued.
    pub(crate) fn layout_if_reopenable<D: Disk>(
        &self,
        disk: &D,
        dir: &Path,
    ) -> Result<Option<SegmentLayout>, StorageError> {
        let path = segment_path(dir, self.base_offset, SegmentFile::Log);
        let newest = disk
            .open(&path, OpenMode::ReadDirect)
            .and_then(|file| self.newest_recovery_mark(&file));
        Ok(newest
            .during(Operation::Read, &path)?
            .map(|(layout, _)| layout))
    }

    /// Durably removes everything after `log_end`, and returns the segment for further appends.
    pub(crate) fn run<D: Disk>(
        &self,
        disk: &D,
        dir: &Path,
    ) -> Result<OpenSegment<D::File>, StorageError> {
        let path = segment_path(dir, self.base_offset, SegmentFile::Log);
        let file = disk
            .open(&path, OpenMode::Direct)
            .during(Operation::Open, &path)?;
        // Even if it fails, `fallocate` waits for the writes that a killed process left in flight.
        let _ = file.reserve_room(BLOCK_BYTES_U64);
        let mut segment = self
            .rebuild_open_segment(file)
            .during(Operation::Read, &path)?;
        LogEndCheckpoint::for_active_segment(self.log_end.offset, self.base_offset)
            .write(disk, dir)?;
        self.write_recovery_mark_at_end(&mut segment)
            .during(Operation::Write, &path)?;
        zero_fill_after_last_batch(&segment).during(Operation::Write, &path)?;
        Ok(segment)
    }

    fn newest_recovery_mark(
        &self,
        file: &impl DiskFile,
    ) -> io::Result<Option<(SegmentLayout, Box<Mark>)>> {
        let Some(layout) = SegmentLayout::from_file_length(file.len()?) else {
            return Ok(None);
        };
        Ok(
            match read_recovery_marks(file, layout, Some(self.log_identity), self.base_offset)? {
                RecoveryMarks::Of(newest, _) if newest.slots() == RECOVERY_MARKS_PER_SEGMENT => {
                    Some((layout, newest))
                }
                _ => None,
            },
        )
    }

    /// Rebuilds the writer's state from the batches before `log_end`.
    fn rebuild_open_segment<F: DiskFile>(&self, file: F) -> io::Result<OpenSegment<F>> {
        let invalid = |text: String| io::Error::new(io::ErrorKind::InvalidData, text);
        let (layout, newest) = self
            .newest_recovery_mark(&file)?
            .ok_or_else(|| invalid("the active segment has no mark".to_owned()))?;
        let file = Arc::new(file);
        let space = SpareSegment {
            zero_filled_end: file
                .first_unwritten_position()
                .unwrap_or(layout.file_bytes()),
            file: Arc::clone(&file),
            layout,
        };
        let mut segment = OpenSegment::empty(self.base_offset, space, self.index_interval_bytes);
        let mut scanner = BatchScanner::new(&*file, 0, layout.data_capacity_bytes())?;
        let mut next = self.base_offset;
        while next < self.log_end.offset {
            let batch = match scanner.next() {
                Ok(Some(batch)) => batch,
                Ok(None) => break,
                Err(ScanError::Io(error)) => return Err(error),
                Err(ScanError::Fault(fault)) => return Err(invalid(fault.to_string())),
            };
            segment.indexes.add_batch(&batch.header, batch.position);
            next = batch.header.end_offset();
        }
        if next != self.log_end.offset {
            return Err(invalid(format!(
                "no batch ends at offset {}",
                self.log_end.offset
            )));
        }
        segment.write_position = scanner.position();
        segment.next_write_sequence = newest.sequence + 1;
        let mut block = AlignedBuf::zeroed(BLOCK_BYTES);
        read_blocks(
            &*file,
            &mut block,
            round_down_to_block(segment.write_position),
            BLOCK_BYTES,
        )?;
        segment
            .partial_last_block
            .extend_from_slice(&block[..(segment.write_position % BLOCK_BYTES_U64) as usize]);
        Ok(segment)
    }

    fn write_recovery_mark_at_end<F: DiskFile>(
        &self,
        segment: &mut OpenSegment<F>,
    ) -> io::Result<()> {
        let mark = Mark {
            segment_base: self.base_offset,
            sequence: segment.next_write_sequence,
            durable_position: segment.write_position,
            durable_offset: self.log_end.offset,
            durable_epoch: self.log_end.epoch,
            start_position: segment.write_position,
            end_position: segment.write_position,
            end_offset: self.log_end.offset,
            end_epoch: self.log_end.epoch,
            sums: GroupSums::default(),
        };
        let mut block = AlignedBuf::zeroed(BLOCK_BYTES);
        mark.encode(self.log_identity, &mut block);
        let SpareSegment { file, layout, .. } = &segment.preallocated_file;
        write_blocks(
            &**file,
            &block,
            layout.recovery_mark_position(segment.next_write_sequence),
        )?;
        segment.next_write_sequence += 1;
        file.sync_data()
    }
}

/// Zeroes the segment after its last batch. The first part is written even if it reads as zeros,
/// because after a failed flush the disk may hold other bytes than a read returns.
fn zero_fill_after_last_batch<F: DiskFile>(segment: &OpenSegment<F>) -> io::Result<()> {
    let SpareSegment { file, layout, .. } = &segment.preallocated_file;
    let first = round_down_to_block(segment.write_position);
    for at in (first..layout.data_capacity_bytes()).step_by(ZERO_FILL_STEP_BYTES_MAX as usize) {
        let count = ZERO_FILL_STEP_BYTES_MAX.min(layout.data_capacity_bytes() - at) as usize;
        let mut wanted = AlignedBuf::zeroed(count);
        if at == first {
            wanted[..segment.partial_last_block.len()].copy_from_slice(&segment.partial_last_block);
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
