//! The report sections for the `costs`, `scale` and `reading` benchmarks.

use super::{Part, section};
use crate::commands::commit_cost::costs;
use crate::commands::local_quorum::{reading, scale};
use crate::measure::Outcome;
use crate::measure::names::cli_name;
use crate::measure::table::{self, decimal};
use crate::report::Report;
use serde::Deserialize;
use serde_json::Value;

const COUNTS_INTRO: &str = "
## Counts for one commit

One client commits records of 256 bytes, with `log.flush.method=parallel`. strace counts the system
calls of all threads. The other columns are for the raft thread, whose waits are calls of
`io_uring_enter` or `epoll_wait`. Callgrind counts allocations and instructions in user space.
Timers and new buffers add the fractions. strace has a run of its own. It slows the node, so more
events share a wait there. The counts are those of [the measured commit](comparison.md#method),
and [bench/DESIGN.md](../bench/DESIGN.md#throughput-and-cpu-time) follows the current code.\n\n";

/// The configurations to measure, as (row name, arguments of `costs`).
const CONFIGURATIONS: [(&str, &str); 6] = [
    ("one loop", ""),
    ("128 in flight", "--in-flight 128"),
    ("100 consumers", "--consumers 100"),
    ("split loops", "--set quorate.cores=split"),
    ("threads", "--set io.engine=threads"),
    (
        "threads with `log.flush.method=thread`",
        "--set io.engine=threads --set log.flush.method=thread",
    ),
];

const SCALE_INTRO: &str = "
## Cost as the work grows

One client commits. CPU time per commit and peak memory are those of the leader's process. All
nodes and consumers share the machine. Connections are idle, and consumers follow the end of the
log. The long log and the snapshot, with 1 KB for each key, have one voter.\n\n";

const READING_INTRO: &str = "
## Reading a cold log

A consumer reads 2 GB from the beginning with Fetches of 50 MiB, while one client commits. It waits
one round trip before each Fetch; TCP's window is not modelled. The consumer has the lowest CPU
priority, and the voters are not pinned. The last row is the floor: a bare program reads the files
at half of the disk's speed and sends them through a socket.

A plain reader gives the speed of the disk. \"direct\" is a reader with O_DIRECT and huge pages.
The quiet commits are those around the read. All figures are medians of the rounds.\n\n";

/// The column that the report adds to each row of `costs`.
#[derive(Deserialize)]
struct ConfigurationName {
    what: String,
}

pub(super) fn measure(report: &Report<'_>) -> Outcome<()> {
    let mut rows = Vec::new();
    for (what, arguments) in CONFIGURATIONS {
        for mut row in report.measure::<Value>(&format!("costs --seconds 2 {arguments}"))? {
            row["what"] = what.into();
            rows.push(row);
        }
    }
    let columns = "what,role,calls,all_calls,switches,cpu_us,allocations,instructions";
    table::write_columns(&Part::Costs.path(report, "csv"), columns, &rows)
}

pub(super) fn write(report: &Report<'_>) -> Outcome<String> {
    let set_ups: Vec<ConfigurationName> = Part::Costs.read_rows(report)?;
    let rows: Vec<costs::Row> = Part::Costs.read_rows(report)?;
    let counts = table::from_rows(set_ups.into_iter().zip(rows), |(set_up, row)| {
        [
            ("set-up", set_up.what),
            ("role", row.role),
            ("system calls", decimal(row.all_calls, 1)),
            ("waits", decimal(row.calls, 2)),
            ("switches", decimal(row.switches, 2)),
            ("CPU us", decimal(row.cpu_us, 0)),
            ("allocations", decimal(row.allocations, 1)),
            ("instructions", decimal(row.instructions, 0)),
        ]
    });
    let scale = table::from_rows(Part::Scale.read_rows::<scale::Row>(report)?, |row| {
        [
            ("work", cli_name(&row.work).replace('-', " ")),
            ("size", row.size.to_string()),
            ("CPU us", decimal(row.cpu_us, 0)),
            ("memory MB", decimal(row.memory_mb, 0)),
            ("p50 us", decimal(row.p50_us, 0)),
            ("p99 us", decimal(row.p99_us, 0)),
        ]
    });
    let reading = table::from_rows(Part::Reading.read_rows::<reading::Row>(report)?, |row| {
        let round_trip_ms = row.round_trip_ms.map(|ms| ms as f64);
        [
            ("round trip ms", decimal(round_trip_ms, 0)),
            ("MB/s", decimal(row.mb_per_s, 0)),
            ("disk MB/s", decimal(row.disk_mb_per_s, 0)),
            ("direct MB/s", decimal(row.direct_mb_per_s, 0)),
            ("quiet p99 us", decimal(row.quiet_p99_us, 0)),
            ("p99 us", decimal(row.p99_us, 0)),
        ]
    });
    Ok(section(COUNTS_INTRO, &counts)
        + &section(SCALE_INTRO, &scale)
        + &section(READING_INTRO, &reading))
}
