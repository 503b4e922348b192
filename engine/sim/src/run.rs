//! The entry points that run a seed to completion.

use crate::checkers::Violation;
use crate::clients::program::SimulatedApplication;
use crate::clients::two_versions::MixedVersionStateMachine;
use crate::faults::settling::settling_scenario;
use crate::holds::{ExtraStats, RunMode, WriteGroupHoldMode};
use crate::machines::{LatestOffsetStateMachine, random_proposal};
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

/// Runs a scenario with Kafka clients. If that passes and the scenario has faults but no mutant,
/// runs it again with a state machine. Every fourth seed then checks that leadership settles under
/// lasting defects. If `tell` is set, prints the trace of all runs.
///
/// A panic in the code under test is reported as a violation.
#[must_use]
pub fn run(scenario: Scenario, tell: bool) -> Outcome {
    // The seeds that detect the mutants were chosen without the hold.
    let holding = if scenario.mutant.is_some() {
        WriteGroupHoldMode::Off
    } else {
        WriteGroupHoldMode::On
    };
    run_with_group_hold_mode(scenario, holding, tell).0
}

/// Works like [`run`] in the given mode, and also returns the other counters.
#[doc(hidden)]
#[must_use]
pub fn run_with_group_hold_mode(
    scenario: Scenario,
    mode: impl Into<RunMode>,
    tell: bool,
) -> (Outcome, ExtraStats) {
    let mode = mode.into();
    let (mut outcome, mut extras) = run_once(scenario.clone(), mode, None, tell);
    if outcome.violation.is_some() || scenario.mutant.is_some() || scenario.faults.is_empty() {
        return (outcome, extras);
    }
    let subject: Box<dyn StateMachineUnderTest> = match scenario.seed % 3 {
        0 => Box::new(StateMachineHarness::new(
            Rc::new(LatestOffsetStateMachine::default),
            Rc::new(random_proposal),
        )),
        _ => Box::new(MixedVersionStateMachine::new()),
    };
    // A scenario that was cut short serves to find or to shrink another violation.
    let checks_settling = scenario.seed.is_multiple_of(4) && scenario.ends_at > 0;
    let (second, more_extras) = run_with_state_machine(scenario, mode, subject, tell);
    outcome.stats += Stats {
        seeds: 0,
        ..second.stats
    };
    outcome.violation = second.violation;
    outcome.trace_hash ^= second.trace_hash;
    extras += more_extras;
    if checks_settling && outcome.violation.is_none() {
        outcome.violation = run_with_lasting_defects(outcome.seed, mode, tell).violation;
    }
    (outcome, extras)
}

/// Runs a quorum whose links or processes stay slow, and checks that its leadership settles.
#[doc(hidden)]
#[must_use]
pub fn run_with_lasting_defects(seed: u64, mode: RunMode, tell: bool) -> Outcome {
    let world = World::new(settling_scenario(seed), mode, None, tell);
    run_world(world, World::run_with_lasting_defects).0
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
        let (outcome, _) = run_with_state_machine(
            Scenario::of(seed),
            WriteGroupHoldMode::On.into(),
            subject,
            false,
        );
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
    mode: RunMode,
    subject: Box<dyn StateMachineUnderTest>,
    tell: bool,
) -> (Outcome, ExtraStats) {
    // An embedded leader moves the voter set into the log automatically, which a voter that lists
    // only itself could not follow.
    run_once(
        Scenario {
            lone_voter: None,
            is_embedded: true,
            ..scenario
        },
        mode,
        Some(SimulatedApplication::new(subject)),
        tell,
    )
}

fn run_once(
    scenario: Scenario,
    mode: RunMode,
    program: Option<SimulatedApplication>,
    tell: bool,
) -> (Outcome, ExtraStats) {
    run_world(World::new(scenario, mode, program, tell), World::run)
}

fn run_world(
    mut world: World,
    run: fn(&mut World) -> Result<(), Violation>,
) -> (Outcome, ExtraStats) {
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
    let outcome = Outcome {
        seed,
        violation,
        stats: world.stats,
        trace_hash: world.trace.hash(),
    };
    let expiries = &world.checkers.expiries;
    let extra_stats = ExtraStats {
        expired_keys: expiries.expired_count,
        takeovers: expiries.takeover_count,
        headers_before_switch: expiries.earlier_header_count,
        ..world.extra_stats
    };
    (outcome, extra_stats)
}
