//! Implements `--mutants`, which verifies that the checkers detect each injected bug.

use crate::batch::Batch;
use quorate_sim::{Holding, Mutant, Scenario, run_holding};
use std::process::ExitCode;

/// The maximum number of seeds to try for each mutant.
const SEEDS_MAX: u64 = 3000;

/// A mutant's name, and the settings of a run that inject it.
pub struct Bug {
    name: String,
    pub mutant: Option<Mutant>,
    pub holding: Holding,
}

/// Returns the mutants whose names contain `part`.
pub fn named(part: &str) -> Vec<Bug> {
    let mut bugs = Vec::from(Mutant::ALL.map(|mutant| Bug {
        name: format!("{mutant:?}"),
        mutant: Some(mutant),
        holding: Holding::Off,
    }));
    bugs.push(Bug {
        name: "HoldNeverEnds".to_owned(),
        mutant: None,
        holding: Holding::NeverEnds,
    });
    bugs.retain(|bug| bug.name.contains(part));
    bugs
}

/// Runs each mutant on successive seeds until it is detected, and prints the results. Fails if any
/// mutant goes undetected.
pub fn show(batch: &Batch, bugs: &[Bug]) -> ExitCode {
    let mut all_found = true;
    for bug in bugs {
        let name = &bug.name;
        let found = (0..SEEDS_MAX).find_map(|index| {
            let scenario = Scenario {
                mutant: bug.mutant,
                ..Scenario::of(batch.first + index)
            };
            let (outcome, _) = run_holding(scenario, bug.holding, false);
            Some((index + 1, outcome.violation?))
        });
        match found {
            Some((seeds, violation)) => println!("{name:<30} {seeds:>4}  {violation}"),
            None => {
                all_found = false;
                println!("{name:<30} not found in {SEEDS_MAX} seeds");
            }
        }
    }
    if all_found {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    }
}
