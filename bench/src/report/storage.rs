//! The report that compares the storage engine with a bare ring.

use super::Report;
use super::origin::Provenance;
use crate::commands::own_hosts::flame;
use crate::commands::storage::log::rolls::RollLatencies;
use crate::commands::storage::{log, open};
use crate::measure::Outcome;
use crate::measure::table::{self, decimal};
use serde_json::json;

const INTRODUCTION: &str = "\
# Storage engine

This page shows what the storage engine adds to the writes and the fsync of a group of appends. The
engine and a bare io_uring do the same writes and fsyncs on the same CPU, in alternating blocks. A
ratio is the median over all pairs of blocks.\n\n";

const RATIO_EXPLANATION: &str = "
The ratio compares latencies, so lower is better. In the last row, where groups follow each other
without a pause, it compares bandwidths, so higher is better.

With one group at a time, the bare ring writes a buffer that is ready,
while the engine first copies all batches and computes the checksum of the group. Without a pause,
the engine does that while the disk works on the group before.\n\n";

/// Measures everything and returns the page.
pub(super) fn write(report: &Report<'_>) -> Outcome<String> {
    let pairs = report.arguments.pairs;
    let dir = &report.arguments.dir;
    let line = format!("log --cpu 0 --overlap 10 --rolls 20 --pairs {pairs}");
    let log: log::Report = report.run_json(&line, &[])?;
    let open = report.measure("open")?;
    let drawn = flame::profile_subcommand(
        &report.file_path("flame", "svg"),
        "quorate-bench log: engine and bare ring, one record at a time",
        &["log", "--rolls", "0", "--pairs", "20", "--row", "1 x 256"],
        dir,
    );
    if let Err(error) = drawn {
        eprintln!("no flamegraph: {error}");
    }
    table::write_rows(&report.file_path("groups", "csv"), &log.rows)?;
    let origin = Provenance::now(report, "storage")?;
    let mut text = INTRODUCTION.to_owned();
    text += &format!("{origin}\n\n{}\n", origin.rerun_command("storage"));
    text += &write_groups_section(&log);
    text += RATIO_EXPLANATION;
    text += &format!(
        "[storage-groups.csv]({}) also has the 99th percentiles.\n\n",
        report.file_link("groups", "csv")
    );
    text += &segment_rolls_section(log.rolls.as_ref().ok_or("no roll was measured")?);
    text += &overlap_section(&log);
    text += &log_open_section(&open);
    let figures = json!({"log": log, "open": open});
    text += &report.save_and_link_figures(&figures)?;
    if report.file_path("flame", "svg").exists() {
        text += &format!(
            "\n## Flamegraph\n\n![engine and bare ring, one record at a time]({})\n",
            report.file_link("flame", "svg")
        );
    }
    Ok(text)
}

fn write_groups_section(log: &log::Report) -> String {
    let table = table::from_rows(&log.rows, |row| {
        let range = format!("{:.2} to {:.2}", row.ratio_low, row.ratio_high);
        [
            ("group", row.shape.clone()),
            ("bytes", row.group_bytes.to_string()),
            ("engine p50 us", decimal(row.engine_p50_us, 1)),
            ("ring p50 us", decimal(row.raw_p50_us, 1)),
            ("ratio", format!("{:.2} ({range})", row.ratio)),
            ("control: engine to engine", decimal(row.control, 2)),
        ]
    });
    format!("## Groups by size\n\n{table}")
}

fn segment_rolls_section(rolls: &RollLatencies) -> String {
    let mut text = format!(
        "## Segment rolls\n\nOne append of 1 KiB at a time, with segments of 8 MiB. The first \
         append of a new segment takes {} us at the median of {} rolls, and {} us at most.\n\n",
        decimal(rolls.first_p50_us, 1),
        rolls.rolls,
        decimal(rolls.first_max_us, 1),
    );
    text += &table::header(&["appends", "count", "p50 us", "p99 us", "p99.9 us"]);
    text += &table::format_row(&[
        "the next segment is ready",
        &rolls.quiet.to_string(),
        &decimal(rolls.quiet_p50_us, 1),
        &decimal(rolls.quiet_p99_us, 1),
        &decimal(rolls.quiet_p999_us, 1),
    ]);
    text += &table::format_row(&[
        "the next segment is being prepared",
        &rolls.preparing.to_string(),
        &decimal(rolls.preparing_p50_us, 1),
        &decimal(rolls.preparing_p99_us, 1),
        &decimal(rolls.preparing_p999_us, 1),
    ]);
    text
}

fn overlap_section(log: &log::Report) -> String {
    let mut text = "\n## Overlapping groups\n\nBare rings write each group after the fsync of the \
                    group before, or during it. A commit waits for half the distance between two \
                    groups and for its own group. The engine overlaps full groups only \
                    ([why](../bench/DESIGN.md#overlapping-groups)).\n\n"
        .to_owned();
    text += &table::from_rows(&log.overlap, |row| {
        [
            ("group bytes", row.group_bytes.to_string()),
            (
                "one at a time: groups/s",
                decimal(row.serial_groups_per_s, 0),
            ),
            ("commit us", decimal(row.serial_commit_us, 1)),
            (
                "overlapping: groups/s",
                decimal(row.overlapped_groups_per_s, 0),
            ),
            ("commit us", decimal(row.overlapped_commit_us, 1)),
        ]
    });
    text
}

fn log_open_section(rows: &[open::Row]) -> String {
    let table = table::from_rows(rows, |row| {
        let gib = row.log_bytes as f64 / f64::from(1 << 30);
        let recovery = row.recovery_bytes_per_second / 1e6;
        [
            ("log", format!("{gib} GiB")),
            ("segments", row.segments.to_string()),
            ("longest clean open, ms", decimal(row.clean_open_ms[1], 1)),
            ("recovery, MB/s", decimal(recovery, 1)),
            ("share of a bare read", decimal(row.scan_ratio_to_raw, 2)),
        ]
    });
    format!("\n## Opening a log\n\n{table}")
}
