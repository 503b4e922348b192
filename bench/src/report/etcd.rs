//! Generates the benchmark report that compares `quorate-etcd` with etcd.

use super::Report;
use super::origin::{Provenance, cargo_command, etcd_version};
use crate::commands::comparisons::etcd_api::SYSTEMS;
use crate::measure::{Outcome, table};

const INTRODUCTION: &str = "\
# etcd's API

This page compares [`quorate-etcd`](../docs/etcd.md) with etcd on the same calls.

**The rows on kills and hangs mostly compare default timeouts.** Quorate's shorter timeout also
replaces a leader that only stalls. The single client can wait for etcd's request timeout, and a
client that retries sooner does not wait that long.\n\n";

const METHOD: &str = "\
- Each system has three members with a quota of 4 GiB and its defaults. They share the CPUs and the
  disk with the client. No process is pinned.
- One client thread calls the leader over gRPC, on up to 16 connections. Values have 256 bytes.
- A **Txn** compares `mod_revision` and puts. A **Range** reads one key linearizably. **Watch** is
  the time from the sending of a put to its event. **CPU** is that of all three members for one put.
- A **kill** is SIGKILL of the leader, and a **hang** is SIGSTOP. For **the first put**, a follower
  gets one every 10 ms. **One client** begins after 10 ms, and waits for each response.
- New clusters get the keys, of 16 bytes each and in their order. Memory is the resident size of a
  member. That of etcd includes the pages of its file that it has touched, which Linux can reclaim.
- A **start** follows SIGKILL of a follower, with a warm page cache. It ends with a linearizable
  Range. Faults and starts have three rounds. The memory after the load is from a single load.\n";

pub(super) fn write(report: &Report<'_>) -> Outcome<String> {
    let rounds = report.full_or_quick("5", "1");
    let ms = report.full_or_quick("600", "200");

    let keys = report.full_or_quick("100000,1000000", "10000");
    let figures = report.measure_rounds(&format!(
        "etcd --rounds {rounds} --millis {ms} --keys {keys}"
    ))?;
    let origin = Provenance {
        others: etcd_version(&report.arguments.peers_dir).unwrap_or_default(),
        ..Provenance::now(report, "etcd")?
    };
    Ok(format!(
        "{INTRODUCTION}{}\n## Method\n\n{origin}\n\n\
         Run `bench/peers/get` and `cargo build --release -p quorate-etcd` first.\n\n{}\n\
         The systems take turns, in [{rounds} rounds](data/etcd-rounds.json) with \
         blocks of {ms} ms.\n\n{METHOD}",
        table::comparison_tables(&figures, &SYSTEMS),
        cargo_command(&format!(
            "--features peers -- report etcd --date {}",
            origin.date
        )),
    ))
}
