//! Prepares the next segment, with zeros as far as they are wanted and there is time.
//!
//! A write to blocks that were never written makes the fsync commit the file system's journal.
//! Zeros save that, but each byte then crosses the disk twice. Both kinds of blocks read as zeros,
//! so recovery sees no difference.

use super::{Chore, Io, LogWriter, SpareState};
use crate::disk::Disk;
use crate::log::job::Kind;
use crate::log::spare::{STEP_BYTES_IDLE, STEP_BYTES_MAX};
use std::mem;

/// With only this part of the active segment left, the next one must be finished.
const LAST_PART: u64 = 16;

/// Whether the writer fills the next segment with zeros. Its driver measures their cost.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Zeros {
    Write,
    /// No faster than the active segment fills.
    Yield,
    Skip,
}

impl<D: Disk> LogWriter<D> {
    /// Counts from the next [`Self::poll`] on. At first it is [`Zeros::Write`].
    #[doc(hidden)]
    pub fn set_zeros(&mut self, zeros: Zeros) {
        self.zeros = zeros;
    }

    /// Whether nothing is left to do for the next segment.
    pub(super) fn is_prepared(&self) -> bool {
        matches!(&self.spare, SpareState::Ready(spare)
            if spare.has_all_zeros() || self.zeros != Zeros::Write || self.is_spare_urgent())
    }

    /// Commits would soon wait for the next segment.
    fn is_spare_urgent(&self) -> bool {
        let is_nearly_full = self.active.room() < self.active.layout.data_bytes() / LAST_PART;
        self.needs_spare() || self.no_room.is_some() || is_nearly_full && self.active.has_zeros()
    }

    pub(super) fn next_spare_step(&mut self) -> Option<Io<D>> {
        let is_urgent = self.is_spare_urgent();
        let is_ahead = matches!(&self.spare, SpareState::Preparing(spare)
            if spare.zeros_end() > self.active.position);
        if self.is_prepared() || self.zeros == Zeros::Yield && is_ahead && !is_urgent {
            return None;
        }
        let mut spare = match mem::replace(&mut self.spare, SpareState::InFlight) {
            SpareState::Preparing(spare) => spare,
            SpareState::Ready(spare) => spare.for_more_zeros(self.identity),
            SpareState::InFlight => return None,
        };
        spare.skips_zeros =
            self.zeros == Zeros::Skip || is_urgent && spare.bytes_left() > STEP_BYTES_MAX;
        let in_step = spare.step_bytes(self.active.position, self.active.room());
        let bytes = if is_urgent || spare.skips_zeros {
            STEP_BYTES_MAX
        } else if self.active.has_zeros() {
            in_step
        } else {
            in_step.max(STEP_BYTES_IDLE)
        };
        self.upkeep.begin(Chore::Spare);
        Some(self.side_job(Kind::PrepareSpare(spare, bytes)))
    }

    /// Ends the active segment early if it lacks zeros and the next one has them. After a burst, a
    /// quiet log would otherwise be slow until it has filled that segment.
    pub(super) fn leave_segment_without_zeros(&mut self) {
        if !self.active.has_zeros()
            && self.zeros != Zeros::Skip
            && self.active.position > 0
            && matches!(&self.spare, SpareState::Ready(spare) if spare.has_all_zeros())
        {
            self.active.end_after(self.filling.bytes());
        }
    }
}
