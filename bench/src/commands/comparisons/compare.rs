//! The `compare` benchmark, which measures Quorate and other systems in one run on one machine.
//!
//! Each combination of load and record size is a *cell* of the result table. Within a cell the
//! systems alternate in short runs, called *blocks*, so that drift in the machine's speed affects
//! them equally.
//!
//! `systems` pairs each system with its client.

mod kafka_raft;
mod sustained;
mod systems;

use crate::measure::meter::{Meter, Usage, wait_until_idle};
use crate::measure::sweep::{Order, Subject, turns};
use crate::measure::table::nan_if_null;
use crate::measure::{Latencies, Outcome, Plan, output};
use clap::ValueEnum;
use rustix::fs::syncfs;
use serde::{Deserialize, Serialize};
use std::fs::File;
use std::path::PathBuf;
use std::time::Duration;
use systems::runs_all_loads;

/// The maximum number of commits in flight under an open-loop load.
const OPEN_LOOP_CLIENTS: usize = 1024;

/// The factor by which a system's best throughput must exceed an open-loop rate. Slower systems are
/// skipped at that rate.
const HEADROOM: f64 = 1.1;

#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Systems to compare with
    #[arg(
        long,
        value_delimiter = ',',
        default_value = "echo,etcd,nats,kafka,kafka-raft"
    )]
    peers: Vec<Peer>,
    /// Numbers of commits in flight (closed loop), over at most 16 connections
    #[arg(long, value_delimiter = ',', default_value = "1,4,16,64,256,1024")]
    in_flight: Vec<usize>,
    /// Sizes of a record's value, in bytes
    #[arg(long, value_delimiter = ',', default_value = "256,1024,16384")]
    record_size: Vec<usize>,
    /// Commits to begin per second, even while earlier ones are in flight (open loop), with the
    /// first record size. Latency counts from the planned start of a commit
    #[arg(long, value_delimiter = ',', default_value = "200,1000,5000,20000")]
    rate: Vec<f64>,
    /// Duration of one block
    #[arg(long, default_value_t = 0.5)]
    seconds: f64,
    /// Number of blocks of each cell
    #[arg(long, default_value_t = 2)]
    rounds: usize,
    /// At the end, measure the throughput of each system for this long without a pause. Quorate
    /// alone can write 2 GB in each second
    #[arg(long, value_name = "SECONDS")]
    sustain: Option<f64>,
    /// Directory in which `bench/peers/get` stored the other systems
    #[arg(long, default_value = "target/peers")]
    peers_dir: PathBuf,
    /// Directory for the data of all systems, on the disk to measure
    #[arg(long, default_value = ".")]
    dir: PathBuf,
    /// Program of the Quorate voters. Default: `quorate` beside this program, built if necessary
    #[arg(long, value_name = "PATH")]
    quorate: Option<PathBuf>,
    /// Leave out the quorum whose voters are pinned to CPUs
    #[arg(long)]
    unpinned: bool,
    /// Print one JSON array
    #[arg(long)]
    json: bool,
}

/// A system that Quorate can be compared with.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Peer {
    /// A server that only responds, without consensus and disk
    Echo,
    /// Three members of etcd, over gRPC
    Etcd,
    /// Three servers of NATS JetStream that fsync every write
    Nats,
    /// Three brokers of Kafka, with a default topic and one that flushes every message
    Kafka,
    /// Three raft servers of Kafka, which create their own load
    KafkaRaft,
}

/// The way in which the load generator paces commits.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
#[serde(rename_all = "lowercase")]
enum Loop {
    /// A closed loop that keeps this many commits in flight.
    Closed(usize),
    /// An open loop that starts this many commits per second.
    Open(f64),
}

/// The results of one system for one load and record size. A percentile is `None` if there are too
/// few samples to estimate it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Row {
    pub(crate) name: String,
    #[serde(rename = "loop")]
    pub(crate) kind: String,
    /// The number of commits in flight (closed loop) or started per second (open loop).
    pub(crate) load: f64,
    pub(crate) record_size: usize,
    pub(crate) p50_us: Option<f64>,
    pub(crate) p75_us: Option<f64>,
    pub(crate) p90_us: Option<f64>,
    pub(crate) p99_us: Option<f64>,
    pub(crate) p999_us: Option<f64>,
    pub(crate) p9999_us: Option<f64>,
    pub(crate) max_us: Option<f64>,
    pub(crate) commits_per_s: f64,
    #[serde(deserialize_with = "nan_if_null")]
    pub(crate) servers_cpu_s_per_million: f64,
    #[serde(deserialize_with = "nan_if_null")]
    pub(crate) client_cpu_s_per_million: f64,
    #[serde(deserialize_with = "nan_if_null")]
    pub(crate) disk_bytes_per_commit: f64,
    #[serde(deserialize_with = "nan_if_null")]
    pub(crate) disk_flushes_per_commit: f64,
}

/// The accumulated measurements of one system for one load and record size.
struct Cell {
    latencies: Latencies,
    usage: Usage,
    seconds: f64,
}

/// Measures every system under every load and prints the results.
pub(crate) fn run(arguments: &Arguments) -> Outcome<()> {
    if arguments.rounds == 0 || arguments.in_flight.contains(&0) {
        return Err("--rounds and --in-flight: at least 1".into());
    }
    let subjects = systems::start(arguments)?;
    let mut rows = Vec::new();
    for (rank, &record_size) in arguments.record_size.iter().enumerate() {
        // The JVM keeps getting faster as it warms up, so the single-client load runs last.
        for &in_flight in arguments.in_flight.iter().rev() {
            let chosen = subjects.iter();
            let chosen = chosen.filter(|one| rank == 0 || runs_all_loads(one));
            let cell = measure(arguments, chosen, Loop::Closed(in_flight), record_size)?;
            report(&mut rows, cell, arguments.json);
        }
    }
    let record_size = arguments.record_size.first().copied().unwrap_or(256);
    for &rate in &arguments.rate {
        let chosen = subjects.iter();
        let chosen = chosen.filter(|one| runs_all_loads(one) && best(&rows, one) > HEADROOM * rate);
        let cell = measure(arguments, chosen, Loop::Open(rate), record_size)?;
        report(&mut rows, cell, arguments.json);
    }
    if arguments.peers.contains(&Peer::KafkaRaft) {
        let ours = |rate| {
            let ours = subjects.iter().take(1);
            measure(arguments, ours, Loop::Open(rate), record_size)
        };
        let cell = kafka_raft::run(arguments, record_size, ours)?;
        report(&mut rows, cell, arguments.json);
    }
    if let Some(seconds) = arguments.sustain {
        sustained::measure(arguments, subjects, seconds, &mut rows)?;
    }
    output::finish(arguments.json, &rows)
}

/// Returns the highest throughput measured so far for a system, in commits per second.
fn best(rows: &[Row], one: &Subject<'static>) -> f64 {
    let own = rows.iter().filter(|row| row.name == one.system);
    own.map(|row| row.commits_per_s).fold(0.0, f64::max)
}

/// Measures the chosen systems under one load, alternating between them for several rounds.
fn measure<'a>(
    arguments: &Arguments,
    chosen: impl Iterator<Item = &'a Subject<'static>>,
    load: Loop,
    record_size: usize,
) -> Outcome<Vec<Row>> {
    let (clients, rate) = match load {
        Loop::Closed(clients) => (clients, None),
        Loop::Open(rate) => (OPEN_LOOP_CLIENTS, Some(rate)),
    };
    let plan = Plan {
        rate,
        record_size,
        warm_up: Duration::from_secs_f64(arguments.seconds / 4.0),
        ..Plan::closed(clients, arguments.seconds)
    };
    let chosen: Vec<&Subject<'static>> = chosen.collect();
    let mut cells: Vec<Cell> = chosen.iter().map(|_| Cell::new()).collect();
    for (_, index) in turns(chosen.len(), arguments.rounds, Order::Rotated) {
        cells[index].add_block(arguments, chosen[index], &plan)?;
    }
    let rows = chosen.iter().zip(&cells);
    Ok(rows
        .map(|(one, cell)| cell.row(one.system, load, record_size))
        .collect())
}

fn report(rows: &mut Vec<Row>, more: Vec<Row>, json: bool) {
    for row in more {
        output::print_line(json, row.text());
        rows.push(row);
    }
}

impl Cell {
    fn new() -> Cell {
        Cell {
            latencies: Latencies::new(),
            usage: Usage::default(),
            seconds: 0.0,
        }
    }

    fn add_block(
        &mut self,
        arguments: &Arguments,
        one: &Subject<'static>,
        plan: &Plan,
    ) -> Outcome<()> {
        let meter = Meter::new(one.cpu.nodes.clone(), &arguments.dir)?;
        let before = meter.read()?;
        let latencies = one.measure(plan)?;
        // Charge this system for its dirty pages, and keep them from slowing down the next system.
        syncfs(File::open(&arguments.dir)?)?;
        // The meter also covers the warm-up, so scale the usage to the measured interval.
        let part = plan.duration.div_duration_f64(plan.warm_up + plan.duration);
        self.usage += (meter.read()? - before) * part;
        self.seconds += plan.seconds_of(&latencies);
        self.latencies.add(&latencies);
        wait_until_idle(&one.cpu.nodes)
    }

    fn row(&self, name: &str, load: Loop, record_size: usize) -> Row {
        let commits = self.latencies.count() as f64;
        let quantile = |fraction| self.latencies.known_quantile_us(fraction);
        Row {
            name: name.to_owned(),
            kind: load.name().to_owned(),
            load: load.value(),
            record_size,
            p50_us: quantile(0.5),
            p75_us: quantile(0.75),
            p90_us: quantile(0.9),
            p99_us: quantile(0.99),
            p999_us: quantile(0.999),
            p9999_us: quantile(0.9999),
            max_us: (commits > 0.0).then(|| self.latencies.max_us()),
            commits_per_s: (commits / self.seconds).round(),
            servers_cpu_s_per_million: self.usage.servers_cpu_s / commits * 1e6,
            client_cpu_s_per_million: self.usage.client_cpu_s / commits * 1e6,
            disk_bytes_per_commit: self.usage.disk_bytes / commits,
            disk_flushes_per_commit: self.usage.disk_flushes / commits,
        }
    }
}

impl Loop {
    fn name(self) -> &'static str {
        match self {
            Loop::Closed(_) => "closed",
            Loop::Open(_) => "open",
        }
    }

    fn value(self) -> f64 {
        match self {
            Loop::Closed(clients) => clients as f64,
            Loop::Open(rate) => rate,
        }
    }
}

impl Row {
    fn text(&self) -> String {
        let us = |latency: Option<f64>| latency.map_or_else(|| "-".into(), |us| format!("{us:.0}"));
        let load = match self.kind.as_str() {
            "open" => format!("{} commits/s", self.load),
            _ => format!("{} in flight", self.load),
        };
        format!(
            "{:28} {load:>16} {:5} B: p50 {:>6} us, p99 {:>6}, p99.9 {:>6}, max {:>6}, \
             {:>7} commits/s, CPU {:.0} s per million ({:.0} of the client), {:.0} B and {:.3} \
             flushes to the disk each",
            self.name,
            self.record_size,
            us(self.p50_us),
            us(self.p99_us),
            us(self.p999_us),
            us(self.max_us),
            self.commits_per_s,
            self.servers_cpu_s_per_million,
            self.client_cpu_s_per_million,
            self.disk_bytes_per_commit,
            self.disk_flushes_per_commit
        )
    }
}
