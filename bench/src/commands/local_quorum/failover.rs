//! The `failover` benchmark, which measures the time from a leader's failure to the first commit
//! under a new leader.
//!
//! Three voters run with default timeouts. Each has a client that produces continuously and is
//! rejected unless its voter is the leader. The measured time includes the election, the
//! LeaderChange record, and the client's own commit. Each round uses a fresh quorum, because voters
//! lengthen their timeout after several leaders have gone silent.
//!
//! With `--baseline`, two binaries take turns round by round, so that drift in the machine's speed
//! affects both.
//!
//! With `--defect`, nothing dies, but one part stays slow. `gray` runs that benchmark.

pub(crate) mod defect;
pub(crate) mod figures;
mod gray;
mod observation;

use crate::clients::key_calls::connect;
use crate::clients::load::build_batch;
use crate::clients::writers::Writers;
use crate::clients::{BlockingCommit, librdkafka};
use crate::commands::{CommonArguments, at_least_one};
use crate::measure::tasks::new_runtime;
use crate::measure::{Latencies, Outcome, output};
use crate::systems::Cluster;
use crate::systems::quorate::{Quorum, Setup};
use clap::ValueEnum;
use rustix::process::Signal;
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// Size of a record's value.
pub(super) const RECORD_BYTES: usize = 256;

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
    #[arg(long, default_value_t = 50, value_parser = at_least_one)]
    rounds: usize,
    /// The client that commits. Real clients take only the faults kill, stop and partition
    #[arg(long, default_value = "each")]
    client: ClientKind,
    /// Additional setting of librdkafka. Can be repeated
    #[arg(long, value_name = "KEY=VALUE")]
    client_set: Vec<String>,
    /// Additional setting for the voters. Can be repeated
    #[arg(long = "set", value_name = "KEY=VALUE")]
    voter_settings: Vec<String>,
    /// Another `quorate` program to measure in alternating rounds, such as an older release
    #[arg(long, value_name = "PATH")]
    baseline: Option<PathBuf>,
    #[command(flatten)]
    common: CommonArguments,
    /// Keep the data and logs of the voters
    #[arg(long)]
    keep: bool,
    #[command(flatten)]
    gray: gray::Arguments,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ValueEnum)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Fault {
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

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum ClientKind {
    /// A bare connection to each voter, which shows the time of the quorum alone
    Each,
    /// quorate-client with its defaults
    Quorate,
    /// librdkafka. Build with `--features peers`
    Librdkafka,
}

/// The failover times measured for one kind of fault.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct FailoverTimes {
    pub(crate) fault: Fault,
    pub(crate) rounds: u64,
    pub(crate) p50_ms: f64,
    pub(crate) p99_ms: f64,
    pub(crate) max_ms: f64,
    /// The times of the `--baseline` program in the same run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    baseline: Option<Box<FailoverTimes>>,
}

/// Measures each fault and prints the figures.
pub(crate) fn run(arguments: &Arguments) -> Outcome<()> {
    if !arguments.gray.defect.is_empty() {
        let settings = &arguments.voter_settings;
        return gray::run(&arguments.gray, &arguments.common, settings, arguments.keep);
    }
    let mut all = Vec::new();
    for &fault in &arguments.fault {
        let figures = measure(arguments, fault)?;
        output::print_line(arguments.common.json, figures.to_text());
        all.push(figures);
    }
    output::print_json(arguments.common.json, &all)
}

fn measure(arguments: &Arguments, fault: Fault) -> Outcome<FailoverTimes> {
    let (mut own, mut baseline) = (Latencies::default(), Latencies::default());
    for round in 1..=arguments.rounds {
        let latency = measure_round(arguments, fault, arguments.common.quorate.as_deref())?;
        own.record(latency);
        let mut result = format!("{latency:.1?}");
        if let Some(program) = &arguments.baseline {
            let latency = measure_round(arguments, fault, Some(program))?;
            baseline.record(latency);
            result += &format!(", baseline {latency:.1?}");
        }
        eprintln!("{fault:?}, round {round} of {}: {result}", arguments.rounds);
    }
    let mut times = FailoverTimes::from_latencies(fault, &own);
    if arguments.baseline.is_some() {
        times.baseline = Some(Box::new(FailoverTimes::from_latencies(fault, &baseline)));
    }
    Ok(times)
}

fn measure_round(arguments: &Arguments, fault: Fault, program: Option<&Path>) -> Outcome<Duration> {
    // Use relays only for partitions, because a relay would accept connections for a dead voter.
    let mut quorum = Quorum::start(Setup {
        is_relayed: fault == Fault::Partition,
        should_keep_data: arguments.keep,
        settings: arguments.voter_settings.clone(),
        ..Setup::new(program, &arguments.common.dir)
    })?;
    let leader = quorum.wait_until_idle()?;
    match arguments.client {
        ClientKind::Each => time_with_bare_connections(&mut quorum, leader, fault),
        ClientKind::Quorate => {
            time_with_client(quorate_client(&quorum)?, &mut quorum, leader, fault)
        }
        ClientKind::Librdkafka => {
            let commit = librdkafka::producer(&quorum.servers(), &arguments.client_set)?;
            time_with_client(commit, &mut quorum, leader, fault)
        }
    }
}

fn inject_fault(quorum: &mut Quorum, leader: i32, fault: Fault) -> Outcome<Instant> {
    let start = Instant::now();
    match fault {
        Fault::Kill => quorum.signal(leader, Signal::KILL)?,
        Fault::Term => quorum.signal(leader, Signal::TERM)?,
        Fault::Stop => quorum.signal(leader, Signal::STOP)?,
        Fault::Partition => quorum.isolate(leader),
        Fault::Transfer => quorum.start_transfer(leader)?,
    }
    Ok(start)
}

fn time_with_bare_connections(quorum: &mut Quorum, leader: i32, fault: Fault) -> Outcome<Duration> {
    let mut writers = Writers::start(&quorum.servers(), RECORD_BYTES)?;
    writers.wait_for_commit(leader)?;
    let mut start = inject_fault(quorum, leader, fault)?;
    let change = writers.wait_for_new_leader(leader, start)?;
    if fault == Fault::Transfer {
        start = change.paused_at;
        quorum.finish_transfer()?;
    }
    Ok(change.resumed_at - start)
}

fn time_with_client(
    mut commit: BlockingCommit,
    quorum: &mut Quorum,
    leader: i32,
    fault: Fault,
) -> Outcome<Duration> {
    if matches!(fault, Fault::Term | Fault::Transfer) {
        return Err("this --client needs --fault with kill, stop or partition".into());
    }
    (0..100).try_for_each(|_| commit())?;
    let start = inject_fault(quorum, leader, fault)?;
    // Let the fault take effect, so that the old leader cannot commit the record.
    std::thread::sleep(Duration::from_millis(5));
    commit()?;
    Ok(start.elapsed())
}

fn quorate_client(quorum: &Quorum) -> Outcome<BlockingCommit> {
    let runtime = new_runtime()?;
    let mut client = runtime.block_on(connect(&quorum.servers()))?;
    Ok(Box::new(move || {
        runtime.block_on(client.produce(build_batch(None, RECORD_BYTES)?.into()))?;
        Ok(())
    }))
}

impl FailoverTimes {
    fn from_latencies(fault: Fault, latencies: &Latencies) -> Self {
        let ms = |us: f64| (us / 100.0).round() / 10.0;
        Self {
            fault,
            rounds: latencies.count(),
            p50_ms: ms(latencies.quantile_us(0.5)),
            p99_ms: ms(latencies.quantile_us(0.99)),
            max_ms: ms(latencies.max_us()),
            baseline: None,
        }
    }

    fn to_text(&self) -> String {
        let mut text = format!(
            "{:?}, {} rounds: {}",
            self.fault,
            self.rounds,
            self.quantiles()
        );
        if let Some(baseline) = &self.baseline {
            let ratio = self.p50_ms / baseline.p50_ms;
            text += &format!(
                "; baseline: {}; ratio of p50: {ratio:.2}",
                baseline.quantiles()
            );
        }
        text
    }

    fn quantiles(&self) -> String {
        format!(
            "p50 {} ms, p99 {} ms, max {} ms",
            self.p50_ms, self.p99_ms, self.max_ms
        )
    }
}
