//! The page about one long run with retention.

use crate::measure::plot::{self, Labels};
use crate::measure::statistics::{Spread, rounded};
use crate::measure::{Outcome, table};
use crate::report::Report;
use serde_json::Value;

pub(super) const COLUMNS: &[&str] = &[
    "end_s",
    "commits",
    "p50_us",
    "p99_us",
    "p999_us",
    "max_us",
    "memory_mib",
    "disk_mib",
];

struct Picture {
    file: &'static str,
    caption: &'static str,
    unit: &'static str,
    /// The factor that converts the stored values to `unit`.
    scale: f64,
    /// The name and the column of each line.
    lines: &'static [(&'static str, &'static str)],
}

const PICTURES: [Picture; 2] = [
    Picture {
        file: "soak-latency",
        caption: "Quorate's commit latency over time",
        unit: "ms",
        scale: 1e-3,
        lines: &[
            ("p50", "p50_us"),
            ("p99", "p99_us"),
            ("p99.9", "p999_us"),
            ("slowest commit", "max_us"),
        ],
    },
    Picture {
        file: "soak-space",
        caption: "Memory and disk use of the largest voter over time",
        unit: "MiB",
        scale: 1.0,
        lines: &[
            ("resident memory", "memory_mib"),
            ("disk space", "disk_mib"),
        ],
    },
];

pub(super) fn measure(report: &Report<'_>) -> Outcome<Value> {
    let histograms = format!(
        "--histograms={}",
        report.file_path("soak", "hlog").display()
    );
    report.measure(&["soak", "--seconds", report.either("1800", "6"), &histograms])
}

pub(super) fn write(report: &Report<'_>, rows: &[Value]) -> Outcome<String> {
    let column = |key: &str, scale: f64| {
        Vec::from_iter(
            rows.iter()
                .filter_map(|row| Some(row[key].as_f64()? * scale)),
        )
    };
    let minutes = column("end_s", 1.0 / 60.0);
    let mut thirds = table::header(&[
        "median and range of the intervals",
        "first third",
        "second third",
        "last third",
    ]);
    let mut pictures = String::new();
    for Picture {
        file,
        caption,
        unit,
        scale,
        lines,
    } in PICTURES
    {
        let mut series = Vec::new();
        for (name, key) in lines {
            let values = column(key, scale);
            let mut cells = vec![format!("{name} in {unit}")];
            let parts = values.chunks(values.len().div_ceil(3).max(1));
            cells.extend(parts.map(|third| Spread::cell(Spread::of(third.to_vec()))));
            thirds += &table::line(&cells);
            series.push((
                (*name).to_owned(),
                minutes.iter().copied().zip(values).collect(),
            ));
        }
        plot::lines_over_time(
            &report.file_path(file, "svg"),
            &Labels {
                caption,
                x: "minutes",
                y: unit,
            },
            &series,
            &[],
        )?;
        pictures += &format!("![{caption}]({})\n\n", report.name(file, "svg"));
    }
    Ok(format!(
        include_str!("soak.txt"),
        minutes = rounded(minutes.last().copied().unwrap_or(0.0), 3),
        intervals = rows.len(),
        pictures = pictures,
        thirds = thirds,
    ))
}
