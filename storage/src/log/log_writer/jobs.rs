//! What the writer does when a job comes back.

use super::{Chore, Epochs, InFlight, LogWriter, NoRoom, SpareState, State};
use crate::disk::Disk;
use crate::error::StorageError;
use crate::log::events::LogEvent;
use crate::log::job::{Done, JobDone, Undone};
use crate::log::spare::Spare;
use quorate_raft::{Generation, Offset, OffsetAndEpoch};

impl<D: Disk> LogWriter<D> {
    /// Takes back a job that was run.
    ///
    /// # Errors
    /// If it failed. Final: nothing more is written.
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
            Done::SegmentFinished => self.upkeep.end(Chore::Finish),
            Done::Trimmed(start) => {
                self.upkeep.end(Chore::Trim);
                self.on_trimmed(start);
                return Ok(Some(LogEvent::Trimmed { start }));
            }
            Done::EndNoted | Done::Proved => {
                self.upkeep.end(Chore::Note);
                return Ok(None);
            }
            Done::Rolled => {
                self.is_naming = false;
                self.upkeep.noted_end = self.active.base;
                let unnamed = self.unnamed.take();
                return Ok(unnamed.map(|io| self.on_group_durable(io)));
            }
            Done::NoRoom(why, undone) => return Ok(self.on_no_room(why, undone)),
            main => return Ok(self.on_main_done(main)),
        }
        Ok(self.has_found_room())
    }

    fn on_spare_step(&mut self, spare: SpareState<D>) {
        self.upkeep.end(Chore::Spare);
        self.spare = spare;
    }

    fn on_no_room(&mut self, why: StorageError, undone: Undone<D>) -> Option<LogEvent> {
        match undone {
            Undone::EpochCheckpoint => self.in_flight = InFlight::Nothing,
            Undone::Trim(start) => {
                self.upkeep.end(Chore::Trim);
                self.upkeep.start.get_or_insert(start);
            }
            Undone::Spare(spare) => self.on_spare_step(SpareState::Preparing(spare)),
            Undone::Segment(segment) => {
                self.upkeep.end(Chore::Finish);
                self.unfinished = Some(segment);
            }
        }
        let no_room = NoRoom {
            why,
            is_trying: false,
        };
        let before = self.no_room.replace(no_room);
        before.is_none().then_some(LogEvent::DiskFull)
    }

    /// There is room once nothing waits for it any more.
    fn has_found_room(&mut self) -> Option<LogEvent> {
        let is_done = self.has_spare()
            && self.unfinished.is_none()
            && self.upkeep.running() != Some(Chore::Finish);
        if !is_done
            || !self
                .no_room
                .as_ref()
                .is_some_and(|no_room| no_room.is_trying)
        {
            return None;
        }
        self.no_room = None;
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
                self.epochs = Epochs::stored(epochs);
                self.has_found_room()
            }
            Done::NamesVoters => {
                self.names_voters = true;
                self.has_found_room()
            }
            Done::Truncated {
                end_offset,
                generation,
                active,
                unfinished,
            } => {
                assert!(self.unfinished.is_none(), "two segments are not finished");
                self.unfinished = unfinished;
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
            | Done::Proved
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
        active: Option<Spare<D::File>>,
    ) -> LogEvent {
        self.epochs.truncate(end_offset);
        self.generation = generation;
        self.stats.truncations += 1;
        if let Some(spare) = active {
            self.segments.retain(|base| *base < end_offset);
            self.segments.push(end_offset);
            self.active = self.begin_active(end_offset, spare);
            self.upkeep.noted_end = end_offset;
        }
        self.flushed =
            OffsetAndEpoch::new(end_offset, self.epochs.last().unwrap_or(self.start.epoch));
        self.grouped = self.flushed;
        LogEvent::Truncated {
            generation,
            end_offset,
        }
    }
}
