//! The `readers` benchmark, which measures what many readers cost a commit.
//!
//! All systems start once, and then take turns. Each block has one [`Case`], with new readers that
//! start at the end of the log. `figures` compares the blocks of one round with each other.

mod block;
pub(crate) mod figures;

use super::contenders::Contenders;
use crate::commands::at_least_one;
use crate::measure::machine::raise_open_files_limit;
use crate::measure::sweep::{RunOrder, parse_seconds, run_sequence};
use crate::measure::{Outcome, output};
use figures::Case;

#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// The cases. Default: all. A ratio also needs its case without readers
    #[arg(long, value_delimiter = ',')]
    cases: Vec<Case>,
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
    /// Do not lower the priority of the readers. Use this if they have CPUs of their own
    #[arg(long)]
    normal_priority: bool,
    #[command(flatten)]
    contenders: Contenders,
}

impl Arguments {
    fn includes_case(&self, case: Case) -> bool {
        self.cases.is_empty() || self.cases.contains(&case)
    }
}

pub(crate) fn run(arguments: &Arguments) -> Outcome<()> {
    raise_open_files_limit()?;
    let mut systems = Vec::new();
    for system in arguments.contenders.systems() {
        systems.push((system, arguments.contenders.start(system)?));
    }
    let mut turns = Vec::new();
    for (system, nodes) in &systems {
        let cases = Case::ALL.into_iter();
        let cases = cases.filter(|case| arguments.includes_case(*case));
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
    output::print_line(arguments.contenders.common.json, tables.join("\n"));
    output::print_json(arguments.contenders.common.json, &blocks)
}
