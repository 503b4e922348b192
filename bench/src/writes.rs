//! What the operations of one commit cost by themselves, on bare rings: the log's two writes and a
//! flush, and what else could make a record durable. For one log, and for three that share the
//! disk, as voters on one machine do.
//!
//! Not every way would do for the log: without a mark recovery cannot tell torn from corrupt, and
//! the mark of the last group has to outlive the write of the next.

use crate::bare_ring::{BareRing, DATA, FLUSH, MARK};
use crate::latency::Latencies;
use crate::log::zeroed;
use crate::told;
use quorate_ring::{AlignedBuf, Ring, RingConfig};
use serde::Serialize;
use std::error::Error;
use std::fmt;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Barrier};
use std::thread;
use std::time::Instant;

const FILE_BYTES: u64 = 64 << 20;
const BLOCK: usize = 4096;
const WINDOW: usize = 4 * BLOCK;
/// Commits before it is the next way's turn.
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

/// By which operations a commit of less than a block becomes durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
enum Way {
    /// As the log does it.
    ApartThenFlush,
    TogetherThenFlush,
    AloneThenFlush,
    TogetherDsync,
    AloneDsync,
    ApartDsync,
    /// From the last block to a mark at the end of a window. Data never replaces that mark.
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

/// Times in microseconds.
#[derive(Debug, Serialize)]
struct Row {
    logs: usize,
    way: Way,
    what: String,
    p50_us: f64,
    p99_us: f64,
}

pub(crate) fn run(arguments: &Arguments) -> Result<(), Box<dyn Error>> {
    if arguments.logs.contains(&0) || arguments.rounds == 0 {
        return Err("--logs and --rounds: at least 1".into());
    }
    let mut rows = Vec::new();
    for &logs in &arguments.logs {
        let all = measure(logs, arguments.rounds, &arguments.dir)?;
        for (way, latencies) in WAYS.into_iter().zip(all) {
            let row = Row {
                logs,
                way,
                what: way.to_string(),
                p50_us: latencies.quantile_us(0.5),
                p99_us: latencies.quantile_us(0.99),
            };
            let (p50, p99) = (row.p50_us, row.p99_us);
            told::tell(
                arguments.json,
                format!("{logs} at once, {way:50} p50 {p50:6.1} us, p99 {p99:7.1} us"),
            );
            rows.push(row);
        }
    }
    told::finish(arguments.json, &rows)
}

/// Latencies by way, of all logs together, which go from one way to the next together.
fn measure(logs: usize, rounds: usize, dir: &Path) -> Result<Vec<Latencies>, Box<dyn Error>> {
    let together = Barrier::new(logs);
    let one = |log: usize| -> Result<Vec<Latencies>, String> {
        let name = format!("quorate-bench-writes-{}-{log}.tmp", std::process::id());
        let mut disk = Disk::open(&dir.join(name)).map_err(|error| error.to_string())?;
        let mut latencies: Vec<_> = WAYS.iter().map(|_| Latencies::new()).collect();
        for _ in 0..rounds {
            for (way, latencies) in WAYS.into_iter().zip(&mut latencies) {
                together.wait();
                for _ in 0..TURN {
                    let start = Instant::now();
                    disk.commit(way).map_err(|error| error.to_string())?;
                    latencies.record(start.elapsed());
                }
            }
        }
        Ok(latencies)
    };
    let mut all: Vec<_> = WAYS.iter().map(|_| Latencies::new()).collect();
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

/// A file of zeros and a ring.
struct Disk {
    bare: BareRing,
    file: Arc<OwnedFd>,
    commits: u64,
}

impl Disk {
    fn open(path: &Path) -> Result<Disk, Box<dyn Error>> {
        let ring = Ring::new(&RingConfig {
            entries: 8,
            ..RingConfig::default()
        })?;
        let (data, mark) = (AlignedBuf::zeroed(WINDOW), AlignedBuf::zeroed(BLOCK));
        Ok(Disk {
            bare: BareRing::new(ring, data, mark),
            file: Arc::new(zeroed(path, FILE_BYTES)?.into()),
            commits: 0,
        })
    }

    fn commit(&mut self, way: Way) -> Result<(), Box<dyn Error>> {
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
