//! Trims the start of the log, or replaces the whole log, after a snapshot.

use super::{Entry, Epochs, Io, LogWriter, MaintenanceJob, SpareSegmentState};
use crate::disk::Disk;
use crate::log::events::LogEvent;
use crate::log::job::JobKind;
use crate::log::shorten::{NextSegment, ReplaceWithSnapshotJob, TrimPrefixJob};
use crate::log::spare::{SegmentPreallocation, SpareSegment, ZERO_FILL_STEP_BYTES_MAX};
use quorate_raft::{Generation, OffsetAndEpoch};
use std::mem;

impl<D: Disk> LogWriter<D> {
    /// Returns whether a pending trim removes all records, which requires a segment roll first.
    pub(super) fn trim_needs_segment_roll(&self) -> bool {
        let is_end = |start: OffsetAndEpoch| start.offset == self.flushed_end.offset;
        self.maintenance.requested_log_start.is_some_and(is_end)
            && self.appended_end.offset == self.flushed_end.offset
            && self.active_segment.base_offset < self.flushed_end.offset
    }

    /// Starts the job that removes obsolete segments, if a trim is pending.
    pub(super) fn start_trim(&mut self) -> Option<Io<D>> {
        if self.trim_needs_segment_roll() {
            return None;
        }
        let wanted = self.maintenance.requested_log_start.take()?;
        // Only segments before the new start are removed, so the active one always stays.
        let (new_log_start, count) = match self.segments.binary_search(&wanted.offset) {
            Ok(count) => (wanted, count),
            // A batch arrived before the roll, so report the log start as unchanged.
            Err(_) => (self.log_start, 0),
        };
        self.maintenance.begin_job(MaintenanceJob::Trim);
        let segments_to_remove = self.segments[..count].to_vec();
        Some(self.new_job_io(JobKind::Trim(TrimPrefixJob {
            new_log_start,
            segments_to_remove,
        })))
    }

    pub(super) fn on_trimmed(&mut self, start: OffsetAndEpoch) {
        self.segments.retain(|base| *base >= start.offset);
        self.unsealed_segment
            .take_if(|segment| segment.indexes.base_offset < start.offset);

        self.epochs
            .retain_offset_range(start.offset, self.appended_end.offset);
        self.log_start = start;
    }

    pub(super) fn start_replace_with_snapshot(&mut self) -> Option<Io<D>> {
        if self.is_maintenance_running() || self.is_placing {
            return None;
        }
        let Some(Entry::Replace {
            at,
            generation,
            names_voters,
        }) = self.queue.pop_front()
        else {
            unreachable!("a replacement is next");
        };
        self.unsealed_segment = None;
        let layout = self.config.segment_layout(0);
        let next =
            SpareSegmentState::Preparing(SegmentPreallocation::new(layout, self.log_identity));
        let next_segment = match mem::replace(&mut self.spare_segment, next) {
            SpareSegmentState::Ready(spare) => NextSegment::Ready(spare),
            SpareSegmentState::Preparing(mut spare) => {
                // The leader keeps the records after its snapshot only for a moment.
                spare.skips_zero_fill = spare.zero_fill_bytes_left() > ZERO_FILL_STEP_BYTES_MAX;
                NextSegment::InProgress(spare)
            }
            SpareSegmentState::InFlight => unreachable!("nothing is prepared"),
        };
        let replace = ReplaceWithSnapshotJob {
            snapshot_id: at,
            generation,
            segments: self.segments.clone(),
            next_segment,
            log_identity: self.log_identity,
            stores_voter_set: names_voters && !self.stores_voter_set,
        };
        self.stores_voter_set |= names_voters;
        Some(self.start_exclusive_job(JobKind::Replace(replace)))
    }

    pub(super) fn on_replaced_with_snapshot(
        &mut self,
        at: OffsetAndEpoch,
        generation: Generation,
        active: SpareSegment<D::File>,
    ) -> LogEvent {
        self.segments = vec![at.offset];
        self.activate_empty_segment(at.offset, active);
        self.epochs = Epochs::from_stored(Vec::new());
        self.generation = generation;
        self.log_start = at;
        self.maintenance.checkpointed_log_end = at.offset;
        self.flushed_end = at;
        self.submitted_end = self.flushed_end;
        LogEvent::Replaced { generation, at }
    }
}
