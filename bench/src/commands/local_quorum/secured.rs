//! The `secured` benchmark, which alternates the same workload between a plaintext and a TLS
//! listener of one quorum.

use crate::clients::leader::Leader;
use crate::clients::{load, reader};
use crate::measure::statistics::{median, ratios};
use crate::measure::sweep::{Order, take_turns};
use crate::measure::table::nan_if_null;
use crate::measure::{Outcome, Plan, output};
use crate::systems::Cluster;
use crate::systems::quorate::{Quorum, QuorumArguments, Setup};
use quorate_client as client;
use quorate_client::{ClientBuilder, ClientError};
use quorate_format::batches;
use quorate_raft::Offset;
use serde::{Deserialize, Serialize};
use std::time::Instant;

/// The number of commits in flight when measuring throughput.
const CLIENTS: usize = 256;

/// The number of bytes appended before read throughput is measured.
const FILL_BYTES: u64 = 256_000_000;
const FETCH_BYTES: i32 = 1 << 20;

#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Number of blocks over each listener
    #[arg(long, default_value_t = 9)]
    rounds: usize,
    /// Duration of one block
    #[arg(long, default_value_t = 2.0)]
    seconds: f64,
    #[command(flatten)]
    voters: QuorumArguments,
    /// Print one JSON array
    #[arg(long)]
    json: bool,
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
    Ok(load::run(leader, &Plan::closed(CLIENTS, seconds))?.count() as f64 / seconds)
}

fn read_mb_per_s(leader: &Leader, seconds: f64) -> Outcome<f64> {
    Ok(client::run(read(leader, seconds))??)
}

/// Reads the log repeatedly for `seconds`, and returns the throughput in MB/s.
async fn read(leader: &Leader, seconds: f64) -> Result<f64, ClientError> {
    let builder = ClientBuilder::new(leader.address.clone()).security(leader.security.clone());
    let mut client = builder.connect().await?;
    let start = Instant::now();
    let mut next = Offset(0);
    let mut bytes = 0;
    while start.elapsed().as_secs_f64() < seconds {
        let fetched = client.fetch(next, 0, FETCH_BYTES).await?;
        bytes += fetched.records.len();
        let last = batches(&fetched.records).map_while(Result::ok).last();
        next = last.map_or(Offset(0), |(header, _)| header.end_offset());
    }
    Ok(bytes as f64 / 1e6 / start.elapsed().as_secs_f64())
}

type Measure = fn(&Leader, f64) -> Outcome<f64>;

pub(crate) fn run(arguments: &Arguments) -> Outcome<()> {
    let quorum = Quorum::start_and_settle(Setup {
        is_encrypted: true,
        ..arguments.voters.setup()
    })?;
    let measures: [(&str, Measure); 3] = [
        ("p50 of one client, in us", latency_us),
        ("commits per second, 256 in flight", commits_per_s),
        ("MB per second that one client reads", read_mb_per_s),
    ];
    let mut rows = Vec::new();
    for (what, measure) in measures {
        if what.starts_with("MB") {
            reader::fill(&quorum.servers(), FILL_BYTES, 16)?;
        }
        let leading = quorum.wait_until_quiet()?;
        let (addresses, security) = quorum.encrypted()?;
        let encrypted = Leader {
            address: addresses[usize::try_from(leading - 1)?].clone(),
            security,
            ..quorum.leader()?
        };
        let listeners = [quorum.leader()?, encrypted];
        let results = take_turns(&listeners, arguments.rounds, Order::Fixed, |listener| {
            measure(listener, arguments.seconds)
        })?;
        let control = median(results[0].windows(2).map(|two| two[1] / two[0]).collect());
        let plain = median(results[0].clone()).unwrap_or_default();
        let encrypted = median(results[1].clone()).unwrap_or_default();
        let ratio = median(ratios(&results[1], &results[0])).unwrap_or_default();
        output::print_line(
            arguments.json,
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
    output::finish(arguments.json, &rows)
}
