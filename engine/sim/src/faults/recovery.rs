//! Checks that leadership reaches a voter that has recovered, and does not flap.
//!
//! This is a run of its own, like that of `settling`. It has one of two courses:
//!
//! - A defect visits one leader after another, and stays with the last. A demoted voter that is
//!   healthy again must replace that leader, and keep the leadership.
//! - A defect follows the leadership, as a load does, so that no transfer helps. The transfers must
//!   become rare.
//!
//! In a third of the runs, one voter is a last resort, and must never get the leadership.

use crate::checkers::Violation;
use crate::faults::settling::{REPLACED_WITHIN, settling_scenario};
use crate::rng::Rng;
use crate::scenario::Scenario;
use crate::world::World;
use crate::world::defects::SlowParts;
use crate::world::queue::{MS, Nanos, S};
use crate::world::setup::node_index_to_id;
use quorate_raft::Epoch;

/// The time for which a demoted voter must be healthy, until a useless transfer doubles it.
const PROBATION: Nanos = 60 * S;

/// The time for which the leadership must stay with the recovered voter.
const OBSERVED_FOR: Nanos = 3 * PROBATION;

/// The time at which a defect stops following the leadership. No demotion has ended by then, so
/// only the probation limits the transfers.
const FOLLOWED_UNTIL: Nanos = 10 * PROBATION;

/// The useless transfers that fit into that time once every voter is demoted. They come after one,
/// two and four minutes.
const USELESS_TRANSFERS_MAX: usize = 3;

/// Returns the scenario for [`World::run_with_recovering_voters`].
pub(crate) fn recovery_scenario(seed: u64) -> Scenario {
    let mut rng = Rng::new(seed.rotate_left(32));
    let mut scenario = settling_scenario(seed);
    scenario.hand_over.priorities.clear();
    if rng.chance(333) {
        let last_resort = node_index_to_id(rng.index(scenario.voters));
        scenario.hand_over.priorities.push((last_resort, -1));
    }
    scenario
}

/// Returns a defect that makes a leader more than five times as slow as a healthy voter.
fn severe_defect(rng: &mut Rng) -> SlowParts {
    let mut parts = SlowParts::default();
    match rng.below(2) {
        0 => parts.link.delay = rng.between(60, 100) * MS,
        _ => parts.throttled_for = rng.between(200, 240) * MS,
    }
    parts
}

impl World {
    /// Runs a [`recovery_scenario`].
    ///
    /// # Errors
    /// Returns the first violation.
    pub(crate) fn run_with_recovering_voters(&mut self) -> Result<(), Violation> {
        let rng = &mut self.rng.fork();
        self.run_for(rng.between(30, 60) * S, |_| Ok(()))?;
        let possible_leaders = self.scenario.voters - self.scenario.hand_over.priorities.len();
        if rng.chance(600) {
            self.visit_leaders_with_defects(possible_leaders, rng)
        } else {
            self.follow_leadership_with_a_defect(possible_leaders, rng)
        }
    }

    fn visit_leaders_with_defects(&mut self, count: usize, rng: &mut Rng) -> Result<(), Violation> {
        let what = "a sick leader was not replaced, although another voter was healthy";
        for remaining in (0..count).rev() {
            let since = self.now;
            let Some(sick) = self.leader() else {
                return Err(self.liveness_violation(since, "a healthy quorum has no leader"));
            };
            self.set_slow_parts(sick, severe_defect(rng));
            if !self.run_until_replaced(sick, since + PROBATION + REPLACED_WITHIN)? {
                return Err(self.liveness_violation(since, what));
            }
            if remaining > 0 {
                self.set_slow_parts(sick, SlowParts::default());
                // The last leader may become sick before it has shown that it can be fast.
                let shortest_s = if remaining == 1 { 5 } else { 35 };
                self.run_for(rng.between(shortest_s, 50) * S, Self::check_last_resort)?;
            }
        }
        let transfers = self.voluntary_transfers.for_speed;
        self.run_for(OBSERVED_FOR, |world| world.check_transfers(transfers))
    }

    fn follow_leadership_with_a_defect(
        &mut self,
        possible_leaders: usize,
        rng: &mut Rng,
    ) -> Result<(), Violation> {
        // Clients may take a while to find the new leader, which looks fast meanwhile.
        let (defect, delay) = (severe_defect(rng), rng.pick(&[S, 40 * S]));
        while self.now < FOLLOWED_UNTIL {
            self.run_for(delay, Self::check_last_resort)?;
            if let Some(leader) = self.leader() {
                self.set_slow_parts(leader, defect);
                self.run_until_replaced(leader, FOLLOWED_UNTIL)?;
                self.set_slow_parts(leader, SlowParts::default());
            }
            self.check_transfers(possible_leaders - 1 + USELESS_TRANSFERS_MAX)?;
        }
        Ok(())
    }

    /// Runs until another node than `leader` leads. Returns `false` if none does by `deadline`.
    fn run_until_replaced(&mut self, leader: usize, deadline: Nanos) -> Result<bool, Violation> {
        while self.now < deadline {
            self.run_for(S, Self::check_last_resort)?;
            if self.leader().is_some_and(|node| node != leader) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn check_transfers(&self, allowed: usize) -> Result<(), Violation> {
        let transfers = &self.voluntary_transfers;
        match transfers.ended_epochs.last() {
            Some(&from) if transfers.for_speed > allowed => {
                let to = Epoch(from.0 + 1);
                Err(Violation::Restless { from, to })
            }
            _ => self.check_last_resort(),
        }
    }

    fn check_last_resort(&self) -> Result<(), Violation> {
        match self.leader().map(node_index_to_id) {
            Some(id) if self.scenario.is_last_resort(id) => {
                let what = "a last resort leads, although another voter could";
                Err(self.liveness_violation(self.now, what))
            }
            _ => Ok(()),
        }
    }
}
