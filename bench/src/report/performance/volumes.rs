//! The page about modelled volumes, large records and librdkafka's default batching.

use super::{Figures, Part};
use crate::measure::names::{ETCD, FLOOR, KAFKA, KAFKA_UNFLUSHED, NATS, QUORATE};
use crate::measure::{Outcome, plot, table};
use crate::report::{Report, number, words};
use serde_json::Value;

/// The columns of the CSV files for the `volumes` and `batches` parts.
pub(super) const COLUMNS: &[&str] = &[
    "system",
    "load",
    "p50_us",
    "p99_us",
    "commits_per_s",
    "mb_per_s",
    "requests_per_commit",
    "traffic",
];

const NAMES: [&str; 6] = [FLOOR, QUORATE, ETCD, NATS, KAFKA, KAFKA_UNFLUSHED];
/// The same systems, as `quorate-bench volumes` names them.
const KEYS: [&str; 6] = [
    "floor",
    "quorate",
    "etcd",
    "nats",
    "kafka",
    "kafka-unflushed",
];

/// The table columns, as (heading, load, JSON field, decimals).
const SHOWN: [(&str, &str, &str, usize); 7] = [
    ("one client: p50 us", "lone", "p50_us", 0),
    ("p99 us", "lone", "p99_us", 0),
    ("disk requests", "lone", "requests_per_commit", 1),
    ("256 bytes: commits/s", "small", "commits_per_s", 0),
    ("4 KB: MB/s", "large", "mb_per_s", 0),
    ("p99 us", "large", "p99_us", 0),
    ("traffic", "large", "traffic", 2),
];

/// The indexes of the [`SHOWN`] columns that appear in the bar chart.
const DRAWN: [usize; 3] = [0, 3, 4];

fn measure(report: &Report<'_>, more: &[&str]) -> Outcome<Value> {
    let peers = report.arguments.peers_dir.to_string_lossy();
    let seconds = report.either("10", "1");
    report.measure(
        &[
            &["volumes", "--peers-dir", &peers, "--seconds", seconds],
            more,
        ]
        .concat(),
    )
}

pub(super) fn measure_modelled(report: &Report<'_>) -> Outcome<Value> {
    let loads = "--loads=lone,small,large,batched";
    measure(report, &["--systems", &KEYS.join(","), loads])
}

/// Measures librdkafka's default batching with all nodes on the local disk.
pub(super) fn measure_batches(report: &Report<'_>) -> Outcome<Value> {
    let dirs = format!("--volume={0},{0},{0}", report.arguments.dir.display());
    let systems = "--systems=kafka,kafka-unflushed,quorate";
    measure(
        report,
        &[systems, "--loads=batched", "--round-trip-us=0", &dirs],
    )
}

fn row_of<'a>(rows: &'a [Value], system: &str, load: &str) -> &'a Value {
    let is_it = |row: &&Value| row["system"] == system && row["load"] == load;
    rows.iter().find(is_it).unwrap_or(&Value::Null)
}

pub(super) fn write(report: &Report<'_>, figures: &Figures) -> Outcome<String> {
    Ok(format!(
        include_str!("volumes.txt"),
        volumes = modelled(report, figures.of(Part::Volumes))?,
        batches = batches(figures.of(Part::Batches), figures.of(Part::Volumes)),
        large = large_records(figures.of(Part::Compare)),
    ))
}

fn large_records(rows: &[Value]) -> String {
    let mut text = table::header(&["system", "MB/s", "p99 us"]);
    for row in rows
        .iter()
        .rev()
        .filter(|row| row["record_size"] == 1_000_000)
    {
        text += &table::line(&[
            words(row, "name"),
            &number(row, "commits_per_s", 0),
            &number(row, "p99_us", 0),
        ]);
    }
    text
}

/// Draws the picture and returns the table.
fn modelled(report: &Report<'_>, rows: &[Value]) -> Outcome<String> {
    let mut text = table::header(&[&["system"], &SHOWN.map(|shown| shown.0)[..]].concat());
    for (name, system) in NAMES.iter().zip(KEYS) {
        let cells =
            SHOWN.map(|(_, load, key, digits)| number(row_of(rows, system, load), key, digits));
        text += &table::line(&[&[(*name).to_owned()], &cells[..]].concat());
    }
    let panels = DRAWN.map(|column| {
        let (title, load, key, _) = SHOWN[column];
        let figures = KEYS.map(|system| row_of(rows, system, load)[key].as_f64());
        (title, figures.to_vec())
    });
    plot::bars(
        &report.file_path("volumes", "svg"),
        "Three nodes on modelled cloud volumes, 1 ms apart",
        &NAMES,
        &panels,
    )?;
    Ok(text)
}

fn batches(shared: &[Value], modelled: &[Value]) -> String {
    let mut text = table::header(&["records/s", "one disk", "modelled volumes"]);
    for (name, system) in NAMES.iter().zip(KEYS) {
        let rows = [shared, modelled].map(|rows| row_of(rows, system, "batched"));
        if !rows.iter().all(|row| row.is_null()) {
            let [shared, modelled] = rows.map(|row| number(row, "commits_per_s", 0));
            text += &table::line(&[*name, &shared, &modelled]);
        }
    }
    text
}
