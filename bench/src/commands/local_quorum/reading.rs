//! The `reading` benchmark, in which a consumer reads an uncached log at full speed while one
//! client commits.
//!
//! Reading the same files directly gives the speed of the disk. A second baseline uses `O_DIRECT`
//! and huge pages, which some virtual disks serve much faster.
//!
//! The floor does the consumer's work without a node: it reads at half the disk's speed and sends
//! the data through a socket at the lowest priority. This shows how much that work alone affects
//! commits.

use crate::clients::consumer::Consumer;
use crate::clients::leader::Leader;
use crate::clients::load;
use crate::clients::reader::fill_log;
use crate::commands::CommonArguments;
use crate::measure::statistics::medians;
use crate::measure::table::nan_if_null;
use crate::measure::tasks::concurrently;
use crate::measure::{Latencies, Outcome, Plan, output};
use crate::systems::Cluster;
use crate::systems::quorate::Quorum;
use quorate_ring::{AlignedBuf, run_only_when_idle};
use quorate_storage::{Disk, DiskFile, FileDisk, OpenMode};
use rustix::fs::{Advice, fadvise};
use serde::{Deserialize, Serialize};
use std::fs::File;
use std::io::{self, Read, Write};
use std::net::{TcpListener, TcpStream};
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
    common: CommonArguments,
}

/// The results for one reader, as medians over all rounds.
#[derive(Serialize, Deserialize)]
pub(crate) struct Row {
    /// The consumer's simulated round-trip time, or `None` for the baseline that bypasses the node.
    pub(crate) round_trip_ms: Option<u64>,
    pub(crate) mb_per_s: f64,
    pub(crate) disk_mb_per_s: f64,
    pub(crate) direct_mb_per_s: f64,
    pub(crate) speed_ratio: f64,
    pub(crate) quiet_p99_us: f64,
    pub(crate) p99_us: f64,
    #[serde(deserialize_with = "nan_if_null")]
    pub(crate) p99_ratio: f64,
    #[serde(deserialize_with = "nan_if_null")]
    pub(crate) p50_ratio: f64,
    #[serde(deserialize_with = "nan_if_null")]
    pub(crate) p98_ratio: f64,
}

pub(crate) fn run(arguments: &Arguments) -> Outcome<()> {
    // As in production, the thread that reads may use another CPU than the raft thread.
    let quorum = Quorum::start(arguments.common.setup().unpinned())?;
    quorum.wait_until_stable()?;
    let bytes = arguments.megabytes * 1_000_000;
    fill_log(&quorum.servers(), bytes, 500)?;
    let files = quorum.segment_files(quorum.wait_until_idle()?)?;
    let leader = quorum.leader()?;
    let trips = arguments.round_trip_ms.iter().copied();
    let readers: Vec<_> = trips.map(Some).chain([None]).collect();
    let mut rounds = vec![Vec::new(); readers.len()];
    for _ in 0..arguments.rounds {
        evict_from_cache(&files)?;
        let disk = read_files(&files, OpenMode::Read, 1 << 20, |_| Ok(()))?;
        evict_from_cache(&files)?;
        let direct = read_files(&files, OpenMode::ReadDirect, 1 << 20, |_| Ok(()))?;
        for (reader, rounds) in readers.iter().zip(&mut rounds) {
            evict_from_cache(&files)?;
            let read = || match reader.map(Duration::from_millis) {
                Some(round_trip) => {
                    consume(&leader.address, arguments.fetch_bytes, bytes, round_trip)
                }
                None => send_files_over_loopback(&files, disk / 2.0),
            };
            let (speed, quiet, beside) = read_during_commits(&leader, read)?;
            let [p50, p98, p99] =
                [0.5, 0.98, 0.99].map(|share| beside.quantile_us(share) / quiet.quantile_us(share));
            let [quiet, beside] = [quiet, beside].map(|latencies| latencies.quantile_us(0.99));
            let ratio = speed / disk;
            rounds.push([speed, disk, direct, ratio, quiet, beside, p99, p50, p98]);
            let who = reader.map_or("floor".to_owned(), |ms| format!("consumer, {ms} ms"));
            let line = format!(
                "{who}: {speed:.0} of {disk:.0} MB/s; commits relative to quiet ones: \
                 p50 {p50:.2}, p98 {p98:.2}, p99 {p99:.2} ({beside} us)"
            );
            output::print_line(arguments.common.json, line);
        }
    }
    let rows = readers.iter().zip(rounds).map(|(ms, rounds)| {
        let [speed, disk, direct, ratio, quiet, beside, p99, p50, p98] = medians(&rounds);
        Row {
            round_trip_ms: *ms,
            mb_per_s: speed,
            disk_mb_per_s: disk,
            direct_mb_per_s: direct,
            speed_ratio: ratio,
            quiet_p99_us: quiet,
            p99_us: beside,
            p99_ratio: p99,
            p50_ratio: p50,
            p98_ratio: p98,
        }
    });
    output::print_json(arguments.common.json, &rows.collect::<Vec<_>>())
}

/// Runs `read` concurrently with commits. Returns its speed, the commit latencies before and after
/// it, and the latencies during it.
fn read_during_commits(
    leader: &Leader,
    read: impl FnOnce() -> io::Result<f64> + Send,
) -> Outcome<(f64, Latencies, Latencies)> {
    // A short warm-up excludes connection setup.
    let mut plan = Plan::one_client(0.25);
    plan.warm_up = Duration::from_millis(2);
    let mut quiet = Latencies::default();
    let mut measure_quiet =
        || (0..8).try_for_each(|_| load::run(leader, &plan).map(|run| quiet.merge(&run)));
    measure_quiet()?;
    let (speed, disturbed) = concurrently(
        |_| {
            // In production, the consumer has a machine of its own.
            run_only_when_idle();
            Ok(read()?)
        },
        |is_reading| load::repeat_while(leader, &plan, is_reading),
    )?;
    measure_quiet()?;
    Ok((speed, quiet, disturbed))
}

pub(crate) fn evict_from_cache(files: &[PathBuf]) -> io::Result<()> {
    files
        .iter()
        .try_for_each(|path| Ok(fadvise(File::open(path)?, 0, None, Advice::DontNeed)?))
}

/// Reads the files in pieces of `step` bytes, 1 MiB at most. Returns the speed, in MB/s.
fn read_files(
    files: &[PathBuf],
    mode: OpenMode,
    step: usize,
    mut take: impl FnMut(&[u8]) -> io::Result<()>,
) -> io::Result<f64> {
    let start = Instant::now();
    let mut bytes = 0;
    let mut buffer = AlignedBuf::contiguous(1 << 20);
    for path in files {
        let file = FileDisk.open(path, mode)?;
        for position in (0..file.len()?).step_by(step) {
            let count = file.read_at(&mut buffer[..step], position)?;
            take(&buffer[..count])?;
            bytes += count;
        }
    }
    Ok(bytes as f64 / 1e6 / start.elapsed().as_secs_f64())
}

/// Sends the files through a loopback socket at up to `mb_per_s`, and returns the achieved MB/s.
fn send_files_over_loopback(files: &[PathBuf], mb_per_s: f64) -> io::Result<f64> {
    const STEP_BYTES: usize = 256 << 10;
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let mut sender = TcpStream::connect(listener.local_addr()?)?;
    let (mut receiver, _) = listener.accept()?;
    // The receiver thread inherits the low priority, and exits when the sender closes.
    thread::spawn(move || {
        let mut buffer = vec![0; STEP_BYTES];
        while let Ok(1..) = receiver.read(&mut buffer) {}
    });
    let mut due = Instant::now();
    read_files(files, OpenMode::ReadDirect, STEP_BYTES, |piece| {
        due += Duration::from_secs_f64(piece.len() as f64 / 1e6 / mb_per_s);
        thread::sleep(due.saturating_duration_since(Instant::now()));
        sender.write_all(piece)
    })
}

/// Fetches the first `bytes` of the log. Returns the speed, in MB/s.
fn consume(address: &str, fetch_bytes: i32, bytes: u64, round_trip: Duration) -> io::Result<f64> {
    let mut consumer = Consumer::connect(address, fetch_bytes)?;
    let start = Instant::now();
    let mut read = 0;
    while read < bytes {
        thread::sleep(round_trip);
        consumer.send_fetch()?;
        read += consumer.read_response()? as u64;
    }
    Ok(read as f64 / 1e6 / start.elapsed().as_secs_f64())
}
