//! The section on Kafka's raft server, which takes no clients and so cannot join the comparison.

use super::section;
use crate::commands::comparisons::compare::Row;
use crate::measure::table::{self, decimal};

const INTRODUCTION: &str = "
## Kafka's raft server

Kafka's raft server generates its own load at a fixed rate, so it is not part of
[the comparison](comparison.md), and it reports no median. Both systems have three nodes on this
machine, and records of 256 bytes. Each of Kafka's rows follows the Quorate row that was measured
just before it. [The CSV file](data/performance-compare.csv) also has the CPU time and the fsyncs
for each commit.\n\n";

pub(super) fn write(mut rows: Vec<Row>) -> String {
    rows.retain(|row| row.kind == "open");
    rows.retain(|row| row.name == "quorate" || row.name.starts_with("kafka-raft"));
    let mut text = table::from_rows(&rows, |row| {
        [
            ("commits/s", decimal(row.load, 0)),
            ("system", row.name.clone()),
            ("p50 us", decimal(row.p50_us, 0)),
            ("p75 us", decimal(row.p75_us, 0)),
            ("p99 us", decimal(row.p99_us, 0)),
        ]
    });
    text += &section(
        "\nKafka is faster in these cells:\n\n",
        &list_rival_wins(&rows),
    );
    section(INTRODUCTION, &text)
}

/// Lists every load and percentile at which another system has lower latency than Quorate.
fn list_rival_wins(rows: &[Row]) -> String {
    let mut text = String::new();
    let load = |row: &Row| format!("{:.0} commits/s, {} bytes", row.load, row.record_size);
    for (index, other) in rows.iter().enumerate() {
        let name = other.name.as_str();
        if matches!(name, "quorate" | "echo") {
            continue;
        }
        // A load can have several Quorate rows. The last one before `other` took turns with it.
        // Systems that run one after the other can also come before Quorate.
        let is_partner = |row: &&Row| row.name == "quorate" && load(row) == load(other);
        let before = rows[..index].iter().rfind(is_partner);
        let Some(ours) = before.or_else(|| rows.iter().find(is_partner)) else {
            continue;
        };
        for (percentile, pair) in [
            ("p50", ours.p50_us.zip(other.p50_us)),
            ("p99", ours.p99_us.zip(other.p99_us)),
            ("p99.9", ours.p999_us.zip(other.p999_us)),
        ] {
            if let Some((own, their)) = pair.filter(|(own, their)| their < own) {
                let figures = format!("{percentile} {their:.0} us, Quorate {own:.0} us");
                text += &format!("- {name}, {}: {figures}\n", load(ours));
            }
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_percentile_at_which_a_rival_beats_quorate_is_listed() {
        let row = |name: &str, load, p50_us, p99_us| Row {
            name: name.to_owned(),
            load,
            record_size: 256,
            p50_us: Some(p50_us),
            p99_us: Some(p99_us),
            ..Row::default()
        };
        let rows = [
            row("etcd", 1.0, 1300.0, 800.0),
            row("quorate", 1.0, 400.0, 900.0),
            row("echo", 1.0, 50.0, 90.0),
            row("etcd", 4.0, 100.0, 200.0),
            row("quorate", 1.0, 400.0, 5000.0),
            row("kafka-raft", 1.0, 700.0, 2000.0),
        ];
        let text = list_rival_wins(&rows);
        let listed: Vec<&str> = text.lines().filter(|line| line.starts_with('-')).collect();
        let expected = [
            "- etcd, 1 commits/s, 256 bytes: p99 800 us, Quorate 900 us",
            "- kafka-raft, 1 commits/s, 256 bytes: p99 2000 us, Quorate 5000 us",
        ];
        assert_eq!(listed, expected);
    }
}
