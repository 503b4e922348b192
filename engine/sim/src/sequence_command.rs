//! Implements `quorate-sim sequences`, which runs sequences of an operator's actions.

use quorate_sim::internal::Mutant;
use quorate_sim::internal::sequences::{self, Case, MUTANTS, Options, Sequence};
use std::collections::BTreeMap;
use std::num::NonZero;
use std::process::ExitCode;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc;
use std::thread;

#[derive(clap::Args)]
pub struct Arguments {
    /// Run only these sequences, each in the form "3: partition 3, roll back all"
    #[arg(conflicts_with_all = ["length", "draw"])]
    sequences: Vec<Sequence>,
    /// Number of actions in each sequence
    #[arg(long, default_value_t = 2, value_parser = clap::value_parser!(u8).range(1..=4))]
    length: u8,
    /// Draw this many sequences by the seed, instead of running all
    #[arg(long, value_name = "COUNT")]
    draw: Option<usize>,
    /// Seed for the order of messages, and for --draw
    #[arg(long, default_value_t = 0)]
    seed: u64,
    /// Print the sequences without running them
    #[arg(long)]
    list: bool,
    /// Print the outcome of each sequence, not only of those that fail
    #[arg(long)]
    outcomes: bool,
    /// Print all events
    #[arg(long, requires = "sequences")]
    trace: bool,
    /// Disable a guard: rollback, unlisted, outgrown or misdirected
    #[arg(long, value_name = "GUARD", value_parser = parse_guard)]
    mutant: Option<Mutant>,
    /// Number of sequences that run in parallel [default: the number of processors]
    #[arg(long, conflicts_with = "trace")]
    jobs: Option<NonZero<usize>>,
}

/// Returns the planted bug that disables the guard with this name.
fn parse_guard(name: &str) -> Result<Mutant, &'static str> {
    let found = MUTANTS
        .into_iter()
        .find(|(guard, _)| guard.eq_ignore_ascii_case(name));
    let (_, mutant) = found.ok_or("use rollback, unlisted, outgrown or misdirected")?;
    Ok(mutant)
}

/// Runs the chosen sequences, and prints how many match each case. Returns whether all of them are
/// acceptable.
pub fn run(arguments: &Arguments) -> ExitCode {
    let length = arguments.length.into();
    let chosen = match arguments.draw {
        _ if !arguments.sequences.is_empty() => arguments.sequences.clone(),
        Some(count) => Sequence::draw(length, count, arguments.seed),
        None => Sequence::all(length),
    };
    if arguments.list {
        chosen.iter().for_each(|sequence| println!("{sequence}"));
        return ExitCode::SUCCESS;
    }
    let options = Options {
        seed: arguments.seed,
        mutant: arguments.mutant,
        prints_trace: arguments.trace,
    };
    let jobs = arguments.jobs.or(thread::available_parallelism().ok());
    let jobs = jobs.filter(|_| !arguments.trace).map_or(1, NonZero::get);
    let prints_all = arguments.outcomes || !arguments.sequences.is_empty();
    let (mut flawless, mut failed) = (0, 0);
    let mut counts = BTreeMap::from(Case::ALL.map(|case| (case, 0)));
    let next = AtomicUsize::new(0);
    let (sender, outcomes) = mpsc::channel();
    thread::scope(|scope| {
        for sender in vec![sender; jobs] {
            let (chosen, next) = (&chosen, &next);
            scope.spawn(move || {
                while let Some(sequence) = chosen.get(next.fetch_add(1, Ordering::Relaxed))
                    && sender
                        .send((sequence, sequences::run(sequence, options)))
                        .is_ok()
                {}
            });
        }
        for (sequence, outcome) in outcomes {
            if prints_all || !outcome.is_acceptable() {
                print!("{sequence}\n{outcome}");
            }
            failed += usize::from(!outcome.is_acceptable());
            flawless += usize::from(outcome.is_acceptable() && outcome.findings.is_empty());
            for case in outcome.cases() {
                *counts.entry(case).or_default() += 1;
            }
        }
    });
    let total = chosen.len();
    println!("{total} sequences: {flawless} keep all promises, {failed} fail");
    for (case, count) in counts.into_iter().filter(|(_, count)| *count > 0) {
        println!("{count:>7} match the case \"{}\"", case.name());
    }
    match failed {
        0 => ExitCode::SUCCESS,
        _ => ExitCode::from(crate::SAFETY_VIOLATION_EXIT_CODE),
    }
}
