//! Connects the group hold to the member's inputs and to its driver.
//!
//! `gathering.rs` decides when a leader waits for more appends before it starts a write group. The
//! member withholds the new records from its followers, but only the driver can withhold them from
//! the disk. So nothing is held unless the driver calls [`Member::enable_group_hold`]. Each of its
//! iterations must then take these steps:
//!
//! 1. Call [`Member::begin_turn`] before passing in requests.
//! 2. Report flush times and forwarded proposals along with the other input.
//! 3. If [`Member::may_hold`], execute the pending work, from which the hold learns of appends.
//! 4. Call [`Member::end_turn`], which begins or ends a hold, and execute the resulting work.
//! 5. Start no log I/O while [`Member::held_until`] returns a time. [`Member::plan_turn`] includes
//!    that time.
//!
//! A change of role ends the hold and discards its forecasts.

use super::Member;
use super::gathering::Gathering;
use crate::work::{Emitted, Work};
use quorate_raft::{Instant, Role};
use quorate_storage::LogCommand;

/// A member's state for holding write groups.
#[derive(Default)]
pub(super) struct GroupHold {
    is_enabled: bool,
    gathering: Gathering,
    /// Whether the deliberate bug of [`Member::never_end_holds`] is enabled.
    #[cfg(feature = "mutants")]
    never_ends: bool,
}

#[doc(hidden)]
impl Member {
    /// Allows the member to hold write groups while it leads.
    pub fn enable_group_hold(&mut self) {
        self.hold.is_enabled = true;
    }

    /// Enables a deliberate bug for mutation testing: a hold lasts as long as the leadership.
    #[cfg(feature = "mutants")]
    pub fn never_end_holds(&mut self) {
        self.hold.never_ends = true;
    }

    /// Prepares for the requests of an iteration. A Fetch that commits one group must not take the
    /// next one before [`Self::end_turn`] has decided whether to hold it.
    #[inline]
    pub fn begin_turn(&mut self) {
        self.replica.hold_records(self.hold.gathering.is_active());
    }

    /// Returns whether [`Self::end_turn`] will decide on a hold, so that all pending work must be
    /// executed before it.
    #[inline]
    #[must_use]
    pub fn may_hold(&self) -> bool {
        self.hold.is_enabled && self.replica.raft().role() == Role::Leader
    }

    /// Returns the latest end of the current hold, or `None` if the log writer may run.
    #[inline]
    #[must_use]
    pub fn held_until(&self) -> Option<Instant> {
        self.hold.gathering.held_until()
    }

    /// Records the time that a group took to write and flush.
    pub fn on_flush_time(&mut self, nanos: u64) {
        self.hold.gathering.on_flushed(nanos);
        self.replica.on_flush_time(nanos);
    }

    /// Suspends holding, because it would delay the proposal that a follower has just forwarded.
    pub fn on_forwarded_proposal(&mut self) {
        self.hold.gathering.on_forwarded();
    }

    /// Passes a leader's appends and all changes of role to the forecast.
    #[inline]
    pub(super) fn track_for_hold(&mut self, emitted: &Emitted) {
        match emitted {
            Emitted::Work(Work::Log(LogCommand::Append(batch))) if self.may_hold() => {
                self.hold
                    .gathering
                    .on_append(batch.end_offset, batch.bytes.len());
            }
            Emitted::Work(Work::Became(..)) => self.hold.gathering = Gathering::default(),
            _ => {}
        }
    }

    /// Decides whether a leader holds its new records for the appends that it expects.
    #[inline]
    pub(super) fn update_hold(&mut self, now: Instant) {
        if !self.may_hold() {
            return;
        }
        #[cfg(feature = "mutants")]
        if self.hold.never_ends && self.held_until().is_some() {
            return self.hold.gathering.prolong(now);
        }
        let high_watermark = self.replica.raft().high_watermark().unwrap_or_default();
        let holds = self.hold.gathering.update(now, high_watermark);
        self.replica.hold_records(holds);
    }
}
