//! Schedules preallocation and zero-filling of the next segment.
//!
//! Writing to never-written blocks forces fsync to commit the file system's journal. Zero-filling
//! avoids that latency but doubles the bytes written, so it can be throttled or skipped. Both kinds
//! of block read as zeros, so recovery sees no difference.

use super::{Io, LogWriter, MaintenanceJob, SpareState};
use crate::disk::Disk;
use crate::log::job::Kind;
use crate::log::spare::{STEP_BYTES_IDLE, STEP_BYTES_MAX};
use std::mem;

/// Preallocation becomes urgent when less than 1/16 of the active segment is free.
const URGENT_SPACE_DIVISOR: u64 = 16;

/// The policy for zero-filling the next segment. The I/O driver chooses it from the measured cost
/// of zero-filling.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ZeroFill {
    Write,
    /// Zero-fill no faster than the active segment fills.
    Yield,
    Skip,
}

impl<D: Disk> LogWriter<D> {
    /// Sets the zero-filling policy for subsequent [`Self::poll`] calls. The default is
    /// [`ZeroFill::Write`].
    #[doc(hidden)]
    pub fn set_zero_fill(&mut self, zeros: ZeroFill) {
        self.zero_fill = zeros;
    }

    /// Returns whether the next segment needs no more preallocation work.
    pub(super) fn is_prepared(&self) -> bool {
        matches!(&self.spare, SpareState::Ready(spare)
            if spare.is_fully_zero_filled()
                || self.zero_fill != ZeroFill::Write
                || self.is_spare_urgent())
    }

    /// Returns whether commits are about to stall waiting for the next segment.
    fn is_spare_urgent(&self) -> bool {
        let is_nearly_full =
            self.active.remaining_bytes() < self.active.layout.data_bytes() / URGENT_SPACE_DIVISOR;
        self.needs_new_segment()
            || self.disk_full.is_some()
            || is_nearly_full && self.active.is_zero_filled()
    }

    pub(super) fn next_spare_step(&mut self) -> Option<Io<D>> {
        let is_urgent = self.is_spare_urgent();
        let is_ahead = matches!(&self.spare, SpareState::Preparing(spare)
            if spare.zero_filled_end() > self.active.position);
        if self.is_prepared() || self.zero_fill == ZeroFill::Yield && is_ahead && !is_urgent {
            return None;
        }
        let mut spare = match mem::replace(&mut self.spare, SpareState::InFlight) {
            SpareState::Preparing(spare) => spare,
            SpareState::Ready(spare) => spare.resume_zero_fill(self.identity),
            SpareState::InFlight => return None,
        };
        spare.skips_zero_fill =
            self.zero_fill == ZeroFill::Skip || is_urgent && spare.bytes_left() > STEP_BYTES_MAX;
        let in_step = spare.step_bytes(self.active.position, self.active.remaining_bytes());
        let bytes = if is_urgent || spare.skips_zero_fill {
            STEP_BYTES_MAX
        } else if self.active.is_zero_filled() {
            in_step
        } else {
            in_step.max(STEP_BYTES_IDLE)
        };
        self.maintenance.begin(MaintenanceJob::Spare);
        Some(self.side_job(Kind::PrepareSpare(spare, bytes)))
    }

    /// Switches segments early if the next segment is zero-filled and the rest of the active one is
    /// not. Commits to space that was never written are slower, and would stay slow until the
    /// active segment was full.
    pub(super) fn roll_to_zero_filled_segment(&mut self) {
        if !self.active.is_zero_filled()
            && self.zero_fill != ZeroFill::Skip
            && self.active.position > 0
            && matches!(&self.spare, SpareState::Ready(spare) if spare.is_fully_zero_filled())
        {
            self.active.force_roll_after(self.filling.bytes());
        }
    }
}
