//! The page about modelled volumes, large records and librdkafka's default batching.

use super::Part;
use crate::commands::comparisons::compare;
use crate::commands::comparisons::volumes::Load::{self, Batched, Large, Lone};
use crate::commands::comparisons::volumes::{Row, System};
use crate::measure::table::{self, decimal};
use crate::measure::{Outcome, names, plot};
use crate::report::Report;

const SYSTEMS: [(&str, System); 6] = [
    (names::FLOOR, System::Floor),
    (names::QUORATE, System::Quorate),
    (names::ETCD, System::Etcd),
    (names::NATS, System::Nats),
    (names::KAFKA, System::Kafka),
    (names::KAFKA_UNFLUSHED, System::KafkaUnflushed),
];

/// A column's heading, load, decimals and figure.
type Column = (&'static str, Load, usize, fn(&Row) -> Option<f64>);

const COLUMNS: [Column; 6] = [
    ("one client: p50 us", Lone, 0, |row| Some(row.p50_us)),
    ("p99 us", Lone, 0, |row| Some(row.p99_us)),
    ("disk requests", Lone, 1, |row| row.requests_per_commit),
    ("4 KB: MB/s", Large, 0, |row| Some(row.mb_per_s)),
    ("p99 us", Large, 0, |row| Some(row.p99_us)),
    ("traffic", Large, 2, |row| row.traffic),
];

/// The columns that appear in the bar chart.
const PLOTTED_COLUMNS: [Column; 2] = [COLUMNS[0], COLUMNS[3]];

/// Measures all loads on modelled volumes, or librdkafka's default batching on the local disk.
pub(super) fn measure(report: &Report<'_>, part: Part) -> Outcome<()> {
    let mut flags = vec![report.peers_flag()];
    let choice = if part == Part::Batches {
        let dir = report.arguments.dir.display();
        flags.push(format!("--volume={dir},{dir},{dir}"));
        "--systems=kafka,kafka-unflushed,quorate --loads=batched --round-trip-us=0"
    } else {
        "--systems=floor,quorate,etcd,nats,kafka,kafka-unflushed --loads=lone,large,batched"
    };
    let line = format!(
        "volumes {choice} --seconds {}",
        report.full_or_quick("10", "1")
    );
    part.run_and_save::<Row>(report, &line, &flags)
}

fn find_row(rows: &[Row], system: System, load: Load) -> Option<&Row> {
    rows.iter()
        .find(|row| row.system == system && row.load == load)
}

pub(super) fn write(report: &Report<'_>) -> Outcome<String> {
    let rows = Part::Volumes.read_rows(report)?;
    Ok(format!(
        include_str!("volumes.txt"),
        volumes = modelled_volumes_table(report, &rows)?,
        batches = batching_table(&Part::Batches.read_rows(report)?, &rows),
        large = large_records_table(&Part::Compare.read_rows(report)?),
    ))
}

fn large_records_table(rows: &[compare::Row]) -> String {
    let large = rows.iter().rev().filter(|row| row.record_size == 1_000_000);
    table::from_rows(large, |row| {
        [
            ("system", row.name.clone()),
            ("MB/s", decimal(row.commits_per_s, 0)),
            ("p99 us", decimal(row.p99_us, 0)),
        ]
    })
}

/// Draws the picture and returns the table.
fn modelled_volumes_table(report: &Report<'_>, rows: &[Row]) -> Outcome<String> {
    let value =
        |system, (_, load, _, figure): Column| find_row(rows, system, load).and_then(figure);
    let mut text = table::header(&[&["system"], &COLUMNS.map(|column| column.0)[..]].concat());
    for (name, system) in SYSTEMS {
        let cells =
            COLUMNS.map(|column @ (_, _, digits, _)| decimal(value(system, column), digits));
        text += &table::format_row(&[&[name.to_owned()], &cells[..]].concat());
    }
    let panels = PLOTTED_COLUMNS.map(|column| {
        let figures = SYSTEMS.map(|(_, system)| value(system, column));
        (column.0, figures.to_vec())
    });
    plot::bar_chart(
        &report.file_path("volumes", "svg"),
        "Three nodes on modelled cloud volumes, 1 ms apart",
        &SYSTEMS.map(|(name, _)| name),
        &panels,
    )?;
    Ok(text)
}

fn batching_table(shared: &[Row], modelled: &[Row]) -> String {
    let mut text = table::header(&["records/s", "one disk", "modelled volumes"]);
    for (name, system) in SYSTEMS {
        let rates =
            [shared, modelled].map(|rows| Some(find_row(rows, system, Batched)?.commits_per_s));
        if rates != [None, None] {
            text += &table::format_row(&[name, &decimal(rates[0], 0), &decimal(rates[1], 0)]);
        }
    }
    text
}
