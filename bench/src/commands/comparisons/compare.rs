//! The `compare` benchmark, which measures Quorate and other systems in one run on one machine.
//!
//! Each combination of load and record size is a *cell* of the result table. Within a cell the
//! systems alternate in short runs, called *blocks*, so that drift in the machine's speed affects
//! them equally.
//!
//! This is a preset of the sweep. `systems` pairs each system with its client.

mod kafka_raft;
mod sustained;
mod systems;

use crate::commands::{CommonArguments, at_least_one};
use crate::measure::meter::Usage;
use crate::measure::sweep::{Subject, Sweep, Totals};
use crate::measure::table::nan_if_null;
use crate::measure::{Outcome, Plan, output};
use clap::ValueEnum;
use serde::{Deserialize, Serialize};
use std::path::PathBuf;
use std::time::Duration;
use systems::runs_all_loads;

/// The maximum number of commits in flight under an open-loop load.
const OPEN_LOOP_CLIENTS: usize = 1024;

/// The factor by which a system's best throughput must exceed an open-loop rate. Slower systems are
/// skipped at that rate.
const RATE_HEADROOM: f64 = 1.1;

#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Systems to compare with
    #[arg(
        long,
        value_delimiter = ',',
        default_value = "echo,etcd,nats,kafka,kafka-raft"
    )]
    peers: Vec<Rival>,
    /// Numbers of commits in flight (closed loop), over at most 16 connections
    #[arg(long, value_delimiter = ',', default_value = "1,4,16,64,256,1024")]
    #[arg(value_parser = at_least_one)]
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
    #[arg(long, default_value_t = 2, value_parser = at_least_one)]
    rounds: usize,
    /// At the end, measure the throughput of each system for this long without a pause. Quorate
    /// alone can write 2 GB in each second
    #[arg(long, value_name = "SECONDS")]
    sustain: Option<f64>,
    /// Directory in which `bench/peers/get` stored the other systems
    #[arg(long, default_value = "target/peers")]
    peers_dir: PathBuf,
    #[command(flatten)]
    common: CommonArguments,
    /// Leave out the quorum whose voters are pinned to CPUs
    #[arg(long)]
    unpinned: bool,
}

/// A system that Quorate can be compared with.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Rival {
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

/// Measures every system under every load and prints the results.
pub(crate) fn run(arguments: &Arguments) -> Outcome<()> {
    let subjects = systems::start(arguments)?;
    let mut rows = Vec::new();
    let closed = |clients, record_size| Plan {
        record_size,
        warm_up: Duration::from_secs_f64(arguments.seconds / 4.0),
        ..Plan::closed_loop(clients, arguments.seconds)
    };
    for (rank, &record_size) in arguments.record_size.iter().enumerate() {
        // The JVM keeps getting faster as it warms up, so the single-client load runs last.
        for &in_flight in arguments.in_flight.iter().rev() {
            let chosen = subjects.iter();
            let chosen = chosen.filter(|one| rank == 0 || runs_all_loads(one));
            let cell = measure(arguments.rounds, chosen, &closed(in_flight, record_size))?;
            print_and_keep(&mut rows, cell, arguments.common.json);
        }
    }
    let record_size = arguments.record_size.first().copied().unwrap_or(256);
    let open = |rate| Plan {
        rate: Some(rate),
        ..closed(OPEN_LOOP_CLIENTS, record_size)
    };
    for &rate in &arguments.rate {
        let chosen = subjects.iter();
        let chosen = chosen
            .filter(|one| runs_all_loads(one) && peak_rate(&rows, one) > RATE_HEADROOM * rate);
        let cell = measure(arguments.rounds, chosen, &open(rate))?;
        print_and_keep(&mut rows, cell, arguments.common.json);
    }
    if arguments.peers.contains(&Rival::KafkaRaft) {
        let plan = open(kafka_raft::RECORDS_PER_S);
        for linger in kafka_raft::LINGERS_MS {
            // Each run of Kafka follows one of Quorate at the same rate.
            let mut cell = measure(arguments.rounds, &subjects[..1], &plan)?;
            cell.push(kafka_raft::measure(arguments, &plan, linger)?);
            print_and_keep(&mut rows, cell, arguments.common.json);
        }
    }
    if let Some(seconds) = arguments.sustain {
        sustained::measure(arguments, subjects, seconds, &mut rows)?;
    }
    output::print_json(arguments.common.json, &rows)
}

/// Returns the highest throughput measured so far for a system, in commits per second.
fn peak_rate(rows: &[Row], one: &Subject<'static>) -> f64 {
    let own = rows.iter().filter(|row| row.name == one.system);
    own.map(|row| row.commits_per_s).fold(0.0, f64::max)
}

/// Measures the chosen systems under one load, alternating between them for several rounds.
fn measure<'a>(
    rounds: usize,
    chosen: impl IntoIterator<Item = &'a Subject<'static>>,
    plan: &Plan,
) -> Outcome<Vec<Row>> {
    let chosen = Vec::from_iter(chosen);
    let totals = Sweep::with_metering(rounds).measure(&chosen, plan)?;
    let row = |(subject, totals): (&Subject<'_>, Totals)| {
        let commits = totals.latencies.count() as f64;
        let quantile = |fraction| totals.latencies.try_quantile_us(fraction);
        Row {
            p50_us: quantile(0.5),
            p75_us: quantile(0.75),
            p90_us: quantile(0.9),
            p99_us: quantile(0.99),
            p999_us: quantile(0.999),
            p9999_us: quantile(0.9999),
            max_us: (commits > 0.0).then(|| totals.latencies.max_us()),
            commits_per_s: (commits / totals.seconds).round(),
            ..Row::from_usage(subject.system, plan, totals.usage, commits)
        }
    };
    Ok(chosen.into_iter().zip(totals).map(row).collect())
}

fn print_and_keep(rows: &mut Vec<Row>, more: Vec<Row>, json: bool) {
    for row in more {
        output::print_line(json, row.to_text());
        rows.push(row);
    }
}

impl Row {
    /// Returns a row with the load and its costs, but without latencies or a rate.
    fn from_usage(name: &str, plan: &Plan, usage: Usage, commits: f64) -> Self {
        Self {
            name: name.to_owned(),
            kind: plan.rate.map_or("closed", |_| "open").to_owned(),
            load: plan.rate.unwrap_or(plan.clients as f64),
            record_size: plan.record_size,
            servers_cpu_s_per_million: usage.servers_cpu_s / commits * 1e6,
            client_cpu_s_per_million: usage.client_cpu_s / commits * 1e6,
            disk_bytes_per_commit: usage.disk_bytes / commits,
            disk_flushes_per_commit: usage.disk_flushes / commits,
            ..Self::default()
        }
    }

    fn to_text(&self) -> String {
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
