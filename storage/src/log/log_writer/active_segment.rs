//! The writer's view of the segment that receives appends.

use super::journal_cursor::JournalCursor;
use super::queue::QueuedBatch;
use crate::disk::Disk;
use crate::log::in_place::OpenSegment;
use crate::log::index_file::IndexBuilder;
use crate::log::seal::SealPoint;
use crate::segment::{SegmentLayout, round_down_to_block};
use quorate_raft::Offset;
use std::sync::Arc;

/// The segment that currently receives appends.
#[derive(Debug)]
pub(super) struct ActiveSegment<D: Disk> {
    pub(super) base_offset: Offset,
    pub(super) file: Arc<D::File>,
    pub(super) layout: SegmentLayout,
    /// The id in the stamps of the journal's entries.
    pub(super) run_id: u64,
    pub(super) journal: JournalCursor,
    /// The file position up to which the segment was zero-filled. The rest is allocated but
    /// unwritten.
    zero_filled_end: u64,
    /// The file position past which no batch may extend.
    write_position_max: u64,
    pub(super) indexes: IndexBuilder,
}

impl<D: Disk> ActiveSegment<D> {
    /// Takes over `segment`, and copies its partial last block to the start of `open_buffer`.
    pub(super) fn new(segment: OpenSegment<D::File>, open_buffer: &mut [u8]) -> Self {
        let partial = &segment.partial_last_block;
        open_buffer[..partial.len()].copy_from_slice(partial);
        let space = segment.preallocated_file;
        Self {
            base_offset: segment.base_offset,
            file: space.file,
            layout: space.layout,
            run_id: space.run_id,
            journal: JournalCursor::new(
                space.layout,
                segment.write_position,
                segment.first_sequence,
            ),
            zero_filled_end: space.zero_filled_end,
            write_position_max: space.layout.data_capacity_bytes(),
            indexes: segment.indexes,
        }
    }

    /// Returns the file position where the last submitted group ends.
    pub(super) fn write_position(&self) -> u64 {
        self.journal.submitted.position
    }

    /// Returns the file position that the start of the open buffer stands for.
    pub(super) fn buffer_position(&self) -> u64 {
        round_down_to_block(self.journal.written.position)
    }

    /// Returns the number of bytes in the open buffer that precede the next group.
    pub(super) fn buffered_bytes(&self) -> usize {
        (self.write_position() - self.buffer_position()) as usize
    }

    /// Returns whether `batch` fits in the segment after `group_bytes` of pending data. Its
    /// relative offset must also fit in the 31 bits that Kafka's indexes allow.
    pub(super) fn has_space_for_batch(&self, batch: &QueuedBatch, group_bytes: usize) -> bool {
        let end = self.write_position() + (group_bytes + batch.bytes.len()) as u64;
        let relative = batch.end_offset.0 - self.base_offset.0;
        end <= self.write_position_max && relative <= i64::from(i32::MAX)
    }

    /// Returns whether the next write group starts in zero-filled space.
    pub(super) fn is_zero_filled(&self) -> bool {
        self.write_position() < self.zero_filled_end
    }

    /// Limits the segment to `bytes` more data, which forces an early roll.
    pub(super) fn force_roll_after_bytes(&mut self, bytes: usize) {
        self.write_position_max = self.write_position() + bytes as u64;
    }

    /// Returns the number of bytes of the segment's capacity that no batch has taken.
    pub(super) fn remaining_bytes(&self) -> u64 {
        self.layout.data_capacity_bytes() - self.write_position()
    }

    /// Returns the position at which the file can be cut, which removes its journal.
    ///
    /// # Panics
    /// Panics if the journal has the only durable copy of a batch.
    pub(super) fn sealed_length(&self) -> u64 {
        assert!(self.journal.is_all_placed(), "sealing would lose batches");
        self.write_position()
    }

    pub(super) fn seal_point(&self) -> SealPoint<D::File> {
        SealPoint {
            segment_base_offset: self.base_offset,
            file: Some(Arc::clone(&self.file)),
            position: self.sealed_length(),
        }
    }
}
