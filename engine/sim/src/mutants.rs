//! Implements `--mutants`, which verifies that the checkers detect each planted bug.

use crate::batch::SeedBatch;
use quorate_sim::internal::{MUTANTS, Mutant, Scenario, run};
use std::process::ExitCode;

/// The maximum number of seeds to try for each mutant.
const SEEDS_PER_MUTANT_MAX: u64 = 3000;

/// Returns the mutants whose names contain `part`.
pub fn find_mutants_by_name(part: &str) -> Vec<Mutant> {
    let is_named = |mutant: &Mutant| format!("{mutant:?}").contains(part);
    MUTANTS.into_iter().filter(is_named).collect()
}

/// Runs each mutant on successive seeds until it is detected, and prints the results. Fails if any
/// mutant goes undetected.
pub fn run_and_report_mutants(batch: &SeedBatch, mutants: &[Mutant]) -> ExitCode {
    let mut all_found = true;
    for &mutant in mutants {
        let name = format!("{mutant:?}");
        let found = (0..SEEDS_PER_MUTANT_MAX).find_map(|index| {
            let scenario = Scenario {
                mutant: Some(mutant),
                ..Scenario::of(batch.first_seed + index)
            };
            Some((index + 1, run(scenario, false).violation?))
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
