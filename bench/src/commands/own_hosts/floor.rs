//! The `floor` benchmark, which tries several I/O and CPU configurations of the floor, and reports
//! the one with the lowest latency.

use crate::measure::{Latencies, Outcome};
use crate::systems::floor::way::{self, FloorConfig};
use crate::systems::floor::{Engine, bound, measure};
use crate::systems::site::Site;
use clap::value_parser;
use serde::{Deserialize, Serialize};
use std::path::PathBuf;

#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Duration of each measurement
    #[arg(long, default_value_t = 2.0, value_name = "SECONDS")]
    seconds: f64,
    /// Directory for the files of the three members, on the disk to measure
    #[arg(long, default_value = ".")]
    dir: PathBuf,
    /// Measure only ways whose description contains this text, such as "ring, sleep"
    #[arg(long, default_value = "", value_name = "TEXT")]
    method: String,
    /// Begin this many commits per second, even while earlier ones are in flight (open loop). Only
    /// the ways with a ring are measured, because the others do not share a flush among commits
    #[arg(long, value_name = "COMMITS_PER_S", value_parser = value_parser!(u32).range(1..=100_000))]
    rate: Option<u32>,
    /// Print one JSON object instead of a line of text
    #[arg(long)]
    json: bool,
}

/// The commit latencies measured with one configuration.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct FloorLatency {
    pub(crate) method: String,
    pub(crate) commits: u64,
    pub(crate) p50_us: f64,
    pub(crate) p99_us: f64,
    pub(crate) p999_us: f64,
}

/// The JSON report, with the results of the fastest configuration and of all those tried.
#[derive(Serialize, Deserialize)]
pub(crate) struct Report {
    #[serde(flatten)]
    pub(crate) best: FloorLatency,
    /// The highest median latency that is plausible as this machine's baseline.
    pub(crate) bound_us: f64,
    pub(crate) tried: Vec<FloorLatency>,
}

/// Measures every selected configuration and prints the fastest.
pub(crate) fn run(arguments: &Arguments) -> Outcome<()> {
    let cpus = std::thread::available_parallelism()?.get();
    let site = Site::shared_disk(&arguments.dir);
    let mut tried = Vec::new();
    for way in way::all_configs(cpus) {
        let keeps_up = arguments.rate.is_none() || way.engine == Engine::Ring;
        if !keeps_up || !way.to_string().contains(&arguments.method) {
            continue;
        }
        let latencies = measure(&way, &site, arguments.seconds, arguments.rate)?;
        let figures = summarize(&way, &latencies);
        eprintln!(
            "{:60} p50 {:7.1} us   p99 {:7.1} us   p99.9 {:7.1} us",
            figures.method, figures.p50_us, figures.p99_us, figures.p999_us
        );
        tried.push(figures);
    }
    let best = tried.iter().min_by(|a, b| a.p50_us.total_cmp(&b.p50_us));
    let best = best.ok_or("--method matches no way to measure")?;
    let bound_us = bound::latency_bound_us(&arguments.dir)?;
    if arguments.json {
        let report = Report {
            best: best.clone(),
            bound_us,
            tried,
        };
        println!("{}", serde_json::to_string(&report)?);
        return Ok(());
    }
    let result = format!(
        "p50 {} us, p99 {} us, p99.9 {} us ({})",
        best.p50_us, best.p99_us, best.p999_us, best.method
    );
    let verdict = if best.p50_us > bound_us {
        "the result is not a floor"
    } else {
        "a floor"
    };
    match arguments.rate {
        Some(rate) => println!("floor at {rate} commits/s: {result}"),
        None => println!(
            "floor: {result}; {} us for three flushes at once and two round trips: {verdict}",
            bound_us.round()
        ),
    }
    Ok(())
}

fn summarize(way: &FloorConfig, latencies: &Latencies) -> FloorLatency {
    FloorLatency {
        method: way.to_string(),
        commits: latencies.count(),
        p50_us: latencies.quantile_us(0.5),
        p99_us: latencies.quantile_us(0.99),
        p999_us: latencies.quantile_us(0.999),
    }
}
