//! Builds write groups and their marks for the active segment.
//!
//! Direct I/O writes whole blocks, but batches are packed without padding. Each group therefore
//! rewrites the segment's partial last block (the *tail*) with the same bytes:
//!
//! ```text
//! | tail of earlier groups | batch | batch | ... | zeros |
//! ^ block boundary                                       ^ block boundary
//! ```
//!
//! While one group is in flight, batches are copied into the next and full blocks are checksummed,
//! so the next write can start as soon as the disk is free. This is the writer's only copy of a
//! batch. Three buffers are reused, so only an oversized batch allocates.
//! `engine/node/tests/node/allocations.rs` checks that the path from append to fsync stays free of
//! allocations.

use super::{Entry, InFlightIo, LogWriter, QueuedBatch, SubmittedWriteGroup};
use crate::disk::Disk;
use crate::log::in_place::OpenSegment;
use crate::log::index_file::IndexBuilder;
use crate::log::seal::SealPoint;
use crate::log::write_group::{GroupIo, GroupLocation, WriteGroupSummary};
use crate::segment::{BLOCK_BYTES, SegmentLayout, round_down_to_block};
use quorate_format::{GroupSums, MARK_BYTES, Mark, RunningChecksums};
use quorate_raft::{Offset, OffsetAndEpoch};
use quorate_ring::AlignedBuf;
use std::mem;
use std::sync::Arc;

/// The segment that currently receives appends.
#[derive(Debug)]
pub(super) struct ActiveSegment<D: Disk> {
    pub(super) base_offset: Offset,
    pub(super) file: Arc<D::File>,
    pub(super) layout: SegmentLayout,
    /// The file position up to which the segment was zero-filled. The rest is allocated but
    /// unwritten.
    zero_filled_end: u64,
    /// The file position past which no batch may extend.
    write_position_max: u64,
    /// The file position where the last write group ends.
    pub(super) write_position: u64,
    /// The file position up to which data is durable. Equals `write_position` when no write is in
    /// flight.
    pub(super) durable_position: u64,
    /// The content of the segment's partly filled last block. Direct I/O writes whole blocks, so
    /// the next write must repeat these bytes.
    partial_last_block: Vec<u8>,
    partial_block_location: Option<PartialBlockLocation>,
    /// The sequence number of the next write group.
    next_write_sequence: u64,
    pub(super) indexes: IndexBuilder,
}

/// The write group being filled: the segment's partial last block followed by queued batches.
#[derive(Debug, Default)]
pub(super) struct WriteGroupBuilder {
    buf: Option<AlignedBuf>,
    /// The index up to which the unused part of `buf` is known to contain zeros.
    zero_filled_end: usize,
    batch_count: usize,
    /// The total size of the batches copied so far.
    bytes: usize,
}

impl WriteGroupBuilder {
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn batch_count(&self) -> usize {
        self.batch_count
    }
}

/// Reusable write buffers. Three hold batches (two in flight and one being filled), and two hold
/// recovery metadata.
#[derive(Debug)]
pub(super) struct WriteBufferPool {
    data_buffers: Vec<AlignedBuf>,
    recovery_mark_buffers: Vec<AlignedBuf>,
    /// Running checksums of the write group being filled.
    running_checksums: RunningChecksums,
    /// The capacity of each data buffer. A larger batch gets a temporary buffer of its own.
    buffer_bytes: usize,
}

impl WriteBufferPool {
    pub(super) fn new(group_bytes_max: usize) -> Self {
        // The worst case is a full group after an almost full tail block.
        let buffer_bytes = group_bytes_max + BLOCK_BYTES;
        let mut data = [(); 3].map(|()| AlignedBuf::contiguous(buffer_bytes));
        // Touch every page now, so that no commit waits for a page fault.
        data.iter_mut().for_each(|buffer| buffer.fill(0));
        Self {
            buffer_bytes: data[0].capacity(),
            data_buffers: data.into(),
            recovery_mark_buffers: vec![
                AlignedBuf::zeroed(MARK_BYTES),
                AlignedBuf::zeroed(MARK_BYTES),
            ],
            running_checksums: RunningChecksums::default(),
        }
    }

    pub(super) fn data_buffers_mut(&mut self) -> impl Iterator<Item = &mut AlignedBuf> {
        self.data_buffers.iter_mut()
    }

    fn take_data_buffer(&mut self, bytes: usize) -> AlignedBuf {
        if bytes > self.buffer_bytes {
            return AlignedBuf::zeroed(bytes);
        }
        self.data_buffers
            .pop()
            .expect("three groups have a buffer each")
    }

    fn recycle_data_buffer(&mut self, data: AlignedBuf) {
        if data.capacity() == self.buffer_bytes {
            self.data_buffers.push(data);
        }
    }

    pub(super) fn recycle_buffers(&mut self, data: AlignedBuf, mark: AlignedBuf) {
        self.recycle_data_buffer(data);
        self.recovery_mark_buffers.push(mark);
    }
}

/// The location of the segment's partial last block in the previous write group's buffer.
#[derive(Debug)]
struct PartialBlockLocation {
    buffer_address: usize,
    block_start: usize,
    /// The end of the zeroed region that follows the data in the buffer.
    zero_filled_end: usize,
}

impl PartialBlockLocation {
    /// Moves the partial block, which holds `bytes` of data, to the start of `buf`. Returns the end
    /// of the zeroed region after it.
    fn move_to_buffer_start(&self, buf: &mut [u8], bytes: usize) -> usize {
        if self.block_start > 0 {
            buf.copy_within(self.block_start..self.block_start + BLOCK_BYTES, 0);
            buf[self.block_start..self.block_start + bytes].fill(0);
        }
        if self.block_start <= BLOCK_BYTES {
            self.zero_filled_end
        } else {
            BLOCK_BYTES
        }
    }
}

impl<D: Disk> LogWriter<D> {
    /// Finishes the current write group with all queued batches that fit, and marks it in flight.
    pub(super) fn finish_write_group(&mut self) -> GroupIo<D> {
        self.buffer_queued_batches();
        let WriteGroupBuilder {
            buf,
            zero_filled_end,
            batch_count,
            bytes,
        } = mem::take(&mut self.next_write_group);
        let mut data = buf.expect("the first batch fits");
        let start = self.active_segment.write_position;
        let prefix = self.active_segment.partial_last_block.len();
        data.set_len(prefix + bytes);
        if data.len() > zero_filled_end {
            data[prefix + bytes..].fill(0);
        }
        let end = self.dequeue_and_index_batches(batch_count);
        let mark = self.encode_recovery_mark(&data[..prefix + bytes], end);
        let sequence = self.active_segment.next_write_sequence;
        let end_position = start + bytes as u64;
        self.active_segment
            .advance_write_position(end_position, &data, zero_filled_end);
        if data.len() > self.buffers.buffer_bytes {
            // This buffer will be freed, and another one may get its address.
            self.active_segment.partial_block_location = None;
        }
        let group = SubmittedWriteGroup { sequence, bytes };
        self.in_flight_io = match self.in_flight_io {
            InFlightIo::Group { group: first, .. } => InFlightIo::TwoGroups(first, group),
            _ => InFlightIo::Group {
                group,
                is_flushing: false,
            },
        };
        let base_offset = self.submitted_end.offset;
        self.submitted_end = end;
        GroupIo {
            file: Arc::clone(&self.active_segment.file),
            data_position: round_down_to_block(start),
            data,
            mark_position: self.active_segment.layout.recovery_mark_position(sequence),
            mark,
            summary: WriteGroupSummary {
                sequence,
                generation: self.generation,
                end_offset: end.offset,
                end_epoch: end.epoch,
                batch_count: batch_count as u64,
                location: GroupLocation {
                    segment_base: self.active_segment.base_offset,
                    base_offset,
                    position: start,
                    end_position,
                },
            },
        }
    }

    /// Copies queued batches into the buffer for the next write.
    ///
    /// Stops when the buffer or the segment is full. Also stops at a batch that must wait for a
    /// state file update, such as the first batch of a new epoch.
    pub(super) fn buffer_queued_batches(&mut self) {
        // The segment is about to change.
        if matches!(self.in_flight_io, InFlightIo::Checkpoint | InFlightIo::Job) {
            return;
        }
        let Some(epoch) = self.epochs.last() else {
            return;
        };
        while let Some(Entry::Batch(batch)) = self.queue.get(self.next_write_group.batch_count) {
            let at = self.active_segment.partial_last_block.len() + self.next_write_group.bytes;
            let end = at + batch.bytes.len();
            let bytes = self.next_write_group.bytes + batch.bytes.len();
            let is_full =
                self.next_write_group.batch_count > 0 && bytes > self.config.group_bytes_max;
            if is_full
                || batch.epoch > epoch
                || !self.log_format_allows_batch(batch)
                || !self
                    .active_segment
                    .has_space_for_batch(batch, self.next_write_group.bytes)
            {
                break;
            }
            let buf = self.next_write_group.buf.get_or_insert_with(|| {
                let mut buf = self.buffers.take_data_buffer(end);
                buf.set_len(buf.capacity());
                let kept = self
                    .active_segment
                    .partial_block_location
                    .take()
                    .filter(|kept| kept.buffer_address == buf.as_ptr().addr());
                match kept {
                    Some(kept) => {
                        self.next_write_group.zero_filled_end =
                            kept.move_to_buffer_start(&mut buf, at)
                    }
                    None => buf[..at].copy_from_slice(&self.active_segment.partial_last_block),
                }
                buf
            });
            buf[at..end].copy_from_slice(&batch.bytes);
            // At once, while it is in the processor's cache.
            let prefix = self.active_segment.partial_last_block.len();
            self.buffers
                .running_checksums
                .add_filled_blocks(&buf[..end], prefix);
            self.next_write_group.batch_count += 1;
            self.next_write_group.bytes += batch.bytes.len();
        }
    }

    /// Discards the partly filled write group if any of its batches were dropped from the queue.
    pub(super) fn reset_write_group_if_truncated(&mut self) {
        if self.next_write_group.batch_count > self.queue.len() {
            let WriteGroupBuilder { buf, .. } = mem::take(&mut self.next_write_group);
            buf.into_iter()
                .for_each(|buf| self.buffers.recycle_data_buffer(buf));
            self.buffers.running_checksums.clear();
        }
    }

    /// Removes the first `count` batches from the queue and indexes them. Returns where they end.
    fn dequeue_and_index_batches(&mut self, count: usize) -> OffsetAndEpoch {
        let mut position = self.active_segment.write_position;
        let mut end = self.submitted_end;
        self.queue.remove_batches(count, |batch| {
            let last = Offset(batch.end_offset.0 - 1);
            let indexes = &mut self.active_segment.indexes;
            indexes.add_batch_fields(last, batch.max_timestamp, batch.bytes.len(), position);
            position += batch.bytes.len() as u64;
            end = OffsetAndEpoch::new(batch.end_offset, batch.epoch);
        });
        end
    }

    /// Encodes the recovery metadata ([`Mark`]) for a write of `data`, whose last batch ends at
    /// `end`.
    fn encode_recovery_mark(&mut self, data: &[u8], end: OffsetAndEpoch) -> AlignedBuf {
        let mut block = self
            .buffers
            .recovery_mark_buffers
            .pop()
            .expect("two groups at a time");
        let active = &self.active_segment;
        let mark = Mark {
            segment_base: active.base_offset,
            sequence: active.next_write_sequence,
            durable_position: active.durable_position,
            durable_offset: self.flushed_end.offset,
            durable_epoch: self.flushed_end.epoch,
            start_position: active.write_position,
            end_position: active.write_position
                + (data.len() - active.partial_last_block.len()) as u64,
            end_offset: end.offset,
            end_epoch: end.epoch,
            sums: GroupSums::default(),
        };
        let sums = &mut self.buffers.running_checksums;
        mark.encode_with_data_checksums(
            self.log_identity,
            data,
            active.partial_last_block.len(),
            sums,
            &mut block,
        );
        sums.clear();
        block
    }
}

impl<D: Disk> ActiveSegment<D> {
    pub(super) fn new(segment: OpenSegment<D::File>) -> Self {
        Self {
            base_offset: segment.base_offset,
            file: segment.preallocated_file.file,
            layout: segment.preallocated_file.layout,
            zero_filled_end: segment.preallocated_file.zero_filled_end,
            write_position_max: segment.preallocated_file.layout.data_capacity_bytes(),
            write_position: segment.write_position,
            durable_position: segment.write_position,
            partial_last_block: segment.partial_last_block,
            partial_block_location: None,
            next_write_sequence: segment.next_write_sequence,
            indexes: segment.indexes,
        }
    }

    /// Returns whether `batch` fits in the segment after `group_bytes` of pending data. Its
    /// relative offset must also fit in the 31 bits that Kafka's indexes allow.
    pub(super) fn has_space_for_batch(&self, batch: &QueuedBatch, group_bytes: usize) -> bool {
        let end = self.write_position + (group_bytes + batch.bytes.len()) as u64;
        let relative = batch.end_offset.0 - self.base_offset.0;
        end <= self.write_position_max && relative <= i64::from(i32::MAX)
    }

    /// Returns whether the next write group starts in zero-filled space.
    pub(super) fn is_zero_filled(&self) -> bool {
        self.write_position < self.zero_filled_end
    }

    /// Limits the segment to `bytes` more data, which forces an early roll.
    pub(super) fn force_roll_after_bytes(&mut self, bytes: usize) {
        self.write_position_max = self.write_position + bytes as u64;
    }

    /// Returns the number of bytes between the write position and the end of the file, including
    /// the blocks reserved for recovery metadata.
    pub(super) fn remaining_bytes(&self) -> u64 {
        self.layout.file_bytes() - self.write_position
    }

    pub(super) fn seal_point(&self) -> SealPoint<D::File> {
        SealPoint {
            segment_base_offset: self.base_offset,
            file: Some(Arc::clone(&self.file)),
            position: self.write_position,
        }
    }

    /// Advances the write position past a submitted group and saves its partial last block.
    fn advance_write_position(&mut self, end_position: u64, data: &[u8], zeros_end: usize) {
        self.write_position = end_position;
        self.next_write_sequence += 1;
        let rest = (end_position - round_down_to_block(end_position)) as usize;
        let block_start = data.len() - BLOCK_BYTES;
        self.partial_block_location = (rest > 0).then(|| PartialBlockLocation {
            buffer_address: data.as_ptr().addr(),
            block_start,
            zero_filled_end: zeros_end.max(data.len()),
        });
        if block_start > 0 || rest == 0 {
            self.partial_last_block.clear();
        }
        self.partial_last_block.extend_from_slice(
            &data[block_start + self.partial_last_block.len()..block_start + rest],
        );
    }
}
