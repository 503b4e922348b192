//! Generates the benchmark report that compares the embedded engine with other Raft libraries.

use super::Report;
use super::origin::{Provenance, cargo_command};
use crate::commands::comparisons::libraries::SYSTEMS;
use crate::measure::{Outcome, table};

const INTRODUCTION: &str = "\
# The embedded engine

This page compares [`quorate-engine`](../docs/embedding.md) with the Raft libraries openraft and
dragonboat. `socket` is a commit of a client on three plain Quorate servers. `control` is a second
embedded quorum, so its ratios show the noise. A ratio proves nothing unless it is further from 1
than the control's. dragonboat is a development version.\n\n";

const METHOD: &str = "\
- Each system has three processes, TCP on loopback, and an fsync before it acknowledges. They share
  the CPUs and the disk. No process is pinned.
- The state is a counter, and a command has 128 bytes. The leader's process makes the calls. After
  each block, all three counters must equal the number of acknowledged proposals.
- CPU is the sum of the three processes, with the caller. Memory is their mean resident size.
- Quorate has its defaults, and a fetch timeout of 1 s. The others elect after 1 to 2 s, and make a
  snapshot every 100,000 entries.
- openraft has `raft-log` without its wait of 1 ms for a batch, a pipelined transport, mimalloc and
  LTO. It runs on one thread of tokio, which measured faster than a pool. Reads use `ReadIndex`.
- dragonboat has its log store Tan and the no-op session. It takes two or more fsyncs for a lone
  proposal.
- The embedded nodes run inside `quorate-bench`, which is not profile-guided.
- Only Quorate recognises a retried proposal here, and runs the state on a thread of its own.

[bench/libraries](../bench/libraries) has the programs of both libraries.\n";

pub(super) fn write(report: &Report<'_>) -> Outcome<String> {
    let rounds = report.full_or_quick("7", "1");
    let ms = report.full_or_quick("700", "200");

    let figures = report.measure_rounds(&format!("libraries --rounds {rounds} --millis {ms}"))?;
    let origin = Provenance {
        others: "openraft 0.10.2, dragonboat v4.0.0-20221229082114".to_owned(),
        ..Provenance::now(report, "libraries")?
    };
    Ok(format!(
        "{INTRODUCTION}{}\n## Method\n\n{origin}\n\nRun `bench/peers/get` first.\n\n{}\n\
         The systems take turns, in [{rounds} rounds](data/libraries-rounds.json) with \
         blocks of {ms} ms.\n\n{METHOD}",
        table::comparison_tables(&figures, &SYSTEMS),
        cargo_command(&format!("-- report libraries --date {}", origin.date)),
    ))
}
