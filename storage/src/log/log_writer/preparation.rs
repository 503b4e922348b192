//! Schedules preallocation and zero-filling of the next segment.
//!
//! Writing to never-written blocks forces fsync to commit the file system's journal. Zero-filling
//! avoids that latency but doubles the bytes written, so it can be throttled or skipped. Both kinds
//! of block read as zeros, so recovery sees no difference.

use super::{Io, LogWriter, MaintenanceJob, SpareSegmentState};
use crate::disk::Disk;
use crate::log::job::JobKind;
use crate::log::spare::{IDLE_ZERO_FILL_STEP_BYTES, ZERO_FILL_STEP_BYTES_MAX};
use std::mem;

/// Preallocation becomes urgent when less than 1/16 of the active segment is free.
const URGENT_PREALLOCATION_DIVISOR: u64 = 16;

/// The policy for zero-filling the next segment. The I/O driver chooses it from the measured cost
/// of zero-filling.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ZeroFillPolicy {
    /// Fill the next segment with zeros.
    Write,
    /// Zero-fill no faster than the active segment fills.
    Yield,
    /// Do not fill the next segment.
    Skip,
}

impl<D: Disk> LogWriter<D> {
    /// Sets the zero-filling policy for subsequent [`Self::poll`] calls. The default is
    /// [`ZeroFillPolicy::Write`].
    pub fn set_zero_fill_policy(&mut self, zeros: ZeroFillPolicy) {
        self.zero_fill_policy = zeros;
    }

    /// Returns whether the next segment needs no more preallocation work.
    pub(super) fn is_preallocation_done(&self) -> bool {
        matches!(&self.spare_segment, SpareSegmentState::Ready(spare)
            if spare.is_fully_zero_filled()
                || self.zero_fill_policy != ZeroFillPolicy::Write
                || self.is_preallocation_urgent())
    }

    /// Returns whether commits are about to stall waiting for the next segment.
    fn is_preallocation_urgent(&self) -> bool {
        let is_nearly_full = self.active_segment.remaining_bytes()
            < self.active_segment.layout.data_capacity_bytes() / URGENT_PREALLOCATION_DIVISOR;
        self.needs_new_segment()
            || self.disk_full_state.is_some()
            || is_nearly_full && self.active_segment.is_zero_filled()
    }

    pub(super) fn next_preallocation_step(&mut self) -> Option<Io<D>> {
        let is_urgent = self.is_preallocation_urgent();
        let is_ahead = matches!(&self.spare_segment, SpareSegmentState::Preparing(spare)
            if spare.zero_filled_end() > self.active_segment.write_position());
        if self.is_preallocation_done()
            || self.zero_fill_policy == ZeroFillPolicy::Yield && is_ahead && !is_urgent
        {
            return None;
        }
        let mut spare = match mem::replace(&mut self.spare_segment, SpareSegmentState::InFlight) {
            SpareSegmentState::Preparing(spare) => spare,
            SpareSegmentState::Ready(spare) => spare.resume_zero_fill(self.log_identity),
            SpareSegmentState::InFlight => return None,
        };
        spare.skips_zero_fill = self.zero_fill_policy == ZeroFillPolicy::Skip
            || is_urgent && spare.zero_fill_bytes_left() > ZERO_FILL_STEP_BYTES_MAX;
        let in_step = spare.next_zero_fill_bytes(
            self.active_segment.write_position(),
            self.active_segment.remaining_bytes(),
        );
        let bytes = if is_urgent || spare.skips_zero_fill {
            ZERO_FILL_STEP_BYTES_MAX
        } else if self.active_segment.is_zero_filled() {
            in_step
        } else {
            in_step.max(IDLE_ZERO_FILL_STEP_BYTES)
        };
        self.maintenance.begin_job(MaintenanceJob::Spare);
        Some(self.new_job_io(JobKind::PrepareSpare(spare, bytes)))
    }

    /// Switches segments early if the next segment is zero-filled and the rest of the active one is
    /// not. Commits to space that was never written are slower, and would stay slow until the
    /// active segment was full.
    pub(super) fn roll_to_zero_filled_segment(&mut self) {
        if !self.active_segment.is_zero_filled()
            && self.zero_fill_policy != ZeroFillPolicy::Skip
            && self.active_segment.write_position() > 0
            && matches!(&self.spare_segment, SpareSegmentState::Ready(spare)
                if spare.is_fully_zero_filled())
        {
            self.active_segment
                .force_roll_after_bytes(self.next_write_group.bytes());
        }
    }
}
