//! The `rivals` benchmark, which gives the headline figures of the reports.
//!
//! `systems` starts each system with its clients, and `sweep` has the method. `aeron` and
//! `zookeeper` run the Java drivers in `bench/peers`. `fsync` checks that a system flushes before
//! it acknowledges. `delivery` and `tools` compare the systems that speak Kafka's protocol.

mod aeron;
mod delivery;
mod fsync;
mod java;
mod systems;
mod tools;
mod zookeeper;

use crate::key_calls::Outcome;
use crate::latency::HistogramLog;
use crate::site::Site;
use crate::sweep::summary::Summary;
use crate::sweep::{Method, Subject, Sweep};
use crate::{output, table};
use std::path::PathBuf;
use systems::{Running, Sources, System};

/// The commits in flight of the closed loops. Those with 16 connections come last,
/// because Aeron keeps polling closed sessions for some seconds.
const ON_ONE_CONNECTION: [usize; 3] = [1024, 64, 1];
const ON_16_CONNECTIONS: [usize; 2] = [64, 1024];

#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Systems to start
    #[arg(long, value_delimiter = ',', default_value = "floor,quorate,aeron")]
    systems: Vec<System>,
    /// What to measure
    #[arg(long, default_value = "commits")]
    measure: Measure,
    #[command(flatten)]
    method: Method,
    /// Number of connections under an offered load
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u8).range(1..=16))]
    connections: u8,
    /// Duration of the load that each system in Java gets first. The others get a tenth of it
    #[arg(long, default_value_t = 60, value_name = "SECONDS")]
    warmup_seconds: u16,
    /// Number of records for `--measure tools`
    #[arg(long, default_value_t = 300_000, value_parser = clap::value_parser!(u32).range(1000..))]
    records: u32,
    /// Write the histogram of each run to this file, in HdrHistogram's log format
    #[arg(long, value_name = "FILE")]
    histograms: Option<PathBuf>,
    #[command(flatten)]
    sources: Sources,
    /// Print one JSON array
    #[arg(long)]
    json: bool,
}

#[derive(Clone, Copy, PartialEq, clap::ValueEnum)]
enum Measure {
    /// Commit latency by offered load, and closed loops
    Commits,
    /// Latency from producer to consumer by offered load, for Quorate and Kafka
    Delivery,
    /// Kafka's own three performance tools, for Quorate and Kafka
    Tools,
    /// Whether a commit waits for the flushes of a majority. This needs root
    Fsync,
}

pub(crate) fn run(arguments: &Arguments) -> Outcome<()> {
    // Fail now, and not after the run.
    let histograms = HistogramLog::open(arguments.histograms.as_deref())?;
    let Arguments {
        systems,
        sources,
        method,
        json,
        ..
    } = arguments;
    if arguments.measure == Measure::Fsync {
        return fsync::run(systems, sources, *json);
    }
    let mut running = Running::default();
    for system in systems {
        running.start(
            *system,
            sources,
            &Site::default(),
            arguments.warmup_seconds.into(),
        )?;
    }
    if arguments.measure != Measure::Commits && running.topics.is_empty() {
        return Err("this measurement needs quorate or kafka among --systems".into());
    }
    if arguments.measure == Measure::Tools {
        return tools::run(
            &running.topics,
            &sources.peers_dir,
            arguments.records,
            method.rounds,
            *json,
        );
    }
    let mut sweep = Sweep::new(method);
    sweep.histograms = histograms;
    sweep.expects_overload = true;
    if arguments.measure == Measure::Delivery {
        let subjects = running
            .topics
            .iter()
            .map(|topic| Subject::new(topic.system, |plan| delivery::run(topic, plan)));
        let subjects = Vec::from_iter(subjects);
        // A discarded pass warms up the path to the consumer.
        let once = Method {
            rounds: 1,
            ..method.clone()
        };
        Sweep::new(&once).open(&subjects, arguments.connections.into())?;
        sweep.open(&subjects, arguments.connections.into())?;
    } else {
        for clients in ON_ONE_CONNECTION {
            sweep.closed(&running.subjects, clients, 1)?;
        }
        if !matches!(arguments.connections, 1 | 16) {
            sweep.closed(&running.subjects, 1024, arguments.connections.into())?;
        }
        sweep.open(&running.subjects, arguments.connections.into())?;
        for clients in ON_16_CONNECTIONS {
            sweep.closed(&running.subjects, clients, 16)?;
        }
    }
    output::print_line(*json, table::markdown(&Summary(&sweep.runs).table()));
    output::finish(*json, &sweep.runs)
}
