//! The report sections that compare Quorate with other systems.

use super::{Figures, Part, Written};
use crate::measure::table;
use crate::report::{number, words};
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

const INTRODUCTION: &str = "\
## CPU time and fsyncs of other logs

Every system has three nodes on this machine. Records have 256 bytes. Kafka has three replicas
and `acks=all`; \"flushed\" means `flush.messages=1`. NATS has a JetStream stream with three
replicas and `sync_interval: always`. `echo` is a server that only responds, without a disk and
without other nodes. These runs are short, so use [the comparison](comparison.md) for speed.
Rows with librdkafka use that client in place of the load generator, with up to five batches in
flight. The comparison also tries one batch, which can be almost twice as fast for Kafka.\n\n";

const OPEN: &str = "
### At a given rate

A commit starts when it is due, even if earlier ones have no response yet, and its latency counts
from then. Systems that cannot reach a rate have no row. Kafka's raft server generates its own
load, and reports no median. Each of its rows follows the Quorate row of the same turns.\n\n";

/// Writes the tables and plots.
pub(super) fn write(out: &mut String, figures: &Figures) -> Written {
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
    for row in rows.iter().filter(|row| row["loop"] == "closed") {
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
    out.push_str(OPEN);
    *out += &table::header(&["commits/s", "system", "p50 us", "p75 us", "p99 us"]);
    for row in rows.iter().filter(|row| row["loop"] == "open") {
        *out += &table::line(&[
            number(row, "load", 0),
            words(row, "name").to_owned(),
            number(row, "p50_us", 0),
            number(row, "p75_us", 0),
            number(row, "p99_us", 0),
        ]);
    }
    faster(out, rows)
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
    for (index, other) in rows.iter().enumerate().filter(|(_, row)| !is_ours(row)) {
        // A load can have several Quorate rows. The last one before `other` took turns with it.
        // Systems that run one after the other can also come before Quorate.
        let is_partner = |row: &&Value| row["name"] == "quorate" && is_same(row, other);
        let before = rows[..index].iter().rfind(is_partner);
        if let Some(ours) = before.or_else(|| rows.iter().find(is_partner)) {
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
            row("etcd", 1.0, 1300.0, 800.0),
            row("quorate", 1.0, 400.0, 900.0),
            row("echo", 1.0, 50.0, 90.0),
            row("etcd", 4.0, 100.0, 200.0),
            row("quorate", 1.0, 400.0, 5000.0),
            row("kafka-raft", 1.0, 700.0, 2000.0),
        ];
        let mut text = String::new();
        faster(&mut text, &rows).unwrap();
        let listed: Vec<&str> = text.lines().filter(|line| line.starts_with('-')).collect();
        let expected = [
            "- etcd, 1 in flight, 256 bytes: p99 800 us, Quorate 900 us",
            "- kafka-raft, 1 in flight, 256 bytes: p99 2000 us, Quorate 5000 us",
        ];
        assert_eq!(listed, expected);
    }
}
