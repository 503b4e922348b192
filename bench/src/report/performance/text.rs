//! The page of the performance report.

use super::{Part, costs, floor, kafka_raft, latency_ratios, loops, section};
use crate::commands::commit_cost::stages;
use crate::commands::local_quorum::disturbed::{Disturbance, DisturbedRow};
use crate::commands::local_quorum::settings;
use crate::measure::Outcome;
use crate::measure::table::{self, decimal, distinct};
use crate::report::Report;

const INTRODUCTION: &str = "\
# Performance

This page shows where Quorate spends its time. [The comparison](comparison.md#method) names the
machine and the commit. A ratio compares figures of one run, in which both sides take turns. The
files `data/performance-*.csv` have all figures. Except in the sections on loops and on Kafka, each
voter is pinned to one CPU, as `quorate dev` does on a small machine.\n";

const STAGES_INTRO: &str = "
## Stages of a commit

Mean and 99th percentile in us, as the voters measure them. Stages overlap: followers write while
the leader does.

- queue: from the receipt of a request to its append; group: from there to the start of the write
- acknowledge: from the leader's own fsync until a majority has the records on disk
- answer: from the commit to the response
- wire: to a follower and back, without the work of the follower\n\n";

const DISTURBED_INTRO: &str = "
## Commits during other work of the quorum

One client. Turns with and without the other work alternate.\n\n";

const SETTINGS_INTRO: &str = "
## Settings

Each row changes one setting. Ratios compare p50 and p99 with the defaults, and are medians of
15 rounds. The control is a second quorum with the defaults. A row proves nothing unless it is
clearly further from 1. Split loops and client loops share one CPU here.\n\n";

/// Draws the plots and returns the page.
pub(super) fn write(report: &Report<'_>) -> Outcome<String> {
    let sections = [
        floor::write(report)?,
        loops::write(&Part::Loops.read_rows(report)?),
        costs::write(report)?,
        stages_section(&Part::Stages.read_rows(report)?),
        kafka_raft::write(Part::Compare.read_rows(report)?),
        disturbed_section(&Part::Disturbed.read_rows(report)?),
        settings_section(Part::Settings.read_rows(report)?),
        flamegraph_section(report),
    ];
    Ok(INTRODUCTION.to_owned() + &sections.concat())
}

/// Formats a table with a column for each number of clients. `place` returns the name of the line
/// and the number of clients for a row.
fn table_by_clients<R>(
    heading: &str,
    rows: &[R],
    place: impl Fn(&R) -> (String, usize),
    cell: impl Fn(Option<&R>) -> String,
) -> String {
    if rows.is_empty() {
        return String::new();
    }
    let loads = distinct(rows.iter().map(|row| place(row).1));
    let mut lines = vec![vec![heading.to_owned()]];
    lines[0].extend(loads.iter().map(|load| format!("{load} in flight")));
    for name in distinct(rows.iter().map(|row| place(row).0)) {
        let find = |load: &usize| rows.iter().find(|row| place(row) == (name.clone(), *load));
        let mut cells = vec![name.clone()];
        cells.extend(loads.iter().map(find).map(&cell));
        lines.push(cells);
    }
    table::markdown(&lines)
}

fn stages_section(rows: &[stages::Row]) -> String {
    let place = |row: &stages::Row| (format!("{}, {}", row.role, row.stage), row.clients);
    let table = table_by_clients("stage", rows, place, |row| {
        let mean = decimal(row.map(|row| row.mean_us), 0);
        let p99 = decimal(row.and_then(|row| row.p99_us), 0);
        format!("{mean}, {p99}")
    });
    section(STAGES_INTRO, &table)
}

fn disturbed_section(rows: &[DisturbedRow]) -> String {
    let describe = |disturbance| match disturbance {
        Disturbance::Nothing => "control: no other work",
        Disturbance::Roll => "100 ms after a segment roll, records of 4 KiB",
        Disturbance::Reader => "a consumer reads the old part of the log at 50 MB/s",
        _ => "a follower gets 512 MB that it missed",
    };
    let table = table::from_rows(rows, |row| {
        [
            ("other work", describe(row.by).to_owned()),
            ("without: p50 us", decimal(row.quiet_p50_us, 0)),
            ("p99 us", decimal(row.quiet_p99_us, 0)),
            ("with: p50 us", decimal(row.p50_us, 0)),
            ("p99 us", decimal(row.p99_us, 0)),
            ("longest us", decimal(row.max_us, 0)),
        ]
    });
    section(DISTURBED_INTRO, &table)
}

fn settings_section(mut rows: Vec<settings::Row>) -> String {
    rows.retain(|row| row.setting != "defaults");
    let place = |row: &settings::Row| (format!("`{}`", row.setting), row.clients);
    let table = table_by_clients("setting", &rows, place, latency_ratios);
    section(SETTINGS_INTRO, &table)
}

fn flamegraph_section(report: &Report<'_>) -> String {
    let pictures = ["leader", "follower"]
        .into_iter()
        .filter(|role| report.file_path(role, "svg").exists())
        .map(|role| format!("![{role}]({})\n", report.file_link(role, "svg")));
    section("\n## Flamegraphs\n\n", &String::from_iter(pictures))
}
