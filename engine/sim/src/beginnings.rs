//! Short stories of how quorums begin: beside another one, with an emptied node, and from a backup.
//!
//! They have several quorums or histories, so the checkers of one log do not apply. Each story runs
//! on a [`Site`](site::Site) of its own, with crashes, lost messages and clocks that differ.

mod joiners;
mod names;
mod restores;
mod site;
mod site_turn;

use crate::checkers::Violation;
use crate::mutant::Mutant;
use crate::rng::Rng;
use crate::scenario::{FirstCommand, Scenario};
use crate::stats::Stats;
use crate::trace::Trace;

/// Tells each story once, with the timeouts and the mistake of `scenario`.
pub(crate) fn run(
    scenario: &Scenario,
    stats: &mut Stats,
    trace: &mut Trace,
) -> Result<(), Violation> {
    let rng = &mut Rng::new(scenario.seed ^ 0xbe61_0000);
    let plain = Scenario {
        voters: 3,
        observers: 0,
        bootstrap: false,
        lone_voter: None,
        is_embedded: true,
        first_command: rng.pick(&[FirstCommand::FixedVoters, FirstCommand::Start]),
        mutant: scenario.mutant.filter(|one| one.is_of_beginnings()),
        ..scenario.clone()
    };
    names::run(&plain, rng, trace)?;
    stats.misdirected_quorums += 1;
    joiners::run(&plain, rng, trace)?;
    stats.emptied_joiners += 1;
    stats.restores += restores::run(&plain, rng, trace)?;
    Ok(())
}

impl Mutant {
    /// Whether only these stories show it.
    pub(crate) fn is_of_beginnings(self) -> bool {
        matches!(
            self,
            Self::NameIgnored
                | Self::JoinerVotes
                | Self::GapIgnoresClock
                | Self::GapOfLastLeader
                | Self::GapNotStored
                | Self::GapOfAnyClock
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn violation(seed: u64, mutant: Option<Mutant>) -> Option<Violation> {
        let scenario = Scenario {
            mutant,
            ..Scenario::of(seed)
        };
        run(&scenario, &mut Stats::default(), &mut Trace::new(false)).err()
    }

    /// The stories are short, so many more seeds fit than for whole runs.
    #[test]
    fn quorums_begin_as_promised() {
        // The last ones have found faults.
        for seed in (0..100).chain([
            223,
            1385,
            1887,
            2034,
            2199,
            500_000_072,
            500_002_597,
            700_002_029,
        ]) {
            assert_eq!(violation(seed, None), None, "seed {seed}");
        }
    }

    #[test]
    fn each_mistake_breaks_its_promise() {
        let is_expected = |mutant, found: Violation| match found {
            Violation::QuorumsMixed { .. } => mutant == Mutant::NameIgnored,
            Violation::CommitsWithout { .. } => mutant == Mutant::JoinerVotes,
            Violation::NumbersUsedAgain { .. } => {
                matches!(mutant, Mutant::GapIgnoresClock | Mutant::GapOfAnyClock)
            }
            Violation::WrongGap { .. } => {
                matches!(mutant, Mutant::GapOfLastLeader | Mutant::GapNotStored)
            }
            _ => false,
        };
        for mutant in Mutant::ALL.into_iter().filter(|one| one.is_of_beginnings()) {
            let is_found =
                |seed| violation(seed, Some(mutant)).is_some_and(|one| is_expected(mutant, one));
            assert!((0..300).any(is_found), "{mutant:?} was not found");
        }
    }
}
