//! Runs every short sequence of an operator's actions against the real code.
//!
//! Scripted scenarios cover only the combinations of copies, rollbacks and new addresses that their
//! author has thought of. Here a program lists them: [`Sequence::all`] returns every order of the
//! actions in `action`, and [`run`] carries one out on a simulated quorum while clients write and
//! read. After the last action, all partitions end and all names are corrected.
//!
//! A sequence must then have kept four promises:
//!
//! - No acknowledged write is lost, unless the operator has rolled back all voters.
//! - No node has given a wrong answer.
//! - No original has been stopped as a clone.
//! - Each running node follows its leader, which it shows by reading a new write.
//!
//! Each broken promise must match one of the [`Case`]s that `docs/identity.md` lists. If the page
//! names a remedy for a node that does not follow, that remedy must work.
//!
//! The order of the messages comes from a seed, so this is a search and not a proof.

mod action;
mod cases;
mod clients;
mod deployment;
mod mistakes;
mod operator;
mod outcome;
mod promise;

pub use action::Sequence;
pub use cases::Case;
pub use outcome::{Finding, Outcome};
pub use promise::Promise;

use super::site::BootstrapSim;
use crate::checkers::Violation;
use crate::mutant::Mutant;
use crate::rng::Rng;
use crate::scenario::{FirstCommand, Scenario};
use crate::trace::{EventSource, Trace};
use crate::world::queue::{MS, US};
use deployment::Deployment;
use quorate_format::crc32c;
use quorate_state::driver::panic_message;
use std::panic::{AssertUnwindSafe, catch_unwind};

/// The planted bugs that sequences detect, each with the name of the guard that it disables.
pub const MUTANTS: [(&str, Mutant); 4] = [
    ("rollback", Mutant::RollbackIgnored),
    ("unlisted", Mutant::UnlistedQuorumHeard),
    ("outgrown", Mutant::OutgrownVoterLeads),
    ("misdirected", Mutant::MisdirectedVoterHeard),
];

/// The settings of a run that are not part of its sequence.
#[derive(Clone, Copy, Debug, Default)]
pub struct Options {
    /// The seed, which determines the order of the messages together with the sequence.
    pub seed: u64,
    /// The bug that is planted in all nodes, if any.
    pub mutant: Option<Mutant>,
    /// Whether to print the events.
    pub prints_trace: bool,
}

/// Runs one sequence. A panic in the code under test is reported in the outcome.
#[must_use]
pub fn run(sequence: &Sequence, options: Options) -> Outcome {
    let failure = match catch_unwind(AssertUnwindSafe(|| try_run(sequence, options))) {
        Ok(Ok(outcome)) => return outcome,
        Ok(Err(violation)) => violation,
        Err(panic) => Violation::Panicked(panic_message(&*panic).to_owned()),
    };
    Outcome {
        failure: Some(failure.to_string()),
        ..Outcome::default()
    }
}

fn try_run(sequence: &Sequence, options: Options) -> Result<Outcome, Violation> {
    let rng =
        &mut Rng::new(options.seed << 32 | u64::from(crc32c(sequence.to_string().as_bytes())));
    let trace = &mut Trace::new(options.prints_trace);
    let scenario = Scenario {
        mutant: options.mutant,
        ..quiet_scenario()
    };
    let mut site = BootstrapSim::new(scenario, rng, trace);
    site.runs_applications = true;
    let mut deployment = Deployment::start(site, sequence.voters)?;
    let mut outcome = Outcome::default();
    for action in &sequence.actions {
        let site = &deployment.site;
        (site.trace).print_line(site.now, EventSource::World, format_args!("{action}"));
        deployment.act(*action)?;
        deployment.judge_answers_and_stops(&mut outcome);
    }
    let site = &deployment.site;
    let text = format_args!("all partitions end, and all names are corrected");
    site.trace.print_line(site.now, EventSource::World, text);
    deployment.repair_network();
    deployment.judge_end(&mut outcome)?;
    Ok(outcome)
}

/// Returns the settings of nodes that run `quorate start` on healthy machines. The timeouts are
/// close to the defaults, but fixed, because early failure detection needs five times the Fetches.
fn quiet_scenario() -> Scenario {
    let mut scenario = Scenario {
        first_command: FirstCommand::Start,
        is_embedded: true,
        bootstrap: false,
        election_timeout_ms: 900,
        fetch_pipeline_depth: 1,
        segment_bytes: 32 << 10,
        snapshot_interval: 1 << 30,
        tail_bytes: 1 << 20,
        ..Scenario::healthy(0, 0, false)
    };
    scenario.network.usual = (50 * US, 2 * MS);
    scenario.disk.usual = (20 * US, 500 * US);
    scenario
}
