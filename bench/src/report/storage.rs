//! The report that compares the storage engine with a bare ring.

use super::Report;
use super::origin::Provenance;
use crate::commands::own_hosts::flame;
use crate::commands::storage::log;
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
    let line = format!("log --cpu 0 --pairs {pairs}");
    let log: log::Report = report.run_json(&line, &[])?;
    let drawn = flame::profile_subcommand(
        &report.file_path("flame", "svg"),
        "quorate-bench log: engine and bare ring, one record at a time",
        &["log", "--pairs", "20", "--row", "1 x 256"],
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
    let figures = json!({"log": log});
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
