//! The `snapshot` benchmark, which compares creating a snapshot of a compacted log with plain
//! writes of the same size.
//!
//! The log has one record per key, so the whole state is new. The log is deleted at the end.

use crate::commands::at_least_one;
use crate::measure::machine::io_engine;
use crate::measure::statistics::medians;
use crate::measure::{Outcome, meter, output};
use crate::systems::scratch::scratch_dir;
use quorate_format::{BatchBuilder, Cleanup, CleanupPolicy, NewRecord};
use quorate_raft::{Epoch, Offset};
use quorate_runtime::loops::lone_log::LoneLog;
use quorate_storage::disk_io::FlushMethod;
use quorate_storage::{FileDisk, LogConfig, ProducerLimits, SnapshotPlan, open_log};
use serde::{Deserialize, Serialize};
use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::time::Instant;

const MB: f64 = 1e6;
const RECORDS_IN_BATCH: u64 = 500;
const WRITE_BYTES: usize = 1 << 20;

#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Directory for the logs, on the disk to measure
    #[arg(long, default_value = ".")]
    dir: PathBuf,
    /// Numbers of keys
    #[arg(long, value_delimiter = ',', default_value = "10000,1000000,10000000")]
    keys: Vec<u64>,
    /// Size of a value, in bytes
    #[arg(long, default_value_t = 200)]
    value_bytes: usize,
    /// Number of rounds
    #[arg(long, default_value_t = 3, value_parser = at_least_one)]
    rounds: usize,
    /// Print one JSON array
    #[arg(long)]
    json: bool,
}

/// The snapshot results for one number of keys. Timings are medians over all rounds.
#[derive(Serialize, Deserialize)]
pub(crate) struct Row {
    pub(crate) keys: u64,
    pub(crate) log_bytes: u64,
    pub(crate) snapshot_bytes: u64,
    pub(crate) seconds: f64,
    pub(crate) mb_per_s: f64,
    /// The throughput of writing the same number of bytes to a plain file, with one final fsync.
    pub(crate) disk_mb_per_s: f64,
    pub(crate) ratio_to_disk: f64,
    /// The peak additional memory used while creating a snapshot.
    pub(crate) memory_bytes: u64,
}

pub(crate) fn run(arguments: &Arguments) -> Outcome<()> {
    let mut rows = Vec::new();
    for keys in &arguments.keys {
        let scratch = scratch_dir(&arguments.dir)?;
        let row = measure(arguments, &scratch.path().join("log"), *keys)?;
        output::print_line(
            arguments.json,
            format!(
                "{} keys, a log of {:.0} MB: a snapshot of {:.0} MB in {:.2} s, {:.0} MB/s; plain \
                 writes {:.0} MB/s, ratio {:.2}; memory {:.0} MB",
                row.keys,
                row.log_bytes as f64 / MB,
                row.snapshot_bytes as f64 / MB,
                row.seconds,
                row.mb_per_s,
                row.disk_mb_per_s,
                row.ratio_to_disk,
                row.memory_bytes as f64 / MB,
            ),
        );
        rows.push(row);
    }
    output::print_json(arguments.json, &rows)
}

fn measure(arguments: &Arguments, dir: &Path, keys: u64) -> Outcome<Row> {
    let config = LogConfig::new(dir.to_path_buf(), [7; 16]);
    eprintln!("writing {keys} keys to {}", dir.display());
    fill_log(&config, keys, arguments.value_bytes)?;
    let opened = open_log(FileDisk, config, Epoch(1))?;
    let index = &opened.index;
    let policy = CleanupPolicy {
        cleanup: Cleanup::Compact,
        ..CleanupPolicy::default()
    };
    let limits = ProducerLimits::default();
    let mut rounds = Vec::new();
    let mut snapshot_bytes = 0;
    let mut memory_bytes = 0;
    for _ in 0..arguments.rounds {
        let plan = SnapshotPlan::new(index, None, index.flushed_end(), policy, None, limits, 0);
        let before = meter::memory_bytes("self", "VmRSS:")?;
        reset_peak_memory()?;
        let started = Instant::now();
        let made = plan.run(&FileDisk, &mut |_| true)?;
        let took = started.elapsed().as_secs_f64();
        let made = made.ok_or("the log has nothing for a snapshot")?;
        memory_bytes = memory_bytes.max((meter::memory_bytes("self", "VmHWM:")? - before) as u64);
        snapshot_bytes = made.bytes;
        fs::remove_file(made.path(dir))?;
        let plain = time_sequential_write(&dir.join("plain"), made.bytes)?;
        rounds.push([took, made.bytes as f64 / MB / plain, plain / took]);
    }
    let [seconds, disk_mb_per_s, ratio_to_disk] = medians(&rounds);
    Ok(Row {
        keys,
        log_bytes: index.bytes(),
        snapshot_bytes,
        seconds,
        mb_per_s: snapshot_bytes as f64 / MB / seconds,
        disk_mb_per_s,
        ratio_to_disk,
        memory_bytes,
    })
}

/// Fills the log with a record for each key, and closes it.
fn fill_log(config: &LogConfig, keys: u64, value_bytes: usize) -> Outcome<()> {
    let mut log = LoneLog::open(config.clone(), io_engine(), FlushMethod::Parallel)?;
    let value = vec![b'v'; value_bytes];
    for first in (0..keys).step_by(RECORDS_IN_BATCH as usize) {
        let mut builder = BatchBuilder::new(Offset(0), Epoch(1));
        for key in first..(first + RECORDS_IN_BATCH).min(keys) {
            builder.push(NewRecord {
                timestamp: 1,
                key: Some(format!("key-{key}").as_bytes()),
                value: Some(&value),
                headers: &[],
            });
        }
        log.append(builder.build());
        if first % (20 * RECORDS_IN_BATCH) == 0 {
            log.flush()?;
        }
    }
    log.flush()?;
    log.prepare()?;
    Ok(log.close()?)
}

/// Writes `bytes` bytes sequentially and fsyncs them, as a snapshot does. Returns the elapsed
/// seconds.
fn time_sequential_write(path: &Path, bytes: u64) -> Outcome<f64> {
    let block = vec![b'p'; WRITE_BYTES];
    let started = Instant::now();
    let mut file = File::create(path)?;
    let mut left = bytes;
    while left > 0 {
        let count = left.min(block.len() as u64);
        file.write_all(&block[..count as usize])?;
        left -= count;
    }
    file.sync_all()?;
    let took = started.elapsed().as_secs_f64();
    fs::remove_file(path)?;
    Ok(took)
}

/// Resets the kernel's record of this process's peak resident memory (`VmHWM`).
fn reset_peak_memory() -> Outcome<()> {
    Ok(fs::write("/proc/self/clear_refs", "5")?)
}
