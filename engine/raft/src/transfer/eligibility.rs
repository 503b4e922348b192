//! Tracks how suitable this replica and the other voters are as leaders.
//!
//! This state outlives a leadership. It only influences who leads, and never whether a vote is
//! safe. The driver reports the local conditions, and demotions result from leadership transfers.

use crate::transfer::trouble::{DiskTrouble, OffsetRange, Severity};
use crate::types::{Instant, NodeId, VoterSet};
use alloc::vec::Vec;
use core::mem::replace;

/// How long a voter has the lowest leader priority after it resigned because of a slow disk, or
/// failed to take over in a leadership transfer.
const LOWERED_PRIORITY_DURATION_MS: u64 = 600_000;

/// The local disk problems and past transfer outcomes that influence which voter should lead.
#[derive(Debug)]
pub(crate) struct LeaderEligibility {
    /// Whether the node is able to serve clients as a leader.
    may_lead: bool,
    /// Since when this replica has been building its key index.
    pub(super) key_index_build_start: Option<Instant>,
    /// Whether the latest Fetch response says that its sender is building its key index.
    pub(crate) is_leader_building_key_index: bool,
    disk_problems: DiskTrouble,
    /// Whether this replica has been leader since its current disk problem began.
    has_led_with_disk_problem: bool,
    /// The voters that temporarily have the lowest leader priority, with the expiry times.
    deprioritized_voters: Vec<(NodeId, Instant)>,
    /// The successor of a priority-based leadership transfer, until the next leader is known.
    expected_successor: Option<NodeId>,
}

impl LeaderEligibility {
    pub(crate) fn new() -> Self {
        Self {
            may_lead: true,
            key_index_build_start: None,
            is_leader_building_key_index: false,
            disk_problems: DiskTrouble::default(),
            has_led_with_disk_problem: false,
            deprioritized_voters: Vec::new(),
            expected_successor: None,
        }
    }

    pub(crate) fn may_lead(&self) -> bool {
        self.may_lead
    }

    pub(crate) fn set_may_lead(&mut self, may_lead: bool) {
        self.may_lead = may_lead;
    }

    pub(super) fn disk_problems(&self) -> DiskTrouble {
        self.disk_problems
    }

    pub(super) fn has_disk_problem(&self) -> bool {
        self.disk_problems.severity() > Severity::Healthy
    }

    pub(super) fn set_disk_full(&mut self, is_full: bool) {
        self.disk_problems.is_full = is_full;
        self.has_led_with_disk_problem &= self.has_disk_problem();
    }

    /// Records unreadable records, keeping the earliest range. Returns whether the log was intact.
    pub(super) fn on_log_damaged(&mut self, range: OffsetRange) -> bool {
        let before = self.disk_problems.damaged;
        if before.is_none_or(|known| range.first < known.first) {
            self.disk_problems.damaged = Some(range);
        }
        before.is_none()
    }

    /// Records a repair that leaves `rest` damaged. Returns whether it made the log intact.
    pub(super) fn on_log_repaired(&mut self, rest: Option<OffsetRange>) -> bool {
        let before = replace(&mut self.disk_problems.damaged, rest);
        self.has_led_with_disk_problem &= self.has_disk_problem();
        before.is_some() && rest.is_none()
    }

    /// Records that this replica leads despite a disk problem. Returns whether it did so before.
    pub(super) fn on_leading_with_disk_problem(&mut self) -> bool {
        assert!(self.has_disk_problem(), "the disk is healthy");
        replace(&mut self.has_led_with_disk_problem, true)
    }

    pub(super) fn has_lowered_priority(&self, now: Instant, id: NodeId) -> bool {
        self.deprioritized_voters
            .iter()
            .any(|(voter, until)| *voter == id && *until > now)
    }

    /// Starts or renews the period in which a voter has the lowest leader priority. Non-voters are
    /// ignored, which bounds the number of entries.
    pub(super) fn lower_leader_priority(&mut self, now: Instant, id: NodeId, is_voter: bool) {
        self.deprioritized_voters.retain(|(voter, _)| *voter != id);
        if is_voter {
            self.deprioritized_voters
                .push((id, now.plus_ms(LOWERED_PRIORITY_DURATION_MS)));
        }
    }

    /// Records which voter, if any, should win the election after this leader's resignation.
    pub(crate) fn set_expected_successor(&mut self, successor: Option<NodeId>) {
        self.expected_successor = successor;
    }

    /// Clears the expected successor, and returns it if it is not the new `leader`.
    pub(super) fn take_failed_successor(&mut self, leader: Option<NodeId>) -> Option<NodeId> {
        self.expected_successor
            .take()
            .filter(|id| Some(*id) != leader)
    }

    /// Drops the state of replicas that are no longer voters.
    pub(crate) fn retain_voters(&mut self, voters: &VoterSet) {
        self.deprioritized_voters
            .retain(|(id, _)| voters.get(*id).is_some());
        self.expected_successor
            .take_if(|id| voters.get(*id).is_none());
    }

    pub(crate) fn check_invariants(&self) {
        assert!(
            !self.has_led_with_disk_problem || self.has_disk_problem(),
            "{self:?}"
        );
        for (index, (id, _)) in self.deprioritized_voters.iter().enumerate() {
            let is_unique = self.deprioritized_voters[..index]
                .iter()
                .all(|(other, _)| other != id);
            assert!(is_unique, "{self:?}");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::Offset;

    #[test]
    fn led_with_disk_problem_flag_stays_set_until_all_disk_problems_clear() {
        let mut eligibility = LeaderEligibility::new();
        eligibility.set_disk_full(true);
        assert!(eligibility.on_log_damaged(OffsetRange {
            first: Offset(1),
            end: Offset(2)
        }));
        assert!(!eligibility.on_leading_with_disk_problem());
        eligibility.set_disk_full(false);
        assert!(eligibility.on_leading_with_disk_problem());
        assert!(eligibility.on_log_repaired(None));
        eligibility.check_invariants();
        eligibility.set_disk_full(true);
        assert!(!eligibility.on_leading_with_disk_problem());
    }
}
