//! The report sections that compare Quorate with other systems.

use super::overview::SYSTEMS;
use super::{Figures, Part, Written};
use crate::report::plot::{self, Labels, Series, series};
use crate::report::{Report, number, table, words};
use serde_json::Value;
use std::fmt::Write as _;

/// Columns of the CSV file.
pub(super) const COLUMNS: &[&str] = &[
    "name",
    "loop",
    "load",
    "record_size",
    "p50_us",
    "p75_us",
    "p90_us",
    "p99_us",
    "p999_us",
    "p9999_us",
    "max_us",
    "commits_per_s",
    "servers_cpu_s_per_million",
    "client_cpu_s_per_million",
    "disk_bytes_per_commit",
    "disk_flushes_per_commit",
];

/// The numbers of commits in flight that the table shows. The CSV file has all loads.
const LOADS: [f64; 3] = [1.0, 16.0, 256.0];
const RECORD_SIZE: u64 = 256;

const INTRODUCTION: &str = "\
## Other systems

Every system has three nodes on this machine. Records have 256 bytes. Kafka has three replicas
and `acks=all`; \"flushed\" means `flush.messages=1`. NATS has a JetStream stream with three
replicas and `sync_interval: always`. `echo` is a server that only responds, without a disk and
without other nodes. The [overview](README.md) has the main rows for one client, and the limits.
Rows with librdkafka use that client in place of the load generator.\n\n";

const OPEN: &str = "
### At a given rate

A commit starts when it is due, even if earlier ones have no response yet, and its latency counts
from then. Systems that cannot reach a rate have no row. Kafka's raft server generates its own
load, and reports the 75th percentile in place of the median. Each of its rows follows the Quorate
row of the same turns.\n\n";

/// Writes the tables and plots.
pub(super) fn write(out: &mut String, report: &Report<'_>, figures: &Figures) -> Written {
    let rows = figures.of(Part::Compare);
    if rows.is_empty() {
        return Ok(());
    }
    out.push_str(INTRODUCTION);
    *out += &table::header(&[
        "in flight",
        "system",
        "p50 us",
        "p99 us",
        "commits/s",
        "CPU s per million commits",
        "fsyncs per commit",
    ]);
    for row in rows.iter().filter(|row| is_shown(row)) {
        *out += &table::line(&[
            number(row, "load", 0),
            words(row, "name").to_owned(),
            number(row, "p50_us", 0),
            number(row, "p99_us", 0),
            number(row, "commits_per_s", 0),
            number(row, "servers_cpu_s_per_million", 0),
            number(row, "disk_flushes_per_commit", 2),
        ]);
    }
    load_plots(out, report, rows)?;
    out.push_str(OPEN);
    *out += &table::header(&["commits/s", "system", "p50 us", "p99 us"]);
    for row in rows.iter().filter(|row| row["loop"] == "open") {
        let median = match &row["p50_us"] {
            Value::Null => format!("{} (p75)", number(row, "p75_us", 0)),
            _ => number(row, "p50_us", 0),
        };
        *out += &table::line(&[
            number(row, "load", 0),
            words(row, "name").to_owned(),
            median,
            number(row, "p99_us", 0),
        ]);
    }
    faster(out, rows)
}

fn is_shown(row: &Value) -> bool {
    let is_in_overview = row["load"] == 1.0 && SYSTEMS.iter().any(|system| row["name"] == system.1);
    let is_of_table =
        !is_in_overview && row["loop"] == "closed" && row["record_size"] == RECORD_SIZE;
    is_of_table && LOADS.iter().any(|load| row["load"] == *load)
}

fn load_plots(out: &mut String, report: &Report<'_>, rows: &[Value]) -> Written {
    let small = rows.iter();
    let small: Vec<&Value> = small
        .filter(|row| row["loop"] == "closed" && row["record_size"] == RECORD_SIZE)
        .collect();
    out.push('\n');
    for (key, what) in [("p50_us", "median"), ("p99_us", "99th percentile")] {
        let words = Labels {
            caption: &format!("latency by load, {what}, 256 bytes"),
            x: "commits per second",
            y: "microseconds",
        };
        let file = format!("load-{}", &key[..3]);
        let lines = series(&small, "name", "commits_per_s", key);
        draw(out, report, &file, &words, &lines)?;
    }
    let words = Labels {
        caption: "latency by percentile, one client, 256 bytes",
        x: "one commit in so many takes longer",
        y: "microseconds",
    };
    let one = small.iter().filter(|row| row["load"] == 1.0);
    let lines = one.map(|row| {
        let points = [
            (2.0, "p50_us"),
            (4.0, "p75_us"),
            (10.0, "p90_us"),
            (100.0, "p99_us"),
            (1e3, "p999_us"),
            (1e4, "p9999_us"),
        ];
        let points = points.map(|(x, key)| Some((x, row[key].as_f64()?)));
        let name = row["name"].as_str().unwrap_or_default().to_owned();
        (name, points.into_iter().flatten().collect())
    });
    let lines: Vec<Series> = lines.collect();
    draw(out, report, "percentiles", &words, &lines)
}

fn draw(
    out: &mut String,
    report: &Report<'_>,
    file: &str,
    words: &Labels<'_>,
    lines: &[Series],
) -> Written {
    plot::lines(&report.file_path(file, "svg"), words, lines)?;
    writeln!(out, "![{}]({})", words.caption, report.name(file, "svg"))?;
    Ok(())
}

/// Returns whether `row` measures Quorate or one of the baselines (`echo` and `floor`).
fn is_ours(row: &Value) -> bool {
    let name = words(row, "name");
    name.starts_with("quorate") || name == "echo" || name == "floor"
}

/// Lists every load and percentile at which another system has lower latency than Quorate.
fn faster(out: &mut String, rows: &[Value]) -> Written {
    writeln!(out, "\n### Where another system is faster\n")?;
    let is_same = |a: &Value, b: &Value| {
        let mut keys = ["loop", "load", "record_size"].iter();
        keys.all(|key| a[key] == b[key])
    };
    let percentiles = [("p50", "p50_us"), ("p99", "p99_us"), ("p99.9", "p999_us")];
    let mut is_empty = true;
    // The `kafka-raft` comparison adds more Quorate rows for the same load, so use only the first.
    let is_first = |row: &&Value| {
        rows.iter()
            .find(|one| one["name"] == "quorate" && is_same(one, row))
            == Some(row)
    };
    for ours in rows.iter().filter(is_first) {
        let others = rows.iter().filter(|row| is_same(row, ours));
        for other in others.filter(|row| !is_ours(row)) {
            for (percentile, key) in percentiles {
                let (own, their) = (ours[key].as_f64(), other[key].as_f64());
                if let (Some(own), Some(their)) = (own, their)
                    && their < own
                {
                    let load = match words(ours, "loop") {
                        "open" => "commits/s",
                        _ => "in flight",
                    };
                    writeln!(
                        out,
                        "- {}, {} {load}, {} bytes: {percentile} {their:.0} us, Quorate {own:.0} \
                         us",
                        words(other, "name"),
                        number(ours, "load", 0),
                        ours["record_size"]
                    )?;
                    is_empty = false;
                }
            }
        }
    }
    if is_empty {
        writeln!(out, "In no cell of the CSV file.")?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn cell_with_a_faster_system_is_listed() {
        let row = |name, load, p50_us, p99_us| {
            json!({"name": name, "loop": "closed", "load": load, "record_size": 256,
                   "p50_us": p50_us, "p99_us": p99_us})
        };
        let rows = [
            row("quorate", 1.0, 400.0, 900.0),
            row("etcd", 1.0, 1300.0, 800.0),
            row("echo", 1.0, 50.0, 90.0),
            row("etcd", 4.0, 100.0, 200.0),
        ];
        let mut text = String::new();
        faster(&mut text, &rows).unwrap();
        let listed: Vec<&str> = text.lines().filter(|line| line.starts_with('-')).collect();
        let expected = "- etcd, 1 in flight, 256 bytes: p99 800 us, Quorate 900 us";
        assert_eq!(listed, [expected]);
    }
}
