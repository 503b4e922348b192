//! The `commit` benchmark, a load generator that measures commit latency and throughput.
//!
//! A client is one outstanding Produce request with `acks=all`, and sends its next request when the
//! response arrives. Clients share a few connections, as an application's threads share a producer.
//! Every response is checked: it must have no error, offsets must increase on each connection, and
//! no offset may be assigned twice.
//!
//! `target` chooses between plain requests and `quorate-client`. `existing`, `limits` and
//! `interruption` protect the data of a quorum that the user runs.

mod existing;
mod interruption;
mod limits;
mod target;
#[cfg(test)]
mod tests;

use crate::clients::library;
use crate::commands::{CommonArguments, at_least_one};
use crate::measure::latency::HistogramLog;
use crate::measure::plan::CONNECTIONS_MAX;
use crate::measure::{Latencies, Outcome, Plan, output};
use crate::systems::Cluster;
use crate::systems::floor::bandwidth;
use crate::systems::quorate::Quorum;
use crate::systems::site::Site;
use serde::Serialize;
use std::path::PathBuf;
use std::time::Duration;
use target::Target;

/// How long an open loop may work off its backlog after `--seconds`.
const CATCH_UP_TIME_MAX: Duration = Duration::from_secs(2);
/// The share of `--rate` from which it counts as reached.
const REACHED_RATE_FRACTION: f64 = 0.95;

#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Numbers of clients, measured in turn
    #[arg(long, value_delimiter = ',', default_value = "1,16,128")]
    #[arg(value_parser = at_least_one)]
    clients: Vec<usize>,
    /// Greatest number of connections that the clients share
    #[arg(long, default_value_t = CONNECTIONS_MAX, conflicts_with_all = ["floor", "library"])]
    #[arg(value_parser = at_least_one)]
    connections: usize,
    /// Size of a record's value, in bytes
    #[arg(long, default_value_t = 256, value_name = "BYTES")]
    record_size: usize,
    /// Duration of each measurement
    #[arg(long, default_value_t = 10.0)]
    seconds: f64,
    /// Duration of the warm-up before each measurement
    #[arg(long, default_value_t = 2.0, value_name = "SECONDS")]
    warmup_seconds: f64,
    /// Begin this many commits per second, even while earlier ones are in flight (open loop).
    /// Latency counts from the planned start of a commit. A run that falls behind ends at most 2 s
    /// late, and says so
    #[arg(long, value_name = "COMMITS_PER_S")]
    rate: Option<f64>,
    /// Servers of a quorum. Default: the command starts three voters, even if
    /// QUORATE_BOOTSTRAP_SERVER is set
    #[arg(long, value_delimiter = ',', value_name = "HOST:PORT")]
    bootstrap_server: Vec<String>,
    /// File with the TLS and login settings for these servers, as for the commands of `quorate`
    #[arg(long, value_name = "FILE", requires = "bootstrap_server")]
    command_config: Option<PathBuf>,
    /// Run even if the log could reach `retention.bytes`, which deletes older records, or
    /// `log.max.bytes`, which blocks all appends
    #[arg(long, requires = "bootstrap_server")]
    ignore_limits: bool,
    /// Write the histogram of each measurement to this file, in HdrHistogram's log format
    #[arg(long, value_name = "FILE", conflicts_with = "floor")]
    histograms: Option<PathBuf>,
    /// Topic that the commits go to. Default: the quorum's log
    #[arg(long)]
    topic: Option<String>,
    /// Time that the thread of a client spins before it sleeps
    #[arg(long, default_value_t = 0, value_name = "MICROSECONDS")]
    spin_us: u64,
    #[command(flatten)]
    common: CommonArguments,
    /// Additional setting for the voters that the command starts. Can be repeated
    #[arg(long, value_name = "KEY=VALUE", conflicts_with = "bootstrap_server")]
    set: Vec<String>,
    /// Measure the floor of large records instead: sockets into three files, without a protocol
    #[arg(long, conflicts_with_all = ["bootstrap_server", "rate", "set"])]
    floor: bool,
    /// Make this kind of call through one shared client of `quorate-client`, with a task for each
    /// of --clients
    #[arg(long, value_name = "CALL", conflicts_with_all = ["floor", "rate", "spin_us"])]
    library: Option<library::Call>,
}

/// The latency and throughput measured with one number of clients.
#[derive(Debug, Serialize)]
struct CommitStats {
    /// The version of this benchmark.
    version: &'static str,
    /// A description of the quorum or the server that was measured.
    target: String,
    record_size: usize,
    clients: usize,
    p50_us: f64,
    p99_us: f64,
    p999_us: f64,
    max_us: f64,
    commits_per_s: f64,
    mb_per_s: f64,
    /// How far an open loop fell short of its rate, or `None` if it kept up.
    #[serde(skip_serializing_if = "Option::is_none")]
    rate_not_reached: Option<Shortfall>,
}

#[derive(Debug, Serialize)]
struct Shortfall {
    offered_per_s: f64,
    /// The commits that were due but never started, and are missing from the latencies.
    unsent_commits: u64,
}

/// Runs the benchmark for each number of clients and prints the results.
pub(crate) fn run(arguments: &Arguments) -> Outcome<()> {
    if arguments
        .rate
        .is_some_and(|rate| rate <= 0.0 || !rate.is_finite())
    {
        return Err("--rate: above 0".into());
    }
    let plans = arguments
        .clients
        .iter()
        .map(|&clients| build_plan(arguments, clients));
    let dir = std::path::absolute(&arguments.common.dir)?;
    if arguments.floor {
        let target = format!("the floor, without a quorum, in {}", dir.display());
        let run = |plan: &Plan| bandwidth::run(&Site::shared_disk(&dir), plan);
        return measure_all(&target, run, plans, arguments.common.json);
    }
    let plans = Vec::from_iter(plans);
    let mut histograms = HistogramLog::open(arguments.histograms.as_deref())?;
    let servers = arguments.bootstrap_server.join(",");
    let description = if servers.is_empty() {
        format!("a scratch quorum of three voters in {}", dir.display())
    } else {
        format!("the quorum at {servers}")
    };
    let mut measure = |run: existing::RunPlanFn<'_>| {
        let run_and_keep = |plan: &Plan| {
            let latencies = run(plan)?;
            let label = format!("{} clients", plan.clients);
            histograms.add(&label, plan.duration, &latencies)?;
            Ok(latencies)
        };
        measure_all(
            &description,
            run_and_keep,
            plans.iter().cloned(),
            arguments.common.json,
        )
    };
    if !arguments.bootstrap_server.is_empty() {
        return existing::run_within_log_limits(arguments, &plans, measure);
    }
    if let Ok(named) = std::env::var("QUORATE_BOOTSTRAP_SERVER")
        && !named.is_empty()
    {
        eprintln!(
            "QUORATE_BOOTSTRAP_SERVER is ignored, because a run writes to the log. To measure that \
             quorum, add --bootstrap-server {named}"
        );
    }
    let quorum = Quorum::start_and_settle(arguments.common.setup().with_settings(&arguments.set))?;
    let target = Target::scratch_quorum(arguments, quorum.servers());
    measure(&|plan| target.run(plan))
}

/// Runs the plans one after another and prints the results.
pub(crate) fn measure_all(
    target: &str,
    mut run: impl FnMut(&Plan) -> Outcome<Latencies>,
    plans: impl Iterator<Item = Plan>,
    json: bool,
) -> Outcome<()> {
    output::print_line(json, format_args!("Measuring {target}"));
    let mut all = Vec::new();
    for plan in plans {
        let figures = summarize(target, &plan, &run(&plan)?);
        output::print_line(json, to_text(&figures));
        all.push(figures);
    }
    output::print_json(json, &all)
}

fn build_plan(arguments: &Arguments, clients: usize) -> Plan {
    Plan {
        connections: arguments.connections,
        rate: arguments.rate,
        catch_up_time_max: arguments.rate.map(|_| CATCH_UP_TIME_MAX),
        record_size: arguments.record_size,
        warm_up: Duration::from_secs_f64(arguments.warmup_seconds),
        spin_time: Duration::from_micros(arguments.spin_us),
        ..Plan::closed_loop(clients, arguments.seconds)
    }
}

fn summarize(target: &str, plan: &Plan, latencies: &Latencies) -> CommitStats {
    let seconds = plan.actual_seconds(latencies);
    let commits_per_s = latencies.count() as f64 / seconds;
    let unsent_commits = plan.unsent_commits(latencies);
    let is_late = plan.duration.as_secs_f64() < REACHED_RATE_FRACTION * seconds;
    let missed_rate = plan.rate.filter(|_| unsent_commits > 0 || is_late);
    CommitStats {
        rate_not_reached: missed_rate.map(|offered_per_s| Shortfall {
            offered_per_s,
            unsent_commits,
        }),
        version: env!("CARGO_PKG_VERSION"),
        target: target.to_owned(),
        record_size: plan.record_size,
        clients: plan.clients,
        p50_us: latencies.quantile_us(0.5),
        p99_us: latencies.quantile_us(0.99),
        p999_us: latencies.quantile_us(0.999),
        max_us: latencies.max_us(),
        mb_per_s: (commits_per_s * plan.record_size as f64 / 1e5).round() / 10.0,
        commits_per_s: commits_per_s.round(),
    }
}

fn to_text(row: &CommitStats) -> String {
    let [p50, p99, p999, max] =
        [row.p50_us, row.p99_us, row.p999_us, row.max_us].map(output::format_us);
    let clients = row.clients;
    let noun = if clients == 1 { "client: " } else { "clients:" };
    let mut text = format!(
        "{clients:5} {noun} p50 {p50}, p99 {p99}, p99.9 {p999}, max {max}, {} commits/s, {} MB/s",
        row.commits_per_s, row.mb_per_s
    );
    if let Some(shortfall) = &row.rate_not_reached {
        let outcome = match shortfall.unsent_commits {
            0 => "the commits were sent late".to_owned(),
            unsent => format!("{unsent} commits were not sent"),
        };
        text += &format!(
            "\n      The rate of {} commits/s was not reached, and {outcome}. The latencies \
             include the wait for a free client. Raise --clients, or lower --rate.",
            shortfall.offered_per_s
        );
    }
    text
}
