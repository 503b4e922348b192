//! A consumer reads a cold log from its beginning as fast as it can, while one client commits.
//!
//! Two plain readers of the same files are the measure. One runs alone and gives the speed of the
//! disk. The other runs beside commits at half of that speed, and shows what the machine alone
//! does to them.

use crate::commit::{Plan, load};
use crate::consumer::Consumer;
use crate::disturbed::reader::fill;
use crate::latency::{Latencies, median};
use crate::quorum::{Home, Quorum, Setup, TOPIC};
use crate::told;
use quorate_ring::give_way_to_loops;
use rustix::fs::{Advice, fadvise};
use serde::Serialize;
use std::error::Error;
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::PathBuf;
use std::thread;
use std::time::{Duration, Instant};

#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Size of the log
    #[arg(long, default_value_t = 5000)]
    megabytes: u64,
    /// Round trips of the consumer. It waits this long before each Fetch
    #[arg(long, value_delimiter = ',', default_value = "0,50")]
    round_trip_ms: Vec<u64>,
    /// The consumer's max.partition.fetch.bytes
    #[arg(long, default_value_t = 50 << 20)]
    fetch_bytes: i32,
    /// Number of reads of the whole log by each reader
    #[arg(long, default_value_t = 3)]
    rounds: usize,
    #[command(flatten)]
    home: Home,
    /// Print one JSON array
    #[arg(long)]
    json: bool,
}

/// Medians of the rounds.
#[derive(Serialize)]
struct Row {
    /// `None`: the plain reader at half of the disk's speed.
    round_trip_ms: Option<u64>,
    mb_per_s: f64,
    disk_mb_per_s: f64,
    speed_ratio: f64,
    quiet_p99_us: f64,
    p99_us: f64,
    p99_ratio: f64,
}

pub(crate) fn run(arguments: &Arguments) -> Result<(), Box<dyn Error>> {
    // As in production, the thread that reads may use another CPU than the raft thread.
    let quorum = Quorum::start(&Setup {
        is_unpinned: true,
        ..arguments.home.setup()
    })?;
    quorum.wait_until_whole()?;
    let bytes = arguments.megabytes * 1_000_000;
    fill(&quorum.servers(), TOPIC, bytes, 500)?;
    let files = fs::read_dir(quorum.log_dir(quorum.wait_until_quiet()?))?
        .flatten()
        .map(|file| file.path());
    let mut files: Vec<_> = files
        .filter(|path| path.extension().is_some_and(|end| end == "log"))
        .collect();
    files.sort();
    let leader = quorum.leader()?;
    let readers: Vec<_> = arguments
        .round_trip_ms
        .iter()
        .copied()
        .map(Some)
        .chain([None])
        .collect();
    let mut rounds = vec![Vec::new(); readers.len()];
    for _ in 0..arguments.rounds {
        forget_pages(&files)?;
        let disk = read_files(&files, f64::INFINITY)?;
        for (reader, rounds) in readers.iter().zip(&mut rounds) {
            forget_pages(&files)?;
            let quiet = load::run(&leader, &Plan::one_client(1.5))?.quantile_us(0.99);
            let mut beside = Latencies::new();
            let read = || {
                // In production, the consumer has a machine of its own.
                give_way_to_loops();
                match reader {
                    Some(ms) => consume(
                        &leader.address,
                        arguments.fetch_bytes,
                        bytes,
                        Duration::from_millis(*ms),
                    ),
                    None => read_files(&files, disk / 2.0),
                }
            };
            let speed = thread::scope(|scope| -> Result<f64, Box<dyn Error>> {
                let reading = scope.spawn(read);
                let plan = Plan {
                    warm_up: Duration::ZERO,
                    ..Plan::one_client(0.25)
                };
                while !reading.is_finished() {
                    beside.add(&load::run(&leader, &plan)?);
                }
                Ok(reading.join().map_err(|_| "the reader panicked")??)
            })?;
            let p99 = beside.quantile_us(0.99);
            rounds.push([speed, disk, speed / disk, quiet, p99, p99 / quiet]);
        }
    }
    let rows = readers
        .into_iter()
        .zip(rounds)
        .map(|(round_trip_ms, rounds)| {
            let figure = |at: usize| {
                median(rounds.iter().map(|round| round[at]).collect()).unwrap_or(f64::NAN)
            };
            let [
                mb_per_s,
                disk_mb_per_s,
                speed_ratio,
                quiet_p99_us,
                p99_us,
                p99_ratio,
            ] = std::array::from_fn(figure);
            let who =
                round_trip_ms.map_or("plain reader".to_owned(), |ms| format!("consumer, {ms} ms"));
            told::tell(
                arguments.json,
                format!(
                    "{who}: {mb_per_s:.0} MB/s, {speed_ratio:.2} of the disk; p99 of commits \
             {p99_us} us, {p99_ratio:.2} times the quiet one"
                ),
            );
            Row {
                round_trip_ms,
                mb_per_s,
                disk_mb_per_s,
                speed_ratio,
                quiet_p99_us,
                p99_us,
                p99_ratio,
            }
        });
    told::finish(arguments.json, &rows.collect::<Vec<_>>())
}

fn forget_pages(files: &[PathBuf]) -> io::Result<()> {
    files
        .iter()
        .try_for_each(|path| Ok(fadvise(File::open(path)?, 0, None, Advice::DontNeed)?))
}

/// Reads the files at this speed at most. Returns the speed, in MB/s.
fn read_files(files: &[PathBuf], mb_per_s: f64) -> io::Result<f64> {
    let (start, mut megabytes, mut buffer) = (Instant::now(), 0.0, vec![0; 1 << 20]);
    for path in files {
        let mut file = File::open(path)?;
        while let count @ 1.. = file.read(&mut buffer)? {
            megabytes += count as f64 / 1e6;
            thread::sleep(
                Duration::from_secs_f64(megabytes / mb_per_s).saturating_sub(start.elapsed()),
            );
        }
    }
    Ok(megabytes / start.elapsed().as_secs_f64())
}

/// Fetches the first `bytes` of the log. Returns the speed, in MB/s.
fn consume(address: &str, fetch_bytes: i32, bytes: u64, round_trip: Duration) -> io::Result<f64> {
    let mut consumer = Consumer::connect(address, fetch_bytes)?;
    let (start, mut read) = (Instant::now(), 0);
    while read < bytes {
        thread::sleep(round_trip);
        consumer.request()?;
        read += consumer.receive()? as u64;
    }
    Ok(read as f64 / 1e6 / start.elapsed().as_secs_f64())
}
