//! Compares the storage engine with the bare ring for one workload, in alternating blocks.

use super::Arguments;
use super::raw::BareLog;
use super::shape::GroupShape;
use crate::measure::machine::io_engine;
use crate::measure::statistics::{median, median_confidence_bounds, ratios};
use crate::measure::{Latencies, Outcome};
use quorate_ring::Wait;
use quorate_runtime::loops::lone_log::LoneLog;
use quorate_storage::LogConfig;
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;
use std::fmt;
use std::path::Path;
use std::time::{Duration, Instant};

/// The number of write groups kept queued behind the one in flight, in bandwidth workloads.
const QUEUED_GROUPS: i64 = 2;

/// The results of the storage engine and the bare ring for one workload.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Comparison {
    pub(crate) shape: String,
    /// The total size of the batches in one write group.
    pub(crate) group_bytes: u64,
    pub(crate) pairs: usize,
    pub(crate) engine_p50_us: f64,
    pub(crate) engine_p99_us: f64,
    pub(crate) raw_p50_us: f64,
    pub(crate) raw_p99_us: f64,
    /// The median ratio of engine to bare ring. It compares bandwidth for back-to-back workloads,
    /// and latency otherwise.
    pub(crate) ratio: f64,
    /// The lower bound of the 95% confidence interval of `ratio`.
    pub(crate) ratio_low: f64,
    pub(crate) ratio_high: f64,
    /// The engine's `io_uring_enter` calls per write group.
    pub(crate) enters_per_group: f64,
    /// The median ratio between consecutive runs of the engine, which shows the noise.
    pub(crate) control: Option<f64>,
}

/// The timings collected for either the engine or the bare ring.
#[derive(Default)]
struct Timings {
    latencies: Latencies,
    /// The seconds of each run: its total if groups follow back to back, or else its median.
    run_seconds: Vec<f64>,
}

impl Timings {
    fn add_run(&mut self, shape: &GroupShape, (mut times, total): (Vec<Duration>, Duration)) {
        times.iter().for_each(|time| self.latencies.record(*time));
        times.sort_unstable();
        let median = times[times.len() / 2];
        let compared = if shape.is_pipelined { total } else { median };
        self.run_seconds.push(compared.as_secs_f64());
    }
}

/// Measures the workload `shape` on the engine and on the bare ring, with files in `dir`.
pub(crate) fn compare(
    shape: &GroupShape,
    arguments: &Arguments,
    dir: &Path,
) -> Outcome<Comparison> {
    let block = shape.groups_per_run(arguments.block);
    let batch = shape.build_batch();
    let group_bytes = (batch.len() * shape.records) as u64;
    let blocks = arguments.pairs as u64 + 1;
    let log_dir = dir.join("engine");
    let mut config = LogConfig::new(log_dir.clone(), [1; 16]);
    // Avoid segment rolls, which are measured separately.
    config.segment_bytes = (blocks * block as u64 * group_bytes + (8 << 20)).min(1 << 30);
    config.group_bytes_max = (group_bytes as usize).max(4096);
    // Use an equally large file, because rewriting a few blocks would benefit from device caches.
    let raw_bytes = config.segment_bytes.next_multiple_of(4096);
    let mut engine = LoneLog::open(config, io_engine(), arguments.flush_method)?;
    engine.prepare()?;
    let mut raw = BareLog::open(&dir.join("raw"), raw_bytes, 2 << 20, arguments.flush_method)?;
    let mut by_engine = Timings::default();
    let mut by_raw = Timings::default();
    let mut enters = 0;
    for pair in 0..blocks {
        let before = engine.counters().enters;
        let engine_run = time_engine(&mut engine, shape, &batch, block)?;
        enters += engine.counters().enters - before;
        let raw_run = time_bare_ring(&mut raw, group_bytes, block, shape.is_pipelined)?;
        // The first pair warms up.
        if pair > 0 {
            by_engine.add_run(shape, engine_run);
            by_raw.add_run(shape, raw_run);
        }
    }
    let pairs = arguments.pairs;
    let own = &by_engine.run_seconds;
    let control = median(ratios(&own[1..], own));
    let mut ratios = if shape.is_pipelined {
        ratios(&by_raw.run_seconds, own)
    } else {
        ratios(own, &by_raw.run_seconds)
    };
    ratios.sort_unstable_by(f64::total_cmp);
    let (low, high) = median_confidence_bounds(pairs);
    engine.close()?;
    std::fs::remove_dir_all(&log_dir)?;
    Ok(Comparison {
        shape: shape.to_string(),
        group_bytes,
        pairs,
        engine_p50_us: by_engine.latencies.quantile_us(0.5),
        engine_p99_us: by_engine.latencies.quantile_us(0.99),
        raw_p50_us: by_raw.latencies.quantile_us(0.5),
        raw_p99_us: by_raw.latencies.quantile_us(0.99),
        ratio: ratios[pairs / 2],
        control,
        ratio_low: ratios[low],
        ratio_high: ratios[high],
        enters_per_group: enters as f64 / (blocks * block as u64) as f64,
    })
}

fn time_engine(
    engine: &mut LoneLog,
    shape: &GroupShape,
    batch: &[u8],
    groups: usize,
) -> Outcome<(Vec<Duration>, Duration)> {
    // Build the batches in advance, because that work is not part of the engine.
    let first = engine.appended_end();
    let offset = |index: usize| quorate_raft::Offset(first.0 + (index * shape.records) as i64);
    let mut ready: VecDeque<_> = (0..groups)
        .map(|index| shape.build_group(batch, offset(index)))
        .collect();
    // Keep the batches alive, so that freeing them is not timed. A real node also retains them for
    // fetches.
    let _kept = ready.clone();
    let mut times = Vec::with_capacity(groups);
    let mut start = Instant::now();
    if shape.is_pipelined {
        let ahead = QUEUED_GROUPS * shape.records as i64;
        let mut last = (start, first);
        while engine.flushed_end() < offset(groups) {
            while engine.appended_end().0 - engine.flushed_end().0 <= ahead
                && let Some(group) = ready.pop_front()
            {
                group
                    .into_iter()
                    .for_each(|bytes| engine.append_stamped(bytes));
            }
            engine.turn(Wait::Until { timeout: None })?;
            if engine.flushed_end() > last.1 {
                let now = Instant::now();
                // Skip the first group, which started on an idle disk.
                if last.1 == first {
                    start = now
                } else {
                    times.push(now - last.0)
                }
                last = (now, engine.flushed_end());
            }
        }
    } else {
        for group in ready {
            let begin = Instant::now();
            group
                .into_iter()
                .for_each(|bytes| engine.append_stamped(bytes));
            engine.flush()?;
            times.push(begin.elapsed());
        }
    }
    Ok((times, start.elapsed()))
}

fn time_bare_ring(
    raw: &mut BareLog,
    bytes: u64,
    groups: usize,
    is_busy: bool,
) -> Outcome<(Vec<Duration>, Duration)> {
    let mut times = Vec::with_capacity(groups);
    let mut start = Instant::now();
    let mut counted = groups;
    if is_busy {
        raw.write_group(bytes)?;
        start = Instant::now();
        counted -= 1;
    }
    for _ in 0..counted {
        let begin = Instant::now();
        raw.write_group(bytes)?;
        times.push(begin.elapsed());
    }
    Ok((times, start.elapsed()))
}

impl fmt::Display for Comparison {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{:34} {:8} bytes  engine p50 {:7.1} p99 {:8.1}  ring p50 {:7.1} p99 {:8.1} us  \
             ratio {:.3} ({:.3} to {:.3})  {:.2} enters",
            self.shape,
            self.group_bytes,
            self.engine_p50_us,
            self.engine_p99_us,
            self.raw_p50_us,
            self.raw_p99_us,
            self.ratio,
            self.ratio_low,
            self.ratio_high,
            self.enters_per_group
        )
    }
}
