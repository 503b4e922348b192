//! The report on conditional puts and reads by key.

use super::Report;
use super::origin::{Provenance, cargo_command, rival_versions};
use crate::commands::comparisons::keys::{
    CONDITIONAL_PUT, ETCD_RANGE, ETCD_TXN, NATS_UPDATE, NOISE_CONTROL, PUT_CONDITIONS_OFF,
    PUT_CONDITIONS_ON, QUORATE_GET, Row,
};
use crate::commands::storage::key_index;
use crate::measure::Outcome;
use crate::measure::statistics::{median_and_range, ratios};
use crate::measure::table::{self, decimal};
use crate::systems::quorate::flush_method;

const INTRODUCTION: &str = "\
# Keys and conditions

This page compares [conditional puts and reads by key](../docs/keys.md) with those of etcd and NATS.
It also shows the cost of many keys. Below 1, a ratio of p50 is a gain, and a ratio of rates is a
loss. The protocols and features differ here: etcd also pays for gRPC and an ordered index with
revisions. [etcd.md](etcd.md) compares both through the same API.\n\n";

const CALLS_METHOD_TEXT: &str = "\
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

const INDEX_METHOD_TEXT: &str = "\
One voter gets keys and values of 16 bytes each, in batches of 1,000. The log is removed from the
page cache before each start.

- **Index** is the metric `quorate_key_index_bytes` after the load.
- **Start** is the time from the start of the process, after SIGKILL, until a conditional put
  succeeds. It includes the client's pause before its last retry, at most 0.5 s.\n";

const COMPARED_CALLS: [(&str, &str); 6] = [
    (CONDITIONAL_PUT, ETCD_TXN),
    (CONDITIONAL_PUT, NATS_UPDATE),
    (QUORATE_GET, ETCD_RANGE),
    (CONDITIONAL_PUT, PUT_CONDITIONS_OFF),
    (PUT_CONDITIONS_ON, PUT_CONDITIONS_OFF),
    (NOISE_CONTROL, PUT_CONDITIONS_OFF),
];

/// Measures everything and returns the page.
pub(super) fn write(report: &Report<'_>) -> Outcome<String> {
    let arguments = report.arguments;
    let program = arguments.quorate.iter();
    let program = Vec::from_iter(program.map(|path| format!("--quorate={path}")));
    let rounds = report.full_or_quick("7", "1");
    let seconds = report.full_or_quick("0.6", "0.3");
    let line = format!("keys --rounds {rounds} --seconds {seconds}");
    let flags = [&program[..], &[report.peers_flag()]].concat();
    let calls: Vec<Row> = report.run_json(&line, &flags)?;
    let keys = report.full_or_quick("100000,1000000,10000000", "10000,100000");
    let starts = report.full_or_quick("3", "1");
    let line = format!("key-index --keys {keys} --rounds {starts}");
    let index: Vec<key_index::Row> = report.run_json(&line, &program)?;
    report.save_json("rounds", &calls)?;
    table::write_rows(&report.file_path("index", "csv"), &index)?;
    let origin = Provenance {
        others: rival_versions(&arguments.peers_dir).join(", "),
        flush_method: flush_method(),
        ..Provenance::now(report, "keys")?
    };
    let command = cargo_command(&format!(
        "--features peers -- report keys --date {}",
        origin.date
    ));
    Ok(format!(
        "{INTRODUCTION}{}\n{origin}\n\nRun `bench/peers/get` first.\n\n{command}\n\
         ## Calls\n\n{}\nEach figure has {rounds} rounds of {seconds} s, each after a warm-up.\n\
         {CALLS_METHOD_TEXT}\n## Many keys\n\n{}\n\
         The times of the start are medians of {starts} rounds.\n{INDEX_METHOD_TEXT}\n\
         The raw data are [the rounds of the calls](data/keys-rounds.json) and \
         [the last table](data/keys-index.csv).\n",
        ratio_table(&calls, &COMPARED_CALLS, "256 in flight: rate"),
        call_table(&calls, "256 in flight: calls/s"),
        index_table(&index),
    ))
}

pub(super) fn ratio_table(
    rows: &[Row],
    compared: &[(&str, &str)],
    rate_heading: &'static str,
) -> String {
    let find = |name| rows.iter().find(|row| row.name == name);
    let pairs = compared
        .iter()
        .filter_map(|(ours, other)| find(*ours).zip(find(*other)));
    table::from_rows(pairs, |(ours, other)| {
        let p50 = ratios(&ours.p50_us, &other.p50_us);
        let rate = ratios(&ours.calls_per_s, &other.calls_per_s);
        [
            ("call", ours.name.clone()),
            ("relative to", other.name.clone()),
            ("one client: p50", median_and_range(p50, 2)),
            (rate_heading, median_and_range(rate, 2)),
        ]
    })
}

pub(super) fn call_table(rows: &[Row], rate_heading: &'static str) -> String {
    let cell = |rounds: &[f64]| median_and_range(rounds.to_vec(), 0);
    table::from_rows(rows, |row| {
        [
            ("call", row.name.clone()),
            ("one client: p50 us", cell(&row.p50_us)),
            (rate_heading, cell(&row.calls_per_s)),
        ]
    })
}

fn index_table(rows: &[key_index::Row]) -> String {
    table::from_rows(rows, |row| {
        [
            ("keys", row.keys.to_string()),
            ("index: bytes per key", decimal(row.index_bytes_per_key, 1)),
            ("resident after the load: MiB", decimal(row.loaded_mib, 0)),
            ("resident after a start: MiB", decimal(row.started_mib, 0)),
            ("start: s", decimal(row.start_s, 2)),
        ]
    })
}
