//! Checks that leadership settles while defects of links and processes last.
//!
//! This is a run of its own, with default timeouts, a light load and no other fault. It lasts
//! longer than a demotion, so that it also sees a leadership that returns to a sick voter.

use crate::checkers::Violation;
use crate::rng::Rng;
use crate::scenario::Scenario;
use crate::world::World;
use crate::world::defects::SlowParts;
use crate::world::queue::{MS, Nanos, S};
use crate::world::setup::node_index_to_id;
use quorate_raft::Epoch;

const DURATION: Nanos = 15 * 60 * S;

/// The time after the end of the shortest term within which a sick leader must be replaced.
pub(super) const REPLACED_WITHIN: Nanos = 30 * S;

/// Which voters get a defect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Placement {
    LeaderOnly,
    /// All voters have the same defect, so that no transfer can help.
    AllEqual,
    Random,
}

/// Returns the scenario for [`World::run_with_lasting_defects`].
pub(crate) fn settling_scenario(seed: u64) -> Scenario {
    let mut rng = Rng::new(!seed);
    let mut scenario = Scenario::healthy(seed, DURATION, false);
    scenario.voters = rng.pick(&[3, 3, 5]);
    scenario.faults_until = 2 * DURATION;
    (scenario.clients, scenario.idempotent_clients) = (1, 1);
    scenario.commits_per_s = 2;
    if rng.chance(300) {
        let preferred = node_index_to_id(rng.index(scenario.voters));
        scenario.hand_over.priorities.push((preferred, 1));
    }
    scenario
}

fn random_defect(rng: &mut Rng) -> SlowParts {
    let mut parts = SlowParts::default();
    match rng.below(3) {
        0 => parts.link.delay = rng.between(40, 100) * MS,
        1 => parts.link.retransmission_timeout = 200 * MS,
        _ => parts.throttled_for = rng.between(100, 300) * MS,
    }
    parts
}

impl World {
    /// Runs a [`settling_scenario`].
    ///
    /// # Errors
    /// Returns the first violation.
    pub(crate) fn run_with_lasting_defects(&mut self) -> Result<(), Violation> {
        let rng = &mut self.rng.fork();
        let voters = self.scenario.voters;
        let term_min = self.scenario.hand_over.term_min_ms * MS;
        self.run_for(rng.between(term_min / 4, 2 * term_min), |_| Ok(()))?;
        let placement = rng.pick(&[
            Placement::LeaderOnly,
            Placement::AllEqual,
            Placement::Random,
        ]);
        let (first_leader, common) = (self.leader(), random_defect(rng));
        for node in 0..voters {
            let parts = match placement {
                Placement::LeaderOnly if Some(node) == first_leader => common,
                Placement::AllEqual => common,
                Placement::Random if rng.chance(500) => random_defect(rng),
                _ => continue,
            };
            self.set_slow_parts(node, parts);
        }
        let since = self.now;
        let check = |world: &Self| world.check_leadership_settles(placement);
        self.run_for(term_min + REPLACED_WITHIN, check)?;
        // A priority outranks distance.
        let may_stay = common.link.delay > 0 && self.scenario.preferred_leader().is_some();
        let has_stayed = self.leader() == first_leader && self.stats.leader_changes == 1;
        if placement == Placement::LeaderOnly && has_stayed && !may_stay {
            return Err(self.liveness_violation(since, "a sick leader was not replaced"));
        }
        self.run_for(DURATION - self.now, check)
    }

    /// Checks that leadership visits no voter twice, and never moves among equals for speed.
    fn check_leadership_settles(&self, placement: Placement) -> Result<(), Violation> {
        let transfers = &self.voluntary_transfers;
        let allowed = self.scenario.voters - 1 + self.scenario.hand_over.priorities.len();
        let is_needless = placement == Placement::AllEqual && transfers.for_speed > 0;
        match transfers.ended_epochs.last() {
            Some(&from) if is_needless || transfers.ended_epochs.len() > allowed => {
                let to = Epoch(from.0 + 1);
                Err(Violation::Restless { from, to })
            }
            _ => Ok(()),
        }
    }
}
