//! Implements `--mutants`, which verifies that the checkers detect each injected bug.

use crate::batch::Batch;
use quorate_sim::{Mutant, Scenario, run};
use std::process::ExitCode;

/// The maximum number of seeds to try for each mutant.
const SEEDS_MAX: u64 = 3000;

/// Returns the mutants whose names contain `part`.
pub fn named(part: &str) -> Vec<Mutant> {
    let has_part = |mutant: &Mutant| format!("{mutant:?}").contains(part);
    Mutant::ALL.into_iter().filter(has_part).collect()
}

/// Runs each mutant on successive seeds until it is detected, and prints the results. Fails if any
/// mutant goes undetected.
pub fn show(batch: &Batch, mutants: &[Mutant]) -> ExitCode {
    let mut all_found = true;
    for &mutant in mutants {
        let name = format!("{mutant:?}");
        let found = (0..SEEDS_MAX).find_map(|index| {
            let scenario = Scenario {
                mutant: Some(mutant),
                ..Scenario::of(batch.first + index)
            };
            let violation = run(scenario, false).violation?;
            Some((index + 1, violation))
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
