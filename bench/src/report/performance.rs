//! The performance report. It compares commits with the hardware baseline and with other systems,
//! and shows the effects of background work and settings.
//!
//! Each part stores its results in a CSV file, and the pages are generated from those files. One
//! part can therefore be measured again while the others keep their results.
//!
//! `rivals` writes the front page and the comparison. `text` writes the detail page, with sections
//! from `compared`, `costs` and `loops`. `pipeline`, `soak` and `volumes` each write one page.

mod compared;
mod costs;
mod loops;
mod pipeline;
mod rivals;
mod soak;
mod text;
mod volumes;

use super::origin::Origin;
use super::{Report, list, words};
use crate::clients::load;
use crate::commands::own_hosts::flame;
use crate::measure::{Outcome, Plan, table};
use crate::systems::quorate::{Quorum, Setup, flush_method};
use clap::ValueEnum;
use serde_json::{Value, json};
use std::path::Path;
use std::time::Duration;
use std::{fs, thread};

/// The number of clients while flamegraphs are recorded.
const FLAME_CLIENTS: usize = 16;
const FLAME_SECONDS: u64 = 4;

/// The bucket width of the timeline plot, which shows the slowest commit in each bucket.
const TIMELINE_STEP_MS: f64 = 20.0;

/// The node settings that are compared with the defaults. `control` repeats the defaults to show
/// the noise.
const SETTINGS: &[&str] = &[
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
    /// A run of 30 minutes with retention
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
    /// What its writes and its flush cost by themselves
    Writes,
    /// Other systems
    Compare,
    /// Rolls, a reader, a follower that catches up
    Disturbed,
    /// Every commit through rolls and changes of the leader
    Timeline,
    /// Baseline and pipelined Fetch by delay between the voters
    Pipeline,
    /// Settings beside the defaults
    #[value(alias = "before")]
    Settings,
    /// Flamegraphs of leader and follower
    Flames,
    /// All systems on modelled cloud volumes. It needs root
    Volumes,
    /// librdkafka with its default batching
    Batches,
}

impl Part {
    /// Returns all parts in declaration order.
    fn all() -> &'static [Part] {
        Part::value_variants()
    }

    /// Returns the name of this part as used in file names.
    fn key(self) -> &'static str {
        match self {
            Part::Logs => "logs",
            Part::Stores => "stores",
            Part::Delivery => "delivery",
            Part::Tools => "tools",
            Part::Fsync => "fsync",
            Part::Loops => "loops",
            Part::Soak => "soak",
            Part::Floor => "floor",
            Part::Costs => "costs",

            Part::Scale => "scale",
            Part::Reading => "reading",
            Part::Stages => "stages",
            Part::Writes => "writes",
            Part::Compare => "compare",
            Part::Disturbed => "disturbed",
            Part::Timeline => "timeline",
            Part::Pipeline => "pipeline",
            Part::Settings => "settings",
            Part::Flames => "flames",
            Part::Volumes => "volumes",
            Part::Batches => "batches",
        }
    }

    /// Returns the columns of this part's CSV file, which are empty for flamegraphs.
    fn columns(self) -> &'static [&'static str] {
        match self {
            Part::Logs | Part::Stores | Part::Delivery => rivals::RUN_COLUMNS,
            Part::Tools => rivals::TOOLS_COLUMNS,
            Part::Fsync => rivals::FSYNC_COLUMNS,
            Part::Loops => loops::COLUMNS,
            Part::Soak => soak::COLUMNS,
            Part::Floor => &["what", "method", "p50_us", "p99_us", "p999_us"],
            Part::Stages => &["clients", "role", "stage", "mean_us", "p99_us"],
            Part::Costs => &[
                "what",
                "role",
                "calls",
                "all_calls",
                "switches",
                "cpu_us",
                "allocations",
                "instructions",
            ],
            Part::Scale => &["work", "size", "cpu_us", "memory_mb", "p50_us", "p99_us"],
            Part::Reading => &[
                "round_trip_ms",
                "mb_per_s",
                "disk_mb_per_s",
                "direct_mb_per_s",
                "speed_ratio",
                "p50_ratio",
                "p98_ratio",
                "quiet_p99_us",
                "p99_us",
                "p99_ratio",
            ],
            Part::Writes => &["logs", "what", "p50_us", "p99_us"],
            Part::Compare => compared::COLUMNS,
            Part::Disturbed => &[
                "by",
                "times",
                "quiet_p50_us",
                "quiet_p99_us",
                "p50_us",
                "p99_us",
                "max_us",
                "p99_ratio",
            ],
            Part::Timeline => &["at_ms", "slowest_us", "event"],
            Part::Pipeline | Part::Settings => &[
                "setting",
                "delay_ms",
                "clients",
                "rate",
                "p50_us",
                "p99_us",
                "commits_per_s",
                "p50_ratio",
                "p50_ratio_range",
                "p99_ratio",
                "commits_ratio",
            ],
            Part::Flames => &[],
            Part::Volumes | Part::Batches => volumes::COLUMNS,
        }
    }
}

type Written = Outcome<()>;

/// The result rows of every part of the report.
struct Figures(Vec<(Part, Vec<Value>)>);

impl Figures {
    fn read(report: &Report<'_>) -> Outcome<Self> {
        let parts = Part::all().iter();
        let read =
            parts.map(|part| Ok((*part, table::read(&report.file_path(part.key(), "csv"))?)));
        read.collect::<Result<_, _>>().map(Self)
    }

    /// Returns the rows of `part`, which are empty if it was never measured.
    fn of(&self, part: Part) -> &[Value] {
        let mut parts = self.0.iter();
        let found = parts.find(|(one, _)| *one == part);
        found.map_or(&[], |(_, rows)| rows)
    }
}

/// Measures the chosen parts, by default all of them, and returns the page.
pub(super) fn write(report: &Report<'_>, missed: &mut Vec<String>) -> Outcome<String> {
    let arguments = report.arguments;
    let chosen = match arguments.topic.as_str() {
        _ if arguments.redraw || !arguments.part.is_empty() => &arguments.part[..],
        "scale" => &[Part::Scale],
        "peers" => &[Part::Compare],
        _ => Part::all(),
    };
    let mut origins = table::read_rows(&report.file_path("parts", "csv"))?;
    for part in chosen {
        if report.has_measured(&origins, part.key()) {
            continue;
        }
        match measure(report, *part) {
            Ok(rows) => keep(report, &mut origins, *part, &rows)?,
            // Keep this part's previous results and continue with the other parts.
            Err(error) => missed.push(format!("{} ({error})", part.key())),
        }
    }
    let figures = Figures::read(report)?;
    rivals::write(report, &origins, &figures)?;
    let pages = [
        (
            "pipeline.md",
            pipeline::write(report, figures.of(Part::Pipeline))?,
        ),
        ("volumes.md", volumes::write(report, &figures)?),
    ];
    for (name, page) in pages {
        fs::write(report.out().join(name), page)?;
    }
    if !figures.of(Part::Soak).is_empty() {
        let page = soak::write(report, figures.of(Part::Soak))?;
        fs::write(report.out().join("soak.md"), page)?;
    }
    text::write(report, &figures)
}

fn measure(report: &Report<'_>, part: Part) -> Outcome<Vec<Value>> {
    let measured = match part {
        Part::Logs | Part::Stores | Part::Delivery | Part::Tools | Part::Fsync => {
            rivals::measure(report, part)
        }
        Part::Loops => report.measure(&["loops", "--seconds", report.either("3", "0.2")]),
        Part::Soak => soak::measure(report),
        Part::Floor => return floor(report),
        Part::Timeline => return Ok(timeline(&report.measure(&["timeline"])?)),
        Part::Flames => return flames(report),
        Part::Stages => report.measure(&["stages", "--seconds", report.either("3", "0.5")]),
        Part::Writes => report.measure(&["writes", "--rounds", report.either("30", "5")]),
        Part::Costs => return costs::measure(report),

        Part::Scale => report.measure(&[
            "scale",
            "--seconds",
            "1",
            "--sizes",
            report.either("5", "1"),
        ]),
        Part::Reading => report.measure(&[
            "reading",
            "--megabytes",
            report.either("2000", "200"),
            "--rounds",
            report.either("3", "1"),
        ]),
        Part::Compare => compare(report),
        Part::Disturbed => disturbed(report),
        Part::Pipeline => pipeline::measure(report),
        Part::Volumes => volumes::measure_modelled(report),
        Part::Batches => volumes::measure_batches(report),
        Part::Settings => settings(report),
    };
    Ok(list(&measured?).to_vec())
}

/// Writes a part's results to its CSV file, and records when and where they were measured.
fn keep(report: &Report<'_>, origins: &mut Vec<Origin>, part: Part, rows: &[Value]) -> Written {
    if !part.columns().is_empty() {
        table::write(&report.file_path(part.key(), "csv"), part.columns(), rows)?;
    }
    let mut origin = Origin::now(report, part.key())?;
    flush_method(&report.arguments.dir)?.clone_into(&mut origin.flush_method);
    origin.others = others(&report.arguments.peers_dir);
    origins.retain(|origin| origin.part != part.key());
    origins.push(origin);
    table::write_rows(&report.file_path("parts", "csv"), origins)
}

/// Returns the versions of the other systems that are installed in `directory`.
fn others(directory: &Path) -> String {
    let mut all = super::origin::versions(directory);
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

/// Finds the fastest baseline configurations, then measures them in alternation with real commits.
fn floor(report: &Report<'_>) -> Outcome<Vec<Value>> {
    let all = report.measure(&["floor", "--seconds", report.either("0.25", "0.1")])?;
    let method = all["method"].as_str().ok_or("the floor has no method")?;
    let seconds = report.either("1", "0.5");
    let mut rows: Vec<Value> = list(&all["tried"])
        .iter()
        .map(|row| with(row, "tried"))
        .collect();
    let p50 = |row: &&Value| row["p50_us"].as_f64().unwrap_or(f64::MAX);
    let asleep = list(&all["tried"])
        .iter()
        .filter(|row| words(row, "method").contains(", sleep"));
    let asleep = asleep.min_by(|a, b| p50(a).total_cmp(&p50(b)));
    let asleep = words(asleep.ok_or("no method of the floor sleeps")?, "method");
    for _ in 0..report.either("7", "2").parse()? {
        let floor = report.measure(&["floor", "--method", asleep, "--seconds", seconds])?;
        rows.push(with(&floor, "floor that sleeps"));
        let floor = report.measure(&["floor", "--method", method, "--seconds", seconds])?;
        let commit = ["commit", "--clients", "1", "--warmup-seconds", "0.5"];
        let commit = report.measure(&[&commit[..], &["--seconds", seconds]].concat())?;
        rows.extend([with(&floor, "floor"), with(&commit[0], "commit")]);
    }
    Ok(rows)
}

/// Returns a copy of `row` with its `what` field set.
fn with(row: &Value, what: &str) -> Value {
    let mut row = row.clone();
    row["what"] = json!(what);
    row
}

/// Reduces a timeline to the slowest commit of each time bucket, followed by all events.
fn timeline(measured: &Value) -> Vec<Value> {
    let step = |row: &Value| {
        row["at_ms"]
            .as_f64()
            .map(|ms| (ms / TIMELINE_STEP_MS) as u64)
    };
    let latency = |row: &&Value| row["latency_us"].as_f64().unwrap_or_default();
    let steps = list(&measured["commits"]).chunk_by(|a, b| step(a) == step(b));
    let slowest = steps.filter_map(|commits| {
        let slowest = commits
            .iter()
            .max_by(|a, b| latency(a).total_cmp(&latency(b)))?;
        Some(json!({ "at_ms": slowest["at_ms"], "slowest_us": slowest["latency_us"] }))
    });
    let events = list(&measured["events"]).iter();
    let events = events.map(|event| json!({ "at_ms": event["at_ms"], "event": event["what"] }));
    slowest.chain(events).collect()
}

fn compare(report: &Report<'_>) -> Outcome<Value> {
    let peers = report.arguments.peers_dir.to_string_lossy().into_owned();
    let loads = "--in-flight=1,256 --record-size=256 --rate=1000 --seconds=0.4";
    let mut arguments = vec![
        "compare",
        "--unpinned",
        "--peers=echo,nats,kafka,kafka-raft",
        "--peers-dir",
        &peers,
    ];
    arguments.extend(loads.split(' '));
    arguments.extend([
        "--rounds",
        report.either("4", "1"),
        "--sustain",
        report.either("10", "1"),
    ]);
    report.measure(&arguments)
}

fn disturbed(report: &Report<'_>) -> Outcome<Value> {
    let rounds = report.either("3", "2");
    report.measure(&[
        "disturbed",
        "--by",
        "nothing,roll,reader,catch-up",
        "--rounds",
        rounds,
        "--seconds",
        "1.2",
    ])
}

fn settings(report: &Report<'_>) -> Outcome<Value> {
    let mut arguments = vec!["settings", "--clients", "1,64"];
    arguments.extend(["--seconds", "0.2"]);
    arguments.extend(["--rounds", report.either("15", "1")]);
    for setting in SETTINGS {
        arguments.extend(["--set", setting]);
    }
    report.measure(&arguments)
}

/// Writes flamegraphs of the leader and a follower under load. Returns no rows.
fn flames(report: &Report<'_>) -> Outcome<Vec<Value>> {
    let quorum = Quorum::start(&Setup::new(None, &report.arguments.dir))?;
    let leading = quorum.wait_until_quiet()?;
    let leader = quorum.leader()?;
    let plan = Plan {
        warm_up: Duration::from_secs(1),
        ..Plan::closed(FLAME_CLIENTS, FLAME_SECONDS as f64)
    };
    let processes = quorum.processes();
    let process = |is_meant: &dyn Fn(i32) -> bool| {
        let found = processes.iter().find(|(id, _)| is_meant(*id));
        found
            .map(|(_, process)| *process)
            .ok_or("a voter has stopped")
    };
    let roles = [
        ("leader", process(&|id| id == leading)?),
        ("follower", process(&|id| id != leading)?),
    ];
    thread::scope(|scope| {
        let recorded = roles.map(|(role, process)| {
            scope.spawn(move || {
                let path = report.file_path(role, "svg");
                let title = format!("{role}, {FLAME_CLIENTS} clients");
                flame::profile_process(process, FLAME_SECONDS as f64, &report.arguments.dir)
                    .and_then(|stacks| flame::render(&stacks, &title, &path))
                    .map_err(|error| error.to_string())
            })
        });
        load::run(&leader, &plan).map_err(|error| error.to_string())?;
        for drawn in recorded {
            drawn.join().map_err(|_| "drawing panicked")??;
        }
        Ok::<_, String>(())
    })?;
    Ok(Vec::new())
}
