//! The `volumes` benchmark, which models a real deployment with one volume per node and network
//! delay between the nodes.
//!
//! The systems run one after another. `disks` provides the volumes.

use super::compare::peers::on_volumes;
use crate::clients::{TOPIC, load};
use crate::measure::{Latencies, Outcome, Plan, output};
use crate::systems::deployment::{Deployment, Load};
use crate::systems::disks::{Choice, Volumes};
use crate::systems::floor::{self, bandwidth};
use crate::systems::quorate::{Quorum, QuorumArguments, Setup};
use crate::systems::site::Site;
use serde::Serialize;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The number of write groups into which the baseline combines the large records in flight.
const FLOOR_GROUPS: usize = 4;

#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Systems to measure. Others than these two need `bench/peers/get` and `--features peers`
    #[arg(long, value_delimiter = ',', default_value = "floor,quorate")]
    systems: Vec<System>,
    /// Loads, in this order. `batched` needs `--features peers`
    #[arg(long, value_delimiter = ',', default_value = "lone,small,large")]
    loads: Vec<Load>,
    /// Duration of each measurement. A warm-up of a quarter of it comes first
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u16).range(1..))]
    seconds: u16,
    /// Time that a relay adds between two nodes, there and back
    #[arg(long, default_value_t = 1000, value_name = "MICROSECONDS")]
    round_trip_us: u64,
    #[command(flatten)]
    volumes: Choice,
    /// Additional setting for Quorate's voters. Can be repeated
    #[arg(long, value_name = "KEY=VALUE")]
    set: Vec<String>,
    /// Directory in which `bench/peers/get` stored the other systems
    #[arg(long, default_value = "target/peers")]
    peers_dir: PathBuf,
    #[command(flatten)]
    home: QuorumArguments,
    /// Print one JSON array
    #[arg(long)]
    json: bool,
}

#[derive(Clone, Copy, Debug, clap::ValueEnum, Serialize)]
#[serde(rename_all = "kebab-case")]
enum System {
    /// The disk and network work of a commit, without a protocol
    Floor,
    /// With a retention of 128 MiB
    Quorate,
    Etcd,
    /// JetStream, with an fsync for every write
    Nats,
    /// With an fsync for every write
    Kafka,
    /// Kafka's defaults, without an fsync
    KafkaUnflushed,
}

/// The results of one system under one load. Disk statistics refer to the busiest volume.
#[derive(Serialize)]
struct Row {
    system: System,
    load: Load,
    p50_us: f64,
    p99_us: f64,
    commits_per_s: f64,
    mb_per_s: f64,
    requests_per_commit: Option<f64>,
    /// The I/O amplification: disk bytes read and written per byte of record values.
    traffic: Option<f64>,
}

/// Measures all systems and prints the figures.
pub(crate) fn run(arguments: &Arguments) -> Outcome<()> {
    let (peers, dir) = (&arguments.peers_dir, arguments.home.setup().parent);
    let seconds = f64::from(arguments.seconds);
    let mut rows = Vec::new();
    for &system in &arguments.systems {
        let volumes = Volumes::new(&arguments.volumes, dir)?;
        let site = Site {
            volumes: volumes.paths(),
            delay: Duration::from_micros(arguments.round_trip_us) / 2,
        };
        let deployment = match system {
            System::Floor => floor(dir, site),
            System::Quorate => quorate(arguments, &site)?,
            System::Etcd => on_volumes::etcd(peers, dir, &site)?,
            System::Nats => on_volumes::nats(peers, dir, &site)?,
            System::Kafka => on_volumes::kafka(peers, dir, &site, Some("1"))?,
            System::KafkaUnflushed => on_volumes::kafka(peers, dir, &site, None)?,
        };
        for &load in &arguments.loads {
            let row = measure((system, &deployment), load, seconds, &volumes);
            if let Some(row) = row.map_err(|error| format!("{system:?}, {load:?}: {error}"))? {
                output::print_line(arguments.json, row.text());
                rows.push(row);
            }
        }
    }
    output::finish(arguments.json, &rows)
}

fn measure(
    (system, deployment): (System, &Deployment),
    load: Load,
    seconds: f64,
    volumes: &Volumes,
) -> Outcome<Option<Row>> {
    // The floor fills new files for each run. It needs no warm-up, and its counts mean nothing.
    let is_server = !matches!(system, System::Floor);
    if is_server {
        (deployment.run)(load, seconds / 4.0)?;
    }
    let before = volumes.traffic()?;
    let Some(latencies) = (deployment.run)(load, seconds)? else {
        return Ok(None);
    };
    let (mut requests, mut bytes) = (0.0_f64, 0.0_f64);
    for (after, before) in volumes.traffic()?.into_iter().zip(before) {
        requests = requests.max(after.requests - before.requests);
        bytes = bytes.max(after.bytes - before.bytes);
    }
    let commits = latencies.count() as f64;
    let values = commits * load.plan(seconds).record_size as f64;
    // The batched load includes its own warm-up, which would distort the disk counts.
    let is_counted = is_server && load != Load::Batched;
    Ok(Some(Row {
        system,
        load,
        p50_us: latencies.quantile_us(0.5),
        p99_us: latencies.quantile_us(0.99),
        commits_per_s: commits / seconds,
        mb_per_s: values / seconds / 1e6,
        requests_per_commit: is_counted.then_some(requests / commits),
        traffic: is_counted.then_some(bytes / values),
    }))
}

fn floor(dir: &Path, site: Site) -> Deployment {
    let dir = dir.to_owned();
    let run = move |load: Load, seconds| match load {
        Load::Lone => floor::measure_at(&dir, &site, seconds).map(Some),
        Load::Large => {
            let plan = load.plan(seconds);
            let in_group = plan.clients / FLOOR_GROUPS;
            let grouped = Plan {
                clients: FLOOR_GROUPS,
                record_size: in_group * plan.record_size,
                ..plan
            };
            let (groups, mut records) = (bandwidth::run(&dir, &site, &grouped)?, Latencies::new());
            (0..in_group).for_each(|_| records.add(&groups));
            Ok(Some(records))
        }
        Load::Small | Load::Batched => Ok(None),
    };
    Deployment {
        run: Box::new(run),
        _nodes: Box::new(()),
    }
}

fn quorate(arguments: &Arguments, site: &Site) -> Outcome<Deployment> {
    let is_relayed = !site.delay.is_zero();
    let quorum = Quorum::start(&Setup {
        settings: &arguments.set,
        volumes: &site.volumes,
        is_relayed,
        is_unpinned: true,
        ..arguments.home.setup()
    })?;
    if is_relayed {
        quorum.delay(site.delay);
    }
    quorum.wait_until_quiet()?;
    quorum.change(&["upgrade"])?;
    let retention = "--set=retention.bytes=134217728";
    quorum.change(&["policy", "--set=cleanup.policy=delete", retention])?;
    let (leader, servers) = (quorum.leader()?, quorum.servers());
    let run = move |load: Load, seconds| match load {
        Load::Batched => on_volumes::batched(&servers, TOPIC, &load.plan(seconds)).map(Some),
        _ => load::run(&leader, &load.plan(seconds)).map(Some),
    };
    Ok(Deployment {
        run: Box::new(run),
        _nodes: Box::new(quorum),
    })
}

impl Row {
    fn text(&self) -> String {
        let counts = self.requests_per_commit.zip(self.traffic);
        let counts = counts.map(|(requests, traffic)| {
            format!(", {requests:.2} disk requests each, traffic {traffic:.2}")
        });
        format!(
            "{:24} p50 {:.0} us, p99 {:.0} us, {:.1} MB/s, {:.0} commits/s{}",
            format!("{:?}, {:?}:", self.system, self.load).to_lowercase(),
            self.p50_us,
            self.p99_us,
            self.mb_per_s,
            self.commits_per_s,
            counts.unwrap_or_default()
        )
    }
}
