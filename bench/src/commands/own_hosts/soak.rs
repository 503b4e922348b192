//! The `soak` benchmark: one long open loop, and its latency, memory and disk use over time.
//!
//! A plain writer runs on the same disk, to show whether a stall is the machine's.

use crate::clients::{TOPIC, leader, load};
use crate::commands::CommonArguments;
use crate::measure::control::ControlWriter;
use crate::measure::latency::HistogramLog;
use crate::measure::meter::resident_mib;
use crate::measure::sweep::parse_seconds;
use crate::measure::tasks::concurrently;
use crate::measure::{Latencies, Outcome, Plan, output};
use crate::systems::Cluster;
use crate::systems::quorate::{Quorum, retention_command};
use clap::value_parser;
use serde::{Deserialize, Serialize};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Duration of the run
    #[arg(long, default_value_t = 1800.0, value_parser = parse_seconds)]
    seconds: f64,
    /// Number of equal intervals that are reported
    #[arg(long, default_value_t = 120, value_parser = value_parser!(u32).range(1..))]
    intervals: u32,
    /// Commits of 256 bytes to begin per second
    #[arg(long, default_value_t = 25_000, value_parser = value_parser!(u32).range(1..=10_000_000))]
    rate: u32,
    /// The log's retention.bytes
    #[arg(long, default_value_t = 1 << 30, value_name = "BYTES")]
    retention: u64,
    /// Keep all records and the key index, as `quorate start` does by default. The full run then
    /// needs about 45 GB
    #[arg(long, conflicts_with = "retention")]
    keep: bool,
    /// Write the histogram of each interval to this file, in HdrHistogram's log format
    #[arg(long, value_name = "FILE")]
    histograms: Option<PathBuf>,
    #[command(flatten)]
    common: CommonArguments,
}

/// The commits that were due in one interval, and the largest voter at its end.
#[derive(Serialize, Deserialize)]
pub(crate) struct IntervalStats {
    pub(crate) end_s: f64,
    pub(crate) commits: u64,
    pub(crate) p50_us: f64,
    pub(crate) p99_us: f64,
    pub(crate) p999_us: f64,
    pub(crate) max_us: f64,
    pub(crate) memory_mib: f64,
    pub(crate) disk_mib: u64,
    /// The latency of the slowest write of the [`ControlWriter`].
    pub(crate) control_max_us: Option<f64>,
    /// The longest stage of the last commit that the leader has logged as slow in the interval.
    pub(crate) slow_stage: Option<String>,
}

pub(crate) fn run(arguments: &Arguments) -> Outcome<()> {
    // Fail now, and not after the run.
    let histograms = HistogramLog::open(arguments.histograms.as_deref())?;
    let quorum = Quorum::start(arguments.common.setup().like_production())?;
    if !arguments.keep {
        quorum.run_admin(&retention_command(arguments.retention))?;
    }
    let plan = Plan {
        connections: 1,
        ..Plan::open_loop(arguments.rate.into(), arguments.seconds)
    };
    let length = plan.duration / arguments.intervals;
    let (finished, intervals) = channel();
    let servers = quorum.servers();
    // The load has its own thread, so that reading the sizes delays no commit.
    let generate = move || {
        let mut latencies = Latencies::default();
        let mut end = None;
        let outcome =
            load::stream_commits(&|| leader::find(&servers, TOPIC), &plan, &mut |commit| {
                if !commit.is_measured {
                    return;
                }
                let end = end.get_or_insert(commit.start + length);
                while commit.start >= *end {
                    *end += length;
                    let _ = finished.send(std::mem::take(&mut latencies));
                }
                latencies.record(commit.latency);
            });
        let _ = finished.send(latencies);
        // Closing the channel ends the recording.
        drop(finished);
        outcome
    };
    let ((), rows) = concurrently(
        |_| generate(),
        |_| record_intervals(arguments, &quorum, length, intervals, histograms),
    )?;
    output::print_json(arguments.common.json, &rows)
}

fn record_intervals(
    arguments: &Arguments,
    quorum: &Quorum,
    length: Duration,
    intervals: Receiver<Latencies>,
    mut histograms: HistogramLog,
) -> Outcome<Vec<IntervalStats>> {
    let data_dirs = [1, 2, 3].map(|id| quorum.data_dir(id));
    let control = ControlWriter::start(&[&arguments.common.dir])?;
    let mut slow_commit_count = 0;
    let mut rows = Vec::new();
    for (number, latencies) in (1..).zip(intervals) {
        histograms.add("soak", length, &latencies)?;
        let mut memory_mib = 0.0;
        for process in quorum.process_ids() {
            memory_mib = resident_mib(&[process])?.round().max(memory_mib);
        }
        let slow_commits = quorum.slow_commit_lines();
        let new_slow_commit = slow_commits[slow_commit_count..].last();
        slow_commit_count = slow_commits.len();
        let row = IntervalStats {
            control_max_us: Some(control.take_slowest_us()),
            slow_stage: new_slow_commit.and_then(|line| longest_stage(line)),
            end_s: (length * number).as_secs_f64(),
            commits: latencies.count(),
            p50_us: latencies.quantile_us(0.5),
            p99_us: latencies.quantile_us(0.99),
            p999_us: latencies.quantile_us(0.999),
            max_us: latencies.max_us(),
            memory_mib,
            disk_mib: data_dirs
                .iter()
                .map(|dir| allocated_bytes(dir) >> 20)
                .fold(0, u64::max),
        };
        let IntervalStats {
            end_s,
            p50_us,
            p99_us,
            max_us,
            disk_mib,
            ..
        } = row;
        let sizes = format!("{memory_mib} MiB of memory, {disk_mib} MiB on disk");
        let control_us = row.control_max_us.unwrap_or_default();
        let slowest = format!("slowest commit {max_us} us, slowest plain write {control_us} us");
        output::print_line(
            arguments.common.json,
            format!("{end_s:6.0} s: p50 {p50_us} us, p99 {p99_us} us, {sizes}, {slowest}"),
        );
        if let Some(line) = new_slow_commit {
            eprintln!("{line}");
        }
        rows.push(row);
    }
    control.stop()?;
    Ok(rows)
}

/// Returns the stage that a log line about a slow commit names.
fn longest_stage(line: &str) -> Option<String> {
    let stage = line
        .split(' ')
        .find_map(|word| word.strip_prefix("stage="))?;
    Some(stage.trim_matches('"').to_owned())
}

/// Returns the disk space of a file or a directory tree. Files may vanish meanwhile.
fn allocated_bytes(path: &Path) -> u64 {
    let entries = path.read_dir().into_iter().flatten().flatten();
    let below: u64 = entries.map(|entry| allocated_bytes(&entry.path())).sum();
    below + path.metadata().map_or(0, |found| found.blocks() * 512)
}
