//! Implements `--mutants`, which verifies that the checkers detect each injected bug.

use crate::batch::SeedBatch;
use quorate_sim::{Mutant, RunMode, Scenario, WriteGroupHoldMode, run_with_group_hold_mode};
use std::process::ExitCode;

/// The maximum number of seeds to try for each mutant.
const SEEDS_PER_MUTANT_MAX: u64 = 3000;

/// A mutant's name, and the settings of a run that inject it.
pub struct InjectableBug {
    name: String,
    pub mutant: Option<Mutant>,
    pub mode: RunMode,
}

/// Returns the mutants whose names contain `part`.
pub fn find_mutants_by_name(part: &str) -> Vec<InjectableBug> {
    let mut bugs = Vec::from(Mutant::ALL.map(|mutant| InjectableBug {
        name: format!("{mutant:?}"),
        mutant: Some(mutant),
        mode: WriteGroupHoldMode::Off.into(),
    }));
    bugs.push(InjectableBug {
        name: "HoldNeverEnds".to_owned(),
        mutant: None,
        mode: WriteGroupHoldMode::NeverEnds.into(),
    });
    bugs.push(InjectableBug {
        name: "StaleKeyIndexTrusted".to_owned(),
        mutant: None,
        mode: RunMode {
            trusts_stale_key_index: true,
            ..WriteGroupHoldMode::On.into()
        },
    });
    bugs.push(InjectableBug {
        name: "CandidateImpatient".to_owned(),
        mutant: None,
        mode: RunMode {
            has_impatient_candidates: true,
            ..WriteGroupHoldMode::On.into()
        },
    });
    bugs.push(InjectableBug {
        name: "LeaderFlaps".to_owned(),
        mutant: None,
        mode: RunMode {
            has_flapping_leaders: true,
            ..WriteGroupHoldMode::On.into()
        },
    });
    bugs.push(InjectableBug {
        name: "ReplicaServesUncommitted".to_owned(),
        mutant: None,
        mode: RunMode {
            replicas_serve_uncommitted: true,
            ..WriteGroupHoldMode::On.into()
        },
    });
    bugs.push(InjectableBug {
        name: "DeposedLeaderRenews".to_owned(),
        mutant: None,
        mode: RunMode {
            renews_unconfirmed: true,
            ..WriteGroupHoldMode::On.into()
        },
    });
    bugs.retain(|bug| bug.name.contains(part));
    bugs
}

/// Runs each mutant on successive seeds until it is detected, and prints the results. Fails if any
/// mutant goes undetected.
pub fn run_and_report_mutants(batch: &SeedBatch, bugs: &[InjectableBug]) -> ExitCode {
    let mut all_found = true;
    for bug in bugs {
        let name = &bug.name;
        let found = (0..SEEDS_PER_MUTANT_MAX).find_map(|index| {
            let scenario = Scenario {
                mutant: bug.mutant,
                ..Scenario::of(batch.first_seed + index)
            };
            let (outcome, _) = run_with_group_hold_mode(scenario, bug.mode, false);
            Some((index + 1, outcome.violation?))
        });
        match found {
            Some((seeds, violation)) => println!("{name:<30} {seeds:>4}  {violation}"),
            None => {
                all_found = false;
                println!("{name:<30} not found in {SEEDS_PER_MUTANT_MAX} seeds");
            }
        }
    }
    if all_found {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    }
}
