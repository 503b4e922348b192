//! The `keys` benchmark, which compares conditional puts and gets with those of etcd and NATS in
//! alternating runs.

use crate::clients::key_calls::{self, Call, connect};
use crate::clients::{etcd_keys, http_keys, nats_keys};
use crate::commands::CommonArguments;
use crate::measure::meter::sync_and_wait_idle;
use crate::measure::statistics::median;
use crate::measure::sweep::{RunOrder, Subject, run_interleaved};
use crate::measure::tasks::block_on;
use crate::measure::{Latencies, Outcome, Plan, names, output};
use crate::systems::quorate::{Quorum, Setup};
use crate::systems::{Cluster, etcd, nats};
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;

const IN_FLIGHT: usize = 256;
const HTTP_CONNECTIONS: usize = 64;

pub(crate) const CONDITIONAL_PUT: &str = "Quorate: conditional put";
pub(crate) const ETCD_TXN: &str = "etcd: Txn";
pub(crate) const NATS_UPDATE: &str = "NATS: key-value update";
pub(crate) const QUORATE_GET: &str = "Quorate: get";
pub(crate) const ETCD_RANGE: &str = "etcd: linearizable Range";
pub(crate) const PUT_CONDITIONS_OFF: &str = "Quorate: plain put, conditions off";
pub(crate) const NOISE_CONTROL: &str = "control: that plain put again, conditions off";
pub(crate) const PUT_CONDITIONS_ON: &str = "Quorate: plain put, conditions on";

pub(crate) const CLIENT_PUT: &str = "Rust client: put";
pub(crate) const CLIENT_GET: &str = "Rust client: get";
pub(crate) const HTTP_PUT: &str = "HTTP to the leader: put";
pub(crate) const HTTP_GET: &str = "HTTP to the leader: get";
pub(crate) const FOLLOWER_HTTP_PUT: &str = "HTTP to a follower: put";
pub(crate) const FOLLOWER_HTTP_GET: &str = "HTTP to a follower: get";
pub(crate) const GATEWAY_PUT: &str = "etcd's JSON gateway: put";
pub(crate) const GATEWAY_GET: &str = "etcd's JSON gateway: range";

#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Duration of one block
    #[arg(long, default_value_t = 0.6)]
    seconds: f64,
    /// Number of blocks of each figure. With 8, each call is the first of one round
    #[arg(long, default_value_t = 7)]
    rounds: usize,
    /// Compare the HTTP API with the Rust client and with etcd's JSON gateway instead
    #[arg(long)]
    http: bool,
    /// Directory in which `bench/peers/get` stored the other systems
    #[arg(long, default_value = "target/peers")]
    peers_dir: PathBuf,
    #[command(flatten)]
    common: CommonArguments,
}

/// The per-round results of one operation on one system.
#[derive(Serialize, Deserialize)]
pub(crate) struct Row {
    pub(crate) name: String,
    /// The median latency with one client, for each round.
    pub(crate) p50_us: Vec<f64>,
    /// The throughput with [`IN_FLIGHT`] clients or [`HTTP_CONNECTIONS`], for each round.
    pub(crate) calls_per_s: Vec<f64>,
}

pub(crate) fn run(arguments: &Arguments) -> Outcome<()> {
    let seconds = arguments.seconds;
    let duration = Duration::try_from_secs_f64(seconds).unwrap_or_default();
    if arguments.rounds == 0 || duration.is_zero() {
        return Err("--rounds and --seconds must be above 0".into());
    }
    let (peers, setup) = (&arguments.peers_dir, arguments.common.setup().unpinned());
    let (subjects, in_flight) = if arguments.http {
        eprintln!("starting etcd and a quorum");
        (start_http_systems(peers, setup)?, HTTP_CONNECTIONS)
    } else {
        eprintln!("starting etcd, NATS and two quorums");
        (start_systems(peers, setup)?, IN_FLIGHT)
    };
    let to_text = |name: &str, p50: f64, rate: f64| {
        format!("{name:34} p50 {p50:5.0} us, {rate:7.0} calls/s with {in_flight} in flight")
    };
    let results = run_interleaved(&subjects, arguments.rounds, RunOrder::Rotated, |subject| {
        let name = subject.system;
        let block = |clients| {
            let plan = Plan {
                warm_up: duration / 4,
                ..Plan::closed_loop(clients, seconds)
            };
            subject.measure(&plan)
        };
        let p50 = block(1)?.try_quantile_us(0.5);
        let p50 = p50.ok_or_else(|| format!("{name}: too few calls. Raise --seconds"))?;
        let rate = block(in_flight)?.count() as f64 / seconds;
        sync_and_wait_idle(&subject.cpu_meter.node_pids, &arguments.common.dir)?;
        eprintln!("{}", to_text(name, p50, rate));
        Ok((p50, rate))
    })?;
    let mut rows = Vec::new();
    for (subject, rounds) in subjects.iter().zip(results) {
        let (p50_us, calls_per_s): (Vec<_>, Vec<_>) = rounds.into_iter().unzip();
        let p50 = median(p50_us.clone()).unwrap_or_default();
        let rate = median(calls_per_s.clone()).unwrap_or_default();
        output::print_line(arguments.common.json, to_text(subject.system, p50, rate));
        rows.push(Row {
            name: subject.name(),
            p50_us,
            calls_per_s,
        });
    }
    output::print_json(arguments.common.json, &rows)
}

fn library(call: Call) -> impl Fn(&[String], &Plan) -> Outcome<Latencies> {
    move |servers, plan| {
        block_on(async { key_calls::run(&[connect(servers).await?], call, plan).await })
    }
}

/// Starts a quorum with an HTTP API and etcd, and returns a subject for each call.
fn start_http_systems(peers: &Path, mut setup: Setup) -> Outcome<[Subject<'static>; 8]> {
    let etcd = Rc::new(etcd::start(names::ETCD, peers, &setup.site)?);
    setup.has_http = true;
    let quorum = Rc::new(Quorum::start(setup)?);
    quorum.enable_conditions()?;
    quorum.wait_until_idle()?;
    let [leader, follower] = quorum.http_addresses()?;
    let http = |address: &String, call| {
        let address = address.clone();
        move |_: &[String], plan: &Plan| http_keys::run_on_quorate(&address, call, plan)
    };
    let gateway =
        |call| move |servers: &[String], plan: &Plan| http_keys::run_on_etcd(servers, call, plan);
    Ok([
        quorum.subject(CLIENT_PUT, library(Call::Put)),
        quorum.subject(HTTP_PUT, http(&leader, Call::Put)),
        quorum.subject(FOLLOWER_HTTP_PUT, http(&follower, Call::Put)),
        etcd.subject(GATEWAY_PUT, gateway(Call::Put)),
        quorum.subject(CLIENT_GET, library(Call::Get)),
        quorum.subject(HTTP_GET, http(&leader, Call::Get)),
        quorum.subject(FOLLOWER_HTTP_GET, http(&follower, Call::Get)),
        etcd.subject(GATEWAY_GET, gateway(Call::Get)),
    ])
}

/// Starts all systems, and returns a subject for each call.
fn start_systems(peers: &Path, setup: Setup) -> Outcome<[Subject<'static>; 8]> {
    let etcd = Rc::new(etcd::start(names::ETCD, peers, &setup.site)?);
    let nats = nats::start(peers, &setup.site, &nats_keys::BUCKET)?;
    let off = Rc::new(Quorum::start_and_settle(setup.clone())?);
    let on = Rc::new(Quorum::start(setup)?);
    on.enable_conditions()?;
    on.wait_until_idle()?;
    let grpc = |call| move |servers: &[String], plan: &Plan| etcd_keys::run(servers, call, plan);
    Ok([
        on.subject(CONDITIONAL_PUT, library(Call::ConditionalPut)),
        etcd.subject(ETCD_TXN, grpc(Call::ConditionalPut)),
        nats.subject(NATS_UPDATE, |_, plan| nats_keys::run(plan)),
        on.subject(QUORATE_GET, library(Call::Get)),
        etcd.subject(ETCD_RANGE, grpc(Call::Get)),
        off.subject(PUT_CONDITIONS_OFF, library(Call::Put)),
        on.subject(PUT_CONDITIONS_ON, library(Call::Put)),
        off.subject(NOISE_CONTROL, library(Call::Put)),
    ])
}
