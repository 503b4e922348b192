//! The report that compares the storage engine with a bare ring.

use super::origin::Origin;
use super::{Report, list, number, words};
use crate::commands::own_hosts::flame;
use crate::measure::machine::io_engine;
use crate::measure::{Outcome, table};
use quorate_engine::start::flush_probe::{self, Choice};
use serde_json::Value;
use std::time::Duration;

/// The duration of the flush method comparison, which runs once with idle and once with busy CPUs.
const METHODS_MEASURED: Duration = Duration::from_secs(8);

/// Columns of the CSV file.
const GROUPS: &[&str] = &[
    "shape",
    "group_bytes",
    "pairs",
    "engine_p50_us",
    "engine_p99_us",
    "raw_p50_us",
    "raw_p99_us",
    "ratio",
    "ratio_low",
    "ratio_high",
    "enters_per_group",
];

const INTRODUCTION: &str = "\
# Storage engine

This page shows what the storage engine adds to the writes and the fsync of a group of appends. The
engine and a bare io_uring do the same writes and fsyncs on the same CPU, in alternating blocks. A
ratio is the median over all pairs of blocks.\n\n";

const REASONS: &str = "
The ratio compares latencies, so lower is better. In the last row, where groups follow each other
without a pause, it compares bandwidths, so higher is better.

One at a time, most larger groups have higher ratios. The bare ring writes a buffer that is ready,
while the engine first copies all batches and computes the checksum of the group. Without a pause,
the engine does that while the disk works on the group before.\n\n";

/// The raw results from which the storage report is written.
struct Measured {
    log: Value,
    methods: Choice,
    open: Value,
}

/// Measures everything and returns the page.
pub(super) fn write(report: &Report<'_>) -> Outcome<String> {
    let pairs = report.arguments.pairs.to_string();
    let log = [
        "log",
        "--cpu",
        "0",
        "--overlap",
        "10",
        "--rolls",
        "20",
        "--pairs",
        &pairs,
    ];
    let dir = &report.arguments.dir;
    let measured = Measured {
        log: report.measure(&log)?,
        methods: flush_probe::probe(dir, io_engine(), METHODS_MEASURED)?,
        open: report.measure(&["open"])?,
    };
    let drawn = flame::draw(
        &report.file_path("flame", "svg"),
        "quorate-bench log: engine and bare ring, one record at a time",
        &["log", "--rolls", "0", "--pairs", "20", "--row", "1 x 256"],
        dir,
    );
    if let Err(error) = drawn {
        eprintln!("no flamegraph: {error}");
    }
    let groups = report.file_path("groups", "csv");
    table::write(&groups, GROUPS, list(&measured.log["rows"]))?;
    Ok(text(report, &Origin::now(report, "storage")?, &measured))
}

fn text(report: &Report<'_>, origin: &Origin, measured: &Measured) -> String {
    let Measured { log, methods, open } = measured;
    let mut text = INTRODUCTION.to_owned();
    text += &format!("{origin}\n\n{}\n", origin.command("storage"));
    text += &groups(list(&log["rows"]));
    text += REASONS;
    text += &format!(
        "[{0}]({0}) also has the 99th percentiles.\n\n",
        report.name("groups", "csv")
    );
    text += &rolls(&log["rolls"]);
    text += &overlap(list(&log["overlap"]));
    text += &flush_methods(methods);
    text += &opening(list(open));
    if report.file_path("flame", "svg").exists() {
        text += &format!(
            "\n## Flamegraph\n\n![engine and bare ring, one record at a time]({})\n",
            report.name("flame", "svg")
        );
    }
    text
}

fn gib(row: &Value) -> String {
    let bytes = row["log_bytes"].as_f64().unwrap_or_default();
    format!("{} GiB", bytes / f64::from(1 << 30))
}

fn groups(rows: &[Value]) -> String {
    let columns = [
        "group",
        "bytes",
        "engine p50 us",
        "ring p50 us",
        "ratio",
        "control: engine to engine",
    ];
    let mut text = "## Groups by size\n\n".to_owned() + &table::header(&columns);
    for row in rows {
        text += &table::line(&[
            words(row, "shape").to_owned(),
            row["group_bytes"].to_string(),
            number(row, "engine_p50_us", 1),
            number(row, "raw_p50_us", 1),
            format!(
                "{} ({} to {})",
                number(row, "ratio", 2),
                number(row, "ratio_low", 2),
                number(row, "ratio_high", 2)
            ),
            number(row, "control", 2),
        ]);
    }
    text
}

fn rolls(rolls: &Value) -> String {
    let mut text = format!(
        "## Segment rolls\n\nOne append of 1 KiB at a time, with segments of 8 MiB. The first \
         append of a new segment takes {} us at the median of {} rolls, and {} us at most.\n\n",
        number(rolls, "first_p50_us", 1),
        rolls["rolls"],
        number(rolls, "first_max_us", 1),
    );
    text += &table::header(&["appends", "count", "p50 us", "p99 us", "p99.9 us"]);
    for (name, key) in [
        ("the next segment is ready", "quiet"),
        ("the next segment is being prepared", "preparing"),
    ] {
        let figure = |quantile| number(rolls, &format!("{key}_{quantile}_us"), 1);
        text += &table::line(&[
            name,
            &rolls[key].to_string(),
            &figure("p50"),
            &figure("p99"),
            &figure("p999"),
        ]);
    }
    text
}

fn overlap(rows: &[Value]) -> String {
    let mut text = "\n## Overlapping groups\n\nBare rings write each group after the fsync of the \
                    group before, or during it. A commit waits for half the distance between two \
                    groups and for its own group. The engine overlaps full groups only \
                    ([why](../bench/README.md#overlapping-groups)).\n\n"
        .to_owned();
    text += &table::header(&[
        "group bytes",
        "one at a time: groups/s",
        "commit us",
        "overlapping: groups/s",
        "commit us",
    ]);
    for row in rows {
        text += &table::line(&[
            row["group_bytes"].to_string(),
            number(row, "serial_groups_per_s", 0),
            number(row, "serial_commit_us", 1),
            number(row, "overlapped_groups_per_s", 0),
            number(row, "overlapped_commit_us", 1),
        ]);
    }
    text
}

fn flush_methods(methods: &Choice) -> String {
    let mut text = format!(
        "\n## Flush methods\n\nThe engine writes groups of one record. `quorate format` compares \
         the methods of `log.flush.method` in the same way, for a shorter time, and would choose \
         `{}` here. In the busy columns a thread spins on every CPU.\n\n",
        methods.method
    );
    text += &table::header(&["method", "idle p50 us", "p99 us", "busy p50 us", "p99 us"]);
    for row in &methods.rows {
        text += &table::line(&[
            row.method.clone(),
            row.idle_p50_us.to_string(),
            row.idle_p99_us.to_string(),
            row.busy_p50_us.to_string(),
            row.busy_p99_us.to_string(),
        ]);
    }
    text
}

fn opening(rows: &[Value]) -> String {
    let mut text = "\n## Opening a log\n\n".to_owned();
    text += &table::header(&[
        "log",
        "segments",
        "longest clean open, ms",
        "recovery, MB/s",
        "share of a bare read",
    ]);
    for row in rows {
        let figure =
            |value: &Value, unit| format!("{:.1}", value.as_f64().unwrap_or_default() / unit);
        text += &table::line(&[
            gib(row),
            row["segments"].to_string(),
            figure(&row["clean_open_ms"][1], 1.0),
            figure(&row["recovery_bytes_per_second"], 1e6),
            number(row, "scan_ratio_to_raw", 2),
        ]);
    }
    text
}
