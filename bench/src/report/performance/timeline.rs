//! The plot of the slowest commits through segment rolls and leader changes.

use super::Part;
use crate::commands::local_quorum::timeline::{CommitSample, Timeline};
use crate::measure::names::QUORATE;
use crate::measure::plot::{self, Labels};
use crate::measure::{Outcome, table};
use crate::report::Report;
use serde::{Deserialize, Serialize};

/// The bucket width of the timeline plot, which shows the slowest commit in each bucket.
const TIMELINE_STEP_MS: f64 = 20.0;

/// The slowest commit of one bucket, or an event.
#[derive(Serialize, Deserialize)]
struct Row {
    at_ms: f64,
    slowest_us: Option<f64>,
    event: Option<String>,
}

pub(super) fn measure(report: &Report<'_>) -> Outcome<()> {
    let timeline: Timeline = report.run_json("timeline", &[])?;
    let bucket = |point: &CommitSample| (point.at_ms / TIMELINE_STEP_MS) as u64;
    let by_latency = |a: &&CommitSample, b: &&CommitSample| a.latency_us.total_cmp(&b.latency_us);
    let mut rows = Vec::new();
    for commits in timeline.commits.chunk_by(|a, b| bucket(a) == bucket(b)) {
        rows.extend(commits.iter().max_by(by_latency).map(|slowest| Row {
            at_ms: slowest.at_ms,
            slowest_us: Some(slowest.latency_us),
            event: None,
        }));
    }
    rows.extend(timeline.events.into_iter().map(|event| Row {
        at_ms: event.at_ms,
        slowest_us: None,
        event: Some(event.what),
    }));
    table::write_rows(&Part::Timeline.path(report, "csv"), &rows)
}

pub(super) fn write(report: &Report<'_>) -> Outcome<String> {
    let mut points = Vec::new();
    let mut events = Vec::new();
    for row in Part::Timeline.read_rows::<Row>(report)? {
        let seconds = row.at_ms / 1e3;
        points.extend(row.slowest_us.map(|micros| (seconds, micros)));
        events.extend(row.event.map(|event| (seconds, event)));
    }
    if points.is_empty() {
        return Ok(String::new());
    }
    events.sort_by(|a, b| a.0.total_cmp(&b.0));
    let labels = Labels {
        caption: "The slowest commit of every 20 ms, one client, 4 KiB",
        x: "seconds",
        y: "microseconds",
    };
    plot::time_chart(
        &report.file_path("timeline", "svg"),
        &labels,
        &[(QUORATE.to_owned(), points)],
        &events,
    )?;
    Ok(format!(
        "\nSegment rolls and leader changes over time. The first commit of a new leader counts \
         from the last commit of the old one.\n\n![{}]({})\n",
        labels.caption,
        report.file_link("timeline", "svg")
    ))
}
