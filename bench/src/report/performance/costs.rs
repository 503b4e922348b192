//! The parts about costs: counts, the comparison with release 0.2.0, scale and reading.

use super::{Figures, Part};
use crate::report::{Report, number, table};
use serde_json::Value;
use std::error::Error;

const COUNTS: &str = "
## Counts for one commit

One client, records of 256 bytes, `log.flush.method=parallel`, raft threads only.
Calls are those of `io_uring_enter`. Callgrind
counts allocations and instructions in user space.\n\n";

const BEFORE: &str =
    "\nThis program (\"defaults\") and release 0.2.0 take turns. Voter 2 leads in both:\n\n";

const SCALE: &str = "
## Cost as the work grows

One client commits. CPU time per commit and peak memory are those of the leader's process. All
nodes and consumers share the machine. Connections are idle, and consumers follow the end of the
log. The long log and the snapshot, with 1 KB for each key, have one voter.\n\n";

const READING: &str = "
## Reading a cold log

A consumer reads 5 GB from the beginning with Fetches of 50 MiB, while one client commits. It waits
one round trip before each Fetch; TCP's window is not modelled. The consumer has the lowest CPU
priority, and the voters are not pinned. The last row is the floor: a bare program reads the files
at half of the disk's speed and sends them through a socket.

A plain reader gives the speed of the disk. \"direct\" is a reader with O_DIRECT and huge pages.
Ratios compare commits with those before and after the read. All figures are medians of the
rounds.\n\n";

fn before(report: &Report<'_>) -> String {
    report
        .arguments
        .peers_dir
        .join("quorate-before")
        .to_string_lossy()
        .into_owned()
}

pub(super) fn beside_before(report: &Report<'_>) -> Result<Value, Box<dyn Error>> {
    let (before, rounds) = (before(report), report.either("9", "1"));
    report.measure(&[
        "settings",
        "--before",
        &before,
        "--clients",
        "1,256,1024",
        "--rounds",
        rounds,
        "--seconds",
        "0.7",
    ])
}

pub(super) fn write(out: &mut String, figures: &Figures) {
    let (p50, p99, cpu) = (
        ("p50 us", "p50_us", 0),
        ("p99 us", "p99_us", 0),
        ("CPU us", "cpu_us", 0),
    );
    let plain = |key, digits| (key, key, digits);
    let counts = [
        plain("role", 0),
        plain("calls", 2),
        plain("switches", 2),
        cpu,
        plain("allocations", 1),
        plain("instructions", 0),
    ];
    section(out, COUNTS, figures.of(Part::Costs), &counts);
    let before = [
        ("in flight", "clients", 0),
        ("program", "setting", 0),
        p50,
        p99,
        ("commits/s", "commits_per_s", 0),
    ];
    section(out, BEFORE, figures.of(Part::Before), &before);
    let scale = [
        plain("work", 0),
        plain("size", 0),
        cpu,
        ("memory MB", "memory_mb", 0),
        p50,
        p99,
    ];
    section(out, SCALE, figures.of(Part::Scale), &scale);
    let reading = [
        ("round trip ms", "round_trip_ms", 0),
        ("MB/s", "mb_per_s", 0),
        ("disk MB/s", "disk_mb_per_s", 0),
        ("direct MB/s", "direct_mb_per_s", 0),
        ("quiet p99 us", "quiet_p99_us", 0),
        p99,
        ("p50 ratio", "p50_ratio", 2),
        ("p98 ratio", "p98_ratio", 2),
        ("p99 ratio", "p99_ratio", 2),
    ];
    section(out, READING, figures.of(Part::Reading), &reading);
}

/// A column has a title, a key and a number of digits.
fn section(out: &mut String, text: &str, rows: &[Value], columns: &[(&str, &str, usize)]) {
    if rows.is_empty() {
        return;
    }
    out.push_str(text);
    *out += &table::header(&columns.iter().map(|column| column.0).collect::<Vec<_>>());
    for row in rows {
        let cells = columns
            .iter()
            .map(|(_, key, digits)| match row[key].as_str() {
                Some(text) => text.replace('-', " "),
                None => number(row, key, *digits),
            });
        *out += &table::line(&cells.collect::<Vec<_>>());
    }
}
