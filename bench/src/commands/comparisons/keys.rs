//! The `keys` benchmark, which compares conditional puts and gets with those of etcd and NATS in
//! alternating runs.

use super::compare::peers;
use crate::clients::key_calls::{self, Call, System, connect};
use crate::measure::latency::median;
use crate::measure::meter::Meter;
use crate::measure::tasks::block_on;
use crate::measure::{Outcome, Plan, output};
use crate::systems::quorate::{Quorum, QuorumArguments, Setup};
use rustix::fs::syncfs;
use serde::Serialize;
use std::fs::File;
use std::path::PathBuf;
use std::rc::Rc;
use std::time::Duration;

const IN_FLIGHT: usize = 256;

pub(crate) const CONDITIONAL_PUT: &str = "Quorate: conditional put";
pub(crate) const TXN: &str = "etcd: Txn";
pub(crate) const UPDATE: &str = "NATS: key-value update";
pub(crate) const GET: &str = "Quorate: get";
pub(crate) const RANGE: &str = "etcd: linearizable Range";
pub(crate) const PUT_OFF: &str = "Quorate: plain put, conditions off";
pub(crate) const CONTROL: &str = "control: that plain put again, conditions off";
pub(crate) const PUT_ON: &str = "Quorate: plain put, conditions on";

#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Duration of one block
    #[arg(long, default_value_t = 0.6)]
    seconds: f64,
    /// Number of blocks of each figure. With 8, each call is the first of one round
    #[arg(long, default_value_t = 7)]
    rounds: usize,
    /// Directory in which `bench/peers/get` stored the other systems
    #[arg(long, default_value = "target/peers")]
    peers_dir: PathBuf,
    #[command(flatten)]
    home: QuorumArguments,
    /// Print one JSON array
    #[arg(long)]
    json: bool,
}

/// The per-round results of one operation on one system.
#[derive(Default, Serialize)]
struct Row {
    name: &'static str,
    /// The median latency with one client, for each round.
    p50_us: Vec<f64>,
    /// The throughput with [`IN_FLIGHT`] clients, for each round.
    calls_per_s: Vec<f64>,
}

pub(crate) fn run(arguments: &Arguments) -> Outcome<()> {
    let Arguments {
        seconds,
        rounds,
        json,
        ..
    } = *arguments;
    let duration = Duration::try_from_secs_f64(seconds).unwrap_or_default();
    if rounds == 0 || duration.is_zero() {
        return Err("--rounds and --seconds must be above 0".into());
    }
    let setup = arguments.home.setup();
    eprintln!("starting etcd, NATS and two quorums");
    let [etcd, nats] = peers::key_stores(&arguments.peers_dir, setup.parent)?;
    let (off, on) = (ours(&setup, false)?, ours(&setup, true)?);
    let calls = [
        (CONDITIONAL_PUT, &on, Call::ConditionalPut),
        (TXN, &etcd, Call::ConditionalPut),
        (UPDATE, &nats, Call::ConditionalPut),
        (GET, &on, Call::Get),
        (RANGE, &etcd, Call::Get),
        (PUT_OFF, &off, Call::Put),
        (PUT_ON, &on, Call::Put),
        (CONTROL, &off, Call::Put),
    ];
    let mut rows = calls.map(|(name, ..)| Row {
        name,
        ..Row::default()
    });
    for round in 1..=rounds {
        for index in (0..calls.len()).cycle().skip(round - 1).take(calls.len()) {
            let (name, system, call) = calls[index];
            let block = |clients| {
                let plan = Plan {
                    warm_up: duration / 4,
                    ..Plan::closed(clients, seconds)
                };
                (system.run)(call, &plan).map_err(|error| format!("{name}: {error}"))
            };
            let p50 = block(1)?.known_quantile_us(0.5);
            let p50 = p50.ok_or_else(|| format!("{name}: too few calls. Raise --seconds"))?;
            let rate = block(IN_FLIGHT)?.count() as f64 / seconds;
            // Late writes of this system must not disturb the next one.
            syncfs(File::open(setup.parent)?)?;
            Meter::new(system.processes.clone(), setup.parent)?.wait_until_idle()?;
            eprintln!("round {round} of {rounds}: {}", text(name, p50, rate));
            rows[index].p50_us.push(p50);
            rows[index].calls_per_s.push(rate);
        }
    }
    for row in &rows {
        let [p50, rate] =
            [&row.p50_us, &row.calls_per_s].map(|all| median(all.clone()).unwrap_or_default());
        output::print_line(json, text(row.name, p50, rate));
    }
    output::finish(json, &rows)
}

fn text(name: &str, p50: f64, rate: f64) -> String {
    format!("{name:34} p50 {p50:5.0} us, {rate:7.0} calls/s with {IN_FLIGHT} in flight")
}

fn ours(setup: &Setup<'_>, has_conditions: bool) -> Outcome<System> {
    let quorum = Rc::new(Quorum::start(&Setup {
        is_unpinned: true,
        ..*setup
    })?);
    if has_conditions {
        quorum.switch_conditions_on()?;
    }
    quorum.wait_until_quiet()?;
    Ok(System {
        processes: quorum.processes().into_iter().map(|(_, id)| id).collect(),
        _nodes: quorum.clone(),
        run: Box::new(move |call, plan| {
            block_on(async { key_calls::run(&[connect(&quorum).await?], call, plan).await })
        }),
    })
}
