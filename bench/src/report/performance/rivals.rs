//! The front page of the reports and the comparison behind it, from `quorate-bench rivals`.

use super::Part;
use crate::commands::comparisons::rivals::{fsync, tools};
use crate::measure::Outcome;
use crate::measure::names::{
    AERON, AERON_PACKED, ETCD, KAFKA, KAFKA_UNFLUSHED, NATS, QUORATE, QUORATE_ETCD, ZOOKEEPER,
};
use crate::measure::statistics::Spread;
use crate::measure::sweep::Run;
use crate::measure::sweep::summary::{Figure, Load, Summary, Table};
use crate::measure::table::{self, distinct, fixed, markdown};
use crate::report::Report;
use crate::report::origin::{self, Origin};
use std::fs;

/// The entry for the long run in the list of pages.
const SOAK_ROW: &str =
    "| [soak.md](soak.md) | latency, memory and disk use during a long run with retention |\n";

const LOG_RIVALS: [&str; 4] = [AERON, AERON_PACKED, NATS, KAFKA];

const CPU_USE: &str = "The next table shows how many CPUs the nodes and the client kept busy.\n\n";

const HEADLINE: [(Load, Figure); 3] = [
    (Load::Closed(1, 1), Figure::P50),
    (Load::Open(2000), Figure::P99),
    (Load::Closed(1024, 1), Figure::Rate),
];

/// ZooKeeper is fastest with four sessions.
const STORES_HEADLINE: [(Load, Figure); 3] = [
    HEADLINE[0],
    HEADLINE[1],
    (Load::Closed(1024, 4), Figure::Rate),
];

/// Returns the arguments of `quorate-bench` that measure `part`.
fn arguments(part: Part) -> &'static str {
    match part {
        Part::Logs => {
            "rivals --systems floor,quorate,aeron,nats,kafka --aeron-packed --starts 3 --rounds 2"
        }
        Part::Stores => "rivals --systems quorate-etcd,etcd,zookeeper --connections 4",
        Part::Delivery => {
            "rivals --measure delivery --systems quorate,kafka --rates 100,500,2000 \
             --connections 16"
        }
        Part::Tools => "rivals --measure tools --systems quorate,kafka --rounds 3",
        Part::Fsync => {
            "rivals --measure fsync --systems quorate,aeron,nats,kafka,quorate-etcd,etcd,zookeeper"
        }
        other => unreachable!("{other:?} is no part of the comparison"),
    }
}

pub(super) fn measure(report: &Report<'_>, part: Part) -> Outcome<()> {
    let quick = report.full_or_quick(
        "",
        "--starts=1 --rounds=1 --seconds=0.3 --warmup-seconds=2 --records=3000",
    );
    let line = format!("{} {quick}", arguments(part));
    let peers = report.peers_flag();
    match part {
        Part::Tools => part.record::<tools::Row>(report, &line, &[peers]),
        Part::Fsync => part.record::<fsync::Row>(report, &line, &[peers]),
        _ => part.record::<Run>(report, &line, &[peers, part.histograms_flag(report)]),
    }
}

pub(super) fn write(report: &Report<'_>, origins: &[Origin]) -> Outcome<()> {
    let read = |part: Part, caption| -> Outcome<Vec<Run>> {
        let runs = part.rows(report)?;
        Summary(&runs).draw(&part.path(report, "svg"), caption)?;
        Ok(runs)
    };
    let logs = read(
        Part::Logs,
        "Replicated logs: latency of an append by offered load",
    )?;
    let stores = read(
        Part::Stores,
        "Key-value stores: latency of a write by offered load",
    )?;
    let delivery = read(
        Part::Delivery,
        "Latency from producer to consumer by offered load",
    )?;
    let logs = Summary(&logs);
    let stores = Summary(&stores);
    let log_losses = logs.losses(QUORATE, &LOG_RIVALS);
    let store_losses = stores.losses(QUORATE_ETCD, &[ETCD, ZOOKEEPER]);
    let quick = report.full_or_quick(
        "",
        "**This is a quick report. It only shows that each part runs.**\n\n",
    );
    let has_soak = Part::Soak.path(report, "csv").exists();
    let front = format!(
        include_str!("front.txt"),
        quick = quick,
        soak = if has_soak { SOAK_ROW } else { "" },
        log_standing = logs.standing(QUORATE, &LOG_RIVALS),
        store_standing = stores.standing(QUORATE_ETCD, &[ETCD, ZOOKEEPER]),
        logs = markdown(&logs.headline("logs", &HEADLINE)),
        stores = markdown(&stores.headline("stores", &STORES_HEADLINE)),
    );
    fs::write(report.out().join("README.md"), front)?;
    let commands = [
        Part::Logs,
        Part::Stores,
        Part::Delivery,
        Part::Tools,
        Part::Fsync,
    ];
    let comparison = format!(
        include_str!("comparison.txt"),
        quick = quick,
        logs = markdown(&logs.table()),
        stores = markdown(&stores.table()),
        log_cpus = cpu_use(logs.0),
        log_losses = losses(&log_losses),
        store_losses = losses(&store_losses),
        unflushed_losses = losses(&logs.losses(QUORATE, &[KAFKA_UNFLUSHED])),
        delivery = markdown(&Summary(&delivery).table()),
        tools = tools(&Part::Tools.rows(report)?),
        fsync = fsync(&Part::Fsync.rows(report)?),
        origin = origin::paragraphs(origins),
        commands = commands
            .map(|part| format!("quorate-bench {}", arguments(part)))
            .join("\n"),
    );
    Ok(fs::write(report.out().join("comparison.md"), comparison)?)
}

/// Returns the table of CPU use under the loads of the headline, if the runs recorded it.
fn cpu_use(runs: &[Run]) -> String {
    let is_shown = |run: &&Run| HEADLINE.iter().any(|(load, _)| *load == Load::of(run));
    let table = Summary(&Vec::from_iter(runs.iter().filter(is_shown).cloned())).cpu_table();
    if table.len() == 1 {
        return String::new();
    }
    format!("{CPU_USE}{}\n", markdown(&table))
}

fn losses(table: &Table) -> String {
    match table.len() {
        1 => "There is no such cell.\n".to_owned(),
        _ => markdown(table),
    }
}

fn tools(rows: &[tools::Row]) -> String {
    table::of(distinct(rows.iter().map(|row| &row.system)), |system| {
        let cell = |figure: fn(&tools::Row) -> f64| {
            let own = rows.iter().filter(|row| row.system == *system);
            Spread::cell(Spread::of(own.map(figure).collect()))
        };
        let produced = cell(|row| row.produced_per_s);
        let consumed = cell(|row| row.consumed_per_s);
        let mean = cell(|row| row.end_to_end_mean_ms);
        [
            ("system", system.clone()),
            ("ProducerPerformance: records/s", produced),
            ("ConsumerPerformance: records/s", consumed),
            ("EndToEndLatency: mean in ms", mean),
            ("p99 in ms", cell(|row| row.end_to_end_p99_ms)),
        ]
    })
}

fn fsync(rows: &[fsync::Row]) -> String {
    table::of(rows, |row| {
        let verdict = if !row.waits_for_majority {
            "**no**"
        } else if row.usual_ms < 20.0 {
            "yes"
        } else {
            // A system that is always this slow proves nothing.
            "inconclusive"
        };
        [
            ("system", row.system.clone()),
            ("fastest commit in ms", fixed(row.usual_ms, 1)),
            ("with two slow disks", fixed(row.slowed_ms, 1)),
            ("waits for a majority's fsync", verdict.to_owned()),
        ]
    })
}
