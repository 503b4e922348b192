//! The performance report. It compares commits with the hardware baseline and with other systems,
//! and shows the effects of background work and settings.
//!
//! Each part stores its results in a CSV file, and the pages are generated from those files. One
//! part can therefore be measured again while the others keep their results.
//!
//! `text` writes the detail page, with sections from `costs`, `floor`, `kafka_raft` and `loops`.
//! `front`, `rivals`, `pipeline`, `soak` and `volumes` each write one page.

mod costs;
mod floor;
mod front;
mod kafka_raft;
mod loops;
mod losses;
mod pipeline;
mod rivals;
mod soak;
mod text;
mod volumes;

use super::Report;
use super::origin::Provenance;
use crate::clients::load;
use crate::commands::commit_cost::loops::Row as LoopRow;
use crate::commands::commit_cost::stages;
use crate::commands::comparisons::compare;
use crate::commands::local_quorum::{scale, settings};
use crate::commands::own_hosts::flame;
use crate::commands::own_hosts::soak::IntervalStats;
use crate::measure::names::cli_name;
use crate::measure::table::{self, decimal};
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

/// The node settings that are compared with the defaults. `control` repeats the defaults to show
/// the noise.
const COMPARED_SETTINGS: &[&str] = &[
    "control",
    "io.engine=threads",
    "io.engine=threads,log.flush.method=thread",
    "io.uring.without=defer-taskrun",
    "io.uring.without=registered-buffers",
    "log.flush.method=parallel",
    "log.flush.method=dsync",
    "log.flush.method=thread",
    "quorate.cores=split",
    "quorate.wait=adaptive",
    "quorate.client.loops=1",
    "quorate.pin.cpus=0",
    "fetch.hw.linger.ms=0",
];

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
    /// Kafka's own performance tools
    Tools,
    /// The check that each system waits for an fsync. It needs root
    Fsync,
    /// The CPU time of each loop
    Loops,
    /// A run of 30 minutes with the defaults
    Soak,
    /// The floor and commits in turn
    Floor,
    /// Calls, switches, allocations and instructions of a commit
    Costs,
    /// The cost of a commit as the work grows
    Scale,
    /// A consumer reads a cold log
    Reading,
    /// Where the time of a commit goes
    Stages,
    /// Other systems
    Compare,
    /// Rolls, a reader, a follower that catches up
    Disturbed,
    /// Baseline and pipelined Fetch by delay between the voters
    Pipeline,
    /// Settings beside the defaults
    Settings,
    /// Flamegraphs of leader and follower
    Flames,
    /// All systems on modelled cloud volumes. It needs root
    Volumes,
    /// librdkafka with its default batching
    Batches,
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

    /// Works like [`Self::run_and_save`], but stores only the comma-separated `columns`, in that
    /// order.
    fn run_and_save_columns(self, report: &Report<'_>, line: &str, columns: &str) -> Outcome<()> {
        table::write_columns(&self.path(report, "csv"), columns, &report.measure(line)?)
    }

    /// Works like [`Self::run_and_save`] for `settings`, whose rows have optional fields and a
    /// range.
    fn compare_settings(self, report: &Report<'_>, line: &str, settings: &[&str]) -> Outcome<()> {
        let columns = "setting,delay_ms,clients,rate,p50_us,p99_us,commits_per_s,p50_ratio,\
                       p50_ratio_range,p99_ratio,commits_ratio";
        let line = format!("{line} --set {}", settings.join(" --set "));
        self.run_and_save_columns(report, &line, columns)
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

/// Formats a row's p50 and p99 latencies relative to the default settings.
fn latency_ratios(row: Option<&settings::Row>) -> String {
    let p50 = decimal(row.map(|row| row.p50_ratio), 2);
    let p99 = decimal(row.map(|row| row.p99_ratio), 2);
    format!("{p50}, {p99}")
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
    fs::write(report.out_dir().join("volumes.md"), volumes::write(report)?)?;
    let intervals = Part::Soak.read_rows(report)?;
    if !intervals.is_empty() {
        let page = soak::write(report, &intervals)?;
        fs::write(report.out_dir().join("soak.md"), page)?;
    }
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
        | Part::Tools
        | Part::Fsync => rivals::measure(report, part),
        Part::Loops => {
            part.run_and_save::<LoopRow>(report, &line("loops --seconds", "3", "0.2"), &[])
        }
        Part::Stages => {
            part.run_and_save::<stages::Row>(report, &line("stages --seconds", "3", "0.5"), &[])
        }
        Part::Scale => part.run_and_save::<scale::Row>(
            report,
            &line("scale --seconds 1 --sizes", "5", "1"),
            &[],
        ),
        Part::Soak => {
            let line = line("soak --keep --seconds", "1800", "6");
            part.run_and_save::<IntervalStats>(report, &line, &[part.histograms_flag(report)])
        }
        Part::Reading => {
            let line = line("reading --megabytes", "2000 --rounds 3", "200 --rounds 1");
            let columns = "round_trip_ms,mb_per_s,disk_mb_per_s,direct_mb_per_s,speed_ratio,\
                           p50_ratio,p98_ratio,quiet_p99_us,p99_us,p99_ratio";
            part.run_and_save_columns(report, &line, columns)
        }
        Part::Compare => {
            let start = "compare --unpinned --peers=echo,nats,kafka,kafka-raft --in-flight=1,256 \
                         --record-size=256 --rate=1000 --seconds=0.4";
            let line = line(start, "--rounds 4 --sustain 10", "--rounds 1 --sustain 1");
            part.run_and_save::<compare::Row>(report, &line, &[report.peers_flag()])
        }
        Part::Disturbed => {
            let start = "disturbed --by nothing,roll,reader,catch-up --seconds 1.2 --rounds";
            let columns = "by,times,quiet_p50_us,quiet_p99_us,p50_us,p99_us,max_us,p99_ratio";
            part.run_and_save_columns(report, &line(start, "3", "2"), columns)
        }
        Part::Settings => {
            let line = line("settings --clients 1,64 --seconds 0.2 --rounds", "15", "1");
            part.compare_settings(report, &line, COMPARED_SETTINGS)
        }
        Part::Floor => floor::measure(report),
        Part::Flames => record_flamegraphs(report),
        Part::Costs => costs::measure(report),
        Part::Pipeline => pipeline::measure(report),
        Part::Volumes | Part::Batches => volumes::measure(report, part),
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
