//! Quorate beside other systems, in one run on one machine: the same records, the same number of
//! commits under way, block by block in turn.
//!
//! `contestant` says who takes part and which client asks them. `peers` has the other systems, and
//! is only there with the feature of that name.

mod contestant;
#[cfg_attr(not(feature = "peers"), path = "compare/no_peers.rs")]
pub(crate) mod peers;
mod sustained;

use crate::commit::Plan;
use crate::latency::Latencies;
use crate::meter::{Meter, Usage};
use crate::told;
use clap::ValueEnum;
use contestant::{Contestant, Field};
use rustix::fs::syncfs;
use serde::Serialize;
use std::error::Error;
use std::fs::File;
use std::path::PathBuf;
use std::time::Duration;

/// Most commits under way in an open loop.
const OPEN_LOOP_CLIENTS: usize = 1024;

/// Who cannot do so much more than a rate in a closed loop is not asked for it in an open one.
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
    /// Print one JSON array
    #[arg(long)]
    json: bool,
}

/// Whom Quorate is compared with.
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

/// How commits are asked for.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
#[serde(rename_all = "lowercase")]
enum Loop {
    /// So many under way, always.
    Closed(usize),
    /// So many begun each second.
    Open(f64),
}

/// What one contestant came to in one cell. Latencies in microseconds; one that so few commits do
/// not tell is missing.
#[derive(Clone, Debug, Serialize)]
struct Row {
    name: String,
    #[serde(rename = "loop")]
    kind: &'static str,
    /// Commits under way, or begun each second.
    load: f64,
    record_size: usize,
    p50_us: Option<f64>,
    p75_us: Option<f64>,
    p90_us: Option<f64>,
    p99_us: Option<f64>,
    p999_us: Option<f64>,
    p9999_us: Option<f64>,
    max_us: Option<f64>,
    commits_per_s: f64,
    servers_cpu_s_per_million: f64,
    client_cpu_s_per_million: f64,
    disk_bytes_per_commit: f64,
    disk_flushes_per_commit: f64,
}

/// The blocks of one contestant in one cell.
struct Cell {
    latencies: Latencies,
    usage: Usage,
    seconds: f64,
}

/// Measures all cells and prints them.
pub(crate) fn run(arguments: &Arguments) -> Result<(), Box<dyn Error>> {
    if arguments.rounds == 0 || arguments.in_flight.contains(&0) {
        return Err("--rounds and --in-flight: at least 1".into());
    }
    let mut field = Field::start(arguments)?;
    for peer in &arguments.peers {
        match peer {
            Peer::Echo => field.add_echo()?,
            Peer::Etcd => peers::add_etcd(&mut field, arguments)?,
            Peer::Nats => peers::add_nats(&mut field, arguments)?,
            Peer::Kafka => peers::add_kafka(&mut field, arguments)?,
            // Its servers bring their load themselves.
            Peer::KafkaRaft => {}
        }
    }
    field.warm_up()?;
    let mut rows = Vec::new();
    for (rank, &record_size) in arguments.record_size.iter().enumerate() {
        // Java gains from each further second, so the cell with one client is the last.
        for &in_flight in arguments.in_flight.iter().rev() {
            let chosen = field.contestants.iter();
            let chosen = chosen.filter(|one| rank == 0 || !one.is_brief);
            let cell = measure(arguments, chosen, Loop::Closed(in_flight), record_size)?;
            report(&mut rows, cell, arguments.json);
        }
    }
    let record_size = arguments.record_size.first().copied().unwrap_or(256);
    for &rate in &arguments.rate {
        let chosen = field.contestants.iter();
        let chosen = chosen.filter(|one| !one.is_brief && best(&rows, one) > HEADROOM * rate);
        let cell = measure(arguments, chosen, Loop::Open(rate), record_size)?;
        report(&mut rows, cell, arguments.json);
    }
    if arguments.peers.contains(&Peer::KafkaRaft) {
        let ours = |rate| {
            let ours = field.contestants.iter().take(1);
            measure(arguments, ours, Loop::Open(rate), record_size)
        };
        let cell = peers::kafka_raft(arguments, record_size, ours)?;
        report(&mut rows, cell, arguments.json);
    }
    if let Some(seconds) = arguments.sustain {
        sustained::measure(arguments, field, seconds, &mut rows)?;
    }
    told::finish(arguments.json, &rows)
}

/// Most commits a second of a contestant so far.
fn best(rows: &[Row], one: &Contestant) -> f64 {
    let own = rows.iter().filter(|row| row.name == one.name);
    own.map(|row| row.commits_per_s).fold(0.0, f64::max)
}

/// One cell of the table: each in turn, again and again.
fn measure<'a>(
    arguments: &Arguments,
    chosen: impl Iterator<Item = &'a Contestant>,
    load: Loop,
    record_size: usize,
) -> Result<Vec<Row>, Box<dyn Error>> {
    let (clients, rate) = match load {
        Loop::Closed(clients) => (clients, None),
        Loop::Open(rate) => (OPEN_LOOP_CLIENTS, Some(rate)),
    };
    let plan = Plan {
        key: None,
        clients,
        rate,
        record_size,
        warm_up: Duration::from_secs_f64(arguments.seconds / 4.0),
        duration: Duration::from_secs_f64(arguments.seconds),
        spin: Duration::ZERO,
    };
    let chosen: Vec<&Contestant> = chosen.collect();
    let mut cells: Vec<Cell> = chosen.iter().map(|_| Cell::new()).collect();
    for round in 0..arguments.rounds {
        // Each round begins with another system.
        let first = round * chosen.len() / arguments.rounds;
        for index in (0..chosen.len()).cycle().skip(first).take(chosen.len()) {
            cells[index].add_block(arguments, chosen[index], &plan)?;
        }
    }
    let rows = chosen.iter().zip(&cells);
    Ok(rows
        .map(|(one, cell)| cell.row(one.name, load, record_size))
        .collect())
}

fn report(rows: &mut Vec<Row>, more: Vec<Row>, json: bool) {
    for row in more {
        told::tell(json, row.text());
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
        one: &Contestant,
        plan: &Plan,
    ) -> Result<(), Box<dyn Error>> {
        let meter = Meter::new(one.processes.clone(), &arguments.dir)?;
        let before = meter.read()?;
        let latencies = (one.run)(plan).map_err(|error| format!("{}: {error}", one.name))?;
        // Its dirty pages count for it, and must not slow down the next one.
        syncfs(File::open(&arguments.dir)?)?;
        // The warm-up is in the usage, so its part is taken off.
        let part = plan.duration.div_duration_f64(plan.warm_up + plan.duration);
        self.usage += (meter.read()? - before) * part;
        self.seconds += plan.duration.as_secs_f64();
        self.latencies.add(&latencies);
        meter.wait_until_still()?;
        Ok(())
    }

    fn row(&self, name: &str, load: Loop, record_size: usize) -> Row {
        let commits = self.latencies.count() as f64;
        let quantile = |fraction| self.latencies.known_quantile_us(fraction);
        Row {
            name: name.to_owned(),
            kind: load.name(),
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
        let load = match self.kind {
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
