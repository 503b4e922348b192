//! The report on gray failures: commit latency while one part of a quorum is slow.
//!
//! A measurement stores the figures, the timeline and its origin in three CSV files. The page and
//! its plots are made from those files alone, so `--redraw` writes them again without measuring.

mod verdicts;

use super::Report;
use super::origin::{Provenance, cargo_command, commit_of, describe_all, etcd_version_of};
use crate::commands::local_quorum::failover::figures::{Figures, Measurement, Second};
use crate::measure::names::cli_name;
use crate::measure::plot::{Labels, Series, grid};
use crate::measure::statistics::format_number;
use crate::measure::{Outcome, table};
use std::path::Path;

/// The entry for this page in the front page's list of pages.
pub(super) const LINK_ROW: &str = "| [defects.md](defects.md) | latency while the leader has a \
    bad link or too little CPU, packets are lost, or a client floods the log |\n";

const QUICK_FLAGS: &str = "--seconds 4 --healthy-seconds 2 --leader-age 0";

/// Measures the defects, unless the report is only redrawn, and returns the page.
pub(super) fn write(report: &Report<'_>) -> Outcome<String> {
    if !report.arguments.redraw {
        measure(report)?;
    }
    let rows = read_figures(report)?;
    let timeline = read_timeline(report)?;
    let (Some(first), Some(start)) = (rows.first(), timeline.first()) else {
        return Err("the data of the report `defects` is incomplete. Measure it again".into());
    };
    for (name, percentile) in [("p50", p50 as fn(&Second) -> _), ("p99", p99)] {
        let labels = Labels {
            caption: &format!("{name} of the commits in each second"),
            x: "seconds since the defect began",
            y: "ms",
        };
        let times = f64::from(start.second)..f64::from(first.seconds);
        let panels = panels(&timeline, percentile);
        grid::time_charts(&report.file_path(name, "svg"), &labels, times, &panels)?;
    }
    Ok(format!(
        include_str!("defects/page.txt"),
        quick = report.quick_notice(),
        warning = verdicts::disturbance_warning(&rows),
        verdicts = verdicts::by_defect(&rows),
        table = figures_table(&rows),
        losses = verdicts::losses(&rows),
        healthy_seconds = -start.second,
        seconds = first.seconds,
        final_seconds = first.final_seconds,
        origin = describe_all(&read_origins(report)?),
        command = cargo_command("--features peers -- report defects"),
    ))
}

pub(super) fn has_data(report: &Report<'_>) -> bool {
    let report = report.with_topic("defects");
    report.file_path("figures", "csv").exists()
}

/// Returns the main result for the front page, if the defects have been measured.
pub(super) fn verdict(report: &Report<'_>) -> Outcome<Option<String>> {
    Ok(verdicts::headline(&read_figures(report)?))
}

fn read_figures(report: &Report<'_>) -> Outcome<Vec<Figures>> {
    table::read_rows(&report.with_topic("defects").file_path("figures", "csv"))
}

fn read_timeline(report: &Report<'_>) -> Outcome<Vec<Second>> {
    table::read_rows(&report.file_path("timeline", "csv"))
}

fn read_origins(report: &Report<'_>) -> Outcome<Vec<Provenance>> {
    table::read_rows(&report.file_path("parts", "csv"))
}

/// Runs the benchmark, and writes the data files.
fn measure(report: &Report<'_>) -> Outcome<()> {
    let arguments = report.arguments;
    let installed_etcd = arguments.peers_dir.join("etcd");
    let etcd = arguments.etcd.as_deref().unwrap_or(&installed_etcd);
    let quorate = arguments.quorate.as_deref().map(Path::new);
    let mut flags = Vec::new();
    for (name, path) in [
        ("quorate", quorate),
        ("quorate-etcd", arguments.quorate_etcd.as_deref()),
        ("etcd", Some(etcd)),
    ] {
        flags.extend(path.map(|path| format!("--{name}={}", path.display())));
    }
    if arguments.defect.is_empty() {
        flags.push("--defect".to_owned());
    } else {
        let names = Vec::from_iter(arguments.defect.iter().map(cli_name));
        flags.push(format!("--defect={}", names.join(",")));
    }
    let line = format!("failover {}", report.full_or_quick("", QUICK_FLAGS));
    let measurements: Vec<Measurement> = report.run_json(&line, &flags)?;

    let mut origin = Provenance::now(report, "")?;
    origin.others = etcd_version_of(etcd).unwrap_or_default();
    if cfg!(debug_assertions) {
        origin.others += ", and a debug build of the clients and the packet forwarder";
    }
    if let Some(program) = quorate {
        origin.commit = commit_of(program);
    }
    store(report, measurements, &origin)
}

/// Replaces the stored rows of the measured defects, and keeps those of the others.
fn store(report: &Report<'_>, measurements: Vec<Measurement>, origin: &Provenance) -> Outcome<()> {
    let defects = table::distinct(measurements.iter().map(|one| one.figures.defect));
    let mut rows = read_figures(report)?;
    let mut timeline = read_timeline(report)?;
    rows.retain(|row| !defects.contains(&row.defect));
    timeline.retain(|second| !defects.contains(&second.defect));
    for measurement in measurements {
        rows.push(measurement.figures);
        timeline.extend(measurement.timeline);
    }
    rows.sort_by_key(|row| row.defect);
    timeline.sort_by_key(|second| second.defect);
    table::write_rows(&report.file_path("figures", "csv"), &rows)?;
    table::write_rows(&report.file_path("timeline", "csv"), &timeline)?;

    let mut origins = read_origins(report)?;
    for defect in defects {
        let of_defect = Provenance {
            part: cli_name(&defect),
            ..origin.clone()
        };
        of_defect.save(report, &mut origins)?;
    }
    Ok(())
}

fn p50(second: &Second) -> Option<f64> {
    second.p50_ms
}

fn p99(second: &Second) -> Option<f64> {
    second.p99_ms
}

/// Returns a panel for each defect, with a line for each system.
fn panels(
    timeline: &[Second],
    percentile: fn(&Second) -> Option<f64>,
) -> Vec<(&'static str, Vec<Series>)> {
    let point = |one: &Second| {
        let middle = f64::from(one.second) + 0.5;
        (middle, percentile(one).unwrap_or(f64::NAN))
    };
    let line = |seconds: &[Second]| -> Series {
        let name = seconds[0].system.name().to_owned();
        (name, seconds.iter().map(point).collect())
    };
    let mut panels = Vec::new();
    for of_defect in timeline.chunk_by(|one, next| one.defect == next.defect) {
        let lines = of_defect.chunk_by(|one, next| one.system == next.system);
        panels.push((of_defect[0].defect.label(), lines.map(line).collect()));
    }
    panels
}

fn figures_table(rows: &[Figures]) -> String {
    let number = |value: Option<f64>| value.map_or("-".to_owned(), |value| format_number(value, 3));
    let pair = |p50, p99| format!("{} / {}", number(p50), number(p99));
    table::from_rows(rows, |row| {
        let rate = row.commits as f64 / f64::from(row.seconds);
        [
            ("defect", row.defect.label().to_owned()),
            ("system", row.system.name().to_owned()),
            ("before", pair(row.before_p50_ms, row.before_p99_ms)),
            ("during", pair(row.during_p50_ms, row.during_p99_ms)),
            ("at the end", pair(row.end_p50_ms, row.end_p99_ms)),
            ("commits/s", format!("{rate:.0}")),
            ("% above 50 ms", table::decimal(row.above_50_ms_percent, 1)),
            (
                "longest pause in ms",
                number(Some(row.longest_pause_ms.round())),
            ),
            ("elections", row.elections.to_string()),
            ("result", row.healing()),
        ]
    })
}
