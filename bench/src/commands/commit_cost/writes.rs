//! The `writes` benchmark, which times several I/O patterns for making one commit durable on a bare
//! ring. By default it measures one log, and three logs that share a disk.
//!
//! The log writes the data and a *mark* (the checksums of the write group), then flushes. Not every
//! alternative would be safe: without a mark, recovery cannot tell a torn write from corruption,
//! and the previous group's mark must survive the next write.

use crate::measure::{Latencies, Outcome, output};
use crate::systems::bare_ring::{BareRing, DATA, FLUSH, MARK, zeroed};
use quorate_ring::{AlignedBuf, Ring, RingConfig};
use serde::{Deserialize, Serialize};
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Barrier};
use std::time::Instant;
use std::{fmt, thread};

const FILE_BYTES: u64 = 64 << 20;
const BLOCK: usize = 4096;
const WINDOW: usize = 4 * BLOCK;
/// The number of commits measured before switching to the next I/O pattern.
const TURN: usize = 100;

#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Logs that are written at the same time, each measured in turn
    #[arg(long, value_delimiter = ',', default_value = "1,3")]
    logs: Vec<usize>,
    /// Turns of each way
    #[arg(long, default_value_t = 30)]
    rounds: usize,
    /// Where they are; must be on the disk that is meant
    #[arg(long, default_value = ".")]
    dir: PathBuf,
    /// Print one JSON array
    #[arg(long)]
    json: bool,
}

/// An I/O pattern that makes a commit smaller than one block durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Way {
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

const WAYS: [Way; 8] = [
    Way::ApartThenFlush,
    Way::TogetherThenFlush,
    Way::AloneThenFlush,
    Way::TogetherDsync,
    Way::AloneDsync,
    Way::ApartDsync,
    Way::WindowThenFlush,
    Way::WindowDsync,
];

impl fmt::Display for Way {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Way::ApartThenFlush => "data and mark apart, then fdatasync (the log)",
            Way::TogetherThenFlush => "data and mark in one write, then fdatasync",
            Way::AloneThenFlush => "data without a mark, then fdatasync",
            Way::TogetherDsync => "data and mark in one write, RWF_DSYNC",
            Way::ApartDsync => "data and mark apart, RWF_DSYNC (the log)",
            Way::WindowThenFlush => "one write to a mark in 16 KiB, then fdatasync",
            Way::WindowDsync => "one write to a mark in 16 KiB, RWF_DSYNC",
            Way::AloneDsync => "data without a mark, RWF_DSYNC",
        })
    }
}

/// The latency of one I/O pattern with a given number of concurrent logs.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Row {
    pub(crate) logs: usize,
    /// The published CSV file has only the description, `what`.
    way: Option<Way>,
    pub(crate) what: String,
    pub(crate) p50_us: f64,
    pub(crate) p99_us: f64,
}

pub(crate) fn run(arguments: &Arguments) -> Outcome<()> {
    if arguments.logs.contains(&0) || arguments.rounds == 0 {
        return Err("--logs and --rounds: at least 1".into());
    }
    let mut rows = Vec::new();
    for &logs in &arguments.logs {
        let all = measure(logs, arguments.rounds, &arguments.dir)?;
        for (way, latencies) in WAYS.into_iter().zip(all) {
            let row = Row {
                logs,
                way: Some(way),
                what: way.to_string(),
                p50_us: latencies.quantile_us(0.5),
                p99_us: latencies.quantile_us(0.99),
            };
            let p50 = row.p50_us;
            let p99 = row.p99_us;
            output::print_line(
                arguments.json,
                format!("{logs} at once, {way:50} p50 {p50:6.1} us, p99 {p99:7.1} us"),
            );
            rows.push(row);
        }
    }
    output::finish(arguments.json, &rows)
}

/// Returns the latencies of each I/O pattern, merged over `logs` threads that switch patterns in
/// lockstep.
fn measure(logs: usize, rounds: usize, dir: &Path) -> Outcome<Vec<Latencies>> {
    let together = Barrier::new(logs);
    let one = |log: usize| -> Result<Vec<Latencies>, String> {
        let name = format!("quorate-bench-writes-{}-{log}.tmp", std::process::id());
        let mut latencies: Vec<_> = WAYS.iter().map(|_| Latencies::default()).collect();
        let disk = Disk::open(&dir.join(name));
        in_lockstep(&together, rounds * WAYS.len(), disk, |disk, step| {
            let index = step % WAYS.len();
            for _ in 0..TURN {
                let start = Instant::now();
                disk.commit(WAYS[index])?;
                latencies[index].record(start.elapsed());
            }
            Ok(())
        })
        .map_err(|error| error.to_string())?;
        Ok(latencies)
    };
    let mut all: Vec<_> = WAYS.iter().map(|_| Latencies::default()).collect();
    thread::scope(|scope| {
        let threads: Vec<_> = (0..logs).map(|log| scope.spawn(move || one(log))).collect();
        for thread in threads {
            let measured = thread.join().map_err(|_| "a log panicked")??;
            all.iter_mut()
                .zip(&measured)
                .for_each(|(all, one)| all.add(one));
        }
        Ok(all)
    })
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

/// A zero-filled file and the ring that writes to it.
struct Disk {
    bare: BareRing,
    file: Arc<OwnedFd>,
    commits: u64,
}

impl Disk {
    fn open(path: &Path) -> Outcome<Disk> {
        let ring = Ring::new(&RingConfig {
            entries: 8,
            ..RingConfig::available()
        })?;
        let data = AlignedBuf::zeroed(WINDOW);
        let mark = AlignedBuf::zeroed(BLOCK);
        Ok(Disk {
            bare: BareRing::new(ring, data, mark),
            file: Arc::new(zeroed(path, FILE_BYTES)?.into()),
            commits: 0,
        })
    }

    fn commit(&mut self, way: Way) -> Outcome<()> {
        self.commits += 1;
        // Some commits share a block, as batches of some hundred bytes do.
        let data_at = self.commits / 12 * BLOCK as u64 % (FILE_BYTES / 2);
        let mark_at = FILE_BYTES - (self.commits % 4 + 1) * BLOCK as u64;
        let mut data = self.bare.take_data();
        data.set_len(match way {
            Way::TogetherThenFlush | Way::TogetherDsync => 2 * BLOCK,
            Way::WindowThenFlush | Way::WindowDsync => WINDOW - data_at as usize % WINDOW,
            _ => BLOCK,
        });
        data[..8].copy_from_slice(&self.commits.to_ne_bytes());
        if way == Way::ApartDsync {
            let mark = self.bare.take_mark();
            self.bare
                .ring
                .write_dsync(&self.file, data_at, data, DATA, false);
            self.bare
                .ring
                .write_dsync(&self.file, mark_at, mark, MARK, false);
            return self.bare.wait_for(2);
        }
        let ring = &mut self.bare.ring;
        if matches!(way, Way::TogetherDsync | Way::AloneDsync | Way::WindowDsync) {
            ring.write_dsync(&self.file, data_at, data, DATA, false);
            return self.bare.wait_for(1);
        }
        ring.write(&self.file, data_at, data, DATA, false);
        if way == Way::ApartThenFlush {
            let mark = self.bare.take_mark();
            let ring = &mut self.bare.ring;
            ring.write(&self.file, mark_at, mark, MARK, false);
            self.bare.wait_for(2)?;
        } else {
            self.bare.wait_for(1)?;
        }
        self.bare.ring.fdatasync(&self.file, FLUSH);
        self.bare.wait_for(1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_testbed::wait_for;

    #[test]
    fn a_log_that_fails_does_not_block_the_others() {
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
