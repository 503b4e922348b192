//! The report on snapshot speed, the effect of snapshots on commits, and restart time after a kill.

use super::origin::Origin;
use super::{Report, list, number};
use crate::measure::{Outcome, table};
use serde_json::Value;

const INTRODUCTION: &str = "\
# Snapshots and starts

A compacted log keeps the latest record of each key. This page shows how long a node takes to make
a snapshot of it, what commits feel of that, and how soon a killed node with a large log is
back.\n\n";

const MAKING: &str = "\
## Making a snapshot

The log has one record for each key, with a value of 200 bytes, so the whole state is new. The
plain writes write as many bytes to the same disk, with an fsync at the end.\n\n";

const REASONS: &str = "
One thread reads the log, looks up each key in a table in memory, and writes. The look-ups
take the largest part: the table does not fit into the caches of the processor. Small snapshots take
a few milliseconds in any case, for their own fsync and that of the directory.\n\n";

const BESIDE: &str = "\
## Commits beside snapshots

One client commits records of 256 bytes. The compacted state has 200,000 records of 1 KB. Blocks
with and without the disturbance take turns, and the ratio is the median over the rounds. While
clients append, a node makes its snapshot slowly. All voters and the client share the CPUs and the
disk, so a commit also waits for the other voters' snapshots.\n\n";

const STARTS: &str = "\
## Starts after a kill

The only voter of a quorum is killed and starts again. The time ends with the response to the first
append, and includes the client's backoff between its attempts, so it moves in steps.
Before each start the file system's caches are dropped. This log has no key index, whose
[rebuilding takes longer](keys.md#many-keys).\n\n";

/// Measures everything and returns the page.
pub(super) fn write(report: &Report<'_>) -> Outcome<String> {
    let keys = report.either("10000,1000000,10000000", "1000,10000");
    let making = report.measure(&["snapshot", "--keys", keys])?;
    let rounds = report.either("3", "1");
    let beside = [
        "disturbed",
        "--by",
        "nothing,snapshot,load",
        "--rounds",
        rounds,
    ];
    let beside = report.measure(&beside)?;
    let starts = report.measure(&["start", "--mb", report.either("1000,10000", "50")])?;
    let origin = Origin::now(report, "snapshots")?;
    let mut text = INTRODUCTION.to_owned();
    text += &format!("{origin}\n\n{}\n{MAKING}", origin.command("snapshots"));
    text += &rows(
        list(&making),
        &[
            ("keys", "keys", 0),
            ("snapshot_bytes", "bytes", 0),
            ("seconds", "seconds", 2),
            ("mb_per_s", "MB/s", 0),
            ("disk_mb_per_s", "plain writes MB/s", 0),
            ("ratio_to_disk", "ratio", 2),
            ("memory_bytes", "memory bytes", 0),
        ],
    );
    text += REASONS;
    text += BESIDE;
    text += &table::header(&[
        "beside",
        "p50 us",
        "p99 us",
        "quiet p50 us",
        "quiet p99 us",
        "p99 ratio",
    ]);
    for row in list(&beside) {
        let name = match row["by"].as_str() {
            Some("nothing") => "control: no other work",
            Some("snapshot") => "all voters make a snapshot",
            _ => "a new voter loads one",
        };
        let figure = |key: &str| number(row, key, 0);
        text += &table::line(&[
            name,
            &figure("p50_us"),
            &figure("p99_us"),
            &figure("quiet_p50_us"),
            &figure("quiet_p99_us"),
            &number(row, "p99_ratio", 2),
        ]);
    }
    text += &format!("\n{STARTS}");
    text += &rows(
        list(&starts),
        &[
            ("log_mb", "log MB", 0),
            ("seconds", "seconds", 2),
            ("longest_s", "longest", 2),
        ],
    );
    Ok(text)
}

/// Renders `rows` as a Markdown table. Each column is (JSON field, heading, decimals).
fn rows(rows: &[Value], columns: &[(&str, &str, usize)]) -> String {
    let titles: Vec<&str> = columns.iter().map(|(_, title, _)| *title).collect();
    let mut text = table::header(&titles);
    for row in rows {
        let cells = columns
            .iter()
            .map(|(key, _, digits)| number(row, key, *digits));
        text += &table::line(&cells.collect::<Vec<_>>());
    }
    text
}
