//! Applies the results of background jobs to the log writer.

use super::{
    ActiveSegment, DiskFullState, Epochs, InFlight, LogWriter, MaintenanceJob, SpareState, State,
};
use crate::disk::Disk;
use crate::error::StorageError;
use crate::log::events::LogEvent;
use crate::log::in_place::OpenSegment;
use crate::log::job::{Done, JobDone, RetryState};
use quorate_raft::{Generation, Offset, OffsetAndEpoch};

impl<D: Disk> LogWriter<D> {
    /// Handles the completion of a background job.
    ///
    /// # Errors
    /// Returns the job's error. The writer then stops permanently.
    pub fn on_job_done(&mut self, done: JobDone<D>) -> Result<Option<LogEvent>, StorageError> {
        let done = match done.result {
            Ok(done) => done,
            Err(error) => {
                self.state = State::Failed;
                return Err(error);
            }
        };
        match done {
            Done::SpareStep(spare) => self.on_spare_step(SpareState::Preparing(spare)),
            Done::SpareReady(spare) => self.on_spare_step(SpareState::Ready(spare)),
            Done::SegmentFinished => self.maintenance.end(MaintenanceJob::Finish),
            Done::Trimmed(start) => {
                self.maintenance.end(MaintenanceJob::Trim);
                self.on_trimmed(start);
                return Ok(Some(LogEvent::Trimmed { start }));
            }
            Done::EndNoted | Done::RecoveryPointWritten => {
                self.maintenance.end(MaintenanceJob::Note);
                if !self.has_nothing_to_retry() {
                    return Ok(None);
                }
            }
            Done::Rolled => {
                self.is_renaming = false;
                self.maintenance.checkpointed_end = self.active.base;
                let unnamed = self.awaiting_segment_rename.take();
                return Ok(unnamed.map(|io| self.on_group_durable(io)));
            }
            Done::NoRoom(why, undone) => return Ok(self.on_disk_full(why, undone)),
            main => return Ok(self.on_main_done(main)),
        }
        Ok(self.clear_disk_full())
    }

    fn on_spare_step(&mut self, spare: SpareState<D>) {
        self.maintenance.end(MaintenanceJob::Spare);
        self.spare = spare;
    }

    fn on_disk_full(&mut self, why: StorageError, undone: RetryState<D>) -> Option<LogEvent> {
        let is_of_trim = matches!(undone, RetryState::Trim(_));
        match undone {
            RetryState::EpochCheckpoint => self.in_flight = InFlight::Nothing,
            RetryState::Trim(start) => {
                self.maintenance.end(MaintenanceJob::Trim);
                self.maintenance.start.get_or_insert(start);
            }
            RetryState::Spare(spare) => self.on_spare_step(SpareState::Preparing(spare)),
            RetryState::Segment(segment) => {
                self.maintenance.end(MaintenanceJob::Finish);
                self.unsealed_segment = Some(segment);
            }
        }
        let no_room = DiskFullState {
            why,
            is_retrying: false,
            is_of_trim,
        };
        let before = self.disk_full.replace(no_room);
        before.is_none().then_some(LogEvent::DiskFull)
    }

    /// Clears the disk-full state and returns `DiskHasRoom` once all retried work has succeeded.
    fn clear_disk_full(&mut self) -> Option<LogEvent> {
        let is_done = self.has_spare()
            && self.unsealed_segment.is_none()
            && self.maintenance.running() != Some(MaintenanceJob::Finish);
        if !is_done
            || !self
                .disk_full
                .as_ref()
                .is_some_and(|no_room| no_room.is_retrying)
        {
            return None;
        }
        self.disk_full = None;
        Some(LogEvent::DiskHasRoom)
    }

    fn on_main_done(&mut self, done: Done<D>) -> Option<LogEvent> {
        assert!(
            matches!(self.in_flight, InFlight::Job | InFlight::Checkpoint),
            "a job came back that was not in flight"
        );
        self.in_flight = InFlight::Nothing;
        match done {
            Done::EpochCheckpointWritten(epochs) => {
                self.epochs = Epochs::from_stored(epochs);
                self.clear_disk_full()
            }
            Done::NamesVoters => {
                self.stores_voter_set = true;
                self.clear_disk_full()
            }
            Done::Truncated {
                end_offset,
                generation,
                active,
                unfinished,
            } => {
                if let Some(segment) = unfinished {
                    let before = self.unsealed_segment.replace(segment);
                    assert!(before.is_none(), "two segments are not finished");
                }
                Some(self.on_truncated(end_offset, generation, active))
            }
            Done::Replaced {
                at,
                generation,
                active,
            } => Some(self.on_replaced(at, generation, active)),
            Done::Closed => {
                self.state = State::Closed;
                Some(LogEvent::Closed)
            }
            Done::SpareStep(_)
            | Done::Trimmed(_)
            | Done::SpareReady(_)
            | Done::SegmentFinished
            | Done::EndNoted
            | Done::RecoveryPointWritten
            | Done::Rolled
            | Done::NoRoom(..) => {
                unreachable!("handled by the caller")
            }
        }
    }

    fn on_truncated(
        &mut self,
        end_offset: Offset,
        generation: Generation,
        active: Option<OpenSegment<D::File>>,
    ) -> LogEvent {
        self.epochs.truncate(end_offset);
        self.generation = generation;
        self.stats.truncations += 1;
        if let Some(segment) = active {
            assert_eq!(self.filling.batches(), 0, "batches for the old log end");
            self.segments.retain(|base| *base < segment.base);
            self.segments.push(segment.base);
            self.active = ActiveSegment::new(segment);
            self.maintenance.checkpointed_end = end_offset;
        }
        self.flushed =
            OffsetAndEpoch::new(end_offset, self.epochs.last().unwrap_or(self.start.epoch));
        self.submitted_end = self.flushed;
        LogEvent::Truncated {
            generation,
            end_offset,
        }
    }
}
