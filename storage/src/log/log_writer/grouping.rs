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

use super::{Entry, InFlight, LogWriter, QueuedBatch, SubmittedGroup};
use crate::disk::Disk;
use crate::log::in_place::OpenSegment;
use crate::log::index_file::IndexBuilder;
use crate::log::seal::SealAt;
use crate::log::write_group::{GroupEnd, GroupIo, GroupLocation};
use crate::segment::{BLOCK_BYTES, Layout, block_floor};
use quorate_format::{GroupSums, MARK_BYTES, Mark, RunningSums};
use quorate_raft::{Offset, OffsetAndEpoch};
use quorate_ring::AlignedBuf;
use std::mem;
use std::sync::Arc;

/// The segment that currently receives appends.
#[derive(Debug)]
pub(super) struct ActiveSegment<D: Disk> {
    pub(super) base: Offset,
    pub(super) file: Arc<D::File>,
    pub(super) layout: Layout,
    /// The file position up to which the segment was zero-filled. The rest is allocated but
    /// unwritten.
    zero_filled_end: u64,
    /// The file position past which no batch may extend.
    limit: u64,
    /// The file position where the last write group ends.
    pub(super) position: u64,
    /// The file position up to which data is durable. Equals `position` when no write is in flight.
    pub(super) durable_position: u64,
    /// The content of the segment's partly filled last block. Direct I/O writes whole blocks, so
    /// the next write must repeat these bytes.
    tail: Vec<u8>,
    tail_in: Option<PartialBlockLocation>,
    /// The sequence number of the next write group.
    sequence: u64,
    pub(super) indexes: IndexBuilder,
}

/// The write group being filled: the segment's partial last block followed by queued batches.
#[derive(Debug, Default)]
pub(super) struct Filling {
    buf: Option<AlignedBuf>,
    /// The index up to which the unused part of `buf` is known to contain zeros.
    zero_filled_end: usize,
    batches: usize,
    /// The total size of the batches copied so far.
    bytes: usize,
}

impl Filling {
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn batches(&self) -> usize {
        self.batches
    }
}

/// Reusable write buffers. Three hold batches (two in flight and one being filled), and two hold
/// recovery metadata.
#[derive(Debug)]
pub(super) struct GroupBuffers {
    data: Vec<AlignedBuf>,
    marks: Vec<AlignedBuf>,
    /// Running checksums of the write group being filled.
    sums: RunningSums,
    /// The capacity of each data buffer. A larger batch gets a temporary buffer of its own.
    buffer_bytes: usize,
}

impl GroupBuffers {
    pub(super) fn new(group_bytes_max: usize) -> Self {
        // The worst case is a full group after an almost full tail block.
        let buffer_bytes = group_bytes_max + BLOCK_BYTES;
        let mut data = [(); 3].map(|()| AlignedBuf::contiguous(buffer_bytes));
        // Touch every page now, so that no commit waits for a page fault.
        data.iter_mut().for_each(|buffer| buffer.fill(0));
        Self {
            buffer_bytes: data[0].capacity(),
            data: data.into(),
            marks: vec![
                AlignedBuf::zeroed(MARK_BYTES),
                AlignedBuf::zeroed(MARK_BYTES),
            ],
            sums: RunningSums::new(),
        }
    }

    pub(super) fn all_data(&mut self) -> impl Iterator<Item = &mut AlignedBuf> {
        self.data.iter_mut()
    }

    fn take_data(&mut self, bytes: usize) -> AlignedBuf {
        if bytes > self.buffer_bytes {
            return AlignedBuf::zeroed(bytes);
        }
        self.data.pop().expect("three groups have a buffer each")
    }

    fn keep_data(&mut self, data: AlignedBuf) {
        if data.capacity() == self.buffer_bytes {
            self.data.push(data);
        }
    }

    pub(super) fn give_back(&mut self, data: AlignedBuf, mark: AlignedBuf) {
        self.keep_data(data);
        self.marks.push(mark);
    }
}

/// The location of the segment's partial last block in the previous write group's buffer.
#[derive(Debug)]
struct PartialBlockLocation {
    address: usize,
    block: usize,
    /// The end of the zeroed region that follows the data in the buffer.
    zero_filled_end: usize,
}

impl PartialBlockLocation {
    /// Moves the partial block, which holds `bytes` of data, to the start of `buf`. Returns the end
    /// of the zeroed region after it.
    fn move_to_front(&self, buf: &mut [u8], bytes: usize) -> usize {
        if self.block > 0 {
            buf.copy_within(self.block..self.block + BLOCK_BYTES, 0);
            buf[self.block..self.block + bytes].fill(0);
        }
        if self.block <= BLOCK_BYTES {
            self.zero_filled_end
        } else {
            BLOCK_BYTES
        }
    }
}

impl<D: Disk> LogWriter<D> {
    /// Finishes the current write group with all queued batches that fit, and marks it in flight.
    pub(super) fn form_group(&mut self) -> GroupIo<D> {
        self.fill();
        let Filling {
            buf,
            zero_filled_end,
            batches,
            bytes,
        } = mem::take(&mut self.filling);
        let mut data = buf.expect("the first batch fits");
        let start = self.active.position;
        let prefix = self.active.tail.len();
        data.set_len(prefix + bytes);
        if data.len() > zero_filled_end {
            data[prefix + bytes..].fill(0);
        }
        let end = self.take_from_queue(batches);
        let mark = self.mark(&data[..prefix + bytes], end);
        let sequence = self.active.sequence;
        let end_position = start + bytes as u64;
        self.active.advance(end_position, &data, zero_filled_end);
        if data.len() > self.buffers.buffer_bytes {
            // This buffer will be freed, and another one may get its address.
            self.active.tail_in = None;
        }
        let group = SubmittedGroup { sequence, bytes };
        self.in_flight = match self.in_flight {
            InFlight::Group { group: first, .. } => InFlight::TwoGroups(first, group),
            _ => InFlight::Group {
                group,
                is_flushing: false,
            },
        };
        let base_offset = self.submitted_end.offset;
        self.submitted_end = end;
        GroupIo {
            file: Arc::clone(&self.active.file),
            data_position: block_floor(start),
            data,
            mark_position: self.active.layout.mark_position(sequence),
            mark,
            end: GroupEnd {
                sequence,
                generation: self.generation,
                end_offset: end.offset,
                end_epoch: end.epoch,
                batches: batches as u64,
                location: GroupLocation {
                    segment_base: self.active.base,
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
    pub(super) fn fill(&mut self) {
        // The segment is about to change.
        if matches!(self.in_flight, InFlight::Checkpoint | InFlight::Job) {
            return;
        }
        let Some(epoch) = self.epochs.last() else {
            return;
        };
        while let Some(Entry::Batch(batch)) = self.queue.get(self.filling.batches) {
            let at = self.active.tail.len() + self.filling.bytes;
            let end = at + batch.bytes.len();
            let bytes = self.filling.bytes + batch.bytes.len();
            let is_full = self.filling.batches > 0 && bytes > self.config.group_bytes_max;
            if is_full
                || batch.epoch > epoch
                || !self.may_write(batch)
                || !self.active.fits(batch, self.filling.bytes)
            {
                break;
            }
            let buf = self.filling.buf.get_or_insert_with(|| {
                let mut buf = self.buffers.take_data(end);
                buf.set_len(buf.capacity());
                let kept = self
                    .active
                    .tail_in
                    .take()
                    .filter(|kept| kept.address == buf.as_ptr().addr());
                match kept {
                    Some(kept) => self.filling.zero_filled_end = kept.move_to_front(&mut buf, at),
                    None => buf[..at].copy_from_slice(&self.active.tail),
                }
                buf
            });
            buf[at..end].copy_from_slice(&batch.bytes);
            // At once, while it is in the processor's cache.
            let prefix = self.active.tail.len();
            self.buffers.sums.extend(&buf[..end], prefix);
            self.filling.batches += 1;
            self.filling.bytes += batch.bytes.len();
        }
    }

    /// Discards the partly filled write group if any of its batches were dropped from the queue.
    pub(super) fn refill_if_truncated(&mut self) {
        if self.filling.batches > self.queue.len() {
            let Filling { buf, .. } = mem::take(&mut self.filling);
            buf.into_iter().for_each(|buf| self.buffers.keep_data(buf));
            self.buffers.sums.clear();
        }
    }

    /// Removes the first `count` batches from the queue and indexes them. Returns where they end.
    fn take_from_queue(&mut self, count: usize) -> OffsetAndEpoch {
        let mut position = self.active.position;
        let mut end = self.submitted_end;
        for _ in 0..count {
            let Some(Entry::Batch(batch)) = self.queue.pop_front() else {
                unreachable!("only batches were copied")
            };
            self.active.indexes.add(&batch.header, position);
            position += batch.bytes.len() as u64;
            end = OffsetAndEpoch::new(batch.end_offset, batch.epoch);
        }
        end
    }

    /// Encodes the recovery metadata ([`Mark`]) for a write of `data`, whose last batch ends at
    /// `end`.
    fn mark(&mut self, data: &[u8], end: OffsetAndEpoch) -> AlignedBuf {
        let mut block = self.buffers.marks.pop().expect("two groups at a time");
        let active = &self.active;
        let mark = Mark {
            segment_base: active.base,
            sequence: active.sequence,
            durable_position: active.durable_position,
            durable_offset: self.flushed.offset,
            durable_epoch: self.flushed.epoch,
            start_position: active.position,
            end_position: active.position + (data.len() - active.tail.len()) as u64,
            end_offset: end.offset,
            end_epoch: end.epoch,
            sums: GroupSums::default(),
        };
        let sums = &mut self.buffers.sums;
        mark.encode_group(self.identity, data, active.tail.len(), sums, &mut block);
        sums.clear();
        block
    }
}

impl<D: Disk> ActiveSegment<D> {
    pub(super) fn new(segment: OpenSegment<D::File>) -> Self {
        Self {
            base: segment.base,
            file: segment.space.file,
            layout: segment.space.layout,
            zero_filled_end: segment.space.zero_filled_end,
            limit: segment.space.layout.data_bytes(),
            position: segment.position,
            durable_position: segment.position,
            tail: segment.tail,
            tail_in: None,
            sequence: segment.sequence,
            indexes: segment.indexes,
        }
    }

    /// Returns whether `batch` fits in the segment after `group_bytes` of pending data. Its
    /// relative offset must also fit in the 31 bits that Kafka's indexes allow.
    pub(super) fn fits(&self, batch: &QueuedBatch, group_bytes: usize) -> bool {
        let end = self.position + (group_bytes + batch.bytes.len()) as u64;
        let relative = batch.end_offset.0 - self.base.0;
        end <= self.limit && relative <= i64::from(i32::MAX)
    }

    /// Returns whether the next write group starts in zero-filled space.
    pub(super) fn is_zero_filled(&self) -> bool {
        self.position < self.zero_filled_end
    }

    /// Limits the segment to `bytes` more data, which forces an early roll.
    pub(super) fn force_roll_after(&mut self, bytes: usize) {
        self.limit = self.position + bytes as u64;
    }

    /// Returns the number of bytes between the write position and the end of the file, including
    /// the blocks reserved for recovery metadata.
    pub(super) fn remaining_bytes(&self) -> u64 {
        self.layout.file_bytes() - self.position
    }

    pub(super) fn seal_at(&self) -> SealAt<D::File> {
        SealAt {
            segment: self.base,
            file: Some(Arc::clone(&self.file)),
            position: self.position,
        }
    }

    /// Advances the write position past a submitted group and saves its partial last block.
    fn advance(&mut self, end_position: u64, data: &[u8], zeros_end: usize) {
        self.position = end_position;
        self.sequence += 1;
        let rest = (end_position - block_floor(end_position)) as usize;
        let block = data.len() - BLOCK_BYTES;
        self.tail_in = (rest > 0).then(|| PartialBlockLocation {
            address: data.as_ptr().addr(),
            block,
            zero_filled_end: zeros_end.max(data.len()),
        });
        if block > 0 || rest == 0 {
            self.tail.clear();
        }
        self.tail
            .extend_from_slice(&data[block + self.tail.len()..block + rest]);
    }
}
