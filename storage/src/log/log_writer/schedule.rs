//! Chooses the log writer's next I/O, without blocking.
//!
//! `next_main` serves the head of the queue. It returns a write group or the job that must precede
//! it, such as an epoch checkpoint or a segment roll. `next_maintenance_job` picks a maintenance
//! job to run concurrently. In priority order these are: recording the log end, writing a recovery
//! point, trimming, sealing the previous segment, and preallocating the next.

use super::{Entry, InFlight, Io, LogWriter, MaintenanceJob, QueuedBatch, SpareState, State};
use crate::disk::Disk;
use crate::log::in_place::InPlace;
use crate::log::job::{Close, Job, Kind, Truncate};
use crate::log::known_end::KnownEnd;
use crate::log::recovery_point::RecoveryPointPlan;
use crate::log::spare::{SpareInProgress, SpareSegment};
use crate::segment::Layout;
use quorate_raft::{Epoch, EpochStart, Offset, OffsetAndEpoch};
use std::mem;
use std::sync::Arc;

impl<D: Disk> LogWriter<D> {
    pub(super) fn next_main(&mut self) -> Option<Io<D>> {
        if self.state == State::Closing && self.waits_for_room() {
            self.drop_blocked_work();
        }
        if self.is_renaming {
            return self.next_group();
        }
        self.roll_to_zero_filled_segment();
        match self.queue.front() {
            Some(Entry::Truncate { .. }) => self.start_truncate(),
            Some(Entry::Replace { .. }) => self.start_replace(),
            Some(Entry::Batch(batch)) => {
                if !self.epochs.has_reached(batch.epoch) {
                    let start = (batch.epoch, batch.header.base_offset);
                    (!self.waits_for_room()).then(|| self.start_epoch(start.0, start.1))
                } else if self.epochs.is_stale() {
                    let epochs = self.epochs.to_vec();
                    (!self.waits_for_room()).then(|| self.write_checkpoint(epochs))
                } else if !self.may_write(batch) {
                    (!self.waits_for_room()).then(|| self.name_voters())
                } else if self.active.fits(batch, 0) {
                    Some(Io::Group(self.form_group()))
                } else {
                    self.start_roll()
                }
            }
            None if self.state == State::Closing => self.start_close(),
            None if self.rolls_for_trim() => self.start_roll(),
            None => None,
        }
    }

    /// Returns whether enough data is queued for a full-size write, which is worth starting during
    /// the previous flush. A smaller write waits, so that more batches can share its flush.
    pub(super) fn is_worth_overlapping(&self) -> bool {
        self.queue.bytes() >= self.config.group_bytes_max
    }

    /// Returns a write of the queued batches, or `None` if the queue is empty or a background job
    /// must run first. This lets a write overlap with a segment rename or a flush, which take about
    /// as long.
    pub(super) fn next_group(&mut self) -> Option<Io<D>> {
        let epoch = self.epochs.last()?;
        match self.queue.front() {
            Some(Entry::Batch(batch))
                if batch.epoch <= epoch && self.may_write(batch) && self.active.fits(batch, 0) =>
            {
                Some(Io::Group(self.form_group()))
            }
            _ => None,
        }
    }

    pub(super) fn job(&mut self, kind: Kind<D>) -> Io<D> {
        self.in_flight = InFlight::Job;
        self.side_job(kind)
    }

    pub(super) fn side_job(&self, kind: Kind<D>) -> Io<D> {
        Io::Job(Job {
            disk: self.disk.clone(),
            dir: self.config.dir.clone(),
            kind,
        })
    }

    /// Returns the next maintenance job. Maintenance runs concurrently with write groups and
    /// checkpoints, but never with jobs that consume the preallocated segment or change the
    /// directory.
    pub(super) fn next_maintenance_job(&mut self) -> Option<Io<D>> {
        let is_busy = self.is_renaming || self.in_flight == InFlight::Job;
        if is_busy || self.is_preparing() {
            return None;
        }
        if mem::take(&mut self.maintenance.wants_end_checkpoint) && self.has_unnoted_end() {
            return Some(self.start_end_checkpoint());
        }
        if let Some(point) = self.start_recovery_point() {
            return Some(point);
        }
        if self.waits_for_room() {
            self.trim_without_roll();
        }
        // Trimming frees space, so it must not wait for indexes that are blocked by a full disk.
        let may_trim = match &self.disk_full {
            Some(no_room) if !no_room.is_retrying => !no_room.is_of_trim,
            _ => self.unsealed_segment.is_none(),
        };
        if may_trim && let Some(trim) = self.start_trim() {
            return Some(trim);
        }
        if self.waits_for_room() {
            return None;
        }
        if let Some(segment) = self.unsealed_segment.take() {
            self.maintenance.begin(MaintenanceJob::Finish);
            return Some(self.side_job(Kind::FinishSegment(segment)));
        }
        if self.state == State::Closing && self.queue.front().is_none() {
            return None;
        }
        if self.has_nothing_to_retry() {
            // Only the completion of a job can report that the disk is no longer full.
            return Some(self.start_end_checkpoint());
        }
        self.next_spare_step()
    }

    /// Returns whether a retry is due, but the work that found the disk full has become
    /// unnecessary, for example because a snapshot has replaced the log.
    pub(super) fn has_nothing_to_retry(&self) -> bool {
        self.disk_full
            .as_ref()
            .is_some_and(|no_room| no_room.is_retrying)
            && self.has_spare()
            && self.unsealed_segment.is_none()
            && self.maintenance.start.is_none()
            && self.in_flight != InFlight::Checkpoint
    }

    /// Restricts a pending removal of old segments to those before the active segment. Removing the
    /// active segment requires creating a new one, which is impossible while the disk is full.
    fn trim_without_roll(&mut self) {
        let offset = self.active.base;
        if let Some(epoch) = self
            .epochs
            .before(offset)
            .filter(|_| self.segments.len() > 1)
            && let Some(wanted) = &mut self.maintenance.start
            && wanted.offset > offset
        {
            (wanted.offset, wanted.epoch) = (offset, epoch);
        }
    }

    /// Returns whether the log's current format allows `batch`. A batch with a voter set must wait
    /// until `quorate-log` declares that the log stores voter sets.
    pub(super) fn may_write(&self, batch: &QueuedBatch) -> bool {
        self.stores_voter_set || !batch.names_voters
    }

    fn name_voters(&mut self) -> Io<D> {
        self.in_flight = InFlight::Checkpoint;
        self.side_job(Kind::NameVoters(self.identity))
    }

    /// Returns whether the next operation requires a new segment.
    pub(super) fn needs_new_segment(&self) -> bool {
        match self.queue.front() {
            Some(Entry::Truncate { .. }) => true,
            Some(Entry::Batch(batch)) => !self.active.fits(batch, 0),
            // A replacement preallocates its own segment from the space that it frees.
            Some(Entry::Replace { .. }) => false,
            None => self.state == State::Open && self.rolls_for_trim(),
        }
    }

    /// Returns whether work is blocked by a full disk until [`LogWriter::try_again`] is called.
    #[must_use]
    pub fn waits_for_room(&self) -> bool {
        self.disk_full
            .as_ref()
            .is_some_and(|no_room| !no_room.is_retrying)
    }

    /// Drops queued work that a full disk blocks, so that the log can close. None of it has been
    /// acknowledged.
    fn drop_blocked_work(&mut self) {
        let needs_file = match self.queue.front() {
            Some(Entry::Batch(batch)) => {
                self.epochs.is_stale()
                    || !self.epochs.has_reached(batch.epoch)
                    || !self.may_write(batch)
            }
            _ => false,
        };
        if needs_file || (self.needs_new_segment() && !self.has_spare()) {
            self.queue.clear();
            self.refill_if_truncated();
            self.appended = self.flushed;
            self.voter_sets.truncate_to(self.flushed.offset);
            // The derived state includes the dropped batches.
            self.derived_state = None;
        }
    }

    pub(super) fn is_preparing(&self) -> bool {
        self.maintenance.running().is_some()
    }

    /// Starts the job that writes a requested recovery checkpoint. Returns `None` until the
    /// checkpoint's offset is durable and earlier segments are sealed.
    fn start_recovery_point(&mut self) -> Option<Io<D>> {
        let flushed = self.flushed.offset;
        let is_ready = self.unsealed_segment.is_none() && !self.waits_for_room();
        let producers = self
            .maintenance
            .recovery_point
            .take_if(|wanted| is_ready && wanted.end <= flushed)?;
        let holder = self
            .segments
            .partition_point(|base| *base <= producers.end)
            .checked_sub(1)?;
        let mut voters = self.voter_sets.clone();
        voters.truncate_to(self.segments[holder]);
        self.maintenance.begin(MaintenanceJob::Note);
        let plan = RecoveryPointPlan {
            segments: self.segments[..holder].to_vec(),
            voters: voters.encode(),
            producers,
        };
        Some(self.side_job(Kind::WriteRecoveryPoint(plan)))
    }

    /// Starts the job that records the log end. It counts as maintenance, so it cannot race with a
    /// truncation and store a stale end.
    fn start_end_checkpoint(&mut self) -> Io<D> {
        self.maintenance.begin(MaintenanceJob::Note);
        self.maintenance.checkpointed_end = self.flushed.offset;
        self.side_job(Kind::NoteEnd(KnownEnd::for_active_segment(
            self.flushed.offset,
            self.active.base,
        )))
    }

    pub(super) fn start_epoch(&mut self, epoch: Epoch, start_offset: Offset) -> Io<D> {
        let mut epochs = self.epochs.to_vec();
        epochs.push(EpochStart {
            epoch,
            start_offset,
        });
        self.write_checkpoint(epochs)
    }

    fn write_checkpoint(&mut self, epochs: Vec<EpochStart>) -> Io<D> {
        self.in_flight = InFlight::Checkpoint;
        self.side_job(Kind::WriteEpochCheckpoint(epochs))
    }

    /// Takes the preallocated segment if it is ready and can hold `bytes`. If it is too small,
    /// schedules a larger one.
    pub(super) fn take_spare(&mut self, bytes: usize) -> Option<SpareSegment<D::File>> {
        if self.is_preparing() {
            return None;
        }
        let layout = Layout::for_data(self.config.segment_bytes.max(bytes as u64 + 4095));
        let has_room = |found: Layout| found.data_bytes() >= bytes as u64;
        let next = SpareState::Preparing(SpareInProgress::new(layout, self.identity));
        match mem::replace(&mut self.spare, next) {
            SpareState::Ready(spare) if has_room(spare.layout) => {
                let usual = Layout::for_data(self.config.segment_bytes);
                self.spare = SpareState::Preparing(SpareInProgress::new(usual, self.identity));
                Some(spare)
            }
            SpareState::Preparing(spare) if has_room(spare.layout()) => {
                self.spare = SpareState::Preparing(spare);
                None
            }
            // Too small: a larger one takes its place and its name.
            _ => None,
        }
    }

    pub(super) fn start_roll(&mut self) -> Option<Io<D>> {
        let bytes = match self.queue.front() {
            Some(Entry::Batch(batch)) => batch.bytes.len(),
            _ => 0,
        };
        // Recovery accepts only one unsealed segment before the last.
        if self.unsealed_segment.is_some() {
            return None;
        }
        let spare = self.take_spare(bytes)?;
        self.begin_next_segment(spare);
        self.is_renaming = true;
        Some(self.side_job(Kind::Roll(self.active.base)))
    }

    pub(super) fn start_truncate(&mut self) -> Option<Io<D>> {
        let Some(&Entry::Truncate {
            end_offset,
            generation,
        }) = self.queue.front()
        else {
            return None;
        };
        let cuts = end_offset != self.flushed.offset;
        if self.is_preparing() {
            return None;
        }
        if cuts && self.disk_full.is_some() && end_offset >= self.active.base {
            self.queue.pop_front();
            let epoch = self.epochs.before(end_offset).unwrap_or(self.start.epoch);
            let in_place = InPlace {
                base: self.active.base,
                end: OffsetAndEpoch::new(end_offset, epoch),
                identity: self.identity,
                index_interval_bytes: self.config.index_interval_bytes,
            };
            return Some(self.job(Kind::TruncateInPlace(in_place, generation)));
        }
        // Sealing must complete first, because truncation may shorten or delete that segment.
        if cuts && self.unsealed_segment.is_some() {
            return None;
        }
        let spare_segment = if cuts {
            Some(self.take_spare(0)?)
        } else {
            None
        };
        self.queue.pop_front();
        let truncate = Truncate {
            segments: self.segments.clone(),
            active: Arc::clone(&self.active.file),
            active_position: self.active.position,
            flushed_end: self.flushed.offset,
            end_offset,
            generation,
            index_interval_bytes: self.config.index_interval_bytes,
            spare_segment,
        };
        Some(self.job(Kind::Truncate(truncate)))
    }

    pub(super) fn start_close(&mut self) -> Option<Io<D>> {
        if self.is_preparing() {
            return None;
        }
        let close = Close {
            segments: self.segments.clone(),
            is_disk_full: self.disk_full.is_some(),
            at: self.active.seal_at(),
            unsealed_segments: self.unsealed_segment.take().into_iter().collect(),
            indexes: self.active.indexes.clone().finish(),
            end_offset: self.flushed.offset,
            epoch: self.flushed.epoch,
            epochs: self.epochs.to_vec(),
            is_checkpoint_stale: self.epochs.is_stale(),
            derived_state: self.derived_state.take(),
            voters: self.voter_sets.encode(),
            spare_segment: self.spare_in_progress(),
        };
        Some(self.job(Kind::Close(close)))
    }

    fn spare_in_progress(&mut self) -> Option<SpareInProgress<D::File>> {
        match mem::replace(&mut self.spare, SpareState::InFlight) {
            SpareState::Preparing(spare) => Some(spare),
            SpareState::InFlight | SpareState::Ready(_) => None,
        }
    }
}
