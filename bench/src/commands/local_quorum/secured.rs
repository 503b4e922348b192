//! The `secured` benchmark, which alternates the same workload between a plaintext and a TLS
//! listener of one quorum.

use crate::clients::leader::Leader;
use crate::clients::{load, reader};
use crate::commands::CommonArguments;
use crate::measure::statistics::{median, ratios};
use crate::measure::sweep::{RunOrder, run_interleaved};
use crate::measure::table::nan_if_null;
use crate::measure::tasks::block_on;
use crate::measure::{Outcome, Plan, output};
use crate::systems::Cluster;
use crate::systems::quorate::{Quorum, Setup};
use quorate_client::ClientBuilder;
use serde::{Deserialize, Serialize};
use std::cell::LazyCell;
use std::time::Instant;

/// The number of commits in flight when measuring throughput.
const CLIENTS: usize = 256;

/// The number of bytes appended before read throughput is measured.
const PREFILL_BYTES: u64 = 256_000_000;

#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Number of blocks over each listener
    #[arg(long, default_value_t = 9)]
    rounds: usize,
    /// Duration of one block
    #[arg(long, default_value_t = 2.0)]
    seconds: f64,
    #[command(flatten)]
    common: CommonArguments,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Row {
    pub(crate) what: String,
    /// The median result on the plaintext listener.
    pub(crate) plain: f64,
    pub(crate) encrypted: f64,
    /// The median ratio of the TLS result to the plaintext result.
    #[serde(deserialize_with = "nan_if_null")]
    pub(crate) ratio: f64,
    /// The median ratio between consecutive plaintext rounds, which shows the noise.
    pub(crate) control: Option<f64>,
}

fn latency_us(leader: &Leader, seconds: f64) -> Outcome<f64> {
    Ok(load::run(leader, &Plan::one_client(seconds))?.quantile_us(0.5))
}

fn commits_per_s(leader: &Leader, seconds: f64) -> Outcome<f64> {
    Ok(load::run(leader, &Plan::closed_loop(CLIENTS, seconds))?.count() as f64 / seconds)
}

fn read_mb_per_s(leader: &Leader, seconds: f64) -> Outcome<f64> {
    let client = ClientBuilder::new(leader.address.clone()).security(leader.security.clone());
    // The time begins with the first Fetch, so that it excludes the TLS handshake.
    let start = LazyCell::new(Instant::now);
    let has_time_left = || start.elapsed().as_secs_f64() < seconds;
    Ok(block_on(reader::read_log_repeatedly(
        client,
        f64::INFINITY,
        &has_time_left,
    ))? / 1e6)
}

type MeasureFn = fn(&Leader, f64) -> Outcome<f64>;

pub(crate) fn run(arguments: &Arguments) -> Outcome<()> {
    let quorum = Quorum::start_and_settle(Setup {
        is_encrypted: true,
        ..arguments.common.setup()
    })?;
    let measures: [(&str, MeasureFn); 3] = [
        ("p50 of one client, in us", latency_us),
        ("commits per second, 256 in flight", commits_per_s),
        ("MB per second that one client reads", read_mb_per_s),
    ];
    let mut rows = Vec::new();
    for (what, measure) in measures {
        if what.starts_with("MB") {
            reader::fill_log(&quorum.servers(), PREFILL_BYTES, 16)?;
        }
        let leading = quorum.wait_until_idle()?;
        let (addresses, security) = quorum.tls_endpoints()?;
        let encrypted = Leader {
            address: addresses[usize::try_from(leading - 1)?].clone(),
            security,
            ..quorum.leader()?
        };
        let listeners = [quorum.leader()?, encrypted];
        let results = run_interleaved(&listeners, arguments.rounds, RunOrder::Fixed, |listener| {
            measure(listener, arguments.seconds)
        })?;
        let control = median(results[0].windows(2).map(|two| two[1] / two[0]).collect());
        let plain = median(results[0].clone()).unwrap_or_default();
        let encrypted = median(results[1].clone()).unwrap_or_default();
        let ratio = median(ratios(&results[1], &results[0])).unwrap_or_default();
        output::print_line(
            arguments.common.json,
            format!("{what}: plain {plain:.0}, encrypted {encrypted:.0}, ratio {ratio:.2}"),
        );
        rows.push(Row {
            what: what.to_owned(),
            plain,
            encrypted,
            ratio,
            control,
        });
    }
    output::print_json(arguments.common.json, &rows)
}
