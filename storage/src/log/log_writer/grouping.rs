//! Builds the writes to the active segment: groups, placements and their records.
//!
//! A **small** group is written only to the journal, in blocks that no other group touches. So it
//! needs one write, and need not wait for the previous group. A later **placement** writes many
//! such groups to their place at once, in a request of its own or in that of a small group. A
//! **large** group would cost too much to write twice. It goes to its place directly, together with
//! an entry that has its checksums, and takes along the small groups before it.
//!
//! Each write in place pads its last block with zeros, and the next one overwrites them. So two of
//! them are never in flight together: a large group waits for a running placement.
//!
//! While groups are in flight, batches are copied into the next one and its full blocks are
//! checksummed, so that its write can start as soon as the disk is free.

use super::journal_cursor::Boundary;
use super::{Entry, ForegroundJob, Io, LogWriter, WriterState};
use crate::disk::Disk;
use crate::log::write_group::{BlockWrite, GroupIo, GroupLocation};
use crate::segment::BLOCK_BYTES;
use quorate_format::{
    EntryBody, GroupSums, JournalEntry, Mark, RunningChecksums, journal_blocks_for_batches,
};
use quorate_raft::{Mutant, Offset, OffsetAndEpoch};
use std::sync::Arc;

/// The write group being filled. Its batches are in the open buffer, and still in the queue.
#[derive(Debug, Default)]
pub(super) struct WriteGroupBuilder {
    batch_count: usize,
    /// The total size of the batches copied so far.
    bytes: usize,
    running_checksums: RunningChecksums,
}

impl WriteGroupBuilder {
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn batch_count(&self) -> usize {
        self.batch_count
    }

    fn clear(&mut self) {
        (self.batch_count, self.bytes) = (0, 0);
        self.running_checksums.clear();
    }
}

/// A journal entry that was handed to the I/O driver, and whose group has not been reported yet.
#[derive(Clone, Copy, Debug)]
pub(super) struct SubmittedGroup {
    pub sequence: u64,
    pub location: GroupLocation,
    pub end: OffsetAndEpoch,
    pub next_sequence: u64,
    /// What the entry calls placed.
    pub recorded: Boundary,
    pub batch_count: u64,
    pub is_large: bool,
    /// Whether the group is durable, and waits only for earlier groups or its segment's name.
    pub is_done: bool,
}

impl SubmittedGroup {
    pub(super) fn bytes(&self) -> usize {
        (self.location.end_position - self.location.position) as usize
    }
}

impl<D: Disk> LogWriter<D> {
    /// Returns a write of the queued batches, the first of which must be ready for the active
    /// segment. Returns `None` if the group must wait for I/O that is in flight.
    pub(super) fn start_write_group(&mut self) -> Option<Io<D>> {
        let groups = self.submitted_groups.iter();
        let in_flight = groups.filter(|group| group.batch_count > 0).count();
        let is_below_depth = in_flight < self.journal_depth;
        // Only a full group is worth starting during the previous flush. A smaller one waits, so
        // that more batches can share its flush.
        let may_be_large = in_flight == 0
            || in_flight == 1
                && self.are_groups_written
                && self.queue.bytes() >= self.config.group_bytes_max;
        if !is_below_depth && !may_be_large {
            return None;
        }
        self.buffer_queued_batches();
        assert!(self.next_write_group.bytes > 0, "the first batch fits");
        let (needed, may_start) = if self.is_next_group_large() {
            (1, may_be_large && !self.is_placing)
        } else {
            (
                journal_blocks_for_batches(self.next_write_group.bytes),
                is_below_depth,
            )
        };
        if !may_start {
            return None;
        }
        let blocks = self.find_room_in_journal(needed)?;
        self.are_groups_written = false;
        Some(self.submit_next_group(blocks))
    }

    /// Returns a placement, or an entry that records one, if either is due.
    pub(super) fn next_journal_upkeep(&mut self) -> Option<Io<D>> {
        // Until the rename, a crash leaves the file as the spare, which must have at most one
        // group.
        if self.is_renaming_segment || self.foreground_job == Some(ForegroundJob::Exclusive) {
            return None;
        }
        // A group would record the placement too, so this entry is only for a log that has none.
        if self.submitted_groups.is_empty() && self.active_segment.journal.is_record_due() {
            self.next_write_group.clear();
            let needed = self.active_segment.layout.record_entry_blocks();
            if let Some(blocks) = self.find_room_in_journal(needed) {
                return Some(self.submit_next_group(blocks));
            }
        }
        let journal = &self.active_segment.journal;
        let is_leaving_segment = || {
            self.needs_new_segment() || self.state == WriterState::Closing && self.queue.len() == 0
        };
        let is_due = journal.is_placement_due()
            || journal.is_half_used() && !self.planted_bug.is(Mutant::JournalReusedEarly)
            || journal.has_unwritten_batches() && is_leaving_segment();
        if !is_due || self.is_writing_in_place() {
            return None;
        }
        // The placement's zero padding overwrites the start of the next group.
        self.next_write_group.clear();
        self.is_placing = true;
        Some(Io::Group(GroupIo {
            file: Arc::clone(&self.active_segment.file),
            data: Some(self.take_unwritten_batches()),
            entry: None,
            sequence: None,
            batch_bytes: 0,
        }))
    }

    fn is_writing_in_place(&self) -> bool {
        self.is_placing || self.submitted_groups.iter().any(|group| group.is_large)
    }

    fn is_next_group_large(&self) -> bool {
        journal_blocks_for_batches(self.next_write_group.bytes)
            > self.active_segment.layout.small_group_blocks_max()
    }

    /// Returns the length of the next group's entry, whose content takes `needed` blocks. If the
    /// ring has no room for it, asks for the placement that makes room and returns `None`.
    fn find_room_in_journal(&mut self, needed: u64) -> Option<u64> {
        let active = &mut self.active_segment;
        let blocks = active.journal.next_entry_blocks(needed);
        if (active.journal).has_room(blocks, self.next_write_group.bytes > 0)
            || self.planted_bug.is(Mutant::JournalReusedEarly)
        {
            return Some(blocks);
        }
        active.journal.make_room();
        None
    }

    /// Finishes the next group, which may be empty, with an entry of `blocks`.
    fn submit_next_group(&mut self, blocks: u64) -> Io<D> {
        let WriteGroupBuilder {
            batch_count, bytes, ..
        } = self.next_write_group;
        let is_large = self.is_next_group_large();
        let takes_placement = batch_count > 0
            && !is_large
            && self.active_segment.journal.is_placement_waiting_for_group()
            && !self.is_writing_in_place();
        self.is_placing |= takes_placement;
        let end = self.dequeue_and_index_batches(batch_count);
        let active = &self.active_segment;
        let Boundary { position, sequence } = active.journal.submitted;
        let group = SubmittedGroup {
            sequence,
            location: GroupLocation {
                segment_base: active.base_offset,
                base_offset: self.submitted_end.offset,
                position,
                end_position: position + bytes as u64,
            },
            end,
            next_sequence: sequence + blocks,
            recorded: active.journal.recordable(),
            batch_count: batch_count as u64,
            is_large,
            is_done: false,
        };
        let entry = self.encode_entry(&group);
        self.active_segment
            .journal
            .on_submitted(blocks, bytes as u64);
        self.submitted_end = end;
        self.submitted_groups.push_back(group);
        self.next_write_group.clear();
        Io::Group(GroupIo {
            file: Arc::clone(&self.active_segment.file),
            data: (is_large || takes_placement).then(|| self.take_unwritten_batches()),
            entry: Some(entry),
            sequence: Some(sequence),
            batch_bytes: bytes,
        })
    }

    /// Returns the write that puts all submitted batches in their place.
    fn take_unwritten_batches(&mut self) -> BlockWrite {
        let active = &mut self.active_segment;
        let write = BlockWrite {
            position: active.buffer_position(),
            blocks: self.buffers.take_open_buffer(active.buffered_bytes()),
        };
        active.journal.written = active.journal.submitted;
        write
    }

    /// Copies queued batches into the next write group.
    ///
    /// Stops when the group or the segment is full. Also stops at a batch that must wait for a
    /// state file update, such as the first batch of a new epoch.
    pub(super) fn buffer_queued_batches(&mut self) {
        // The segment is about to change.
        if self.foreground_job.is_some() {
            return;
        }
        let Some(epoch) = self.epochs.last() else {
            return;
        };
        let start = self.active_segment.buffered_bytes();
        while let Some(Entry::Batch(batch)) = self.queue.get(self.next_write_group.batch_count) {
            let before = self.next_write_group.bytes;
            let bytes = before + batch.bytes.len();
            if before > 0 && bytes > self.config.group_bytes_max
                || batch.epoch > epoch
                || !self.log_format_allows_batch(batch)
                || !self.active_segment.has_space_for_batch(batch, before)
            {
                break;
            }
            self.buffers.append(start + before, &batch.bytes);
            self.next_write_group.batch_count += 1;
            self.next_write_group.bytes = bytes;
            if self.is_next_group_large() {
                // At once, while it is in the processor's cache.
                let prefix = start % BLOCK_BYTES;
                let data = &self.buffers.open[start - prefix..start + bytes];
                (self.next_write_group.running_checksums).add_filled_blocks(data, prefix);
            }
        }
    }

    /// Discards the partly filled write group if any of its batches were dropped from the queue.
    pub(super) fn reset_write_group_if_truncated(&mut self) {
        if self.next_write_group.batch_count > self.queue.len() {
            self.next_write_group.clear();
        }
    }

    /// Removes the first `count` batches from the queue and indexes them. Returns where they end.
    fn dequeue_and_index_batches(&mut self, count: usize) -> OffsetAndEpoch {
        let mut position = self.active_segment.write_position();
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

    /// Encodes the journal entry of `group`, whose batches are the last in the open buffer.
    fn encode_entry(&mut self, group: &SubmittedGroup) -> BlockWrite {
        let active = &self.active_segment;
        let entry = JournalEntry {
            mark: Mark {
                segment_base: active.base_offset,
                sequence: group.sequence,
                durable_position: active.journal.durable.position,
                durable_offset: self.flushed_end.offset,
                durable_epoch: self.flushed_end.epoch,
                start_position: group.location.position,
                end_position: group.location.end_position,
                end_offset: group.end.offset,
                end_epoch: group.end.epoch,
                sums: GroupSums::default(),
            },
            run_id: active.run_id,
            blocks: group.next_sequence - group.sequence,
            start_offset: group.location.base_offset,
            durable_sequence: active.journal.durable.sequence,
            placed_position: group.recorded.position,
        };
        let mut blocks = self.buffers.take_entry_buffer(entry.blocks);
        let start = active.buffered_bytes();
        let buffered = &self.buffers.open[..start + group.bytes()];
        let body = if group.is_large {
            EntryBody::ChecksumsOf {
                data: &buffered[start - start % BLOCK_BYTES..],
                running: &mut self.next_write_group.running_checksums,
            }
        } else {
            EntryBody::Batches(&buffered[start..])
        };
        entry.encode(
            self.log_identity,
            active.layout.journal_blocks(),
            body,
            &mut blocks,
        );
        BlockWrite {
            position: active.layout.journal_position(group.sequence),
            blocks,
        }
    }
}
