//! The page of the performance report.

use super::{Figures, Part, Written, compared, costs, loops};
use crate::measure::names::QUORATE;
use crate::measure::plot::{self, Labels, distinct};
use crate::measure::statistics::{median, median_and_range};
use crate::measure::{Outcome, table};
use crate::report::{Report, number, words};
use serde_json::Value;
use std::fmt::Write as _;

const INTRODUCTION: &str = "\
# Performance

This page shows where Quorate spends its time. [The comparison](comparison.md#method) names the
machine and the commit. A ratio compares figures of one run, in which both sides take turns. The
files `performance-*.csv` have all figures. Except in the sections on loops and on other logs, each
voter is pinned to one CPU, as `quorate dev` does on a small machine.\n";

const STAGES: &str = "
## Stages of a commit

Mean and 99th percentile in us, as the voters measure them. Stages overlap: followers write while
the leader does.

- queue: from the receipt of a request to its append; group: from there to the start of the write
- acknowledge: from the leader's own fsync until a majority has the records on disk
- answer: from the commit to the response
- wire: to a follower and back, without the work of the follower\n\n";

const WRITES: &str = "
## Cost of a write and an fsync

Bare rings make 4 KiB of data durable, without a protocol. Three voters on one machine share its
disk.\n\n";

const DISTURBED: &str = "
## Commits during other work of the quorum

One client. Turns with and without the other work alternate.\n\n";

const SETTINGS: &str = "
## Settings

Each row changes one setting. Ratios compare p50 and p99 with the defaults, and are medians of
15 rounds. The control is a second quorum with the defaults. A row proves nothing unless it is
clearly further from 1. Split loops and client loops share one CPU here.\n\n";

/// Draws the plots and returns the page.
pub(super) fn write(report: &Report<'_>, figures: &Figures) -> Outcome<String> {
    let mut text = INTRODUCTION.to_owned();
    let out = &mut text;
    floor(out, figures.of(Part::Floor));
    loops::write(out, figures.of(Part::Loops));
    costs::write(out, figures);
    stages(out, figures.of(Part::Stages))?;
    writes(out, figures.of(Part::Writes));
    compared::write(out, figures)?;
    disturbed(out, figures.of(Part::Disturbed));
    timeline(out, report, figures.of(Part::Timeline))?;
    settings(out, figures.of(Part::Settings));
    flames(out, report)?;
    Ok(text)
}

fn floor(out: &mut String, rows: &[Value]) {
    let p50s = |what: &str| -> Vec<f64> {
        let own = rows.iter().filter(|row| row["what"] == what);
        own.filter_map(|row| row["p50_us"].as_f64()).collect()
    };
    let is_sleep_faster = median(p50s("floor that sleeps")) < median(p50s("floor"));
    let floor = if is_sleep_faster {
        "floor that sleeps"
    } else {
        "floor"
    };
    let Some(way) = rows.iter().find(|row| row["what"] == floor) else {
        return;
    };
    let ratios = std::iter::zip(p50s("commit"), p50s(floor)).map(|(commit, floor)| commit / floor);
    *out += &format!(
        "\n## The fastest floor\n\nA commit of one client takes {} times as long as the same disk \
         and network work without a protocol,\nin the fastest way that `quorate-bench floor` \
         finds ({}).\n",
        median_and_range(ratios.collect(), 2),
        words(way, "method")
    );
}

fn stages(out: &mut String, rows: &[Value]) -> Written {
    if rows.is_empty() {
        return Ok(());
    }
    out.push_str(STAGES);
    let loads = distinct(rows.iter(), "clients");
    let mut columns = vec!["stage".to_owned()];
    columns.extend(loads.iter().map(|load| format!("{load} in flight")));
    *out += &table::header(&columns);
    for first in rows.iter().filter(|row| row["clients"] == loads[0]) {
        let (role, stage) = (words(first, "role"), words(first, "stage"));
        let mut cells = vec![format!("{role}, {stage}")];
        for load in &loads {
            let of_load = rows.iter().filter(|row| row["clients"] == *load);
            let mut of_role = of_load.filter(|row| row["role"] == role);
            let row = of_role.find(|row| row["stage"] == stage);
            let row = row.unwrap_or(&Value::Null);
            let (mean, p99) = (number(row, "mean_us", 0), number(row, "p99_us", 0));
            cells.push(format!("{mean}, {p99}"));
        }
        *out += &table::line(&cells);
    }
    Ok(())
}

fn writes(out: &mut String, rows: &[Value]) {
    if rows.is_empty() {
        return;
    }
    out.push_str(WRITES);
    *out += &table::header(&["logs at once", "operations", "p50 us", "p99 us"]);
    for row in rows {
        *out += &table::line(&[
            row["logs"].to_string(),
            words(row, "what").to_owned(),
            number(row, "p50_us", 0),
            number(row, "p99_us", 0),
        ]);
    }
    out.push('\n');
}

fn disturbed(out: &mut String, rows: &[Value]) {
    if rows.is_empty() {
        return;
    }
    out.push_str(DISTURBED);
    *out += &table::header(&[
        "other work",
        "without: p50 us",
        "p99 us",
        "with: p50 us",
        "p99 us",
        "longest us",
    ]);
    for row in rows {
        let what = match words(row, "by") {
            "nothing" => "control: no other work",
            "roll" => "100 ms after a segment roll, records of 4 KiB",
            "reader" => "a consumer reads the old part of the log at 50 MB/s",
            _ => "a follower gets 512 MB that it missed",
        };
        *out += &table::line(&[
            what.to_owned(),
            number(row, "quiet_p50_us", 0),
            number(row, "quiet_p99_us", 0),
            number(row, "p50_us", 0),
            number(row, "p99_us", 0),
            number(row, "max_us", 0),
        ]);
    }
}

fn timeline(out: &mut String, report: &Report<'_>, rows: &[Value]) -> Written {
    if rows.is_empty() {
        return Ok(());
    }
    let seconds = |row: &Value| Some(row["at_ms"].as_f64()? / 1e3);
    let points = rows.iter();
    let points: Vec<(f64, f64)> = points
        .filter_map(|row| Some((seconds(row)?, row["slowest_us"].as_f64()?)))
        .collect();
    let events = rows.iter();
    let mut events: Vec<(f64, String)> = events
        .filter_map(|row| Some((seconds(row)?, row["event"].as_str()?.to_owned())))
        .collect();
    events.sort_by(|a, b| a.0.total_cmp(&b.0));
    let words = Labels {
        caption: "The slowest commit of every 20 ms, one client, 4 KiB",
        x: "seconds",
        y: "microseconds",
    };
    plot::lines_over_time(
        &report.file_path("timeline", "svg"),
        &words,
        &[(QUORATE.to_owned(), points)],
        &events,
    )?;
    writeln!(
        out,
        "\nSegment rolls and leader changes over time. The first commit of a new leader counts \
         from the last commit of the old one.\n\n![{}]({})",
        words.caption,
        report.name("timeline", "svg")
    )?;
    Ok(())
}

fn settings(out: &mut String, rows: &[Value]) {
    if rows.is_empty() {
        return;
    }
    out.push_str(SETTINGS);
    let loads = distinct(rows.iter(), "clients");
    let mut columns = vec!["setting".to_owned()];
    columns.extend(loads.iter().map(|load| format!("{load} in flight")));
    *out += &table::header(&columns);
    for setting in distinct(
        rows.iter().filter(|row| row["setting"] != "defaults"),
        "setting",
    ) {
        let mut cells = vec![format!("`{}`", setting.as_str().unwrap_or_default())];
        cells.extend(loads.iter().map(|load| {
            let mut of_setting = rows.iter().filter(|row| row["setting"] == setting);
            table::ratios(of_setting.find(|row| row["clients"] == *load))
        }));
        *out += &table::line(&cells);
    }
}

fn flames(out: &mut String, report: &Report<'_>) -> Written {
    let roles = ["leader", "follower"];
    let mut drawn = roles
        .iter()
        .filter(|role| report.file_path(role, "svg").exists())
        .peekable();
    if drawn.peek().is_some() {
        writeln!(out, "\n## Flamegraphs\n")?;
    }
    drawn.try_for_each(|role| writeln!(out, "![{role}]({})", report.name(role, "svg")))?;
    Ok(())
}
