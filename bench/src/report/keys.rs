//! The report on conditional puts and reads by key.

use super::origin::{Origin, command, versions};
use super::{Report, list, number, words};
use crate::commands::comparisons::keys::{
    CONDITIONAL_PUT, CONTROL, GET, PUT_OFF, PUT_ON, RANGE, TXN, UPDATE,
};
use crate::measure::statistics::median_and_range;
use crate::measure::{Outcome, table};
use crate::systems::quorate::flush_method;
use serde_json::Value;

const INTRODUCTION: &str = "\
# Keys and conditions

This page compares [conditional puts and reads by key](../docs/keys.md) with those of etcd and NATS.
It also shows the cost of many keys. Below 1, a ratio of p50 is a gain, and a ratio of rates is a
loss. The protocols and features differ here: etcd also pays for gRPC and an ordered index with
revisions. [etcd.md](etcd.md) compares both through the same API, where the ratios are much
smaller.\n\n";

const CALLS_METHOD: &str = "\
A figure is the median of the rounds, with the lowest and the highest one. A ratio is the median of
the ratios within each round. The calls take turns, and each round starts one call later.

- Each system has three replicas that fsync their writes. NATS has `sync_interval: always`. All
  replicas and the client share the CPUs and the disk. No process is pinned.
- All clients run on one thread and talk to the leader. Quorate's clients share one `Client` of
  `quorate-client`. etcd and NATS get small clients of this benchmark, on up to 16 connections.
- Each client has its own key, with a value of 256 bytes. Gets read recent values, from memory.
  A client of NATS alternates between two keys, because NATS can refuse a correct update right after
  the previous one of its key.
- A condition names the version of the client's last write: `quorate.if.offset`, etcd's
  `mod_revision`, or `Nats-Expected-Last-Subject-Sequence`. The bucket of NATS keeps one value for
  each key. Quorate and etcd keep all values.
- Each write must return a higher version, and each get the last version and its value. After each
  block of conditional writes, the system must refuse an outdated condition.\n";

const INDEX_METHOD: &str = "\
One voter gets keys and values of 16 bytes each, in batches of 1,000. The log is removed from the
page cache before each start, get and list.

- **Index** is the metric `quorate_key_index_bytes` after the load.
- **Start** is the time from the start of the process, after SIGKILL, until a conditional put
  succeeds. It includes the client's pause before its last retry, at most 0.5 s.
- **Get** reads 200 keys from the older half of the log, after a start. The node reads the whole
  batch of each key.
- **List** returns 100 keys. The node reads and filters the log for it.\n";

const RATIOS: [(&str, &str); 6] = [
    (CONDITIONAL_PUT, TXN),
    (CONDITIONAL_PUT, UPDATE),
    (GET, RANGE),
    (CONDITIONAL_PUT, PUT_OFF),
    (PUT_ON, PUT_OFF),
    (CONTROL, PUT_OFF),
];

const FIGURES: [&str; 2] = ["p50_us", "calls_per_s"];

/// The columns of the key index table, as (heading, JSON field, decimals).
const INDEX_COLUMNS: [(&str, &str, usize); 8] = [
    ("keys", "keys", 0),
    ("index: bytes per key", "index_bytes_per_key", 1),
    ("resident after the load: MiB", "loaded_mib", 0),
    ("resident after a start: MiB", "started_mib", 0),
    ("start: s", "start_s", 2),
    ("get: p50 us", "get_p50_us", 0),
    ("get: KiB from the disk", "disk_kib_per_get", 0),
    ("list: s", "list_s", 2),
];

/// Measures everything and returns the page.
pub(super) fn write(report: &Report<'_>) -> Outcome<String> {
    let arguments = report.arguments;
    let program = arguments
        .quorate
        .iter()
        .flat_map(|path| ["--quorate", path]);
    let program: Vec<&str> = program.collect();
    let measure = |words: &[&str]| report.measure(&[words, &program].concat());
    let (rounds, seconds) = (report.either("7", "1"), report.either("0.6", "0.3"));
    let peers = format!("--peers-dir={}", arguments.peers_dir.display());
    let calls = measure(&["keys", "--rounds", rounds, "--seconds", seconds, &peers])?;
    let keys = report.either("100000,1000000,10000000", "10000,100000");
    let starts = report.either("3", "1");
    let index = measure(&["key-index", "--keys", keys, "--rounds", starts])?;
    let origin = Origin {
        others: versions(&arguments.peers_dir).join(", "),
        flush_method: flush_method(&arguments.dir)?.to_owned(),
        ..Origin::now(report, "keys")?
    };
    let command = command(&format!(
        "--features peers -- report keys --date {}",
        origin.date
    ));
    Ok(format!(
        "{INTRODUCTION}{}\n{origin}\n\nRun `bench/peers/get` first.\n\n{command}\n\
         ## Calls\n\n{}\nEach figure has {rounds} rounds of {seconds} s, each after a warm-up.\n\
         {CALLS_METHOD}\n## Many keys\n\n{}\n\
         The times of start and list are medians of {starts} rounds.\n{INDEX_METHOD}",
        ratio_table(list(&calls)),
        call_table(list(&calls)),
        index_table(list(&index)),
    ))
}

/// Returns the per-round values of the metric `figure` for the operation `name`.
fn rounds(rows: &[Value], name: &str, figure: &str) -> Vec<f64> {
    let own = rows.iter().filter(|row| row["name"] == name);
    own.flat_map(|row| list(&row[figure]))
        .filter_map(Value::as_f64)
        .collect()
}

fn ratio_table(rows: &[Value]) -> String {
    let mut text = table::header(&[
        "call",
        "relative to",
        "one client: p50",
        "256 in flight: rate",
    ]);
    for (ours, other) in RATIOS {
        let [p50, rate] = FIGURES.map(|figure| {
            let pairs = std::iter::zip(rounds(rows, ours, figure), rounds(rows, other, figure));
            median_and_range(pairs.map(|(ours, other)| ours / other).collect(), 2)
        });
        text += &table::line(&[ours, other, &p50, &rate]);
    }
    text
}

fn call_table(rows: &[Value]) -> String {
    let mut text = table::header(&["call", "one client: p50 us", "256 in flight: calls/s"]);
    for name in rows.iter().map(|row| words(row, "name")) {
        let [p50, rate] = FIGURES.map(|figure| median_and_range(rounds(rows, name, figure), 0));
        text += &table::line(&[name, &p50, &rate]);
    }
    text
}

fn index_table(rows: &[Value]) -> String {
    let mut text = table::header(&INDEX_COLUMNS.map(|(heading, ..)| heading));
    for row in rows {
        text += &table::line(&INDEX_COLUMNS.map(|(_, field, digits)| number(row, field, digits)));
    }
    text
}
