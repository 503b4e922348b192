//! The `fleet` benchmark, which measures what it costs to know which of many workers are alive.
//!
//! Each system gets new nodes for each size of the fleet. `phases` runs the fleet on them, and
//! `figures` shows how each cost grows from the smallest fleet to the largest.

pub(crate) mod figures;
mod phases;

use super::contenders::{Contenders, System};
use crate::commands::at_least_one;
use crate::measure::machine::raise_open_files_limit;
use crate::measure::sweep::parse_seconds;
use crate::measure::{Outcome, output};
use figures::Phase;

#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// The sizes of the fleets
    #[arg(long, value_delimiter = ',', default_value = "100,1000", value_parser = at_least_one)]
    workers: Vec<usize>,
    /// The phases. Default: all. Smaller fleets than the largest run only `restart` and `idle`
    #[arg(long, value_delimiter = ',')]
    phases: Vec<Phase>,
    /// The time to live of a registration, in seconds
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u64).range(2..=60))]
    ttl: u64,
    /// Duration of the phase `idle`
    #[arg(long, default_value_t = 10.0, value_parser = parse_seconds)]
    seconds: f64,
    /// Number of restarts in the phase `restart`
    #[arg(long, default_value_t = 3, value_parser = at_least_one)]
    restarts: usize,
    #[command(flatten)]
    contenders: Contenders,
}

impl Arguments {
    /// Returns the phases for a fleet of `workers`, in the order in which they run.
    fn phases_for(&self, system: System, workers: usize) -> Vec<Phase> {
        let is_largest = self.workers.iter().all(|other| *other <= workers);
        let mut phases = Phase::ALL.to_vec();
        // A large fleet on etcd may not settle after the faults, so it gets them only on request.
        let is_default = |phase: &Phase| system != System::Etcd || !phase.has_fault();
        phases.retain(|phase| {
            self.phases.contains(phase) || self.phases.is_empty() && is_default(phase)
        });
        phases.retain(|phase| is_largest || phase.measures_cost());
        phases
    }
}

pub(crate) fn run(arguments: &Arguments) -> Outcome<()> {
    raise_open_files_limit()?;
    let mut results = Vec::new();
    for system in arguments.contenders.systems() {
        for &workers in &arguments.workers {
            if !arguments.phases_for(system, workers).is_empty() {
                results.extend(phases::measure(arguments, system, workers)?);
            }
        }
    }
    let is_json = arguments.contenders.common.json;
    let tables = [
        figures::cost_table(&results),
        figures::fault_table(&results),
    ];
    output::print_line(is_json, tables.join("\n"));
    output::print_json(is_json, &results)
}
