//! The entry points that run a seed to completion.

use crate::checkers::Violation;
use crate::clients::program::SimulatedApplication;
use crate::clients::two_versions::MixedVersionStateMachine;
use crate::faults::recovery::recovery_scenario;
use crate::faults::settling::settling_scenario;
use crate::machines::{LatestOffsetStateMachine, random_proposal};
use crate::mutant::Mutant;
use crate::scenario::Scenario;
use crate::stats::Stats;
use crate::subject::{StateMachineHarness, StateMachineUnderTest};
use crate::trace::EventSource;
use crate::world::World;
use quorate_state::driver::panic_message;
use quorate_state::{Proposal, StateMachine};
use std::fmt::Debug;
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::rc::Rc;

/// The result of a simulation run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outcome {
    /// The seed of the run.
    pub seed: u64,
    /// The first violation, if any.
    pub violation: Option<Violation>,
    /// The event counters of the run.
    pub stats: Stats,
    /// The hash of the event trace, for comparing runs.
    pub trace_hash: u64,
}

/// Runs a scenario with Kafka clients. If that passes, a full run with faults is repeated with a
/// state machine. Every fourth seed then checks that leadership settles under lasting defects, and
/// another fourth that it reaches a recovered voter. If `tell` is set, prints the trace of all
/// runs.
///
/// A panic in the code under test is reported as a violation.
#[must_use]
pub fn run(scenario: Scenario, tell: bool) -> Outcome {
    let mut outcome = run_once(scenario.clone(), None, tell);
    if outcome.violation.is_some() || !scenario.is_full_run() || scenario.faults.is_empty() {
        return outcome;
    }
    let subject: Box<dyn StateMachineUnderTest> = match scenario.seed % 3 {
        0 => Box::new(StateMachineHarness::new(
            Rc::new(LatestOffsetStateMachine::default),
            Rc::new(random_proposal),
        )),
        _ => Box::new(MixedVersionStateMachine::new()),
    };
    // A scenario that was cut short serves to find or to shrink another violation.
    let is_whole = scenario.ends_at > 0;
    let mutant = scenario.mutant;
    let second = run_with_state_machine(scenario, subject, tell);
    outcome.stats += Stats {
        seeds: 0,
        ..second.stats
    };
    outcome.violation = second.violation;
    outcome.trace_hash ^= second.trace_hash;

    if is_whole && outcome.violation.is_none() {
        outcome.violation = match outcome.seed % 4 {
            0 => run_with_lasting_defects(outcome.seed, mutant, tell).violation,
            2 => run_with_recovering_voters(outcome.seed, mutant, tell).violation,
            _ => None,
        };
    }
    outcome
}

/// Runs a quorum whose links or processes stay slow, and checks that its leadership settles.
#[must_use]
pub fn run_with_lasting_defects(seed: u64, mutant: Option<Mutant>, tell: bool) -> Outcome {
    let scenario = Scenario {
        mutant,
        ..settling_scenario(seed)
    };
    run_world(
        World::new(scenario, None, tell),
        World::run_with_lasting_defects,
    )
}

/// Runs a quorum whose leaders become slow in turn, and checks that its leadership reaches a voter
/// that has recovered, without flapping.
#[must_use]
pub fn run_with_recovering_voters(seed: u64, mutant: Option<Mutant>, tell: bool) -> Outcome {
    let scenario = Scenario {
        mutant,
        ..recovery_scenario(seed)
    };
    run_world(
        World::new(scenario, None, tell),
        World::run_with_recovering_voters,
    )
}

/// Tests a state machine on one simulated quorum per seed.
///
/// Each run simulates about a minute of crashes, partitions, disk losses and membership changes,
/// with frequent snapshots. `new` creates an empty state machine. `command` builds a proposal from
/// a random number; the simulator overrides its timeout and its epoch restriction. The outputs and
/// snapshots on all nodes must equal those of a reference state machine, which applies the
/// committed log without faults.
///
/// # Panics
/// Panics if `seeds` is empty, and at the first divergence, error or panic in a run. The message
/// names the seed and the offset. The seed reproduces the run, provided that the state machine is
/// deterministic.
#[track_caller]
pub fn simulate<S: StateMachine<Output: PartialEq + Debug>>(
    seeds: Range<u64>,
    new: impl Fn() -> S + 'static,
    command: impl Fn(u64) -> Proposal<'static> + 'static,
) {
    assert!(!seeds.is_empty(), "the range {seeds:?} has no seed");
    let (new, command) = (Rc::new(new), Rc::new(command));
    for seed in seeds {
        let subject = Box::new(StateMachineHarness::new(new.clone(), command.clone()));
        let outcome = run_with_state_machine(Scenario::of(seed), subject, false);
        if let Some(violation) = outcome.violation {
            panic!(
                "seed {seed} failed: {violation}. The seeds {seed}..{} repeat it",
                seed + 1
            );
        }
    }
}

fn run_with_state_machine(
    scenario: Scenario,

    subject: Box<dyn StateMachineUnderTest>,
    tell: bool,
) -> Outcome {
    // An embedded leader moves the voter set into the log automatically, which a voter that lists
    // only itself could not follow.
    run_once(
        Scenario {
            lone_voter: None,
            is_embedded: true,
            ..scenario
        },
        Some(SimulatedApplication::new(subject)),
        tell,
    )
}

fn run_once(scenario: Scenario, program: Option<SimulatedApplication>, tell: bool) -> Outcome {
    run_world(World::new(scenario, program, tell), World::run)
}

fn run_world(mut world: World, run: fn(&mut World) -> Result<(), Violation>) -> Outcome {
    let seed = world.scenario.seed;
    let result = catch_unwind(AssertUnwindSafe(|| run(&mut world)));
    let violation = match result {
        Ok(result) => result.err(),
        Err(panic) => Some(Violation::Panicked(panic_message(&*panic).to_owned())),
    };
    if let Some(violation) = &violation {
        world
            .trace
            .print_line(world.now, EventSource::World, format_args!("{violation}"));
    }
    let expiries = &world.checkers.expiries;
    Outcome {
        seed,
        violation,
        stats: Stats {
            expired_keys: expiries.expired_count,
            takeovers: expiries.takeover_count,
            headers_before_switch: expiries.earlier_header_count,
            ..world.stats
        },
        trace_hash: world.trace.hash(),
    }
}
