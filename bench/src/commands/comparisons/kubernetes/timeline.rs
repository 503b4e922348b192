//! Writes the timeline of a run, or the steps of a search, as a CSV file and a plot.

use super::figures::RunResult;
use super::record::{CallTiming, RunHistory, p50_p99_max};
use crate::measure::Outcome;
use crate::measure::plot::{self, Labels, Series};
use crate::measure::table::write_rows;
use serde::Serialize;
use std::path::Path;
use std::time::Duration;

/// Statistics for the calls scheduled within one second of the run.
#[derive(Serialize)]
struct SecondStats {
    second: u64,
    phase: &'static str,
    writes: usize,
    write_p50_ms: Option<f64>,
    write_p99_ms: Option<f64>,
    write_max_ms: Option<f64>,
    watch_p99_ms: Option<f64>,
    watch_max_ms: Option<f64>,
    late_max_ms: Option<f64>,
    memory_mib: Option<f64>,
}

fn stats_by_second(record: &RunHistory) -> Vec<SecondStats> {
    let count = record
        .start_delays
        .last()
        .map_or(0, |last| last.due_at.as_secs() + 1);
    let by_second = |spans: &[CallTiming]| {
        let mut all = vec![Vec::new(); count as usize];
        for span in spans.iter().filter(|span| span.due_at.as_secs() < count) {
            all[span.due_at.as_secs() as usize].push(*span);
        }
        all
    };
    let [writes, deliveries, starts] =
        [&record.writes, &record.watch_delays, &record.start_delays].map(|spans| by_second(spans));
    let row = |second: u64| {
        let index = second as usize;
        let middle = Duration::from_millis(second * 1000 + 500);
        let [write_p50_ms, write_p99_ms, write_max_ms] = p50_p99_max(&writes[index]);
        let [_, watch_p99_ms, watch_max_ms] = p50_p99_max(&deliveries[index]);
        let phase = record.phases.iter().rfind(|(at, _)| *at <= middle);
        let memory = record.memory_samples.iter().rfind(|(at, _)| *at <= middle);
        SecondStats {
            second,
            phase: phase.map_or("warm-up", |(_, name)| name),
            writes: writes[index].len(),
            write_p50_ms,
            write_p99_ms,
            write_max_ms,
            watch_p99_ms,
            watch_max_ms,
            late_max_ms: p50_p99_max(&starts[index])[2],
            memory_mib: memory.map(|(_, sizes)| sizes[0].round()),
        }
    };
    (0..count).map(row).collect()
}

fn plot_series<T>(name: &str, rows: &[T], point: impl Fn(&T) -> (f64, Option<f64>)) -> Series {
    let points = rows.iter().map(point).filter_map(|(x, y)| Some((x, y?)));
    (name.to_owned(), points.collect())
}

pub(super) fn save_run_timeline(
    out: &str,
    figures: &RunResult,
    record: &RunHistory,
) -> Outcome<()> {
    let rows = stats_by_second(record);
    write_rows(Path::new(&format!("{out}.csv")), &rows)?;
    let line = |name, y: fn(&SecondStats) -> Option<f64>| {
        plot_series(name, &rows, |row| (row.second as f64 + 0.5, y(row)))
    };
    let lines = [
        line("writes: p99", |row| row.write_p99_ms),
        line("writes: max", |row| row.write_max_ms),
        line("watch delay: p99", |row| row.watch_p99_ms),
        line("writes: p50", |row| row.write_p50_ms),
        line("delay of the generator: max", |row| row.late_max_ms),
    ];
    let words = Labels {
        caption: &format!(
            "Latency of {} over time, with {} nodes",
            figures.system, figures.nodes
        ),
        x: "planned time, s",
        y: "ms",
    };
    let phases = record.phases.iter();
    let phases = Vec::from_iter(phases.map(|(at, name)| (at.as_secs_f64(), (*name).to_owned())));
    plot::time_chart(Path::new(&format!("{out}.svg")), &words, &lines, &phases)
}

pub(super) fn save_size_search(out: &str, steps: &[RunResult]) -> Outcome<()> {
    write_rows(Path::new(&format!("{out}.csv")), steps)?;
    let line = |name, y: fn(&RunResult) -> Option<f64>| {
        plot_series(name, steps, |step| (step.nodes.into(), y(step)))
    };
    let lines = [
        line("writes", |step| step.write_p99_ms),
        line("watch delay", |step| step.watch_p99_ms),
        line("delay of the generator", |step| step.late_p99_ms),
    ];
    let words = Labels {
        caption: &format!(
            "Latency of {} by cluster size",
            steps.first().map_or("", |step| &step.system)
        ),
        x: "nodes",
        y: "p99, ms",
    };
    plot::line_chart(Path::new(&format!("{out}.svg")), &words, &lines)
}
