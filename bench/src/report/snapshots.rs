//! The report on snapshot speed, the effect of snapshots on commits, and restart time after a kill.

use super::Report;
use super::origin::Provenance;
use crate::commands::local_quorum::disturbed::{Disturbance, DisturbedRow};
use crate::commands::storage::{snapshot, start};
use crate::measure::Outcome;
use crate::measure::table::{self, decimal};
use serde_json::json;

const INTRODUCTION: &str = "\
# Snapshots and starts

A compacted log keeps the latest record of each key. This page shows how long a node takes to make
a snapshot of it, what commits feel of that, and how soon a killed node with a large log is
back.\n\n";

const CREATION_INTRO: &str = "\
## Making a snapshot

The log has one record for each key, with a value of 200 bytes, so the whole state is new. The
plain writes write as many bytes to the same disk, with an fsync at the end.\n\n";

const CREATION_ANALYSIS: &str = "
One thread reads the log, looks up each key in a table in memory, and writes. A large table
does not fit into the caches of the processor. Even a small snapshot waits for its own fsync and
that of the directory.\n\n";

const COMMIT_LATENCY_INTRO: &str = "\
## Commits beside snapshots

One client commits records of 256 bytes. The compacted state has 200,000 records of 1 KB. Blocks
with and without the disturbance take turns, and the ratio is the median over the rounds. While
clients append, a node makes its snapshot slowly. All voters and the client share the CPUs and the
disk, so a commit also waits for the other voters' snapshots.\n\n";

const RESTART_INTRO: &str = "\
## Starts after a kill

The only voter of a quorum is killed and starts again. The time ends with the response to the first
append, and includes the client's backoff between its attempts, so it moves in steps.
Before each start the file system's caches are dropped. This log has no key index, whose
[loading adds to the time](keys.md#many-keys).\n\n";

/// Measures everything and returns the page.
pub(super) fn write(report: &Report<'_>) -> Outcome<String> {
    let keys = report.full_or_quick("10000,1000000,10000000", "1000,10000");
    let making = report.measure::<snapshot::Row>(&format!("snapshot --keys {keys}"))?;
    let rounds = report.full_or_quick("3", "1");
    let line = format!("disturbed --by nothing,snapshot,load --rounds {rounds}");
    let beside = report.measure::<DisturbedRow>(&line)?;
    let sizes = report.full_or_quick("1000,10000", "50");
    let starts = report.measure::<start::Row>(&format!("start --mb {sizes}"))?;
    let origin = Provenance::now(report, "snapshots")?;
    let mut text = INTRODUCTION.to_owned();
    text += &format!(
        "{origin}\n\n{}\n{CREATION_INTRO}",
        origin.rerun_command("snapshots")
    );
    text += &table::from_rows(&making, |row| {
        [
            ("keys", row.keys.to_string()),
            ("bytes", row.snapshot_bytes.to_string()),
            ("seconds", decimal(row.seconds, 2)),
            ("MB/s", decimal(row.mb_per_s, 0)),
            ("plain writes MB/s", decimal(row.disk_mb_per_s, 0)),
            ("ratio", decimal(row.ratio_to_disk, 2)),
            ("memory bytes", row.memory_bytes.to_string()),
        ]
    });
    text += CREATION_ANALYSIS;
    text += COMMIT_LATENCY_INTRO;
    let describe = |disturbance| match disturbance {
        Disturbance::Nothing => "control: no other work",
        Disturbance::Snapshot => "all voters make a snapshot",
        _ => "a new voter loads one",
    };
    text += &table::from_rows(&beside, |row| {
        [
            ("beside", describe(row.by).to_owned()),
            ("p50 us", decimal(row.p50_us, 0)),
            ("p99 us", decimal(row.p99_us, 0)),
            ("quiet p50 us", decimal(row.quiet_p50_us, 0)),
            ("quiet p99 us", decimal(row.quiet_p99_us, 0)),
            ("p99 ratio", decimal(row.p99_ratio, 2)),
        ]
    });
    text += &format!("\n{RESTART_INTRO}");
    text += &table::from_rows(&starts, |row| {
        [
            ("log MB", row.log_mb.to_string()),
            ("seconds", decimal(row.seconds, 2)),
            ("longest", decimal(row.longest_s, 2)),
        ]
    });
    let figures = json!({"snapshots": making, "commits": beside, "starts": starts});
    Ok(text + &report.save_and_link_figures(&figures)?)
}
