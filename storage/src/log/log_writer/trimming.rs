//! Trims the start of the log, or replaces the whole log, after a snapshot.

use super::{Entry, Epochs, Io, LogWriter, MaintenanceJob, SpareState};
use crate::disk::Disk;
use crate::log::events::LogEvent;
use crate::log::job::Kind;
use crate::log::shorten::{NextSegment, Replace, Trim};
use crate::log::spare::{STEP_BYTES_MAX, SpareInProgress, SpareSegment};
use crate::segment::Layout;
use quorate_raft::{Generation, OffsetAndEpoch};
use std::mem;

impl<D: Disk> LogWriter<D> {
    /// Returns whether a pending trim removes all records, which requires a segment roll first.
    pub(super) fn rolls_for_trim(&self) -> bool {
        let is_end = |start: OffsetAndEpoch| start.offset == self.flushed.offset;
        self.maintenance.start.is_some_and(is_end)
            && self.appended.offset == self.flushed.offset
            && self.active.base < self.flushed.offset
    }

    /// Starts the job that removes obsolete segments, if a trim is pending.
    pub(super) fn start_trim(&mut self) -> Option<Io<D>> {
        if self.rolls_for_trim() {
            return None;
        }
        let wanted = self.maintenance.start.take()?;
        // Only segments before the new start are removed, so the active one always stays.
        let (start, count) = match self.segments.binary_search(&wanted.offset) {
            Ok(count) => (wanted, count),
            // A batch arrived before the roll, so report the log start as unchanged.
            Err(_) => (self.start, 0),
        };
        self.maintenance.begin(MaintenanceJob::Trim);
        let segments = self.segments[..count].to_vec();
        Some(self.side_job(Kind::Trim(Trim { start, segments })))
    }

    pub(super) fn on_trimmed(&mut self, start: OffsetAndEpoch) {
        self.segments.retain(|base| *base >= start.offset);
        self.unsealed_segment
            .take_if(|segment| segment.indexes.base < start.offset);

        // Recovery ignores obsolete checkpoint entries. Older releases do not, and they can still
        // open a log with static voters, so rewrite the file in that case.
        self.epochs
            .trim(start.offset, self.appended.offset, !self.stores_voter_set);
        self.start = start;
    }

    pub(super) fn start_replace(&mut self) -> Option<Io<D>> {
        if self.is_preparing() {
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
        let layout = Layout::for_data(self.config.segment_bytes);
        let next = SpareState::Preparing(SpareInProgress::new(layout, self.identity));
        let spare = match mem::replace(&mut self.spare, next) {
            SpareState::Ready(spare) => NextSegment::Ready(spare),
            SpareState::Preparing(mut spare) => {
                // The leader keeps the records after its snapshot only for a moment.
                spare.skips_zero_fill = spare.bytes_left() > STEP_BYTES_MAX;
                NextSegment::InProgress(spare)
            }
            SpareState::InFlight => unreachable!("nothing is prepared"),
        };
        let replace = Replace {
            at,
            generation,
            segments: self.segments.clone(),
            spare,
            identity: self.identity,
            stores_voter_set: names_voters && !self.stores_voter_set,
        };
        self.stores_voter_set |= names_voters;
        Some(self.job(Kind::Replace(replace)))
    }

    pub(super) fn on_replaced(
        &mut self,
        at: OffsetAndEpoch,
        generation: Generation,
        active: SpareSegment<D::File>,
    ) -> LogEvent {
        self.segments = vec![at.offset];
        self.active = self.begin_active(at.offset, active);
        self.epochs = Epochs::from_stored(Vec::new());
        self.generation = generation;
        self.start = at;
        self.maintenance.checkpointed_end = at.offset;
        self.flushed = at;
        self.submitted_end = self.flushed;
        LogEvent::Replaced { generation, at }
    }
}
