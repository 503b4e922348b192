//! Connects the group hold to the member's inputs and to its driver.
//!
//! `gathering.rs` decides when a leader waits for more appends before it starts a write group. The
//! member withholds the new records from its followers, but only the driver can withhold them from
//! the disk. So nothing is held unless the driver calls [`Member::enable_write_group_hold`]. Each
//! of its iterations must then take these steps:
//!
//! 1. Call [`Member::begin_loop_iteration`] before passing in requests.
//! 2. Report flush times and forwarded proposals along with the other input.
//! 3. If [`Member::may_hold_writes`], execute the pending work, from which the hold learns of
//!    appends.
//! 4. Call [`Member::end_loop_iteration`], which begins or ends a hold, and execute the resulting
//!    work.
//! 5. Start no log I/O while [`Member::write_hold_deadline`] returns a time.
//!    [`Member::schedule_next_iteration`] includes that time.
//!
//! A change of role ends the hold and discards its forecasts.

use super::Member;
use super::gathering::GroupCommitPlanner;
use crate::work::{Emitted, Work};
use quorate_raft::{Instant, Mutant, Role};
use quorate_storage::{LogCommand, StampedBatch};

/// A member's state for holding write groups.
#[derive(Default)]
pub(super) struct WriteGroupHold {
    is_enabled: bool,
    group_commit_planner: GroupCommitPlanner,
}

impl Member {
    /// Allows the member to hold write groups while it leads.
    pub fn enable_write_group_hold(&mut self) {
        self.write_group_hold.is_enabled = true;
    }

    /// Prepares for the requests of an iteration. A Fetch that commits one group must not take the
    /// next one before [`Self::end_loop_iteration`] has decided whether to hold it.
    #[inline]
    pub fn begin_loop_iteration(&mut self) {
        self.replica
            .set_withholding_records(self.write_group_hold.group_commit_planner.may_hold_writes());
    }

    /// Returns whether [`Self::end_loop_iteration`] will decide on a hold, so that all pending work
    /// must be executed before it.
    #[inline]
    #[must_use]
    pub fn may_hold_writes(&self) -> bool {
        self.write_group_hold.is_enabled && self.replica.raft().role() == Role::Leader
    }

    /// Returns the latest end of the current hold, or `None` if the log writer may run.
    #[inline]
    #[must_use]
    pub fn write_hold_deadline(&self) -> Option<Instant> {
        self.write_group_hold.group_commit_planner.hold_deadline()
    }

    /// Records the time that a group took to write and flush.
    pub fn record_flush_duration(&mut self, nanos: u64) {
        self.write_group_hold.group_commit_planner.on_flushed(nanos);
        self.replica.record_flush_duration(nanos);
    }

    /// Suspends holding, because it would delay the proposal that a follower has just forwarded.
    pub fn on_forwarded_proposal(&mut self) {
        self.write_group_hold
            .group_commit_planner
            .on_forwarded_proposal();
    }

    /// Passes a leader's appends and all changes of role to the forecast.
    #[inline]
    pub(super) fn update_append_forecast(&mut self, emitted: &Emitted) {
        match emitted {
            Emitted::Work(Work::Log(LogCommand::Append(batch))) => {
                self.add_append_to_forecast(batch)
            }
            Emitted::Work(Work::Became(..)) => {
                self.write_group_hold.group_commit_planner = GroupCommitPlanner::default()
            }
            _ => {}
        }
    }

    #[inline]
    pub(super) fn add_append_to_forecast(&mut self, batch: &StampedBatch) {
        if self.may_hold_writes() {
            self.write_group_hold
                .group_commit_planner
                .on_append(batch.end_offset, batch.bytes.len());
        }
    }

    /// Decides whether a leader holds its new records for the appends that it expects.
    #[inline]
    pub(super) fn update_write_hold(&mut self, now: Instant) {
        if !self.may_hold_writes() {
            return;
        }
        if self.replica.raft().has_planted_bug(Mutant::HoldNeverEnds)
            && self.write_hold_deadline().is_some()
        {
            return self
                .write_group_hold
                .group_commit_planner
                .extend_hold_deadline(now);
        }
        let high_watermark = self.replica.raft().high_watermark().unwrap_or_default();
        let holds = self
            .write_group_hold
            .group_commit_planner
            .update_write_hold(now, high_watermark);
        self.replica.set_withholding_records(holds);
    }
}
