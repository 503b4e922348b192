//! The report sections for the `costs`, `scale` and `reading` benchmarks.

use super::{Figures, Part, with};
use crate::measure::{Outcome, table};
use crate::report::{Report, list, number};
use serde_json::Value;

const COUNTS: &str = "
## Counts for one commit

One client commits records of 256 bytes, with `log.flush.method=parallel`. strace counts the system
calls of all threads. The other columns are for the raft thread, whose waits are calls of
`io_uring_enter` or `epoll_wait`. Callgrind counts allocations and instructions in user space.
Timers and new buffers add the fractions. strace has a run of its own. It slows the node, so more
events share a wait there.\n\n";

/// The configurations to measure, as (row name, arguments of `costs`).
const SET_UPS: [(&str, &[&str]); 6] = [
    ("one loop", &[]),
    ("128 in flight", &["--in-flight", "128"]),
    ("100 consumers", &["--consumers", "100"]),
    ("split loops", &["--set", "quorate.cores=split"]),
    ("threads", &["--set", "io.engine=threads"]),
    (
        "threads with `log.flush.method=thread`",
        &[
            "--set",
            "io.engine=threads",
            "--set",
            "log.flush.method=thread",
        ],
    ),
];

const SCALE: &str = "
## Cost as the work grows

One client commits. CPU time per commit and peak memory are those of the leader's process. All
nodes and consumers share the machine. Connections are idle, and consumers follow the end of the
log. The long log and the snapshot, with 1 KB for each key, have one voter.\n\n";

const READING: &str = "
## Reading a cold log

A consumer reads 2 GB from the beginning with Fetches of 50 MiB, while one client commits. It waits
one round trip before each Fetch; TCP's window is not modelled. The consumer has the lowest CPU
priority, and the voters are not pinned. The last row is the floor: a bare program reads the files
at half of the disk's speed and sends them through a socket.

A plain reader gives the speed of the disk. \"direct\" is a reader with O_DIRECT and huge pages.
The quiet commits are those around the read. All figures are medians of the rounds.\n\n";

pub(super) fn measure(report: &Report<'_>) -> Outcome<Vec<Value>> {
    let mut rows = Vec::new();
    for (what, arguments) in SET_UPS {
        let measured = report.measure(&[&["costs", "--seconds", "2"], arguments].concat())?;
        rows.extend(list(&measured).iter().map(|row| with(row, what)));
    }
    Ok(rows)
}

pub(super) fn write(out: &mut String, figures: &Figures) {
    let (p50, p99, cpu) = (
        ("p50 us", "p50_us", 0),
        ("p99 us", "p99_us", 0),
        ("CPU us", "cpu_us", 0),
    );
    let plain = |key, digits| (key, key, digits);
    let counts = [
        ("set-up", "what", 0),
        plain("role", 0),
        ("system calls", "all_calls", 1),
        ("waits", "calls", 2),
        plain("switches", 2),
        cpu,
        plain("allocations", 1),
        plain("instructions", 0),
    ];
    section(out, COUNTS, figures.of(Part::Costs), &counts);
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
    ];
    section(out, READING, figures.of(Part::Reading), &reading);
}

/// Appends `text` and a table of `rows`, unless there are none. Each column is (heading, JSON
/// field, decimals).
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
