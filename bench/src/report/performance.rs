//! The performance report, which compares commits with the floor and with other systems.
//!
//! Each part stores its results in a CSV file, and the pages are generated from those files. One
//! part can therefore be measured again while the others keep their results.
//!
//! `text` writes the detail page, with sections from `kafka_raft` and `loops`. `front`, `rivals`
//! and `pipeline` each write one page.

mod front;
mod kafka_raft;
mod loops;
mod losses;
mod pipeline;
mod rivals;
mod text;

use super::Report;
use super::origin::Provenance;
use crate::clients::load;
use crate::commands::commit_cost::loops::Row as LoopRow;
use crate::commands::comparisons::compare;
use crate::commands::own_hosts::flame;
use crate::measure::names::cli_name;
use crate::measure::table;
use crate::measure::tasks::{concurrently, in_parallel};
use crate::measure::{Outcome, Plan};
use crate::systems::quorate::{Quorum, Setup, flush_method};
use clap::ValueEnum;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The number of clients while flamegraphs are recorded.
const PROFILE_CLIENTS: usize = 16;
const PROFILE_SECONDS: u64 = 4;

/// A part of the performance report that can be measured independently.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Part {
    /// Quorate and other logs, by offered load
    Logs,
    /// The same logs on modelled volumes. It needs root
    ModelledLogs,
    /// Quorate and Aeron in longer runs on modelled volumes. It needs root
    Sustained,
    /// Quorate and Aeron in longer runs on one shared disk
    SustainedShared,
    /// quorate-etcd and other stores, by offered load
    Stores,
    /// The latency from producer to consumer
    Delivery,
    /// The check that each system waits for an fsync. It needs root
    Fsync,
    /// The CPU time of each loop
    Loops,
    /// Kafka's raft server
    Compare,
    /// Baseline and pipelined Fetch by round trip
    Pipeline,
    /// The same by the latency of modelled volumes. It needs root
    PipelineDisks,
    /// Flamegraphs of leader and follower
    Flames,
}

impl Part {
    fn path(self, report: &Report<'_>, extension: &str) -> PathBuf {
        report.file_path(&cli_name(&self), extension)
    }

    /// Returns the stored rows, which are empty if this part was never measured.
    fn read_rows<T: DeserializeOwned>(self, report: &Report<'_>) -> Outcome<Vec<T>> {
        table::read_rows(&self.path(report, "csv"))
    }

    /// Runs the command `line` with `flags`, and stores its rows.
    fn run_and_save<T: Serialize + DeserializeOwned>(
        self,
        report: &Report<'_>,
        line: &str,
        flags: &[String],
    ) -> Outcome<()> {
        let rows: Vec<T> = report.run_json(line, flags)?;
        table::write_rows(&self.path(report, "csv"), &rows)
    }

    fn histograms_flag(self, report: &Report<'_>) -> String {
        format!("--histograms={}", self.path(report, "hlog").display())
    }
}

/// Returns `introduction` and `table`, or nothing if the table is empty.
fn section(introduction: &str, table: &str) -> String {
    if table.is_empty() {
        return String::new();
    }
    format!("{introduction}{table}")
}

/// Measures the chosen parts, by default all of them, and returns the page.
pub(super) fn write(report: &Report<'_>, missed: &mut Vec<String>) -> Outcome<String> {
    let arguments = report.arguments;
    let chosen = if arguments.redraw || !arguments.part.is_empty() {
        &arguments.part[..]
    } else {
        Part::value_variants()
    };
    let mut origins = table::read_rows(&report.file_path("parts", "csv"))?;
    for part in chosen {
        if report.has_measured(&origins, &cli_name(part)) {
            continue;
        }
        match measure(report, *part) {
            Ok(()) => save_provenance(report, &mut origins, &cli_name(part))?,
            // Keep this part's previous results and continue with the other parts.
            Err(error) => missed.push(format!("{} ({error})", cli_name(part))),
        }
    }
    front::write(report)?;
    rivals::write(report, &origins)?;
    fs::write(
        report.out_dir().join("pipeline.md"),
        pipeline::write(report)?,
    )?;
    text::write(report)
}

/// Rewrites an existing front page, after another report has changed one of its figures.
pub(super) fn update_front_page(report: &Report<'_>) -> Outcome<()> {
    let report = report.with_topic("performance");
    if report.out_dir().join("README.md").exists() && Part::Logs.path(&report, "csv").exists() {
        front::write(&report)?;
    }
    Ok(())
}

/// Measures `part`, and writes its CSV file.
fn measure(report: &Report<'_>, part: Part) -> Outcome<()> {
    // Completes a command line for a full or a quick report.
    let line = |start, full, quick| format!("{start} {}", report.full_or_quick(full, quick));
    match part {
        Part::Logs
        | Part::ModelledLogs
        | Part::Sustained
        | Part::SustainedShared
        | Part::Stores
        | Part::Delivery
        | Part::Fsync => rivals::measure(report, part),
        Part::Loops => {
            part.run_and_save::<LoopRow>(report, &line("loops --seconds", "3", "0.2"), &[])
        }
        Part::Compare => {
            let start = "compare --unpinned --peers=kafka-raft --in-flight=1 \
                         --record-size=256 --rate=1000 --seconds=0.4";
            let line = line(start, "--rounds 4 --sustain 10", "--rounds 1 --sustain 1");
            part.run_and_save::<compare::Row>(report, &line, &[report.peers_flag()])
        }
        Part::Flames => record_flamegraphs(report),
        Part::Pipeline | Part::PipelineDisks => pipeline::measure(report, part),
    }
}

/// Records when and where `part` was measured.
fn save_provenance(report: &Report<'_>, origins: &mut Vec<Provenance>, part: &str) -> Outcome<()> {
    let mut origin = Provenance::now(report, part)?;
    origin.flush_method = flush_method();
    origin.others = installed_versions(&report.arguments.peers_dir);
    origin.save(report, origins)
}

/// Returns the versions of the other systems that are installed in `directory`.
fn installed_versions(directory: &Path) -> String {
    let mut all = super::origin::rival_versions(directory);
    for (name, prefix) in [
        ("Kafka", "kafka_2.13-"),
        ("Aeron", "aeron-all-"),
        ("ZooKeeper", "zookeeper-jute-"),
    ] {
        let jars = fs::read_dir(directory.join(name.to_lowercase()))
            .into_iter()
            .flatten();
        all.extend(jars.flatten().filter_map(|jar| {
            let file = jar.file_name().into_string().ok()?;
            let version = file.strip_prefix(prefix)?.strip_suffix(".jar")?;
            Some(format!("{name} {version}"))
        }));
    }
    all.join(", ")
}

/// Writes flamegraphs of the leader and a follower under load.
fn record_flamegraphs(report: &Report<'_>) -> Outcome<()> {
    let quorum = Quorum::start(Setup::new(None, &report.arguments.dir))?;
    let leading = quorum.wait_until_idle()?;
    let leader = quorum.leader()?;
    let plan = Plan {
        warm_up: Duration::from_secs(1),
        ..Plan::closed_loop(PROFILE_CLIENTS, PROFILE_SECONDS as f64)
    };
    let draw = |(role, id)| {
        let process = quorum.pid(id)?;
        let stacks =
            flame::profile_process(process, PROFILE_SECONDS as f64, &report.arguments.dir)?;
        let title = format!("{role}, {PROFILE_CLIENTS} clients");
        flame::render(&stacks, &title, &report.file_path(role, "svg"))
    };
    let roles = [("leader", leading), ("follower", leading % 3 + 1)];
    concurrently(|_| in_parallel(roles, draw), |_| load::run(&leader, &plan)).map(drop)
}
