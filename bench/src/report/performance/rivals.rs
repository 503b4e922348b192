//! The front page of the reports and the comparison behind it, from `quorate-bench rivals`.

use super::{Figures, Part, Written};
use crate::measure::Outcome;
use crate::measure::names::{
    AERON, ETCD, KAFKA, KAFKA_UNFLUSHED, NATS, QUORATE, QUORATE_ETCD, ZOOKEEPER,
};
use crate::measure::plot::distinct;
use crate::measure::statistics::Spread;
use crate::measure::sweep::Run;
use crate::measure::sweep::summary::{Figure, Load, Summary, Table};
use crate::measure::table::{self, markdown};
use crate::report::origin::{self, Origin};
use crate::report::{Report, number, words};
use serde_json::Value;
use std::fs;

pub(super) const RUN_COLUMNS: &[&str] = &[
    "system",
    "variant",
    "in_flight",
    "connections",
    "rate",
    "round",
    "seconds",
    "commits_per_s",
    "p50_us",
    "p99_us",
    "p999_us",
    "nodes_cpus",
    "client_cpus",
    "client_cpu_us_per_record",
];
pub(super) const FSYNC_COLUMNS: &[&str] =
    &["system", "usual_ms", "slowed_ms", "waits_for_majority"];
pub(super) const TOOLS_COLUMNS: &[&str] = &[
    "system",
    "round",
    "records",
    "produced_per_s",
    "consumed_per_s",
    "end_to_end_mean_ms",
    "end_to_end_p99_ms",
];

/// The entry for the long run in the list of pages.
const SOAK_ROW: &str =
    "| [soak.md](soak.md) | latency, memory and disk use during a long run with retention |\n";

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
        Part::Logs => "rivals --systems floor,quorate,aeron,nats,kafka",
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

pub(super) fn measure(report: &Report<'_>, part: Part) -> Outcome<Value> {
    let peers = format!("--peers-dir={}", report.arguments.peers_dir.display());
    let histograms = format!(
        "--histograms={}",
        report.file_path(part.key(), "hlog").display()
    );
    let quick = report.either(
        "",
        "--rounds=1 --seconds=0.3 --warmup-seconds=2 --records=3000",
    );
    let words = arguments(part).split(' ').chain(quick.split_whitespace());
    let histograms = (part.columns() == RUN_COLUMNS).then_some(&*histograms);
    report.measure(&Vec::from_iter(words.chain([&*peers]).chain(histograms)))
}

pub(super) fn write(report: &Report<'_>, origins: &[Origin], figures: &Figures) -> Written {
    let read = |part: Part, caption| -> Outcome<Vec<Run>> {
        let runs = table::read_rows(&report.file_path(part.key(), "csv"))?;
        Summary(&runs).draw(&report.file_path(part.key(), "svg"), caption)?;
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
    let (logs, stores) = (Summary(&logs), Summary(&stores));
    let log_losses = logs.losses(QUORATE, &[AERON, NATS, KAFKA]);
    let store_losses = stores.losses(QUORATE_ETCD, &[ETCD, ZOOKEEPER]);
    let quick = report.either(
        "",
        "**This is a quick report. It only shows that each part runs.**\n\n",
    );
    let front = format!(
        include_str!("front.txt"),
        quick = quick,
        soak = match figures.of(Part::Soak) {
            [] => "",
            _ => SOAK_ROW,
        },
        log_standing = logs.standing(QUORATE, &[AERON, NATS, KAFKA]),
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
        log_losses = losses(&log_losses),
        store_losses = losses(&store_losses),
        unflushed_losses = losses(&logs.losses(QUORATE, &[KAFKA_UNFLUSHED])),
        delivery = markdown(&Summary(&delivery).table()),
        tools = tools(figures.of(Part::Tools)),
        fsync = fsync(figures.of(Part::Fsync)),
        origin = origin::paragraphs(origins),
        commands = commands
            .map(|part| format!("quorate-bench {}", arguments(part)))
            .join("\n"),
    );
    Ok(fs::write(report.out().join("comparison.md"), comparison)?)
}

fn losses(table: &Table) -> String {
    match table.len() {
        1 => "There is no such cell.\n".to_owned(),
        _ => markdown(table),
    }
}

fn tools(rows: &[Value]) -> String {
    let mut text = table::header(&[
        "system",
        "ProducerPerformance: records/s",
        "ConsumerPerformance: records/s",
        "EndToEndLatency: mean in ms",
        "p99 in ms",
    ]);
    for system in distinct(rows.iter(), "system") {
        let mut cells = vec![system.as_str().unwrap_or_default().to_owned()];
        cells.extend(TOOLS_COLUMNS[3..].iter().map(|column| {
            let own = rows.iter().filter(|row| row["system"] == system);
            Spread::cell(Spread::of(
                own.filter_map(|row| row[column].as_f64()).collect(),
            ))
        }));
        text += &table::line(&cells);
    }
    text
}

fn fsync(rows: &[Value]) -> String {
    let mut text = table::header(&[
        "system",
        "fastest commit in ms",
        "with two slow disks",
        "waits for a majority's fsync",
    ]);
    for row in rows {
        let verdict = if row["waits_for_majority"] == true {
            // A system that is always this slow proves nothing.
            match row["usual_ms"].as_f64() < Some(20.0) {
                true => "yes",
                false => "inconclusive",
            }
        } else {
            "**no**"
        };
        text += &table::line(&[
            words(row, "system"),
            &number(row, "usual_ms", 1),
            &number(row, "slowed_ms", 1),
            verdict,
        ]);
    }
    text
}
