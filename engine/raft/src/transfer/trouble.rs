//! Tracks a replica's disk problems: a full disk and unreadable records.
//!
//! Each Fetch reports them to the leader. A leader with disk problems transfers leadership only to
//! a strictly healthier voter, so that leadership does not cycle among voters with the same
//! problem.

use crate::output::Outputs;
use crate::raft::{Raft, State};
use quorate_types::{Instant, Offset};

/// Offsets from `first` to `end` (exclusive).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OffsetRange {
    /// The first offset in the range.
    pub first: Offset,
    /// The end of the range (exclusive).
    pub end: Offset,
}

/// The disk problems of a replica.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DiskTrouble {
    /// Whether the disk has no free space for new records.
    pub is_full: bool,
    /// The first range of unreadable records, if any.
    pub damaged: Option<OffsetRange>,
}

/// The severity of a disk problem. A full disk ranks worst because it blocks all writers, while a
/// damaged record only affects its readers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Severity {
    Healthy,
    Damaged,
    Full,
}

impl DiskTrouble {
    pub(crate) fn severity(&self) -> Severity {
        match self {
            Self { is_full: true, .. } => Severity::Full,
            Self {
                damaged: Some(_), ..
            } => Severity::Damaged,
            _ => Severity::Healthy,
        }
    }
}

impl Raft {
    /// Returns the problems of the local disk.
    #[must_use]
    pub fn disk_trouble(&self) -> DiskTrouble {
        self.leader_eligibility.disk_problems()
    }

    /// Reports that the records in `range` are unreadable. The replica still acknowledges and
    /// votes, but a leader transfers leadership to a voter with an intact log.
    pub fn on_log_damaged(&mut self, now: Instant, range: OffsetRange, out: &mut Outputs) {
        if self.leader_eligibility.on_log_damaged(range) {
            self.on_disk_problem_changed(now, out);
        }
        self.run_after_input(now, out);
    }

    /// Reports that unreadable records were repaired. `rest` is the first range that is still
    /// damaged, if any.
    pub fn on_log_repaired(&mut self, now: Instant, rest: Option<OffsetRange>, out: &mut Outputs) {
        if self.leader_eligibility.on_log_repaired(rest) {
            self.on_disk_problem_changed(now, out);
        }
        self.run_after_input(now, out);
    }

    /// Returns the first range of records that this replica cannot read, if any.
    #[must_use]
    pub fn damaged_records(&self) -> Option<OffsetRange> {
        self.leader_eligibility.disk_problems().damaged
    }

    /// Returns whether this replica is the leader and another voter reports a healthy disk. That
    /// voter may be able to read records that are damaged here.
    #[must_use]
    pub fn has_sounder_voter(&self) -> bool {
        let State::Leader(leader) = &self.state else {
            return false;
        };
        let mut voters = leader.voters.values();
        voters.any(|voter| {
            voter.flushed_end_offset.is_some()
                && voter.disk_problems.severity() == Severity::Healthy
        })
    }

    /// Schedules a leadership transfer if the leader's disk has a problem, or cancels it if the
    /// disk has recovered.
    pub(crate) fn on_disk_problem_changed(&mut self, now: Instant, out: &mut Outputs) {
        let has_trouble = self.leader_eligibility.has_disk_problem();
        let State::Leader(leader) = &mut self.state else {
            return;
        };
        let is_due = has_trouble && !leader.voters.is_empty();
        leader.transfer_state.disk_problem_transfer_at = is_due.then_some(now);
        if is_due {
            self.leader_eligibility.on_leading_with_disk_problem();
        }
        if !has_trouble {
            leader.transfer_state.has_tried_transfer = false;
            let transfer = leader.transfer_state.active_transfer.as_ref();
            if transfer.is_some_and(|transfer| transfer.cause.is_disk_problem()) {
                self.abort_transfer(out);
            }
        }
    }
}
