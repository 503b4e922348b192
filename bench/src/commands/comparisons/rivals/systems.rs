//! Starts the compared systems, and pairs each with its clients.

use crate::clients::{TOPIC, appender};
use crate::measure::meter::Meter;
use crate::measure::sweep::Subject;
use crate::measure::{Outcome, Plan, names};
use crate::systems::default_quorum::DefaultQuorum;
use crate::systems::disks::{Choice, Volumes};
use crate::systems::floor::{self, Engine};
use crate::systems::processes::Processes;
use crate::systems::quorate::Setup;
use crate::systems::site::Site;
use crate::systems::{aeron, zookeeper};
use std::fs::File;
use std::path::{Path, PathBuf};
use std::time::Duration;

#[derive(Clone, Copy, Debug, PartialEq, clap::ValueEnum)]
pub(super) enum System {
    /// The disk and network work of a commit, without a protocol
    Floor,
    Quorate,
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

#[derive(clap::Args)]
pub(super) struct Sources {
    /// Directory in which `bench/peers/get` stored the other systems
    #[arg(long, default_value = "target/peers")]
    pub(super) peers_dir: PathBuf,
    /// Directory for the data of all systems, on the disk to measure
    #[arg(long, default_value = ".")]
    pub(super) dir: PathBuf,
    /// Program of the voters. Default: `quorate` beside this program, built if necessary
    #[arg(long, value_name = "PATH")]
    quorate: Option<PathBuf>,
    /// Another build of `quorate`, such as the last release
    #[arg(long, value_name = "PATH")]
    baseline: Option<PathBuf>,
    /// Ways to send records to Quorate and its baseline. Each one is shown as a system
    #[arg(long, value_delimiter = ',', default_value = "appender,requests")]
    quorate_clients: Vec<QuorateClient>,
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
pub(super) struct Running {
    pub(super) subjects: Vec<Subject<'static>>,
    pub(super) topics: Vec<Topic>,
    nodes: Vec<Processes>,
    /// The volumes, which are declared last so that they are unmounted after the nodes have ended.
    volumes: Vec<Volumes>,
}

type Started = Outcome<(Processes, Vec<Subject<'static>>)>;

impl Running {
    /// Prepares three volumes for one system, and keeps them for as long as the systems run.
    pub(super) fn add_volumes(&mut self, choice: &Choice, parent: &Path) -> Outcome<Site> {
        std::fs::create_dir_all(parent)?;
        let volumes = Volumes::new(choice, parent)?;
        let site = Site {
            volumes: volumes.paths(),
            ..Site::default()
        };
        self.volumes.push(volumes);
        Ok(site)
    }

    pub(super) fn start(
        &mut self,
        system: System,
        sources: &Sources,
        site: &Site,
        java_warm_up_s: f64,
    ) -> Outcome<()> {
        eprintln!("starting and warming up {system:?}");
        let (peers, dir) = (&sources.peers_dir, &sources.dir);
        let (nodes, subjects) = match system {
            System::Floor => (Processes::new(dir)?, floor_subjects(dir, site)),
            System::Quorate => {
                let names = [names::QUORATE, names::QUORATE_REQUESTS];
                self.quorate(names, sources.quorate.as_deref(), sources, site)?
            }
            System::Baseline => {
                let program = sources
                    .baseline
                    .as_ref()
                    .ok_or("the baseline needs --baseline")?;
                let names = [names::BASELINE, names::BASELINE_REQUESTS];
                self.quorate(names, Some(program), sources, site)?
            }
            System::Aeron => aeron::start(peers, dir, site)?,
            System::Zookeeper => zookeeper::start(peers, dir, site)?,
            System::Nats | System::Kafka | System::QuorateEtcd | System::Etcd => {
                self.peer(system, sources, site)?
            }
        };
        let is_java = matches!(system, System::Aeron | System::Kafka | System::Zookeeper);
        warm_up(
            &subjects,
            if is_java {
                java_warm_up_s
            } else {
                java_warm_up_s / 10.0
            },
        )
        .or_else(|error| nodes.cluster.fail(&error.to_string()))?;
        for mut subject in subjects {
            subject.cpu.nodes = nodes.ids();
            self.subjects.push(settling(subject, &nodes, dir, site)?);
        }
        self.nodes.push(nodes);
        Ok(())
    }

    /// Starts a build of Quorate. Its two names are for the appender and for single requests.
    fn quorate(
        &mut self,
        [system, with_requests]: [&'static str; 2],
        program: Option<&Path>,
        sources: &Sources,
        site: &Site,
    ) -> Started {
        let setup = Setup {
            volumes: &site.volumes,
            ..Setup::new(program, &sources.dir)
        };
        let delay = Duration::from_micros(sources.client_round_trip_us) / 2;
        let DefaultQuorum {
            addresses,
            servers,
            processes,
            ..
        } = DefaultQuorum::start_with_client_delay(&setup, delay)?;
        self.topics.push(Topic {
            system,
            servers: servers.clone(),
            name: TOPIC,
        });
        let mut subjects = Vec::new();
        if sources.quorate_clients.contains(&QuorateClient::Appender) {
            subjects.push(Subject::new(system, move |plan| {
                appender::run(&servers, plan)
            }));
        }
        if sources.quorate_clients.contains(&QuorateClient::Requests) {
            subjects.push(Subject::new(with_requests, move |plan| addresses.run(plan)));
        }
        Ok((processes, subjects))
    }

    #[cfg(not(feature = "peers"))]
    fn peer(&mut self, _: System, _: &Sources, _: &Site) -> Started {
        Err(crate::commands::comparisons::compare::peers::NOT_BUILT.into())
    }

    #[cfg(feature = "peers")]
    fn peer(&mut self, system: System, sources: &Sources, site: &Site) -> Started {
        use crate::clients::{grpc, nats};
        use crate::systems::etcd;

        let (peers, dir) = (&sources.peers_dir, &sources.dir);
        let (name, program) = match system {
            System::Kafka => return self.kafka(peers, dir, site),
            System::Nats => {
                return Ok((
                    crate::systems::nats::start(peers, dir, site, &nats::LOG)?,
                    vec![Subject::new(names::NATS, nats::run)],
                ));
            }
            System::Etcd => (
                names::ETCD,
                crate::systems::processes::peer_file(peers, "etcd")?,
            ),
            _ => (
                names::QUORATE_ETCD,
                std::env::current_exe()?.with_file_name("quorate-etcd"),
            ),
        };
        let nodes = Processes::new(dir)?;
        let base_port = nodes.cluster.base_port();
        let (nodes, endpoints) = etcd::start_program(&program, nodes, base_port, site)?;
        grpc::wait_for_leader(&endpoints)?;
        Ok((
            nodes,
            vec![Subject::new(name, move |plan| grpc::run(&endpoints, plan))],
        ))
    }

    /// Starts Kafka. A broker handles one request of a connection at a time, so under load it needs
    /// a client that combines records into batches.
    #[cfg(feature = "peers")]
    fn kafka(&mut self, peers: &Path, dir: &Path, site: &Site) -> Started {
        use crate::clients::{leader, librdkafka, load};
        use crate::systems::kafka;

        let (nodes, servers) = kafka::start(peers, dir, site)?;
        let mut subjects = Vec::new();
        for (system, name, flush_messages) in [
            (names::KAFKA, "flushed", Some("1")),
            (names::KAFKA_UNFLUSHED, "unflushed", None),
        ] {
            librdkafka::create_topic(&servers, name, flush_messages)?;
            self.topics.push(Topic {
                system,
                servers: servers.clone(),
                name,
            });
            let for_lone = servers.clone();
            let lone = move |plan: &Plan| {
                load::run_through_elections(&|| leader::find(&for_lone, name), plan)
            };
            subjects.push(Subject::new(system, lone).variant("(generator)", Plan::is_lone));
            for (requests, variant) in [(1, "(one batch)"), (5, "(five batches)")] {
                let servers = servers.clone();
                let run =
                    move |plan: &Plan| librdkafka::run_with_limit(&servers, name, plan, requests);
                let suits =
                    |plan: &Plan| !plan.is_lone() && (plan.connections == 1 || plan.rate.is_some());
                subjects.push(Subject::new(system, run).variant(variant, suits));
            }
        }
        Ok((nodes, subjects))
    }
}

fn floor_subjects(dir: &Path, site: &Site) -> Vec<Subject<'static>> {
    let subject = |engine| {
        let (dir, site) = (dir.to_owned(), site.clone());
        Subject::new(names::FLOOR, move |plan| {
            floor::run_plan(engine, &dir, &site, plan)
        })
    };
    vec![
        subject(Engine::Blocking).variant("(blocking)", Plan::is_lone),
        subject(Engine::Ring).variant("(ring)", |plan| {
            plan.connections == 1 || plan.rate.is_some()
        }),
    ]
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
        ..Plan::closed(clients, 0.5).without_warm_up()
    });
    let runs = plans
        .iter()
        .flat_map(|plan| subjects.iter().map(move |subject| (subject, plan)));
    let runs = runs.filter(|(subject, plan)| (subject.suits)(plan)).cycle();
    runs.take((2.0 * seconds) as usize)
        .try_for_each(|(subject, plan)| (subject.run)(plan).map(drop))
}

/// Makes each run wait for the system's remaining writes, which would slow the next system down.
/// That also fails if a node has ended.
fn settling(
    subject: Subject<'static>,
    nodes: &Processes,
    dir: &Path,
    site: &Site,
) -> Outcome<Subject<'static>> {
    let (ids, run) = (nodes.ids(), subject.run);
    let meter = Meter::new(ids.clone(), dir)?;
    let mut dirs = site.volumes.clone();
    if dirs.is_empty() {
        dirs.push(dir.to_owned());
    }
    let run = Box::new(move |plan: &Plan| {
        let latencies = run(plan)?;
        if !crate::measure::meter::all_run(&ids) {
            return Err("a node has ended".into());
        }
        for dir in &dirs {
            rustix::fs::syncfs(File::open(dir)?)?;
        }
        meter.wait_until_idle()?;
        Ok(latencies)
    });
    Ok(Subject { run, ..subject })
}
