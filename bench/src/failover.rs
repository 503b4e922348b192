//! How long clients are without a leader when theirs fails: from the fault to the first commit that
//! another voter led.
//!
//! Three voters with default timeouts, and a client at each of them that commits record after
//! record, or is refused as long as its voter does not lead. Election, LeaderChange record, the
//! client's own record and its response are all in the time. After each round the quorum is made
//! whole again.

pub(crate) mod writers;

use crate::latency::Latencies;
use crate::quorum::{Home, Quorum, Setup};
use crate::told;
use clap::ValueEnum;
use rustix::process::Signal;
use serde::Serialize;
use std::error::Error;
use std::time::Instant;
use writers::Writers;

/// Size of a record's value.
const RECORD_BYTES: usize = 256;

#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Faults of the leader
    #[arg(
        long,
        value_delimiter = ',',
        default_value = "kill,term,stop,partition,transfer"
    )]
    fault: Vec<Fault>,
    /// Number of rounds for each fault
    #[arg(long, default_value_t = 50)]
    rounds: usize,
    #[command(flatten)]
    home: Home,
    /// Keep the data and logs of the voters
    #[arg(long)]
    keep: bool,
    /// Print one JSON array
    #[arg(long)]
    json: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ValueEnum)]
#[serde(rename_all = "lowercase")]
enum Fault {
    /// SIGKILL: the process ends at once
    Kill,
    /// SIGTERM: the leader hands over
    Term,
    /// SIGSTOP: the process is suspended
    Stop,
    /// The leader cannot reach the other voters, but clients can reach all voters
    Partition,
    /// No fault: an operator moves leadership. Measured from the last commit of the old leader
    Transfer,
}

/// What one fault came to.
#[derive(Debug, Serialize)]
struct Figures {
    fault: Fault,
    rounds: u64,
    p50_ms: f64,
    p99_ms: f64,
    max_ms: f64,
}

/// Measures each fault and prints the figures.
pub(crate) fn run(arguments: &Arguments) -> Result<(), Box<dyn Error>> {
    if arguments.rounds == 0 {
        return Err("--rounds: at least 1".into());
    }
    let mut all = Vec::new();
    for &fault in &arguments.fault {
        let figures = Figures::of(fault, &measure(arguments, fault)?);
        told::tell(arguments.json, figures.text());
        all.push(figures);
    }
    told::finish(arguments.json, &all)
}

/// A quorum of its own for each fault: between voters that can be cut off from each other stands a
/// relay, which would answer for a dead one.
fn measure(arguments: &Arguments, fault: Fault) -> Result<Latencies, Box<dyn Error>> {
    let mut quorum = Quorum::start(&Setup {
        is_relayed: fault == Fault::Partition,
        is_kept: arguments.keep,
        ..arguments.home.setup()
    })?;
    let mut writers = Writers::start(&quorum.addresses(), RECORD_BYTES)?;
    let mut latencies = Latencies::new();
    for round in 1..=arguments.rounds {
        let leader = quorum.wait_until_whole()?;
        writers.wait_for_commit_of(leader)?;
        let mut start = Instant::now();
        match fault {
            Fault::Kill => quorum.signal(leader, Signal::KILL)?,
            Fault::Term => quorum.signal(leader, Signal::TERM)?,
            Fault::Stop => quorum.signal(leader, Signal::STOP)?,
            Fault::Partition => quorum.cut_off(leader),
            Fault::Transfer => quorum.order_transfer(leader)?,
        }
        let change = writers.next_change_from(leader, start)?;
        if fault == Fault::Transfer {
            start = change.last_before;
        }
        let (successor, latency) = (change.successor, change.at - start);
        latencies.record(latency);
        eprintln!("{fault:?} {round}: voter {leader}, then {successor} after {latency:.1?}");
        quorum.repair(leader)?;
    }
    Ok(latencies)
}

impl Figures {
    fn of(fault: Fault, latencies: &Latencies) -> Self {
        let ms = |us: f64| (us / 100.0).round() / 10.0;
        Self {
            fault,
            rounds: latencies.count(),
            p50_ms: ms(latencies.quantile_us(0.5)),
            p99_ms: ms(latencies.quantile_us(0.99)),
            max_ms: ms(latencies.max_us()),
        }
    }

    fn text(&self) -> String {
        let Self {
            fault,
            rounds,
            p50_ms,
            p99_ms,
            max_ms,
        } = self;
        format!("{fault:?}, {rounds} rounds: p50 {p50_ms} ms, p99 {p99_ms} ms, max {max_ms} ms")
    }
}
