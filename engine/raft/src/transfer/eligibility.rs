//! Tracks how suitable this replica and the other voters are as leaders.
//!
//! This state outlives a leadership. It only influences who leads, and never whether a vote is
//! safe. The driver reports the local conditions, and demotions result from leadership transfers.

use crate::node_map::NodeMap;
use crate::transfer::priority::LastResortBackoff;
use crate::transfer::trouble::{DiskTrouble, OffsetRange, Severity};
use core::mem::replace;
use quorate_types::{Instant, NodeId, VoterSet};

/// How long a voter has the lowest leader priority after it was too slow as a leader, failed as one
/// twice within this time, or failed to take over in a leadership transfer.
pub(super) const LOWERED_PRIORITY_DURATION_MS: u64 = 600_000;

/// A demotion lasts twice as long as the previous one if that has ended less than this long ago.
const DEMOTION_MEMORY_MS: u64 = 3_600_000;

const DEMOTION_MAX_MS: u64 = 32 * LOWERED_PRIORITY_DURATION_MS;

/// The time within which a silent leader must be replaced for that to count as its failure.
const SILENT_LEADER_MEMORY_MS: u64 = 30_000;

/// A period in which a voter has the lowest leader priority.
#[derive(Clone, Copy, Debug)]
struct Demotion {
    ends_at: Instant,
    length_ms: u64,
}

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
    /// The latest demotion of each voter, which may be over.
    demotions: NodeMap<Demotion>,
    /// The leader that has last looked dead without having resigned, and when.
    silent_leader: Option<(NodeId, Instant)>,
    /// The time at which each voter was last replaced after it had gone silent as the leader.
    leader_failures: NodeMap<Instant>,
    /// The successor of a priority-based leadership transfer, until the next leader is known.
    expected_successor: Option<NodeId>,
    pub(super) last_resort_backoff: LastResortBackoff,
}

impl LeaderEligibility {
    pub(crate) fn new() -> Self {
        Self {
            may_lead: true,
            key_index_build_start: None,
            is_leader_building_key_index: false,
            disk_problems: DiskTrouble::default(),
            has_led_with_disk_problem: false,
            demotions: NodeMap::new(),
            silent_leader: None,
            leader_failures: NodeMap::new(),
            expected_successor: None,
            last_resort_backoff: LastResortBackoff::default(),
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
        self.demotions.get(&id).is_some_and(|one| one.ends_at > now)
    }

    /// Starts or renews the period in which a voter has the lowest leader priority. Non-voters are
    /// ignored, which bounds the number of entries.
    pub(super) fn lower_leader_priority(&mut self, now: Instant, id: NodeId, is_voter: bool) {
        let length_ms = match self.demotions.remove(&id) {
            Some(last) if last.ends_at > now => last.length_ms,
            Some(last) if now.ms_since(last.ends_at) < DEMOTION_MEMORY_MS => {
                (2 * last.length_ms).min(DEMOTION_MAX_MS)
            }
            _ => LOWERED_PRIORITY_DURATION_MS,
        };
        if is_voter {
            let ends_at = now.plus_ms(length_ms);
            self.demotions.insert(id, Demotion { ends_at, length_ms });
        }
    }

    /// Records that the leader `id` looks dead.
    pub(crate) fn on_leader_silent(&mut self, now: Instant, id: NodeId) {
        self.silent_leader = Some((id, now));
    }

    /// Records that the leader has handed over in order, which is no failure.
    pub(crate) fn on_orderly_resignation(&mut self) {
        self.silent_leader = None;
    }

    /// Records who leads now, which is `None` for this replica. Returns the former leader if it has
    /// just failed for the second time. A single failure may be an ordinary crash.
    pub(super) fn on_leader_known(
        &mut self,
        now: Instant,
        leader: Option<NodeId>,
    ) -> Option<NodeId> {
        let (former, silent_at) = self.silent_leader.take_if(|(id, _)| Some(*id) != leader)?;
        if now.ms_since(silent_at) >= SILENT_LEADER_MEMORY_MS {
            return None;
        }
        let is_recent = |at: &Instant| now.ms_since(*at) < LOWERED_PRIORITY_DURATION_MS;
        self.leader_failures.retain(|_, at| is_recent(at));
        let has_failed_before = self.leader_failures.contains_key(&former);
        self.leader_failures.insert(former, now);
        has_failed_before.then_some(former)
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
        self.demotions.retain(|id, _| voters.get(*id).is_some());
        self.expected_successor
            .take_if(|id| voters.get(*id).is_none());
    }

    pub(crate) fn check_invariants(&self) {
        assert!(
            !self.has_led_with_disk_problem || self.has_disk_problem(),
            "{self:?}"
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_types::Offset;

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

    fn minutes(count: u64) -> Instant {
        Instant::default().plus_ms(count * 60_000)
    }

    #[test]
    fn demotion_doubles_if_the_voter_fails_again_soon_after_it() {
        let mut eligibility = LeaderEligibility::new();
        // The minute of each demotion, and that of its end.
        for (at, end) in [(0, 10), (1, 11), (13, 33), (35, 75), (200, 210)] {
            eligibility.lower_leader_priority(minutes(at), 1, true);
            assert!(eligibility.has_lowered_priority(minutes(end - 1), 1));
            assert!(!eligibility.has_lowered_priority(minutes(end), 1));
        }
    }

    #[test]
    fn leader_is_demoted_when_it_is_replaced_for_its_second_silence() {
        let mut eligibility = LeaderEligibility::new();
        // The minute of a silence of node 1, the next leader, and the demoted voter.
        for (at, next, demoted) in [(0, 2, None), (20, 2, None), (22, 1, None), (24, 3, Some(1))] {
            eligibility.on_leader_silent(minutes(at), 1);
            assert_eq!(
                eligibility.on_leader_known(minutes(at), Some(next)),
                demoted
            );
        }
        eligibility.on_leader_silent(minutes(25), 1);
        eligibility.on_orderly_resignation();
        assert_eq!(eligibility.on_leader_known(minutes(25), Some(2)), None);
    }
}
