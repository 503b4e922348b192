//! The `volumes` benchmark, which models a real deployment with one volume per node and network
//! delay between the nodes.
//!
//! This is a preset of the sweep with one round, in which the systems run one after another.

use crate::clients::{Batching, FIVE_BATCHES, TOPIC, grpc, leader, librdkafka, load, nats};
use crate::commands::CommonArguments;
use crate::measure::sweep::{Subject, Sweep};
use crate::measure::{Latencies, Outcome, Plan, names, output};
use crate::systems::disks::{VolumeArguments, Volumes};
use crate::systems::floor::{self, bandwidth};
use crate::systems::kafka::{self, FSYNC_TOPIC, NO_FSYNC_TOPIC};
use crate::systems::quorate::Quorum;
use crate::systems::site::Site;
use crate::systems::{self, Cluster, etcd};
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;

/// The number of write groups into which the baseline combines the large records in flight.
const FLOOR_WRITE_GROUPS: usize = 4;

/// The records in flight under the batched load, which stay below librdkafka's limit of 100,000.
const BATCHED_IN_FLIGHT: usize = 50_000;

/// The duration of each of the two warm-up loads that let the JVM compile Kafka's hot code.
const JAVA_WARM_UP_S: f64 = 20.0;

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
    volumes: VolumeArguments,
    /// Additional setting for Quorate's voters. Can be repeated
    #[arg(long, value_name = "KEY=VALUE")]
    set: Vec<String>,
    /// Directory in which `bench/peers/get` stored the other systems
    #[arg(long, default_value = "target/peers")]
    peers_dir: PathBuf,
    #[command(flatten)]
    common: CommonArguments,
}

#[derive(Clone, Copy, Debug, PartialEq, clap::ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum System {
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

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Load {
    /// One record of 256 bytes at a time
    Lone,
    /// 1,024 records of 256 bytes in flight
    Small,
    /// 256 records of 4,000 bytes in flight
    Large,
    /// Records of 256 bytes from librdkafka with its default batching, for Quorate and Kafka
    Batched,
}

impl Load {
    fn plan(self, seconds: f64) -> Plan {
        let closed = |clients| Plan::closed_loop(clients, seconds).without_warm_up();
        match self {
            Self::Lone => closed(1),
            Self::Small => closed(1024),
            Self::Large => Plan {
                record_size: 4000,
                ..closed(256)
            },
            // Exclude the initial burst that fills librdkafka's queue.
            Self::Batched => Plan {
                warm_up: Duration::from_millis(500),
                ..closed(BATCHED_IN_FLIGHT)
            },
        }
    }

    fn suits_system(self, system: System) -> bool {
        match system {
            System::Floor => matches!(self, Self::Lone | Self::Large),
            System::Etcd | System::Nats => self != Self::Batched,
            System::Quorate | System::Kafka | System::KafkaUnflushed => true,
        }
    }
}

/// The results of one system under one load. Disk statistics refer to the busiest volume.
#[derive(Serialize, Deserialize)]
pub(crate) struct Row {
    pub(crate) system: System,
    pub(crate) load: Load,
    pub(crate) p50_us: f64,
    pub(crate) p99_us: f64,
    pub(crate) commits_per_s: f64,
    pub(crate) mb_per_s: f64,
    pub(crate) requests_per_commit: Option<f64>,
    /// The I/O amplification: disk bytes read and written per byte of record values.
    pub(crate) traffic: Option<f64>,
}

/// Measures all systems and prints the figures.
pub(crate) fn run(arguments: &Arguments) -> Outcome<()> {
    let dir = &arguments.common.dir;
    let seconds = f64::from(arguments.seconds);
    let mut rows = Vec::new();
    for &system in &arguments.systems {
        let volumes = Volumes::new(&arguments.volumes, dir)?;
        let site = volumes.site(dir, arguments.round_trip_us);
        let mut subject = start(system, arguments, site.clone())?;
        subject.disks = site.disks();
        for &load in arguments
            .loads
            .iter()
            .filter(|load| load.suits_system(system))
        {
            let row = measure(system, &subject, load, seconds)
                .map_err(|error| format!("{system:?}, {load:?}: {error}"))?;
            output::print_line(arguments.common.json, row.to_text());
            rows.push(row);
        }
    }
    output::print_json(arguments.common.json, &rows)
}

fn measure(system: System, subject: &Subject<'_>, load: Load, seconds: f64) -> Outcome<Row> {
    // The floor fills new files for each run. It needs no warm-up, and its counts mean nothing.
    let is_server = !matches!(system, System::Floor);
    if is_server {
        (subject.run)(&load.plan(seconds / 4.0))?;
    }
    let totals = Sweep::with_metering(1).measure(&[subject], &load.plan(seconds))?;
    let latencies = &totals[0].latencies;
    let usage = totals[0].usage;
    let commits = latencies.count() as f64;
    let values = commits * load.plan(seconds).record_size as f64;
    // The batched load includes its own warm-up, which would distort the disk counts.
    let is_counted = is_server && load != Load::Batched;
    Ok(Row {
        system,
        load,
        p50_us: latencies.quantile_us(0.5),
        p99_us: latencies.quantile_us(0.99),
        commits_per_s: commits / seconds,
        mb_per_s: values / seconds / 1e6,
        requests_per_commit: is_counted.then_some(usage.volume_requests / commits),
        traffic: is_counted.then_some(usage.volume_bytes / values),
    })
}

fn start(system: System, arguments: &Arguments, site: Site) -> Outcome<Subject<'static>> {
    let peers = &arguments.peers_dir;
    Ok(match system {
        System::Floor => Subject::new(names::FLOOR, move |plan| run_floor(&site, plan)),
        System::Quorate => start_quorate(arguments, &site)?,
        System::Etcd => {
            Rc::new(etcd::start(names::ETCD, peers, &site)?).subject(names::ETCD, grpc::run)
        }
        System::Nats => systems::nats::start(peers, &site, &nats::LOG_STREAM)?
            .subject(names::NATS, |_, plan| nats::run(plan)),
        System::Kafka => start_kafka(peers, &site, FSYNC_TOPIC)?,
        System::KafkaUnflushed => start_kafka(peers, &site, NO_FSYNC_TOPIC)?,
    })
}

fn run_floor(site: &Site, plan: &Plan) -> Outcome<Latencies> {
    if plan.has_one_client() {
        return floor::measure_blocking(site, plan.duration.as_secs_f64());
    }
    let in_group = plan.clients / FLOOR_WRITE_GROUPS;
    let grouped = Plan {
        clients: FLOOR_WRITE_GROUPS,
        record_size: in_group * plan.record_size,
        ..plan.clone()
    };
    let groups = bandwidth::run(site, &grouped)?;
    let mut records = Latencies::default();
    (0..in_group).for_each(|_| records.merge(&groups));
    Ok(records)
}

fn start_kafka(peers: &Path, site: &Site, topic: &'static str) -> Outcome<Subject<'static>> {
    let nodes = kafka::start(peers, site, &[topic], &[])?;
    for clients in [16, 1] {
        let plan = Plan::closed_loop(clients, JAVA_WARM_UP_S);
        librdkafka::run(&nodes.servers(), topic, FIVE_BATCHES, &plan)?;
    }
    Ok(nodes.subject(topic, |servers, plan| match plan.clients {
        1 => load::run(&leader::find(servers, topic)?, plan),
        BATCHED_IN_FLIGHT => librdkafka::run(servers, topic, Batching::Linger, plan),
        _ => librdkafka::run(servers, topic, FIVE_BATCHES, plan),
    }))
}

fn start_quorate(arguments: &Arguments, site: &Site) -> Outcome<Subject<'static>> {
    let mut setup = arguments.common.setup().with_settings(&arguments.set);
    setup.site = site.clone();
    let quorum = Quorum::start_and_settle(setup.unpinned())?;
    quorum.run_admin("upgrade")?;
    quorum.run_admin("policy --set=cleanup.policy=delete --set=retention.bytes=134217728")?;
    let leader = quorum.leader()?;
    let client = move |servers: &[String], plan: &Plan| match plan.clients {
        BATCHED_IN_FLIGHT => librdkafka::run(servers, TOPIC, Batching::Linger, plan),
        _ => load::run(&leader, plan),
    };
    Ok(Rc::new(quorum).subject(names::QUORATE, client))
}

impl Row {
    fn to_text(&self) -> String {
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
