//! The `writes` benchmark, which times several I/O patterns for making one commit durable on a bare
//! ring. By default it measures one log, and three logs that share a disk.
//!
//! The log writes the data and a *mark* (the checksums of the write group), then flushes. Not every
//! alternative would be safe: without a mark, recovery cannot tell a torn write from corruption,
//! and the previous group's mark must survive the next write.

use crate::commands::at_least_one;
use crate::measure::machine::new_ring;
use crate::measure::tasks::in_parallel;
use crate::measure::{Latencies, Outcome, output};
use crate::systems::bare_ring::{BareRing, WriteMode};
use clap::ValueEnum;
use quorate_ring::AlignedBuf;
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};
use std::sync::Barrier;
use std::time::Instant;

const FILE_BYTES: u64 = 64 << 20;
const BLOCK_BYTES: usize = 4096;
const WINDOW_BYTES: usize = 4 * BLOCK_BYTES;
/// The number of commits measured before switching to the next I/O pattern.
const COMMITS_PER_RUN: usize = 100;

#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Logs that are written at the same time, each measured in turn
    #[arg(long, value_delimiter = ',', default_value = "1,3")]
    #[arg(value_parser = at_least_one)]
    logs: Vec<usize>,
    /// Turns of each way
    #[arg(long, default_value_t = 30, value_parser = at_least_one)]
    rounds: usize,
    /// Where they are; must be on the disk that is meant
    #[arg(long, default_value = ".")]
    dir: PathBuf,
    /// Print one JSON array
    #[arg(long)]
    json: bool,
}

/// An I/O pattern that makes a commit smaller than one block durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ValueEnum)]
#[serde(rename_all = "kebab-case")]
enum IoPattern {
    /// Separate writes for the data and its checksum mark, followed by fdatasync, as in the real
    /// log.
    ApartThenFlush,
    TogetherThenFlush,
    AloneThenFlush,
    TogetherDsync,
    AloneDsync,
    ApartDsync,
    /// One write from the current block to a checksum mark at the end of a 16 KiB window, followed
    /// by fdatasync. Data never overwrites that mark.
    WindowThenFlush,
    WindowDsync,
}

impl IoPattern {
    fn description(self) -> &'static str {
        match self {
            IoPattern::ApartThenFlush => "data and mark apart, then fdatasync (the log)",
            IoPattern::TogetherThenFlush => "data and mark in one write, then fdatasync",
            IoPattern::AloneThenFlush => "data without a mark, then fdatasync",
            IoPattern::TogetherDsync => "data and mark in one write, RWF_DSYNC",
            IoPattern::ApartDsync => "data and mark apart, RWF_DSYNC (the log)",
            IoPattern::WindowThenFlush => "one write to a mark in 16 KiB, then fdatasync",
            IoPattern::WindowDsync => "one write to a mark in 16 KiB, RWF_DSYNC",
            IoPattern::AloneDsync => "data without a mark, RWF_DSYNC",
        }
    }
}

/// The latency of one I/O pattern with a given number of concurrent logs.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Row {
    pub(crate) logs: usize,
    /// The published CSV file has only the description, `what`.
    way: Option<IoPattern>,
    pub(crate) what: String,
    pub(crate) p50_us: f64,
    pub(crate) p99_us: f64,
}

pub(crate) fn run(arguments: &Arguments) -> Outcome<()> {
    let mut rows = Vec::new();
    for &logs in &arguments.logs {
        let all = measure(logs, arguments.rounds, &arguments.dir)?;
        for (&way, latencies) in IoPattern::value_variants().iter().zip(all) {
            let what = way.description();
            let row = Row {
                logs,
                way: Some(way),
                what: what.to_owned(),
                p50_us: latencies.quantile_us(0.5),
                p99_us: latencies.quantile_us(0.99),
            };
            let p50 = row.p50_us;
            let p99 = row.p99_us;
            output::print_line(
                arguments.json,
                format!("{logs} at once, {what} p50 {p50:6.1} us, p99 {p99:7.1} us"),
            );
            rows.push(row);
        }
    }
    output::print_json(arguments.json, &rows)
}

/// Returns the latencies of each I/O pattern, merged over `logs` threads that switch patterns in
/// lockstep.
fn measure(logs: usize, rounds: usize, dir: &Path) -> Outcome<Vec<Latencies>> {
    let ways = IoPattern::value_variants();
    let together = Barrier::new(logs);
    let one = |log: usize| -> Outcome<Vec<Latencies>> {
        let name = format!("quorate-bench-writes-{}-{log}.tmp", std::process::id());
        let mut latencies: Vec<_> = ways.iter().map(|_| Latencies::default()).collect();
        let disk = new_ring(8).and_then(|ring| {
            BareRing::open(
                ring,
                &dir.join(name),
                FILE_BYTES,
                AlignedBuf::zeroed(WINDOW_BYTES),
            )
        });
        in_lockstep(&together, rounds * ways.len(), disk, |disk, step| {
            let index = step % ways.len();
            for number in 1..=COMMITS_PER_RUN {
                let start = Instant::now();
                commit(disk, ways[index], (step * COMMITS_PER_RUN + number) as u64)?;
                latencies[index].record(start.elapsed());
            }
            Ok(())
        })?;
        Ok(latencies)
    };
    let by_log = in_parallel(0..logs, one)?;
    let merged = |index: usize| Latencies::merged(by_log.iter().map(|log| &log[index]));
    Ok((0..ways.len()).map(merged).collect())
}

/// Runs `steps` steps on `state`, and meets the other threads at `barrier` before each one.
///
/// A thread that has failed keeps arriving at the barrier, because the others would wait forever.
fn in_lockstep<S, E>(
    barrier: &Barrier,
    steps: usize,
    mut state: Result<S, E>,
    mut run: impl FnMut(&mut S, usize) -> Result<(), E>,
) -> Result<S, E> {
    for step in 0..steps {
        barrier.wait();
        state = state.and_then(|mut state| run(&mut state, step).map(|()| state));
    }
    state
}

/// Makes the commit `number` durable with one I/O pattern.
fn commit(disk: &mut BareRing, way: IoPattern, number: u64) -> Outcome<()> {
    // Some commits share a block, as batches of some hundred bytes do.
    let data_at = number / 12 * BLOCK_BYTES as u64 % (FILE_BYTES / 2);
    let mark_at = FILE_BYTES - (number % 4 + 1) * BLOCK_BYTES as u64;
    let (length, mark_at) = match way {
        IoPattern::ApartThenFlush | IoPattern::ApartDsync => (BLOCK_BYTES, Some(mark_at)),
        IoPattern::AloneThenFlush | IoPattern::AloneDsync => (BLOCK_BYTES, None),
        IoPattern::TogetherThenFlush | IoPattern::TogetherDsync => (2 * BLOCK_BYTES, None),
        IoPattern::WindowThenFlush | IoPattern::WindowDsync => {
            (WINDOW_BYTES - data_at as usize % WINDOW_BYTES, None)
        }
    };
    let mode = match way {
        IoPattern::TogetherDsync
        | IoPattern::AloneDsync
        | IoPattern::ApartDsync
        | IoPattern::WindowDsync => WriteMode::Dsync,
        _ => WriteMode::Plain,
    };
    disk.data_mut().set_len(length);
    disk.data_mut()[..8].copy_from_slice(&number.to_ne_bytes());
    disk.write_durably(data_at, mark_at, mode)
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_testbed::wait_for;
    use std::thread;

    #[test]
    fn a_failed_writer_thread_does_not_block_the_others_at_the_barrier() {
        static BARRIER: Barrier = Barrier::new(3);
        let count_to_five = |count: &mut u32, _| {
            *count += 1;
            if *count > 5 { Err("write") } else { Ok(()) }
        };
        let threads = [Ok(0), Ok(4), Err("open")]
            .map(|state| thread::spawn(move || in_lockstep(&BARRIER, 5, state, count_to_five)));
        wait_for("the healthy log", || threads[0].is_finished().then_some(()));
        let results = threads.map(|thread| thread.join().unwrap());
        assert_eq!(results, [Ok(5), Err("write"), Err("open")]);
    }
}
