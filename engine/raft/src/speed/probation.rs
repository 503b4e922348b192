//! Decides when a voter has been healthy for long enough to replace a very slow leader.
//!
//! A demotion keeps leadership away from a voter that has failed as the leader, but the voter may
//! recover long before the demotion ends. So every voter counts for how long each of the others has
//! measured healthy as a follower. One that has done so for a minute has passed its *probation*.
//!
//! A follower can look healthy only because it lacks the leader's load. Each transfer that relies
//! on a probation therefore doubles the next one, until some leader has been fast for that long.
//! The voters pass the number of doublings on in their reports, so that it survives the leadership.

use super::report::ProbationDoublings;
use crate::node_map::NodeMap;
use quorate_types::{Epoch, NodeId};

const PROBATION_MS: u64 = 60_000;

/// The most doublings, which make a probation almost as long as the longest demotion.
const DOUBLINGS_MAX: u8 = 8;

/// What one period of measurement shows about a voter.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Health {
    Healthy,
    /// The voter has a slow part, or it leads. Its probation begins when that has ended.
    Unproven,
    /// No report has arrived, which may be the fault of this replica's own link.
    Unmeasured,
}

/// The time for which each voter has been healthy, and the time that is required.
#[derive(Debug)]
pub(crate) struct Probation {
    healthy_ms: NodeMap<u64>,
    doublings: ProbationDoublings,
}

impl Probation {
    pub(crate) fn new() -> Self {
        Self {
            healthy_ms: NodeMap::new(),
            doublings: ProbationDoublings::default(),
        }
    }

    /// Counts a period for the `voters`, and forgets all others.
    pub(crate) fn record_period(&mut self, period_ms: u64, voters: &[(NodeId, Health)]) {
        let count = |&(id, health): &(NodeId, Health)| match health {
            Health::Healthy => (id, self.healthy_ms(id) + period_ms),
            Health::Unproven => (id, 0),
            Health::Unmeasured => (id, self.healthy_ms(id)),
        };
        self.healthy_ms = voters.iter().map(count).collect();
    }

    fn healthy_ms(&self, id: NodeId) -> u64 {
        self.healthy_ms.get(&id).copied().unwrap_or(0)
    }

    fn length_ms(&self) -> u64 {
        PROBATION_MS << self.doublings.count.min(DOUBLINGS_MAX)
    }

    /// Returns whether voter `id` has passed its probation under a leader that has served for
    /// `led_ms`.
    ///
    /// While it is in doubt whether the last transfer has helped, only the time since then counts.
    /// Otherwise a load that follows the leader would move on to the next idle voter at once.
    pub(crate) fn has_passed(&self, id: NodeId, led_ms: u64, has_leader_been_fast: bool) -> bool {
        let has_last_transfer_helped = has_leader_been_fast && self.doublings.count == 0;
        self.healthy_ms(id) >= self.length_ms()
            && (has_last_transfer_helped || led_ms >= self.length_ms())
    }

    pub(crate) fn doublings(&self) -> ProbationDoublings {
        self.doublings
    }

    /// Adopts the doublings in another voter's report, if they are newer.
    pub(crate) fn learn(&mut self, reported: ProbationDoublings) {
        self.doublings = self.doublings.max(reported);
    }

    /// Doubles the probation, because the leader of `epoch` resigns for a voter that has passed it.
    pub(crate) fn double(&mut self, epoch: Epoch) {
        let count = self.doublings.count.saturating_add(1);
        self.doublings = ProbationDoublings { epoch, count };
    }

    /// Takes back all doublings if the leader of `epoch` has been fast for a whole probation.
    pub(crate) fn on_leader_fast(&mut self, epoch: Epoch, fast_for_ms: u64) {
        if self.doublings.count > 0 && fast_for_ms >= self.length_ms() {
            self.doublings = ProbationDoublings { epoch, count: 0 };
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slow_part_restarts_a_probation_and_a_missing_report_pauses_it() {
        for (interruption, has_passed) in [(Health::Unproven, false), (Health::Unmeasured, true)] {
            let mut probation = Probation::new();
            probation.record_period(59_000, &[(2, Health::Healthy)]);
            probation.record_period(600_000, &[(2, interruption)]);
            assert!(!probation.has_passed(2, 0, true));
            probation.record_period(1_000, &[(2, Health::Healthy)]);
            assert_eq!(probation.has_passed(2, 0, true), has_passed);
        }
    }

    #[test]
    fn probation_doubles_with_each_transfer_until_a_leader_is_fast_for_that_long() {
        let mut probation = Probation::new();
        probation.double(Epoch(1));
        probation.double(Epoch(2));
        let outdated = probation.doublings();
        probation.on_leader_fast(Epoch(3), 239_000);
        assert_eq!(probation.length_ms(), 240_000);
        probation.on_leader_fast(Epoch(3), 240_000);
        probation.learn(outdated);
        assert_eq!(probation.length_ms(), 60_000);
        (4..400).for_each(|epoch| probation.double(Epoch(epoch)));
        assert_eq!(probation.length_ms(), 256 * 60_000);
    }
}
