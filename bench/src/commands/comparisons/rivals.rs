//! The `rivals` benchmark, which gives the headline figures of the reports.
//!
//! `systems` starts each system with its clients, and `sweep` has the method. `fsync`
//! checks that a system flushes before it acknowledges. `delivery` and `tools` compare the systems
//! that speak Kafka's protocol.

mod delivery;
pub(crate) mod fsync;
mod loads;
mod systems;
pub(crate) mod tools;

use crate::measure::latency::HistogramLog;
use crate::measure::sweep::summary::{Load, Summary};
use crate::measure::sweep::{Subject, Sweep, SweepArguments};
use crate::measure::{Outcome, names, output, table};
use crate::systems::disks::VolumeArguments;
use crate::systems::site::Site;
use std::path::PathBuf;
use systems::{LaunchArguments, RunningSystems, System};

#[derive(clap::Args)]
#[command(mut_group("VolumeArguments", |group| group.requires("on_volumes")))]
pub(crate) struct Arguments {
    /// Systems to start
    #[arg(long, value_delimiter = ',', default_value = "floor,quorate,aeron")]
    systems: Vec<System>,
    /// What to measure
    #[arg(long, default_value = "commits")]
    measure: Measure,
    #[command(flatten)]
    method: SweepArguments,
    /// Number of times to start all systems. Each start runs all rounds, and reverses the order of
    /// the systems
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..))]
    starts: u16,
    /// Measure only these loads: commits in flight (1024), the same on several connections (64x16),
    /// or an offered rate (5000/s)
    #[arg(long, value_delimiter = ',', value_parser = loads::parse, conflicts_with = "rates")]
    loads: Option<Vec<Load>>,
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
    /// Run a plain writer on each disk of the measured system, and list its slowest write beside
    /// each stall of the commits
    #[arg(long)]
    control_writer: bool,
    #[command(flatten)]
    sources: LaunchArguments,
    /// Give each node a volume of its own. Modelled volumes are in memory and hold 6 GiB each, so
    /// shorten the run with --loads or --seconds
    #[arg(long)]
    on_volumes: bool,
    #[command(flatten)]
    volumes: VolumeArguments,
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

impl Arguments {
    /// Rejects flags that a measurement or a system would ignore.
    fn check_flags(&self) -> Result<(), &'static str> {
        let has_relay = |system: &System| matches!(system, System::Quorate | System::Baseline);
        let is_delayed = self.sources.client_round_trip_us > 0;
        if is_delayed && !self.systems.iter().all(has_relay) {
            return Err("--client-round-trip-us allows only quorate and baseline among --systems");
        }
        if self.measure != Measure::Commits && self.loads.is_some() {
            return Err("--loads needs --measure commits");
        }
        if matches!(self.measure, Measure::Tools | Measure::Fsync) && self.starts > 1 {
            return Err("--starts needs --measure commits or delivery");
        }
        if self.measure == Measure::Fsync && (self.on_volumes || is_delayed) {
            return Err("--measure fsync takes neither --on-volumes nor --client-round-trip-us");
        }
        Ok(())
    }
}

pub(crate) fn run(arguments: &Arguments) -> Outcome<()> {
    arguments.check_flags()?;
    let json = arguments.sources.common.json;
    let mut sweep = Sweep::new(arguments.method.rounds, arguments.method.seconds);
    // Fail now, and not after the run.
    sweep.histograms = HistogramLog::open(arguments.histograms.as_deref())?;
    sweep.tolerates_overload = true;
    sweep.has_control_writer = arguments.control_writer;
    let rounds = arguments.method.rounds;
    if arguments.measure == Measure::Fsync {
        return fsync::run(&arguments.systems, &arguments.sources, json);
    }
    if arguments.measure == Measure::Tools {
        let running = start_systems(arguments, &arguments.systems)?;
        let peers = &arguments.sources.peers_dir;
        return tools::run(&running.topics, peers, arguments.records, rounds, json);
    }
    let mut runs = Vec::new();
    // The system that starts first can be faster for as long as it runs.
    let mut systems = arguments.systems.clone();
    for _ in 0..arguments.starts {
        let running = start_systems(arguments, &systems)?;
        measure(arguments, &running, &mut sweep)?;
        running.print_slow_commits();
        systems.reverse();
        runs.append(&mut sweep.runs);
        sweep.earlier_rounds += usize::from(rounds);
    }
    let summary = Summary(&runs);
    output::print_line(json, table::markdown(&summary.table()));
    for rows in [
        summary.ratio_table(&[
            names::QUORATE,
            names::QUORATE_POLLING,
            names::QUORATE_UNBATCHED,
            names::QUORATE_ETCD,
        ]),
        summary.cpu_table(),
        summary.stall_table(),
    ] {
        if rows.len() > 1 {
            output::print_line(json, table::markdown(&rows));
        }
    }
    output::print_json(json, &runs)
}

fn start_systems(arguments: &Arguments, systems: &[System]) -> Outcome<RunningSystems> {
    let sources = &arguments.sources;
    let mut running = RunningSystems::default();
    for system in systems {
        let warm_up_s = arguments.warmup_seconds.into();
        if arguments.on_volumes {
            running.start_on_volumes(*system, sources, &arguments.volumes, warm_up_s)?;
        } else {
            let site = Site::shared_disk(&sources.common.dir);
            running.start(*system, sources, &site, warm_up_s)?;
        }
    }
    if arguments.measure != Measure::Commits && running.topics.is_empty() {
        return Err("this measurement needs quorate or kafka among --systems".into());
    }
    Ok(running)
}

/// Runs all rounds of all loads on one start of the systems.
fn measure(arguments: &Arguments, running: &RunningSystems, sweep: &mut Sweep) -> Outcome<()> {
    let connections = arguments.connections.into();
    if arguments.measure == Measure::Commits {
        let all = loads::default_loads(&arguments.method.rates, connections);
        let chosen = arguments.loads.as_ref().unwrap_or(&all);
        return loads::run(sweep, &running.subjects, chosen, connections);
    }
    let subjects = running
        .topics
        .iter()
        .map(|topic| Subject::new(topic.system, |plan| delivery::run(topic, plan)));
    let subjects = Vec::from_iter(subjects);
    // A discarded pass warms up the path to the consumer.
    let rates = &arguments.method.rates;
    Sweep::new(1, arguments.method.seconds).run_open_loops(rates, &subjects, connections)?;
    sweep.run_open_loops(rates, &subjects, connections)
}
