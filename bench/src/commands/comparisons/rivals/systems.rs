//! Starts the compared systems, and pairs each with its clients.

use crate::clients::{Batching, FIVE_BATCHES, TOPIC, appender, grpc, librdkafka, load, nats};
use crate::commands::CommonArguments;
use crate::measure::sweep::Subject;
use crate::measure::{Outcome, Plan, names};
use crate::systems::disks::{VolumeArguments, Volumes};
use crate::systems::floor::{self, Engine};
use crate::systems::kafka::{self, FSYNC_TOPIC, NO_FSYNC_TOPIC};
use crate::systems::processes::Processes;
use crate::systems::quorate::{Quorum, Setup};
use crate::systems::site::Site;
use crate::systems::{self, Cluster, StartedSystem, aeron, etcd, zookeeper};
use std::path::PathBuf;
use std::rc::Rc;
use std::time::Duration;

#[derive(Clone, Copy, Debug, PartialEq, clap::ValueEnum)]
pub(super) enum System {
    /// The disk and network work of a commit, without a protocol
    Floor,
    Quorate,
    /// Quorate with quorate.wait=adaptive, and only the appender
    QuoratePolling,
    /// The build of Quorate that --baseline names
    Baseline,
    Aeron,
    Nats,
    /// Kafka, with and without an fsync
    Kafka,
    QuorateEtcd,
    Etcd,
    Zookeeper,
}

/// A way to send records to Quorate.
#[derive(Clone, Copy, PartialEq, clap::ValueEnum)]
enum QuorateClient {
    /// The appender of `quorate-client`, which combines records into batches
    Appender,
    /// One request for each record, as from many separate clients
    Requests,
}

/// A configuration of librdkafka's producer.
#[derive(Clone, Copy, clap::ValueEnum)]
enum KafkaProducer {
    /// linger.ms=0 and max.in.flight=1
    OneBatch,
    /// linger.ms=0 and max.in.flight=5
    FiveBatches,
    /// linger.ms=1 and max.in.flight=1
    ShortLinger,
    /// The defaults of librdkafka
    Defaults,
}

impl KafkaProducer {
    fn batching_and_variant(self) -> (Batching, &'static str) {
        match self {
            Self::OneBatch => (Batching::InFlight(1), "(one batch)"),
            Self::FiveBatches => (FIVE_BATCHES, "(five batches)"),
            Self::ShortLinger => (Batching::ShortLinger, "(short linger)"),
            Self::Defaults => (Batching::Linger, "(defaults)"),
        }
    }
}

#[derive(clap::Args)]
pub(super) struct LaunchArguments {
    /// Directory in which `bench/peers/get` stored the other systems
    #[arg(long, default_value = "target/peers")]
    pub(super) peers_dir: PathBuf,
    #[command(flatten)]
    pub(super) common: CommonArguments,
    /// Another build of `quorate`, such as the last release
    #[arg(long, value_name = "PATH")]
    baseline: Option<PathBuf>,
    /// Ways to send records to Quorate and its baseline. Each one is shown as a system
    #[arg(long, value_delimiter = ',', default_value = "appender,requests")]
    quorate_clients: Vec<QuorateClient>,
    /// Records that Quorate gets right before each throughput run, in MiB. The default uses up the
    /// two segments that an idle node has prepared
    #[arg(long, default_value_t = 128, value_name = "MIB")]
    prepared_mib: u32,
    /// Also measure Aeron with an application that packs records into larger messages
    #[arg(long)]
    aeron_packed: bool,
    /// Ways to run each node of Aeron. Each cell shows the best one
    #[arg(long, value_delimiter = ',', default_value = "one,two")]
    aeron_threads: Vec<aeron::Threading>,
    /// Ways to send records to Kafka. Each cell shows the best one
    #[arg(long, value_delimiter = ',', default_value = "one-batch,five-batches")]
    kafka_producers: Vec<KafkaProducer>,
    /// Additional setting for Kafka's brokers. Can be repeated
    #[arg(long, value_name = "KEY=VALUE")]
    kafka_set: Vec<String>,
    /// Time that a relay adds between the client and each node, there and back. Only for Quorate
    /// and its baseline
    #[arg(long, default_value_t = 0, value_name = "MICROSECONDS")]
    pub(super) client_round_trip_us: u64,
}

/// A log that clients reach with Kafka's protocol.
pub(super) struct Topic {
    pub(super) system: &'static str,
    pub(super) servers: Vec<String>,
    pub(super) name: &'static str,
}

/// The running systems. Dropping this value kills them and deletes their data.
#[derive(Default)]
pub(super) struct RunningSystems {
    pub(super) subjects: Vec<Subject<'static>>,
    pub(super) topics: Vec<Topic>,
    quorums: Vec<(&'static str, Rc<Quorum>)>,
    /// The volumes, which are declared last so that they are unmounted after the nodes have ended.
    volumes: Vec<Rc<Volumes>>,
}

impl RunningSystems {
    /// Starts a system on three volumes of its own, which remain for as long as the systems run.
    pub(super) fn start_on_volumes(
        &mut self,
        system: System,
        sources: &LaunchArguments,
        choice: &VolumeArguments,
        java_warm_up_s: f64,
    ) -> Outcome<()> {
        let parent = &sources.common.dir;
        std::fs::create_dir_all(parent)?;
        let volumes = Rc::new(Volumes::new(choice, parent)?);
        self.volumes.push(Rc::clone(&volumes));
        let earlier_subjects = self.subjects.len();
        self.start(system, sources, &volumes.site(parent, 0), java_warm_up_s)?;
        for subject in &mut self.subjects[earlier_subjects..] {
            let volumes = Rc::clone(&volumes);
            // The nodes prepare as much log again as the run uses up.
            let extra_bytes = 2 * subject.prepared_bytes;
            subject.before_run = Some(Box::new(move |plan| {
                volumes.touch_memory(plan.warm_up + plan.duration, extra_bytes);
            }));
        }
        Ok(())
    }

    /// Prints what the nodes of Quorate have logged about slow commits, with their longest stages.
    pub(super) fn print_slow_commits(&self) {
        for (system, quorum) in &self.quorums {
            for line in quorum.slow_commit_lines() {
                eprintln!("{system}: {line}");
            }
        }
    }

    pub(super) fn start(
        &mut self,
        system: System,
        sources: &LaunchArguments,
        site: &Site,
        java_warm_up_s: f64,
    ) -> Outcome<()> {
        eprintln!("starting and warming up {system:?}");
        let peers = &sources.peers_dir;
        let start_etcd = |name| -> Outcome<StartedSystem> {
            let nodes = Rc::new(etcd::start(name, peers, site)?);
            let subject = nodes.subject(name, grpc::run);
            Ok((nodes, vec![subject]))
        };
        let (nodes, subjects): StartedSystem = match system {
            System::Floor => {
                let subjects = vec![
                    floor::subject(Engine::Blocking, false, site)
                        .with_variant("(blocking)", Plan::has_one_client),
                    floor::subject(Engine::Ring, false, site)
                        .with_variant("(ring)", suits_one_connection),
                    floor::subject(Engine::Overlap, false, site)
                        .with_variant("(overlapping)", suits_one_connection),
                    floor::subject(Engine::Overlap, true, site)
                        .with_variant("(overlapping, polling)", suits_one_connection),
                ];
                (Rc::new(Processes::new(&site.base_dir)?), subjects)
            }
            System::Quorate => {
                let names = (names::QUORATE, Some(names::QUORATE_UNBATCHED));
                self.start_quorate(names, sources.common.setup(), sources, site)?
            }
            System::QuoratePolling => {
                let setup = sources
                    .common
                    .setup()
                    .with_settings(&["quorate.wait=adaptive"]);
                self.start_quorate((names::QUORATE_POLLING, None), setup, sources, site)?
            }
            System::Baseline => {
                let program = sources
                    .baseline
                    .as_ref()
                    .ok_or("the baseline needs --baseline")?;
                let names = (names::BASELINE, Some(names::BASELINE_UNBATCHED));
                self.start_quorate(
                    names,
                    Setup::new(Some(program), &site.base_dir),
                    sources,
                    site,
                )?
            }
            System::Aeron => {
                aeron::start(peers, site, &sources.aeron_threads, sources.aeron_packed)?
            }
            System::Zookeeper => zookeeper::start(peers, site)?,
            System::Kafka => self.start_kafka(sources, site)?,
            System::Etcd => start_etcd(names::ETCD)?,
            System::QuorateEtcd => start_etcd(names::QUORATE_ETCD)?,
            System::Nats => {
                let nodes = systems::nats::start(peers, site, &nats::LOG_STREAM)?;
                let subject = nodes.subject(names::NATS, |_, plan| nats::run(plan));
                (nodes, vec![subject])
            }
        };
        let seconds = match system {
            System::Aeron | System::Kafka | System::Zookeeper => java_warm_up_s,
            _ => java_warm_up_s / 10.0,
        };
        warm_up(&subjects, seconds).or_else(|error| nodes.error_with_logs(&error.to_string()))?;
        for mut subject in subjects {
            subject.disks = site.disks();
            if matches!(
                system,
                System::Quorate | System::QuoratePolling | System::Baseline | System::QuorateEtcd
            ) {
                subject.prepared_bytes = u64::from(sources.prepared_mib) << 20;
            }
            self.subjects.push(subject);
        }
        Ok(())
    }

    /// Starts a build of Quorate. Its two names are for the appender and for single requests.
    fn start_quorate(
        &mut self,
        (system, with_requests): (&'static str, Option<&'static str>),
        mut setup: Setup,
        sources: &LaunchArguments,
        site: &Site,
    ) -> Outcome<StartedSystem> {
        setup.site = site.clone();
        setup.client_delay = Duration::from_micros(sources.client_round_trip_us) / 2;
        let nodes = Rc::new(Quorum::start(setup.like_production())?);
        self.quorums.push((system, Rc::clone(&nodes)));
        self.topics.push(Topic {
            system,
            servers: nodes.servers(),
            name: TOPIC,
        });
        let mut subjects = Vec::new();
        if sources.quorate_clients.contains(&QuorateClient::Appender) {
            subjects.push(nodes.subject(system, appender::run));
        }
        if let Some(with_requests) = with_requests
            && sources.quorate_clients.contains(&QuorateClient::Requests)
        {
            subjects.push(nodes.subject(with_requests, |servers, plan| {
                load::run_on_servers(servers, TOPIC, plan)
            }));
        }
        Ok((nodes, subjects))
    }

    /// Starts Kafka. A broker handles one request of a connection at a time, so under load it needs
    /// a client that combines records into batches.
    fn start_kafka(&mut self, sources: &LaunchArguments, site: &Site) -> Outcome<StartedSystem> {
        let topics = [FSYNC_TOPIC, NO_FSYNC_TOPIC];
        let nodes = kafka::start(&sources.peers_dir, site, &topics, &sources.kafka_set)?;
        let mut subjects = Vec::new();
        for (system, name) in [
            (names::KAFKA, FSYNC_TOPIC),
            (names::KAFKA_UNFLUSHED, NO_FSYNC_TOPIC),
        ] {
            self.topics.push(Topic {
                system,
                servers: nodes.servers(),
                name,
            });
            let lone = nodes.subject(system, |servers, plan| {
                load::run_on_servers(servers, name, plan)
            });
            subjects.push(lone.with_variant("(generator)", Plan::has_one_client));
            for producer in &sources.kafka_producers {
                let (batching, variant) = producer.batching_and_variant();
                let subject = nodes.subject(system, move |servers, plan| {
                    librdkafka::run(servers, name, batching, plan)
                });
                subjects.push(subject.with_variant(variant, suits_one_connection));
            }
        }
        Ok((nodes, subjects))
    }
}

/// Returns whether a client with a single connection can stand in for `plan`.
fn suits_one_connection(plan: &Plan) -> bool {
    plan.connections == 1 || plan.rate.is_some()
}

/// Spends `seconds` on short runs of each kind. A JVM compiles its code again when the load
/// changes, so the kinds take turns.
fn warm_up(subjects: &[Subject<'_>], seconds: f64) -> Outcome<()> {
    let plans = [
        (1, None),
        (16, None),
        (1024, Some(2000.0)),
        (1, None),
        (256, None),
    ]
    .map(|(clients, rate)| Plan {
        connections: 1,
        rate,
        ..Plan::closed_loop(clients, 0.5).without_warm_up()
    });
    let runs = plans
        .iter()
        .flat_map(|plan| subjects.iter().map(move |subject| (subject, plan)));
    let runs = runs
        .filter(|(subject, plan)| (subject.supports_plan)(plan))
        .cycle();
    runs.take((2.0 * seconds) as usize)
        .try_for_each(|(subject, plan)| (subject.run)(plan).map(drop))
}
