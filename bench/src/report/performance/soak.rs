//! The page about one long run.

use crate::commands::own_hosts::soak::IntervalStats;
use crate::measure::control::STALL_US;
use crate::measure::plot::{self, Labels};
use crate::measure::statistics::{Spread, format_number};
use crate::measure::{Outcome, table};
use crate::report::Report;

/// The name of a line, and its value in one interval.
type PlotLine = (&'static str, fn(&IntervalStats) -> f64);

const LATENCY_LINES: [PlotLine; 4] = [
    ("p50", |row| row.p50_us * 1e-3),
    ("p99", |row| row.p99_us * 1e-3),
    ("p99.9", |row| row.p999_us * 1e-3),
    ("slowest commit", |row| row.max_us * 1e-3),
];
const MEMORY_AND_DISK_LINES: [PlotLine; 2] = [
    ("resident memory", |row| row.memory_mib),
    ("disk space", |row| row.disk_mib as f64),
];

pub(super) fn write(report: &Report<'_>, rows: &[IntervalStats]) -> Outcome<String> {
    let minutes = Vec::from_iter(rows.iter().map(|row| row.end_s / 60.0));
    let mut thirds = table::header(&[
        "median and range of the intervals",
        "first third",
        "second third",
        "last third",
    ]);
    let mut pictures = String::new();
    let latency = "Quorate's commit latency over time";
    let space = "Memory and disk use of the largest voter over time";
    for (file, caption, unit, lines) in [
        ("soak-latency", latency, "ms", &LATENCY_LINES[..]),
        ("soak-space", space, "MiB", &MEMORY_AND_DISK_LINES[..]),
    ] {
        let mut series = Vec::new();
        for (name, figure) in lines {
            let values = Vec::from_iter(rows.iter().map(figure));
            let mut cells = vec![format!("{name} in {unit}")];
            let parts = values.chunks(values.len().div_ceil(3).max(1));
            cells.extend(parts.map(|third| Spread::table_cell(Spread::new(third.to_vec()))));
            thirds += &table::format_row(&cells);
            series.push((
                (*name).to_owned(),
                minutes.iter().copied().zip(values).collect(),
            ));
        }
        let labels = Labels {
            caption,
            x: "minutes",
            y: unit,
        };
        plot::time_chart(&report.file_path(file, "svg"), &labels, &series, &[])?;
        pictures += &format!("![{caption}]({})\n\n", report.file_link(file, "svg"));
    }
    let commits: u64 = rows.iter().map(|row| row.commits).sum();
    Ok(format!(
        include_str!("soak.txt"),
        minutes = format_number(minutes.last().copied().unwrap_or(0.0), 3),
        rate = format_number(commits as f64 / rows.last().map_or(1.0, |row| row.end_s), 3),
        verdict = verdict(rows),
        intervals = rows.len(),
        pictures = pictures,
        thirds = thirds,
        stalls = stall_section(rows),
    ))
}

/// Compares the last third of the run with the first one.
fn verdict(rows: &[IntervalStats]) -> String {
    let third = rows.len().div_ceil(3);
    let compare = |(name, figure): PlotLine, unit: &str| {
        let spread = |rows: &[IntervalStats]| Spread::new(rows.iter().map(figure).collect());
        let (first, last) = (
            spread(&rows[..third])?,
            spread(&rows[rows.len() - third..])?,
        );
        let [before, after] = [first, last].map(|spread| format_number(spread.median, 3));
        let ranges = if first.overlaps(last) {
            "overlap"
        } else {
            "do not overlap"
        };
        Some(format!(
            "The {name} is {before} {unit} in the first third and {after} {unit} in the last, and \
             the ranges {ranges}."
        ))
    };
    let sentences = [
        compare(LATENCY_LINES[0], "ms"),
        compare(MEMORY_AND_DISK_LINES[0], "MiB"),
    ];
    Vec::from_iter(sentences.into_iter().flatten()).join("\n")
}

/// Lists the intervals with a stall, if the run had a control writer.
fn stall_section(rows: &[IntervalStats]) -> String {
    if rows.iter().all(|row| row.control_max_us.is_none()) {
        return String::new();
    }
    let mut stalls = String::new();
    for row in rows.iter().filter(|row| row.max_us >= STALL_US) {
        stalls += &table::format_row(&[
            format_number(row.end_s, 4),
            format_number(row.max_us * 1e-3, 3),
            format_number(row.control_max_us.unwrap_or_default() * 1e-3, 3),
            row.slow_stage.clone().unwrap_or("-".to_owned()),
        ]);
    }
    let stall_ms = STALL_US * 1e-3;
    if stalls.is_empty() {
        return format!("No commit took {stall_ms} ms or longer.\n\n");
    }
    let header = table::header(&[
        "end of the interval in s",
        "slowest commit in ms",
        "slowest plain write in ms",
        "longest stage",
    ]);
    format!(
        "These intervals had a commit of {stall_ms} ms or longer. A plain writer on the same disk \
         overwrote and flushed one block every 20 ms.\nWhere it waited about as long, the disk or \
         the CPUs had stalled.\n\n{header}{stalls}\n"
    )
}
