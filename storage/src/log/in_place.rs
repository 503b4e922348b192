//! Continues the active segment in place when the disk has no space for a new one.
//!
//! Recovery and truncation normally seal the active segment and begin another (`seal.rs`). Sealing
//! gives the unused blocks back to the file system, where another program may take them. On a full
//! disk the log keeps its segment instead, so that it can still store the records of new leaders.
//!
//! Only zeros may follow the log end, and no discarded journal entry may return. Two steps ensure
//! that, each with its own flush:
//!
//! 1. Restart the journal with an entry that names the new end. It has a new run id and the highest
//!    sequence number, so recovery ignores all other entries. It treats all later bytes as never
//!    acknowledged: it keeps intact batches, and discards the rest.
//! 2. Zero all bytes after the new end, and stamp the other blocks of the journal as unused.
//!
//! A crash at any point leaves a prefix of the old log that reaches at least the new end.
//!
//! The four mark blocks of a release up to 0.8 become a journal in the same way. The two oldest are
//! stamped as unused beforehand, so that the new entry is not followed by what looks like damage.

use crate::disk::{Disk, DiskFile, OpenMode, write_blocks};
use crate::error::{Context, Operation, StorageError};
use crate::log::index_file::IndexBuilder;
use crate::log::known_end::LogEndCheckpoint;
use crate::log::marks::{MarkFormat, SegmentMarks, read_recovery_marks};
use crate::log::scan::{BatchScanner, ScanError, read_blocks};
use crate::log::spare::{SpareSegment, ZERO_FILL_STEP_BYTES_MAX, draw_run_id};
use crate::segment::{
    BLOCK_BYTES, BLOCK_BYTES_U64, SegmentFile, SegmentLayout, round_down_to_block, segment_path,
};
use quorate_format::{
    EntryBody, GroupSums, JOURNAL_BLOCKS_MIN, JournalEntry, LogIdentity, Mark, stamp_empty_blocks,
};
use quorate_raft::{Offset, OffsetAndEpoch};
use quorate_ring::AlignedBuf;
use std::io;
use std::ops::Range;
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
    /// The sequence number of the journal's only entry, which has no batches.
    pub first_sequence: u64,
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
            first_sequence: 0,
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
/// durable in their place.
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
        let marks = disk
            .open(&path, OpenMode::ReadDirect)
            .and_then(|file| self.read_marks(&file));
        Ok(marks
            .during(Operation::Read, &path)?
            .map(|marks| marks.layout))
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
        let marks = self
            .read_marks(&file)
            .and_then(|marks| marks.ok_or_else(|| invalid("the active segment has no mark".into())))
            .during(Operation::Read, &path)?;
        let run_id = draw_run_id(disk).during(Operation::Read, &path)?;
        let segment = self
            .rebuild_open_segment(file, &marks, run_id)
            .during(Operation::Read, &path)?;
        LogEndCheckpoint::for_active_segment(self.log_end.offset, self.base_offset)
            .write(disk, dir)?;
        self.restart_journal(&segment, marks.format)
            .and_then(|()| clear_old_entries(&segment))
            .and_then(|()| zero_fill_after_last_batch(&segment))
            .during(Operation::Write, &path)?;
        Ok(segment)
    }

    fn read_marks(&self, file: &impl DiskFile) -> io::Result<Option<SegmentMarks>> {
        let marks = read_recovery_marks(file, self.log_identity, self.base_offset)?;
        Ok(marks.filter(|marks| marks.layout.journal_blocks() >= JOURNAL_BLOCKS_MIN))
    }

    /// Rebuilds the writer's state from the batches before `log_end`.
    fn rebuild_open_segment<F: DiskFile>(
        &self,
        file: F,
        marks: &SegmentMarks,
        run_id: u64,
    ) -> io::Result<OpenSegment<F>> {
        let layout = marks.layout;
        let file = Arc::new(file);
        let space = SpareSegment {
            zero_filled_end: file
                .first_unwritten_position()
                .unwrap_or(layout.file_bytes()),
            file: Arc::clone(&file),
            layout,
            run_id,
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
        segment.first_sequence = restart_sequence(marks);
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

    /// Durably writes the journal entry that names the new end.
    fn restart_journal<F: DiskFile>(
        &self,
        segment: &OpenSegment<F>,
        format: MarkFormat,
    ) -> io::Result<()> {
        let SpareSegment {
            file,
            layout,
            run_id,
            ..
        } = &segment.preallocated_file;
        let sequence = segment.first_sequence;
        if format == MarkFormat::Blocks {
            write_unused_blocks(&**file, *layout, sequence..sequence + 2)?;
            file.sync_data()?;
        }
        let entry = JournalEntry {
            mark: Mark {
                segment_base: self.base_offset,
                sequence,
                durable_position: segment.write_position,
                durable_offset: self.log_end.offset,
                durable_epoch: self.log_end.epoch,
                start_position: segment.write_position,
                end_position: segment.write_position,
                end_offset: self.log_end.offset,
                end_epoch: self.log_end.epoch,
                sums: GroupSums::default(),
            },
            run_id: *run_id,
            blocks: layout.entry_blocks(sequence, 1),
            start_offset: self.log_end.offset,
            durable_sequence: sequence,
            placed_position: segment.write_position,
        };
        let mut blocks = AlignedBuf::zeroed(entry.blocks as usize * BLOCK_BYTES);
        entry.encode(
            self.log_identity,
            layout.journal_blocks(),
            EntryBody::Batches(&[]),
            &mut blocks,
        );
        write_blocks(&**file, &blocks, layout.journal_position(sequence))?;
        file.sync_data()
    }
}

fn invalid(text: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, text)
}

/// Returns the sequence number of the entry that restarts the journal.
///
/// It takes the block after the newest mark, which must survive if this write is torn. It is also
/// more than a lap ahead of all stamps, because after a failed flush the disk may hold entries that
/// a read does not return.
fn restart_sequence(marks: &SegmentMarks) -> u64 {
    let ring = marks.layout.journal_blocks();
    match marks.format {
        MarkFormat::Blocks => ring + (marks.newest.sequence % ring + 1) % ring,
        MarkFormat::Journal {
            next_sequence,
            sequence_max,
            ..
        } => (sequence_max / ring + 3) * ring + next_sequence % ring,
    }
}

/// Stamps all blocks of the journal as unused, except those of the entry that has restarted it.
/// This also removes any damage, which would later make a torn write look like a damaged entry.
fn clear_old_entries<F: DiskFile>(segment: &OpenSegment<F>) -> io::Result<()> {
    let SpareSegment { file, layout, .. } = &segment.preallocated_file;
    let first = segment.first_sequence;
    let others = first + layout.entry_blocks(first, 1)..first + layout.journal_blocks();
    write_unused_blocks(&**file, *layout, others)
}

/// Stamps the journal blocks with these sequence numbers as unused.
fn write_unused_blocks(
    file: &impl DiskFile,
    layout: SegmentLayout,
    mut sequences: Range<u64>,
) -> io::Result<()> {
    let ring = layout.journal_blocks();
    while !sequences.is_empty() {
        let first = sequences.start % ring;
        let count = (sequences.end - sequences.start).min(ring - first);
        let mut blocks = AlignedBuf::zeroed(count as usize * BLOCK_BYTES);
        stamp_empty_blocks(ring, first, &mut blocks);
        write_blocks(file, &blocks, layout.journal_position(first))?;
        sequences.start += count;
    }
    Ok(())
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
