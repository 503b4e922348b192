//! Applies the results of background jobs to the log writer.

use super::{DiskFullState, Epochs, LogWriter, MaintenanceJob, SpareSegmentState, WriterState};
use crate::disk::Disk;
use crate::error::StorageError;
use crate::log::events::LogEvent;
use crate::log::in_place::OpenSegment;
use crate::log::job::{DiskFullRetryState, JobDone, JobOutput};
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
                self.state = WriterState::Failed;
                return Err(error);
            }
        };
        match done {
            JobOutput::SpareStep(spare) => {
                self.on_preallocation_step_done(SpareSegmentState::Preparing(spare))
            }
            JobOutput::SpareReady(spare) => {
                self.on_preallocation_step_done(SpareSegmentState::Ready(spare))
            }
            JobOutput::SegmentFinished => self.maintenance.finish_job(MaintenanceJob::Finish),
            JobOutput::Trimmed(start) => {
                self.maintenance.finish_job(MaintenanceJob::Trim);
                self.on_trimmed(start);
                return Ok(Some(LogEvent::Trimmed { start }));
            }
            JobOutput::EndNoted | JobOutput::RecoveryPointWritten => {
                self.maintenance.finish_job(MaintenanceJob::Note);
                if !self.is_disk_full_retry_obsolete() {
                    return Ok(None);
                }
            }
            JobOutput::Rolled => {
                self.is_renaming_segment = false;
                self.maintenance.checkpointed_log_end = self.active_segment.base_offset;
                return Ok(self.report_durable_groups());
            }
            JobOutput::NoRoom(why, undone) => return Ok(self.on_disk_full(why, undone)),
            main => return Ok(self.on_foreground_job_done(main)),
        }
        Ok(self.clear_disk_full())
    }

    fn on_preallocation_step_done(&mut self, spare: SpareSegmentState<D>) {
        self.maintenance.finish_job(MaintenanceJob::Spare);
        self.spare_segment = spare;
    }

    fn on_disk_full(
        &mut self,
        error: StorageError,
        undone: DiskFullRetryState<D>,
    ) -> Option<LogEvent> {
        let is_from_trim_job = matches!(undone, DiskFullRetryState::Trim(_));
        match undone {
            DiskFullRetryState::EpochCheckpoint => self.foreground_job = None,
            DiskFullRetryState::Trim(start) => {
                self.maintenance.finish_job(MaintenanceJob::Trim);
                self.maintenance.requested_log_start.get_or_insert(start);
            }
            DiskFullRetryState::Spare(spare) => {
                self.on_preallocation_step_done(SpareSegmentState::Preparing(spare))
            }
            DiskFullRetryState::Segment(segment) => {
                self.maintenance.finish_job(MaintenanceJob::Finish);
                self.unsealed_segment = Some(segment);
            }
        }
        let no_room = DiskFullState {
            error,
            is_retrying: false,
            is_from_trim_job,
        };
        let before = self.disk_full_state.replace(no_room);
        before.is_none().then_some(LogEvent::DiskFull)
    }

    /// Clears the disk-full state and returns `DiskHasRoom` once all retried work has succeeded.
    fn clear_disk_full(&mut self) -> Option<LogEvent> {
        let is_done = self.has_spare()
            && self.unsealed_segment.is_none()
            && self.maintenance.running_job() != Some(MaintenanceJob::Finish);
        if !is_done
            || !self
                .disk_full_state
                .as_ref()
                .is_some_and(|no_room| no_room.is_retrying)
        {
            return None;
        }
        self.disk_full_state = None;
        Some(LogEvent::DiskHasRoom)
    }

    fn on_foreground_job_done(&mut self, done: JobOutput<D>) -> Option<LogEvent> {
        assert!(
            self.foreground_job.take().is_some(),
            "a job came back that was not in flight"
        );
        match done {
            JobOutput::EpochCheckpointWritten(epochs) => {
                self.epochs = Epochs::from_stored(epochs);
                self.clear_disk_full()
            }
            JobOutput::NamesVoters => {
                self.stores_voter_set = true;
                self.clear_disk_full()
            }
            JobOutput::Truncated {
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
            JobOutput::Replaced {
                at,
                generation,
                active,
            } => Some(self.on_replaced_with_snapshot(at, generation, active)),
            JobOutput::Closed => {
                self.state = WriterState::Closed;
                Some(LogEvent::Closed)
            }
            JobOutput::SpareStep(_)
            | JobOutput::Trimmed(_)
            | JobOutput::SpareReady(_)
            | JobOutput::SegmentFinished
            | JobOutput::EndNoted
            | JobOutput::RecoveryPointWritten
            | JobOutput::Rolled
            | JobOutput::NoRoom(..) => {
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
            self.segments.retain(|base| *base < segment.base_offset);
            self.segments.push(segment.base_offset);
            self.activate_segment(segment);
            self.maintenance.checkpointed_log_end = end_offset;
        }
        self.flushed_end = OffsetAndEpoch::new(
            end_offset,
            self.epochs.last().unwrap_or(self.log_start.epoch),
        );
        self.submitted_end = self.flushed_end;
        LogEvent::Truncated {
            generation,
            end_offset,
        }
    }
}
