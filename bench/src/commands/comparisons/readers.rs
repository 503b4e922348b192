//! The `readers` benchmark, which measures what many readers cost a commit.
//!
//! All systems start once, and then take turns. Each block has one [`Case`], with new readers that
//! start at the end of the log. `figures` compares the blocks of one round with each other.

mod block;
pub(crate) mod figures;

use crate::commands::{CommonArguments, at_least_one};
use crate::measure::machine::raise_open_files_limit;
use crate::measure::sweep::{RunOrder, parse_seconds, run_sequence};
use crate::measure::{Outcome, names, output};
use crate::systems::etcd;
use crate::systems::quorate::Quorum;
use block::Nodes;
use figures::{Case, System};
use std::path::PathBuf;

#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// The systems. Default: `quorate` and `etcd`, and `baseline` if --baseline is given
    #[arg(long, value_delimiter = ',')]
    systems: Vec<System>,
    /// The cases. Default: all. A ratio also needs its case without readers
    #[arg(long, value_delimiter = ',')]
    cases: Vec<Case>,
    /// Another `quorate` program to compare with. It skips the case `replicas`
    #[arg(long, value_name = "PATH", required_if_eq("systems", "baseline"))]
    baseline: Option<PathBuf>,
    /// Number of blocks of each system in each case
    #[arg(long, default_value_t = 4, value_parser = at_least_one)]
    rounds: usize,
    /// Duration of one block, without its warm-up
    #[arg(long, default_value_t = 1.2, value_parser = parse_seconds)]
    seconds: f64,
    /// Number of readers in the case `closed-few`
    #[arg(long, default_value_t = 10, value_parser = at_least_one)]
    few: usize,
    /// Number of readers in the other cases that have readers
    #[arg(long, default_value_t = 1000, value_parser = at_least_one)]
    many: usize,
    /// Commits per second in the cases `no-watches` and `watches`. At a low rate, the noise of the
    /// idle cost would hide the cost of the commits
    #[arg(long, default_value_t = 500, value_parser = at_least_one)]
    watch_rate: usize,
    /// Commits per second in the other cases without a closed loop
    #[arg(long, default_value_t = 100, value_parser = at_least_one)]
    rate: usize,
    /// A setting for the voters of `quorate` and `baseline`
    #[arg(long = "set", value_name = "KEY=VALUE")]
    settings: Vec<String>,
    /// Do not lower the priority of the readers. Use this if they have CPUs of their own
    #[arg(long)]
    normal_priority: bool,
    /// Directory in which `bench/peers/get` stored etcd
    #[arg(long, default_value = "target/peers")]
    peers_dir: PathBuf,
    #[command(flatten)]
    common: CommonArguments,
}

impl Arguments {
    fn includes_system(&self, system: System) -> bool {
        if self.systems.is_empty() {
            system != System::Baseline || self.baseline.is_some()
        } else {
            self.systems.contains(&system)
        }
    }

    fn includes_case(&self, system: System, case: Case) -> bool {
        // The replicas of release 0.7.0 serve no readers.
        (system, case) != (System::Baseline, Case::Replicas)
            && (self.cases.is_empty() || self.cases.contains(&case))
    }

    fn start(&self, system: System) -> Outcome<Nodes> {
        eprintln!("starting {}", system.name());
        let mut setup = self.common.setup().like_production();
        match system {
            System::Etcd => {
                let members = etcd::start(names::ETCD, &self.peers_dir, &setup.site)?;
                return Ok(Nodes::Etcd(Box::new(members)));
            }
            System::Baseline => setup.program.clone_from(&self.baseline),
            System::Quorate => {}
        }
        let quorum = Quorum::start(setup.with_settings(&self.settings))?;
        quorum.enable_conditions()?;
        quorum.wait_until_idle()?;
        Ok(Nodes::Quorate(Box::new(quorum)))
    }
}

pub(crate) fn run(arguments: &Arguments) -> Outcome<()> {
    raise_open_files_limit()?;
    let mut systems = Vec::new();
    // etcd starts first, so that a missing program is reported at once.
    for system in [System::Etcd, System::Baseline, System::Quorate] {
        if arguments.includes_system(system) {
            systems.push((system, arguments.start(system)?));
        }
    }
    let mut turns = Vec::new();
    for (system, nodes) in &systems {
        let cases = Case::ALL.into_iter();
        let cases = cases.filter(|case| arguments.includes_case(*system, *case));
        turns.extend(cases.map(|case| (*system, nodes, case)));
    }
    let mut blocks = Vec::new();
    for (round, turn) in run_sequence(turns.len(), arguments.rounds, RunOrder::Reversed) {
        let (system, nodes, case) = turns[turn];
        let block = block::measure(arguments, system, nodes, case, round)?;
        eprintln!("{block}");
        blocks.push(block);
    }
    let tables = [figures::ratio_table(&blocks), figures::case_table(&blocks)];
    output::print_line(arguments.common.json, tables.join("\n"));
    output::print_json(arguments.common.json, &blocks)
}
