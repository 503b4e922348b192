//! Short scripted scenarios that test how a quorum is bootstrapped.
//!
//! The scenarios are a second quorum that lists a voter of the first by mistake (`names`), host
//! names that lead to old addresses for a while (`stale_names`), a voter that rejoins with an empty
//! disk (`joiners`), a backup that is restored twice (`restores`), a backup with keys that expire
//! (`restored_ttls`), keys that nobody renews (`dead_keys`), cloned disks that run beside their
//! originals (`clones`), and a rollback of all disks to different moments (`rollbacks`).
//!
//! These scenarios involve several quorums or log histories, so the main checkers, which assume a
//! single log, do not apply. Each scenario runs on its own [`BootstrapSim`](site::BootstrapSim), a
//! small simulator with crashes, message loss and clock skew.
//!
//! No committed record may be lost, and no vote or record may pass between two quorums. Restored
//! voters must agree on one offset gap, and a second restore must continue beyond the first. Of a
//! clone and its original, only the one that was not accepted may stop.
//!
//! `sequences` uses the same simulator, but lists its scenarios with a program instead of a script.

mod clones;
mod dead_keys;
mod joiners;
mod names;
mod restored_ttls;
mod restores;
mod rollbacks;
pub mod sequences;
mod site;
mod site_application;
mod site_calls;
mod site_iteration;
mod site_network;
mod stale_names;

use crate::checkers::Violation;
use crate::mutant::needs_bootstrap_scenario;
use crate::rng::Rng;
use crate::scenario::{FirstCommand, Scenario};
use crate::stats::Stats;
use crate::trace::Trace;

/// Runs each bootstrap scenario once, using the timeouts and the mutant of `scenario`.
pub(crate) fn run(
    scenario: &Scenario,
    stats: &mut Stats,
    trace: &mut Trace,
) -> Result<(), Violation> {
    let rng = &mut Rng::new(scenario.seed ^ 0xbe61_0000);
    let plain = three_voter_scenario(scenario, rng);
    names::run(&plain, rng, trace)?;
    stats.misdirected_quorums += 1;
    joiners::run(&plain, rng, trace)?;
    stats.emptied_joiners += 1;
    stats.restores += restores::run(&plain, rng, trace)?;
    if plain.mutant.is_none() {
        clones::run(&plain, rng, trace)?;
        rollbacks::run(&plain, rng, trace)?;
        stale_names::run(&plain, rng, trace)?;
        restored_ttls::run(&plain, rng, trace)?;
    }
    dead_keys::run(&plain, rng, trace)
}

/// Reduces `scenario` to three voters that format themselves.
fn three_voter_scenario(scenario: &Scenario, rng: &mut Rng) -> Scenario {
    Scenario {
        voters: 3,
        observers: 0,
        bootstrap: false,
        lone_voter: None,
        is_embedded: true,
        first_command: rng.pick(&[FirstCommand::FixedVoters, FirstCommand::Start]),
        mutant: scenario.mutant.filter(|one| needs_bootstrap_scenario(*one)),
        ..scenario.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::mutant::{MUTANTS, Mutant};

    fn violation(seed: u64, mutant: Option<Mutant>) -> Option<Violation> {
        let scenario = Scenario {
            mutant,
            ..Scenario::of(seed)
        };
        run(&scenario, &mut Stats::default(), &mut Trace::new(false)).err()
    }

    /// The bootstrap scenarios are short, so this test can afford many more seeds than full runs.
    #[test]
    fn bootstrap_scenarios_satisfy_their_invariants() {
        // The listed seeds are regression cases.
        for seed in (0..100).chain([
            223,
            1385,
            1887,
            2034,
            2199,
            910_992,
            90_100_437,
            500_000_072,
            500_002_597,
            700_002_029,
            2_701_090_808,
        ]) {
            assert_eq!(violation(seed, None), None, "seed {seed}");
        }
    }

    #[test]
    fn each_bootstrap_mutant_violates_its_invariant() {
        let is_expected = |mutant, found: Violation| match found {
            Violation::QuorumsMixed { .. } => mutant == Mutant::NameIgnored,
            Violation::CommitsWithout { .. } => mutant == Mutant::JoinerVotes,
            Violation::NumbersUsedAgain { .. } => {
                matches!(mutant, Mutant::GapIgnoresClock | Mutant::GapOfAnyClock)
            }
            Violation::WrongGap { .. } => {
                matches!(mutant, Mutant::GapOfLastLeader | Mutant::GapNotStored)
            }
            Violation::Stuck { what, .. } if what.contains("a dead key") => {
                matches!(mutant, Mutant::AgesRestart | Mutant::QuotaStopsTtls)
            }
            Violation::State(what) if what.contains("expired early") => {
                mutant == Mutant::VoidedAgeUsed
            }
            _ => false,
        };
        for mutant in MUTANTS
            .into_iter()
            .filter(|one| needs_bootstrap_scenario(*one))
        {
            let is_found =
                |seed| violation(seed, Some(mutant)).is_some_and(|one| is_expected(mutant, one));
            assert!((0..300).any(is_found), "{mutant:?} was not found");
        }
    }
}
