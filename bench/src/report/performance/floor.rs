//! The section that compares the commit of one client with the fastest floor.

use super::Part;
use crate::commands::own_hosts::floor::{self, FloorLatency};
use crate::measure::statistics::{median, median_and_range, ratios};
use crate::measure::{Outcome, table};
use crate::report::Report;
use serde::{Deserialize, Serialize};

const FASTEST_LABEL: &str = "floor";
const SLEEPING_LABEL: &str = "floor that sleeps";
const COMMIT_LABEL: &str = "commit";

/// The fields that `floor` and `commit` have in common, and the purpose of their run.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct Row {
    what: String,
    method: String,
    p50_us: f64,
    p99_us: f64,
    p999_us: f64,
}

impl Row {
    fn new(what: &str, figures: &FloorLatency) -> Self {
        Self {
            what: what.to_owned(),
            method: figures.method.clone(),
            p50_us: figures.p50_us,
            p99_us: figures.p99_us,
            p999_us: figures.p999_us,
        }
    }
}

/// Finds the fastest configurations, then measures them in alternation with real commits.
pub(super) fn measure(report: &Report<'_>) -> Outcome<()> {
    let line = format!("floor --seconds {}", report.full_or_quick("0.25", "0.1"));
    let all: floor::Report = report.run_json(&line, &[])?;
    let mut rows = Vec::from_iter(all.tried.iter().map(|way| Row::new("tried", way)));
    let sleeping = all
        .tried
        .iter()
        .filter(|way| way.method.contains(", sleep"))
        .min_by(|a, b| a.p50_us.total_cmp(&b.p50_us))
        .ok_or("no method of the floor sleeps")?;
    let seconds = report.full_or_quick("1", "0.5");
    for _ in 0..report.full_or_quick("7", "2").parse()? {
        for (what, way) in [(SLEEPING_LABEL, sleeping), (FASTEST_LABEL, &all.best)] {
            let method = format!("--method={}", way.method);
            let figures = report.run_json(&format!("floor --seconds {seconds}"), &[method])?;
            rows.push(Row::new(what, &figures));
        }
        let line = format!("commit --clients 1 --warmup-seconds 0.5 --seconds {seconds}");
        let [mut commit]: [Row; 1] = report.run_json(&line, &[])?;
        commit.what = COMMIT_LABEL.to_owned();
        rows.push(commit);
    }
    table::write_rows(&Part::Floor.path(report, "csv"), &rows)
}

pub(super) fn write(report: &Report<'_>) -> Outcome<String> {
    let rows: Vec<Row> = Part::Floor.read_rows(report)?;
    let runs = |what| rows.iter().filter(move |row| row.what == what);
    let p50s = |what| Vec::from_iter(runs(what).map(|row| row.p50_us));
    let is_sleep_faster = median(p50s(SLEEPING_LABEL)) < median(p50s(FASTEST_LABEL));
    let floor = if is_sleep_faster {
        SLEEPING_LABEL
    } else {
        FASTEST_LABEL
    };
    let Some(way) = runs(floor).next() else {
        return Ok(String::new());
    };
    Ok(format!(
        "\n## The fastest floor\n\nA commit of one client takes {} times as long as the same disk \
         and network work without a protocol,\nin the fastest way that `quorate-bench floor` \
         finds ({}).\n",
        median_and_range(ratios(&p50s(COMMIT_LABEL), &p50s(floor)), 2),
        way.method
    ))
}
