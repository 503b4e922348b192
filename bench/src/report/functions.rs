//! The report on single functions: the micro-benchmarks as a table.

use super::Report;
use super::origin::Provenance;
use crate::measure::{Outcome, table};
use serde::Serialize;
use serde_json::Value;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The cargo arguments that run the microbenchmarks. Short runs suffice for a median.
const CARGO_ARGUMENTS: &str = "bench -p quorate-bench --bench * -- --noplot --warm-up-time 0.5 \
                       --measurement-time 1.5";

/// Criterion's results for one microbenchmark.
#[derive(Serialize)]
struct Row {
    name: String,
    median_ns: f64,
    /// The 95% confidence interval of the median.
    interval_ns: [f64; 2],
    /// The amount processed per call, and its unit (bytes or elements).
    throughput: Option<(f64, &'static str)>,
}

const INTRODUCTION: &str = "\
# Cost of single functions

These are criterion's results for the functions of the hot path. They hold only for this machine, so
to judge a change, measure before and after it on yours. No function here waits for a disk. MB/s
counts encoded bytes before compression, including headers, and M/s counts
millions of batches.\n\n";

/// Runs the benchmarks and returns the page.
pub(super) fn write(report: &Report<'_>) -> Outcome<String> {
    let origin = Provenance::now(report, "functions")?;
    let mut text = format!("{INTRODUCTION}{origin}\n\n");
    text += &origin.rerun_command("functions");
    let rows = run_microbenchmarks()?;
    let data_link = report.save_and_link_figures(&rows)?;
    Ok(text + "\n" + &result_table(rows) + &data_link)
}

/// Runs `cargo bench` and returns its results by name. Requires the source tree.
fn run_microbenchmarks() -> Outcome<Vec<Row>> {
    let status = Command::new("cargo")
        .args(CARGO_ARGUMENTS.split_whitespace())
        .status()
        .map_err(|error| format!("cargo: {error}"))?;
    if !status.success() {
        return Err(format!("cargo bench failed: {status}").into());
    }
    let target = std::env::var_os("CARGO_TARGET_DIR").map_or("target".into(), PathBuf::from);
    let mut rows = Vec::new();
    collect_results(&target.join("criterion"), &mut rows)?;
    rows.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(rows)
}

fn result_table(rows: Vec<Row>) -> String {
    let mut out = table::header(&["function", "median", "95 % interval", "throughput"]);
    for row in rows {
        let [low, high] = row.interval_ns.map(format_ns);
        let throughput = row.throughput.map_or("-".into(), |(count, unit)| {
            let per_s = count / row.median_ns * 1e9;
            match unit {
                "Bytes" => format!("{:.0} MB/s", per_s / 1e6),
                _ => format!("{:.1} M/s", per_s / 1e6),
            }
        });
        let median = format_ns(row.median_ns);
        out += &table::format_row(&[row.name, median, format!("{low} to {high}"), throughput]);
    }
    out
}

fn format_ns(ns: f64) -> String {
    match ns {
        ns if ns < 1e3 => format!("{ns:.1} ns"),
        ns if ns < 1e6 => format!("{:.2} us", ns / 1e3),
        _ => format!("{:.2} ms", ns / 1e6),
    }
}

/// Recursively collects Criterion's latest results from `dir` into `rows`.
fn collect_results(dir: &Path, rows: &mut Vec<Row>) -> Outcome<()> {
    for entry in fs::read_dir(dir).map_err(|error| format!("{}: {error}", dir.display()))? {
        let path = entry?.path();
        if path.file_name().is_some_and(|name| name == "new") {
            rows.push(read_result(&path)?);
        } else if path.is_dir() {
            collect_results(&path, rows)?;
        }
    }
    Ok(())
}

fn read_result(dir: &Path) -> Outcome<Row> {
    let read = |name| -> Outcome<Value> { Ok(serde_json::from_slice(&fs::read(dir.join(name))?)?) };
    let what = read("benchmark.json")?;
    let estimates = read("estimates.json")?;
    let median = &estimates["median"];
    let number = |value: &Value| value.as_f64().ok_or("a figure is missing");
    let throughput = ["Bytes", "Elements"].into_iter().find_map(|unit| {
        let count = what["throughput"][unit].as_f64()?;
        Some((count, unit))
    });
    let interval = &median["confidence_interval"];
    Ok(Row {
        name: what["full_id"].as_str().unwrap_or_default().to_owned(),
        median_ns: number(&median["point_estimate"])?,
        interval_ns: [
            number(&interval["lower_bound"])?,
            number(&interval["upper_bound"])?,
        ],
        throughput,
    })
}
