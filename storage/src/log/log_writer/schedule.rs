//! Chooses the log writer's next I/O, without blocking.
//!
//! `next_foreground_io` serves the head of the queue. It returns a write group or the job that must
//! precede it, such as an epoch checkpoint or a segment roll. `next_maintenance_job` picks a
//! maintenance job to run concurrently. In priority order these are: recording the log end, writing
//! a recovery point, trimming, sealing the previous segment, and preallocating the next.

use super::{
    Entry, ForegroundJob, Io, LogWriter, MaintenanceJob, QueuedBatch, SpareSegmentState,
    WriterState,
};
use crate::disk::Disk;
use crate::log::in_place::SegmentReopenRequest;
use crate::log::job::{CloseJob, Job, JobKind, TruncateJob};
use crate::log::known_end::LogEndCheckpoint;
use crate::log::recovery_point::RecoveryPointPlan;
use crate::log::spare::{SegmentPreallocation, SpareSegment};
use crate::segment::SegmentLayout;
use quorate_raft::{Epoch, EpochStart, Offset, OffsetAndEpoch};
use std::mem;
use std::sync::Arc;

impl<D: Disk> LogWriter<D> {
    pub(super) fn next_foreground_io(&mut self) -> Option<Io<D>> {
        if self.state == WriterState::Closing && self.waits_for_room() {
            self.drop_work_blocked_by_full_disk();
        }
        if self.is_renaming_segment {
            return self.next_write_group_io();
        }
        self.roll_to_zero_filled_segment();
        match self.queue.front() {
            Some(Entry::Truncate { .. }) => self.start_truncate(),
            Some(Entry::Replace { .. }) => self.start_replace_with_snapshot(),
            Some(Entry::Batch(batch)) => {
                if !self.epochs.has_reached_epoch(batch.epoch) {
                    let start = (batch.epoch, batch.base_offset);
                    (!self.waits_for_room()).then(|| self.start_leader_epoch(start.0, start.1))
                } else if self.epochs.is_checkpoint_stale() {
                    let epochs = self.epochs.to_vec();
                    (!self.waits_for_room()).then(|| self.write_epoch_checkpoint(epochs))
                } else if !self.log_format_allows_batch(batch) {
                    (!self.waits_for_room()).then(|| self.start_voter_set_format_upgrade())
                } else if self.active_segment.has_space_for_batch(batch, 0) {
                    self.start_write_group()
                } else {
                    self.start_segment_roll()
                }
            }
            None if self.state == WriterState::Closing => self.start_close(),
            None if self.trim_needs_segment_roll() => self.start_segment_roll(),
            None => None,
        }
    }

    /// Returns a write of the queued batches, or `None` if the queue is empty or a background job
    /// must run first. This lets a write overlap with a segment rename or with other groups.
    pub(super) fn next_write_group_io(&mut self) -> Option<Io<D>> {
        let epoch = self.epochs.last()?;
        match self.queue.front() {
            Some(Entry::Batch(batch))
                if batch.epoch <= epoch
                    && !self.epochs.is_checkpoint_stale()
                    && self.log_format_allows_batch(batch)
                    && self.active_segment.has_space_for_batch(batch, 0) =>
            {
                self.start_write_group()
            }
            _ => None,
        }
    }

    pub(super) fn start_exclusive_job(&mut self, kind: JobKind<D>) -> Io<D> {
        self.foreground_job = Some(ForegroundJob::Exclusive);
        self.new_job_io(kind)
    }

    pub(super) fn new_job_io(&self, kind: JobKind<D>) -> Io<D> {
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
        let is_busy =
            self.is_renaming_segment || self.foreground_job == Some(ForegroundJob::Exclusive);
        if is_busy || self.is_maintenance_running() {
            return None;
        }
        if mem::take(&mut self.maintenance.is_end_checkpoint_requested) && self.has_unnoted_end() {
            return Some(self.start_end_checkpoint_write());
        }
        if let Some(point) = self.start_recovery_point_write() {
            return Some(point);
        }
        if self.waits_for_room() {
            self.limit_trim_to_inactive_segments();
        }
        // Trimming frees space, so it must not wait for indexes that are blocked by a full disk.
        let may_trim = match &self.disk_full_state {
            Some(no_room) if !no_room.is_retrying => !no_room.is_from_trim_job,
            _ => self.unsealed_segment.is_none(),
        };
        if may_trim && let Some(trim) = self.start_trim() {
            return Some(trim);
        }
        if self.waits_for_room() {
            return None;
        }
        if let Some(segment) = self.unsealed_segment.take() {
            self.maintenance.begin_job(MaintenanceJob::Finish);
            return Some(self.new_job_io(JobKind::FinishSegment(segment)));
        }
        if self.state == WriterState::Closing && self.queue.front().is_none() {
            return None;
        }
        if self.is_disk_full_retry_obsolete() {
            // Only the completion of a job can report that the disk is no longer full.
            return Some(self.start_end_checkpoint_write());
        }
        self.next_preallocation_step()
    }

    /// Returns whether a retry is due, but the work that found the disk full has become
    /// unnecessary, for example because a snapshot has replaced the log.
    pub(super) fn is_disk_full_retry_obsolete(&self) -> bool {
        self.disk_full_state
            .as_ref()
            .is_some_and(|no_room| no_room.is_retrying)
            && self.has_spare()
            && self.unsealed_segment.is_none()
            && self.maintenance.requested_log_start.is_none()
            && self.foreground_job != Some(ForegroundJob::Checkpoint)
    }

    /// Restricts a pending removal of old segments to those before the active segment. Removing the
    /// active segment requires creating a new one, which is impossible while the disk is full.
    fn limit_trim_to_inactive_segments(&mut self) {
        let offset = self.active_segment.base_offset;
        if let Some(epoch) = self
            .epochs
            .epoch_before_offset(offset)
            .filter(|_| self.segments.len() > 1)
            && let Some(wanted) = &mut self.maintenance.requested_log_start
            && wanted.offset > offset
        {
            (wanted.offset, wanted.epoch) = (offset, epoch);
        }
    }

    /// Returns whether the log's current format allows `batch`. A batch with a voter set must wait
    /// until `quorate-log` declares that the log stores voter sets.
    pub(super) fn log_format_allows_batch(&self, batch: &QueuedBatch) -> bool {
        self.stores_voter_set || !batch.has_voter_set
    }

    fn start_voter_set_format_upgrade(&mut self) -> Io<D> {
        self.foreground_job = Some(ForegroundJob::Checkpoint);
        self.new_job_io(JobKind::NameVoters(self.log_identity))
    }

    /// Returns whether the next operation requires a new segment.
    pub(super) fn needs_new_segment(&self) -> bool {
        match self.queue.front() {
            Some(Entry::Truncate { .. }) => true,
            Some(Entry::Batch(batch)) => !self.active_segment.has_space_for_batch(batch, 0),
            // A replacement preallocates its own segment from the space that it frees.
            Some(Entry::Replace { .. }) => false,
            None => self.state == WriterState::Open && self.trim_needs_segment_roll(),
        }
    }

    /// Returns whether work is blocked by a full disk until [`LogWriter::try_again`] is called.
    #[must_use]
    pub fn waits_for_room(&self) -> bool {
        self.disk_full_state
            .as_ref()
            .is_some_and(|no_room| !no_room.is_retrying)
    }

    /// Drops queued work that a full disk blocks, so that the log can close. None of it has been
    /// acknowledged.
    fn drop_work_blocked_by_full_disk(&mut self) {
        let needs_file = match self.queue.front() {
            Some(Entry::Batch(batch)) => {
                self.epochs.is_checkpoint_stale()
                    || !self.epochs.has_reached_epoch(batch.epoch)
                    || !self.log_format_allows_batch(batch)
            }
            _ => false,
        };
        if needs_file || (self.needs_new_segment() && !self.has_spare()) {
            self.queue.clear();
            self.reset_write_group_if_truncated();
            self.appended_end = self.flushed_end;
            self.voter_sets.truncate_to(self.flushed_end.offset);
            // The derived state includes the dropped batches.
            self.derived_state = None;
        }
    }

    pub(super) fn is_maintenance_running(&self) -> bool {
        self.maintenance.running_job().is_some()
    }

    /// Starts the job that writes a requested recovery checkpoint. Returns `None` until the
    /// checkpoint's offset is durable and earlier segments are sealed.
    fn start_recovery_point_write(&mut self) -> Option<Io<D>> {
        let flushed = self.flushed_end.offset;
        let is_ready = self.unsealed_segment.is_none() && !self.waits_for_room();
        let derived_state = self
            .maintenance
            .requested_recovery_point
            .take_if(|wanted| is_ready && wanted.end_offset <= flushed)?;
        let holder = self
            .segments
            .partition_point(|base| *base <= derived_state.end_offset)
            .checked_sub(1)?;
        let mut voters = self.voter_sets.clone();
        voters.truncate_to(self.segments[holder]);
        self.maintenance.begin_job(MaintenanceJob::Note);
        let plan = RecoveryPointPlan {
            segments: self.segments[..holder].to_vec(),
            voter_set_batches: voters.encode(),
            derived_state,
        };
        Some(self.new_job_io(JobKind::WriteRecoveryPoint(plan)))
    }

    /// Starts the job that records the log end. It counts as maintenance, so it cannot race with a
    /// truncation and store a stale end.
    fn start_end_checkpoint_write(&mut self) -> Io<D> {
        self.maintenance.begin_job(MaintenanceJob::Note);
        self.maintenance.checkpointed_log_end = self.flushed_end.offset;
        self.new_job_io(JobKind::NoteEnd(LogEndCheckpoint::for_active_segment(
            self.flushed_end.offset,
            self.active_segment.base_offset,
        )))
    }

    pub(super) fn start_leader_epoch(&mut self, epoch: Epoch, start_offset: Offset) -> Io<D> {
        let mut epochs = self.epochs.to_vec();
        epochs.push(EpochStart {
            epoch,
            start_offset,
        });
        self.write_epoch_checkpoint(epochs)
    }

    fn write_epoch_checkpoint(&mut self, epochs: Vec<EpochStart>) -> Io<D> {
        self.foreground_job = Some(ForegroundJob::Checkpoint);
        self.new_job_io(JobKind::WriteEpochCheckpoint(epochs))
    }

    /// Takes the preallocated segment if it is ready and can hold `bytes`. If it is too small,
    /// schedules a larger one.
    pub(super) fn take_spare_segment(&mut self, bytes: usize) -> Option<SpareSegment<D::File>> {
        if self.is_maintenance_running() {
            return None;
        }
        let layout = self.config.segment_layout(bytes);
        let has_room = |found: SegmentLayout| found.data_capacity_bytes() >= bytes as u64;
        let next =
            SpareSegmentState::Preparing(SegmentPreallocation::new(layout, self.log_identity));
        match mem::replace(&mut self.spare_segment, next) {
            SpareSegmentState::Ready(spare) if has_room(spare.layout) => {
                let usual = self.config.segment_layout(0);
                self.spare_segment = SpareSegmentState::Preparing(SegmentPreallocation::new(
                    usual,
                    self.log_identity,
                ));
                Some(spare)
            }
            SpareSegmentState::Preparing(spare) if has_room(spare.layout()) => {
                self.spare_segment = SpareSegmentState::Preparing(spare);
                None
            }
            // Too small: a larger one takes its place and its name.
            _ => None,
        }
    }

    pub(super) fn start_segment_roll(&mut self) -> Option<Io<D>> {
        let bytes = match self.queue.front() {
            Some(Entry::Batch(batch)) => batch.bytes.len(),
            _ => 0,
        };
        // Recovery accepts only one unsealed segment before the last.
        if self.unsealed_segment.is_some() || !self.active_segment.journal.is_all_placed() {
            return None;
        }
        let spare = self.take_spare_segment(bytes)?;
        self.begin_next_segment(spare);
        self.is_renaming_segment = true;
        Some(self.new_job_io(JobKind::Roll(self.active_segment.base_offset)))
    }

    pub(super) fn start_truncate(&mut self) -> Option<Io<D>> {
        let Some(&Entry::Truncate {
            end_offset,
            generation,
        }) = self.queue.front()
        else {
            return None;
        };
        let cuts = end_offset != self.flushed_end.offset;
        if self.is_maintenance_running() || !self.active_segment.journal.is_all_placed() {
            return None;
        }
        if cuts && self.disk_full_state.is_some() && end_offset >= self.active_segment.base_offset {
            self.queue.pop_front();
            let epoch = self
                .epochs
                .epoch_before_offset(end_offset)
                .unwrap_or(self.log_start.epoch);
            let in_place = SegmentReopenRequest {
                base_offset: self.active_segment.base_offset,
                log_end: OffsetAndEpoch::new(end_offset, epoch),
                log_identity: self.log_identity,
                index_interval_bytes: self.config.index_interval_bytes,
            };
            return Some(self.start_exclusive_job(JobKind::TruncateInPlace(in_place, generation)));
        }
        // Sealing must complete first, because truncation may shorten or delete that segment.
        if cuts && self.unsealed_segment.is_some() {
            return None;
        }
        let spare_segment = if cuts {
            Some(self.take_spare_segment(0)?)
        } else {
            None
        };
        self.queue.pop_front();
        let truncate = TruncateJob {
            segments: self.segments.clone(),
            active_segment_file: Arc::clone(&self.active_segment.file),
            active_write_position: self.active_segment.sealed_length(),
            flushed_end: self.flushed_end.offset,
            end_offset,
            generation,
            index_interval_bytes: self.config.index_interval_bytes,
            spare_segment,
        };
        Some(self.start_exclusive_job(JobKind::Truncate(truncate)))
    }

    pub(super) fn start_close(&mut self) -> Option<Io<D>> {
        if self.is_maintenance_running() || !self.active_segment.journal.is_all_placed() {
            return None;
        }
        let close = CloseJob {
            segments: self.segments.clone(),
            is_disk_full: self.disk_full_state.is_some(),
            seal_point: self.active_segment.seal_point(),
            unsealed_segments: self.unsealed_segment.take().into_iter().collect(),
            indexes: self.active_segment.indexes.clone().finish(),
            end_offset: self.flushed_end.offset,
            epoch: self.flushed_end.epoch,
            epochs: self.epochs.to_vec(),
            is_epoch_checkpoint_stale: self.epochs.is_checkpoint_stale(),
            derived_state: self.derived_state.take(),
            voter_set_batches: self.voter_sets.encode(),
            spare_segment: self.take_unfinished_preallocation(),
        };
        Some(self.start_exclusive_job(JobKind::Close(close)))
    }

    fn take_unfinished_preallocation(&mut self) -> Option<SegmentPreallocation<D::File>> {
        match mem::replace(&mut self.spare_segment, SpareSegmentState::InFlight) {
            SpareSegmentState::Preparing(spare) => Some(spare),
            SpareSegmentState::InFlight | SpareSegmentState::Ready(_) => None,
        }
    }
}
