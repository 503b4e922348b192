//! Takes back the writes to the active segment, in any order, and reports groups in offset order.

use super::journal_cursor::Boundary;
use super::{LogWriter, WriterState};
use crate::disk::Disk;
use crate::error::{Operation, StorageError};
use crate::log::events::{Flushed, LogEvent};
use crate::log::write_group::{GroupIo, GroupLocation};
use crate::segment::{SegmentFile, segment_path};
use quorate_raft::Mutant;
use std::{io, mem};

impl<D: Disk> LogWriter<D> {
    /// Records that the writes of all groups in flight have completed, so a large group may start
    /// during their flush. With a driver that never calls this, a large group is in flight alone.
    pub fn on_group_written(&mut self) {
        self.are_groups_written = true;
    }

    /// Handles the completion of a request and reclaims its buffers.
    ///
    /// A group is reported once all earlier ones are durable. So the result may be no event, or one
    /// event for several groups.
    ///
    /// # Errors
    /// Fails if `result` is an error. The writer then stops permanently.
    ///
    /// # Panics
    /// Panics if `io` is not in flight.
    pub fn on_group_done(
        &mut self,
        io: GroupIo<D>,
        result: io::Result<()>,
    ) -> Result<Option<LogEvent>, StorageError> {
        if let Err(source) = result {
            self.state = WriterState::Failed;
            let base = self.active_segment.base_offset;
            let path = segment_path(&self.config.dir, base, SegmentFile::Log);
            let at = io.writes().next().map_or(0, |write| write.position);
            return Err(StorageError::new(Operation::WriteGroup, &path, at, source));
        }
        // After a failure, a successful flush proves nothing.
        if self.state == WriterState::Failed {
            return Ok(None);
        }
        if let Some(data) = io.data {
            self.buffers.recycle_data_buffer(data.blocks);
            // No large group is in flight during a placement.
            if mem::take(&mut self.is_placing) {
                let journal = &mut self.active_segment.journal;
                journal.on_placed(journal.written);
                self.stats.placements += 1;
            } else {
                assert!(io.entry.is_some(), "a placement that was not in flight");
            }
        }
        if let Some(entry) = io.entry {
            self.buffers.recycle_entry_buffer(entry.blocks);
        }
        if let Some(sequence) = io.sequence {
            self.on_entry_durable(sequence);
        }
        Ok(self.report_durable_groups())
    }

    fn on_entry_durable(&mut self, sequence: u64) {
        let groups = &mut self.submitted_groups;
        let index = groups
            .iter()
            .position(|group| group.sequence == sequence && !group.is_done);
        if self.planted_bug.is(Mutant::AcknowledgedOutOfOrder) {
            let earlier = groups.iter_mut().take(index.map_or(0, |index| index + 1));
            return earlier.for_each(|group| group.is_done = true);
        }
        let group = &mut groups[index.expect("a group came back that was not in flight")];
        group.is_done = true;
        if group.batch_count > 0 {
            self.stats.groups += 1;
            self.stats.flushes += 1;
            self.stats.batches += group.batch_count;
            self.stats.bytes += group.bytes() as u64;
        }
    }

    /// Returns one event for the durable groups that follow the flushed end without a gap.
    pub(super) fn report_durable_groups(&mut self) -> Option<LogEvent> {
        if self.is_renaming_segment {
            return None;
        }
        let journal = &mut self.active_segment.journal;
        let mut located: Option<GroupLocation> = None;
        while let Some(group) = self.submitted_groups.pop_front_if(|group| group.is_done) {
            assert_eq!(
                group.location.base_offset, self.flushed_end.offset,
                "start of a flushed group"
            );
            let end = Boundary {
                position: group.location.end_position,
                sequence: group.next_sequence,
            };
            journal.on_durable(end, group.recorded);
            if group.is_large {
                journal.on_placed(end);
            }
            if group.batch_count > 0 {
                located.get_or_insert(group.location).end_position = end.position;
                self.flushed_end = group.end;
            }
        }
        // The epoch, the generation and the segment change only while no group is in flight.
        Some(LogEvent::Flushed(Flushed {
            generation: self.generation,
            end_offset: self.flushed_end.offset,
            epoch: self.flushed_end.epoch,
            located: located?,
        }))
    }
}
