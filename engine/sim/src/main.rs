//! The `quorate-sim` binary, which runs seeds and reports violations. The `real` subcommand applies
//! the same checkers to real processes.
//!
//! The exit code is 2 for a safety violation, 3 for a liveness violation, and 1 if a mutant went
//! undetected or the run could not be carried out.

#![forbid(unsafe_code)]

mod batch;
mod mutants;
#[allow(clippy::disallowed_methods)] // real processes need the real clock
mod real;
mod sequence_command;

use batch::SeedBatch;
use clap::Parser;
use quorate_sim::internal::{Cut, FULL_LOAD, Outcome, S, Scenario, Violation, run, shrink};
use std::num::NonZero;
use std::process::ExitCode;
use std::thread::available_parallelism;

/// A run makes many small allocations, so mimalloc is about 10 % faster than the system allocator.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const SAFETY_VIOLATION_EXIT_CODE: u8 = 2;
const LIVENESS_VIOLATION_EXIT_CODE: u8 = 3;

/// Runs a quorum in a simulated world. The seed decides everything that happens.
#[derive(Parser)]
#[command(name = "quorate-sim", args_conflicts_with_subcommands = true)]
struct Args {
    #[command(subcommand)]
    command: Option<Command>,
    /// Run only this seed
    #[arg(long, conflicts_with_all = ["seeds", "first_seed"])]
    seed: Option<u64>,
    /// Number of seeds to run
    #[arg(long, default_value_t = 100)]
    seeds: u64,
    /// First seed
    #[arg(long, default_value_t = 0)]
    first_seed: u64,
    /// Number of seeds that run in parallel [default: the number of processors]
    #[arg(long)]
    jobs: Option<NonZero<usize>>,
    /// Continue after a failure, and list all seeds that fail
    #[arg(long)]
    keep_going: bool,
    /// Print all events of the run
    #[arg(long, requires = "seed")]
    trace: bool,
    /// Inject no faults, and fail if a new leader is elected
    #[arg(long, conflicts_with_all = ["faults", "faults_until_ms", "mutants"])]
    healthy: bool,
    /// Simulated minutes without faults
    #[arg(
        long,
        requires = "healthy",
        default_value_t = 60,
        value_name = "SIMULATED"
    )]
    minutes: u64,
    /// Let producers send again after each response. The logs are in memory and take 1 GiB for a
    /// few minutes
    #[arg(long, requires = "healthy")]
    full_load: bool,
    /// Inject known bugs, and show how many seeds find each one. PART selects bugs by a part of
    /// their names. With --seed, that seed runs with the first of them
    #[arg(long, value_name = "PART")]
    mutants: Option<Option<String>>,
    #[command(flatten)]
    cut: CutArgs,
}

#[derive(clap::Subcommand)]
enum Command {
    /// Run real voters on this machine, with the same checkers
    Real(real::Arguments),
    /// Run every short sequence of an operator's actions, such as copies and rollbacks
    Sequences(sequence_command::Arguments),
}

/// What of the seed's run to leave out; a failing seed says which.
#[derive(clap::Args)]
struct CutArgs {
    /// Number of voters, instead of the number that the seed decides
    #[arg(long)]
    voters: Option<usize>,
    /// Number of observers, instead of the number that the seed decides
    #[arg(long)]
    observers: Option<usize>,
    /// Numbers of the faults to inject from the seed's plan, or `none`
    #[arg(long, requires = "seed", value_name = "NUMBERS")]
    faults: Option<String>,
    /// Inject no faults after this simulated time, in ms
    #[arg(long, value_name = "MS")]
    faults_until_ms: Option<u64>,
}

impl CutArgs {
    fn parse(&self) -> Result<Cut, String> {
        let numbers = |text: &String| {
            let words = text.split(',').filter(|_| text != "none");
            let number = |word: &str| {
                let parsed = word.trim().parse();
                parsed.map_err(|_| format!("--faults: {word:?} is not the number of a fault"))
            };
            words.map(number).collect::<Result<Vec<usize>, _>>()
        };
        Ok(Cut {
            voters: self.voters,
            observers: self.observers,
            faults: self.faults.as_ref().map(numbers).transpose()?,
            faults_until_ms: self.faults_until_ms,
        })
    }
}

fn main() -> ExitCode {
    let args = Args::parse();
    if let Some(Command::Real(arguments)) = &args.command {
        return run_with_real_processes(arguments);
    }
    std::panic::set_hook(Box::new(|_| {}));
    if let Some(Command::Sequences(arguments)) = &args.command {
        return sequence_command::run(arguments);
    }
    let jobs = args.jobs.or(available_parallelism().ok());
    let batch = SeedBatch {
        first_seed: args.first_seed,
        seed_count: args.seeds.max(1),
        jobs: jobs.map_or(1, NonZero::get),
        keep_going: args.keep_going,
    };
    let mut mutant = None;
    if let Some(part) = &args.mutants {
        let part = part.as_deref().unwrap_or_default();
        let named = mutants::find_mutants_by_name(part);
        let Some(&first) = named.first() else {
            eprintln!("error: --mutants: no bug has {part:?} in its name");
            return ExitCode::FAILURE;
        };
        mutant = Some(first);
        if args.seed.is_none() {
            return mutants::run_and_report_mutants(&batch, &named);
        }
    }
    let cut = match args.cut.parse() {
        Ok(cut) => cut,
        Err(error) => {
            eprintln!("error: {error}");
            return ExitCode::FAILURE;
        }
    };
    let made = |seed| {
        if args.healthy {
            Scenario::healthy(seed, args.minutes.max(1) * 60 * S, args.full_load)
        } else {
            Scenario {
                mutant,
                ..Scenario::of(seed)
            }
        }
    };
    match args.seed {
        Some(seed) => run_one_seed(made(seed).cut_to(&cut), args.trace),
        None => run_seed_batch(&batch, &cut, made),
    }
}

fn run_with_real_processes(arguments: &real::Arguments) -> ExitCode {
    match real::run(arguments) {
        Ok(None) => {
            println!("no failure");
            ExitCode::SUCCESS
        }
        Ok(Some(violation)) => {
            println!("failed: {violation}");
            violation_exit_code(&violation)
        }
        Err(error) => {
            eprintln!("error: {error}");
            ExitCode::FAILURE
        }
    }
}

fn run_one_seed(scenario: Scenario, tell: bool) -> ExitCode {
    let seed = scenario.seed;
    let outcome = run(scenario, tell);
    let Some(violation) = &outcome.violation else {
        println!("no failure in {}", outcome.stats);
        return ExitCode::SUCCESS;
    };
    println!("seed {seed} failed: {violation}");
    exit_code(&outcome)
}

fn run_seed_batch(batch: &SeedBatch, cut: &Cut, made: impl Fn(u64) -> Scenario + Sync) -> ExitCode {
    let cut_down = |seed| made(seed).cut_to(cut);
    let (totals, failures) = batch.run(cut_down, |line| println!("{line}"));
    if failures.is_empty() {
        println!("no failure in {totals}");
    }
    for outcome in &failures {
        print_failure_report(outcome, cut, &made(outcome.seed));
    }
    // A safety violation takes precedence over a liveness violation.
    let codes = failures.iter().map(exit_code);
    let is_safety = |code: &ExitCode| *code == ExitCode::from(SAFETY_VIOLATION_EXIT_CODE);
    let worst = codes.clone().find(is_safety).or(codes.clone().next());
    worst.unwrap_or(ExitCode::SUCCESS)
}

fn exit_code(outcome: &Outcome) -> ExitCode {
    outcome
        .violation
        .as_ref()
        .map_or(ExitCode::SUCCESS, violation_exit_code)
}

fn violation_exit_code(violation: &Violation) -> ExitCode {
    ExitCode::from(if violation.is_liveness() {
        LIVENESS_VIOLATION_EXIT_CODE
    } else {
        SAFETY_VIOLATION_EXIT_CODE
    })
}

/// Prints a violation and the commands that reproduce it, both in full and minimized.
fn print_failure_report(outcome: &Outcome, cut: &Cut, scenario: &Scenario) {
    let Some(violation) = &outcome.violation else {
        return;
    };
    let seed = outcome.seed;
    let minutes = scenario.ends_at / (60 * S);
    let healthy = match (
        scenario.faults.is_empty(),
        scenario.commits_per_s == FULL_LOAD,
    ) {
        (false, _) => String::new(),
        (_, false) => format!("--healthy --minutes {minutes} "),
        (_, true) => format!("--healthy --full-load --minutes {minutes} "),
    };
    let command = format!("cargo run --release -p quorate-sim -- {healthy}--seed");
    println!("seed {seed} failed: {violation}");
    println!("  reproduce it: {command} {seed} --trace{cut}");
    let less = shrink(scenario, cut, violation);
    println!("  in short:     {command} {seed} --trace{less}");
}
