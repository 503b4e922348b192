//! The `open` benchmark, which measures the time to open a log after a clean shutdown and after a
//! crash.
//!
//! The engine writes each log, which is deleted at the end. Crash recoveries alternate with plain
//! sequential reads of the same files, and medians are reported. When run as root, the benchmark
//! drops the file system caches before each clean open.

use crate::commands::at_least_one;
use crate::measure::machine::io_engine;
use crate::measure::meter::memory_bytes;
use crate::measure::statistics::medians;
use crate::measure::{Outcome, output};
use crate::systems::scratch::scratch_dir;
use quorate_format::{BatchBuilder, NewRecord};
use quorate_raft::{Epoch, Offset};
use quorate_ring::AlignedBuf;
use quorate_runtime::loops::lone_log::LoneLog;
use quorate_storage::disk_io::FlushMethod;
use quorate_storage::{Disk, DiskFile, FileDisk, LogConfig, OpenMode};
use serde::{Deserialize, Serialize};
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Instant;

const MIB: u64 = 1024 * 1024;

/// The size of each baseline read, matching the reads of recovery.
const READ_BYTES: usize = 1024 * 1024;

#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Directory for the logs, on the disk to measure
    #[arg(long, default_value = ".")]
    dir: PathBuf,
    /// Sizes of the logs, in MiB
    #[arg(long, value_delimiter = ',', default_value = "1024,10240")]
    mib: Vec<u64>,
    /// Size of the batches in a segment, in MiB
    #[arg(long, default_value_t = 64)]
    segment_mib: u64,
    /// Approximate size of a batch, in bytes
    #[arg(long, default_value_t = 4096)]
    batch_bytes: usize,
    /// Number of rounds
    #[arg(long, default_value_t = 5, value_parser = at_least_one)]
    rounds: usize,
    /// Print one JSON object
    #[arg(long)]
    json: bool,
}

/// The clean-open and crash-recovery results for one log size.
#[derive(Serialize, Deserialize)]
pub(crate) struct Row {
    pub(crate) log_bytes: u64,
    pub(crate) segments: usize,
    /// The median and maximum time to open the log after a clean shutdown.
    pub(crate) clean_open_ms: [f64; 2],
    /// Whether the file system's caches were dropped before each clean open.
    pub(crate) is_cold: bool,
    /// The increase in resident memory caused by opening the log.
    pub(crate) resident_bytes: i64,
    pub(crate) recovery_bytes_per_second: f64,
    pub(crate) raw_bytes_per_second: f64,
    /// The median ratio of recovery throughput to plain sequential read throughput.
    pub(crate) scan_ratio_to_raw: f64,
}

pub(crate) fn run(arguments: &Arguments) -> Outcome<()> {
    let mut rows = Vec::new();
    for mib in &arguments.mib {
        let scratch = scratch_dir(&arguments.dir)?;
        let row = measure(arguments, &scratch.path().join("log"), mib * MIB)?;
        if !arguments.json {
            print_row(&row);
        }
        rows.push(row);
    }
    output::print_json(arguments.json, &rows)
}

fn print_row(row: &Row) {
    let [median, longest] = row.clean_open_ms;
    let cold = if row.is_cold { "cold" } else { "warm" };
    println!(
        "{} MiB in {} segments: clean open {median:.1} ms (at most {longest:.1}, {cold}), \
         {} KiB more resident; recovery {:.0} MiB/s, bare read {:.0} MiB/s, ratio {:.2}",
        row.log_bytes / MIB,
        row.segments,
        row.resident_bytes / 1024,
        row.recovery_bytes_per_second / MIB as f64,
        row.raw_bytes_per_second / MIB as f64,
        row.scan_ratio_to_raw,
    );
}

fn measure(arguments: &Arguments, dir: &Path, bytes: u64) -> Outcome<Row> {
    let config = LogConfig {
        segment_bytes: arguments.segment_mib * MIB,
        ..LogConfig::new(dir.to_path_buf(), [7; 16])
    };
    let open = || LoneLog::open(config.clone(), io_engine(), FlushMethod::Parallel);
    eprintln!("writing {} MiB to {}", bytes / MIB, dir.display());
    fill_log(open()?, bytes, arguments.batch_bytes)?;
    let mut clean = Vec::new();
    let mut segments = 0;
    let mut is_cold = true;
    for _ in 0..arguments.rounds {
        is_cold &= fs::write("/proc/sys/vm/drop_caches", "3").is_ok();
        let before = memory_bytes("self", "VmRSS:")?;
        let started = Instant::now();
        let log = open()?;
        let open_ms = started.elapsed().as_secs_f64() * 1e3;
        clean.push([open_ms, memory_bytes("self", "VmRSS:")? - before]);
        if !log.report().is_clean || log.report().batches.is_some() {
            return Err("the log was opened without its clean-shutdown marker".into());
        }
        segments = log.report().segments;
        log.close()?;
    }
    let mut scans = Vec::new();
    for _ in 0..arguments.rounds {
        let raw = bytes as f64 / time_raw_read(dir)?;
        fs::remove_file(dir.join(".quorate_cleanshutdown"))?;
        let started = Instant::now();
        let log = open()?;
        let scan = log.report().bytes as f64 / started.elapsed().as_secs_f64();
        log.close()?;
        scans.push([scan, raw, scan / raw]);
    }
    let longest = clean
        .iter()
        .map(|[open_ms, _]| *open_ms)
        .fold(0.0, f64::max);
    let [open_ms, resident] = medians(&clean);
    let [scan, raw, ratio] = medians(&scans);
    Ok(Row {
        log_bytes: bytes,
        segments,
        clean_open_ms: [open_ms, longest],
        is_cold,
        resident_bytes: resident as i64,
        recovery_bytes_per_second: scan,
        raw_bytes_per_second: raw,
        scan_ratio_to_raw: ratio,
    })
}

/// Fills the log with batches of one record each and closes it.
fn fill_log(mut log: LoneLog, bytes: u64, batch_bytes: usize) -> Outcome<()> {
    let value: Vec<u8> = (0..batch_bytes).map(|at| (at * 31 % 251) as u8).collect();
    let mut builder = BatchBuilder::new(Offset(0), Epoch(1));
    builder.push(NewRecord::value(0, &value));
    let batch = builder.build();
    let count = bytes / batch.len() as u64;
    let per_flush = MIB / batch.len() as u64;
    for number in 0..count {
        log.append(batch.clone());
        if number % per_flush.max(1) == 0 {
            log.flush()?;
        }
    }
    log.flush()?;
    log.prepare()?;
    Ok(log.close()?)
}

/// Reads all segments with direct I/O on one thread, and returns the elapsed seconds.
fn time_raw_read(dir: &Path) -> Outcome<f64> {
    let mut buf = AlignedBuf::zeroed(READ_BYTES);
    let started = Instant::now();
    for name in FileDisk.list(dir)? {
        if !name.ends_with(".log") {
            continue;
        }
        let file = FileDisk.open(&dir.join(name), OpenMode::Direct)?;
        let mut at = 0;
        while file.read_at(&mut buf, at)? == READ_BYTES {
            at += READ_BYTES as u64;
        }
    }
    Ok(started.elapsed().as_secs_f64())
}
