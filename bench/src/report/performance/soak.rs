//! The page about one long run with retention.

use crate::commands::own_hosts::soak::IntervalStats;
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
    Ok(format!(
        include_str!("soak.txt"),
        minutes = format_number(minutes.last().copied().unwrap_or(0.0), 3),
        intervals = rows.len(),
        pictures = pictures,
        thirds = thirds,
    ))
}
