//! Measures the latency of the first append after a segment roll, and the effect of preallocating
//! the next segment on other appends.

use super::shape;
use crate::measure::latency::nanos_to_us;
use crate::measure::machine::io_engine;
use crate::measure::statistics::{median, median_us};
use crate::measure::{Latencies, Outcome};
use quorate_runtime::loops::lone_log::LoneLog;
use quorate_storage::LogConfig;
use quorate_storage::disk_io::FlushMethod;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::path::Path;
use std::time::Instant;

/// The segment size, kept small to cause many rolls. The preallocation cost per byte does not
/// depend on it.
const SEGMENT_BYTES: u64 = 8 << 20;

/// The append latencies measured around segment rolls.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct RollLatencies {
    pub(crate) rolls: u64,
    /// The number of baseline appends, made while no preallocation was running.
    pub(crate) quiet: u64,
    pub(crate) quiet_p50_us: f64,
    pub(crate) quiet_p99_us: f64,
    pub(crate) quiet_p999_us: f64,
    /// The number of appends made while the next segment was being preallocated.
    pub(crate) preparing: u64,
    pub(crate) preparing_p50_us: f64,
    pub(crate) preparing_p99_us: f64,
    pub(crate) preparing_p999_us: f64,
    /// The p99.9 latency during preallocation divided by the baseline p99.9, as the median over
    /// pairs of segments.
    pub(crate) preparing_p999_ratio: f64,
    /// The median latency of the first append to a new segment.
    pub(crate) first_p50_us: f64,
    pub(crate) first_max_us: f64,
    /// The amount by which `first_p50_us` exceeds the baseline p99 latency.
    pub(crate) first_over_quiet_p99_us: f64,
}

/// Appends one record at a time until `count` segments have rolled. Every second segment is a
/// baseline, with its successor preallocated in advance.
pub(crate) fn measure(count: u64, method: FlushMethod, dir: &Path) -> Outcome<RollLatencies> {
    let log_dir = dir.join("rolls");
    let mut config = LogConfig::new(log_dir.clone(), [1; 16]);
    config.segment_bytes = SEGMENT_BYTES;
    let mut log = LoneLog::open(config, io_engine(), method)?;
    log.prepare()?;
    let shape = shape::GroupShape {
        record_bytes: 1024,
        ..shape::ONE_RECORD
    };
    let batch = shape.build_batch();
    let mut quiet = Latencies::default();
    let mut preparing = Latencies::default();
    let mut first = Vec::new();
    let mut segments = [Latencies::default(), Latencies::default()];
    let mut ratios = Vec::new();
    while (first.len() as u64) < count {
        let rolls = log.rolls();
        let is_quiet = rolls.is_multiple_of(2);
        if is_quiet {
            log.prepare()?;
        }
        let group = shape.build_group(&batch, log.appended_end());
        let begin = Instant::now();
        group
            .into_iter()
            .for_each(|bytes| log.append_stamped(bytes));
        log.flush()?;
        let took = begin.elapsed();
        let [quiet_one, preparing_one] = &mut segments;
        if log.rolls() > rolls {
            first.push(took);
            if !is_quiet {
                ratios.push(preparing_one.quantile_us(0.999) / quiet_one.quantile_us(0.999));
                quiet.merge(&std::mem::take(quiet_one));
                preparing.merge(&std::mem::take(preparing_one));
            }
        } else if is_quiet {
            quiet_one.record(took);
        } else if !log.has_spare() {
            preparing_one.record(took);
        }
    }
    log.close()?;
    std::fs::remove_dir_all(&log_dir)?;
    let first_p50_us = median_us(&first);
    let quiet_p99_us = quiet.quantile_us(0.99);
    Ok(RollLatencies {
        rolls: count,
        quiet: quiet.count(),
        quiet_p50_us: quiet.quantile_us(0.5),
        quiet_p99_us,
        quiet_p999_us: quiet.quantile_us(0.999),
        preparing: preparing.count(),
        preparing_p50_us: preparing.quantile_us(0.5),
        preparing_p99_us: preparing.quantile_us(0.99),
        preparing_p999_us: preparing.quantile_us(0.999),
        preparing_p999_ratio: median(ratios).unwrap_or(f64::NAN),
        first_p50_us,
        first_max_us: nanos_to_us(first.into_iter().max().unwrap_or_default().as_nanos() as u64),
        first_over_quiet_p99_us: first_p50_us - quiet_p99_us,
    })
}

impl fmt::Display for RollLatencies {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "quiet:      p50 {:7.1}  p99 {:8.1}  p99.9 {:8.1} us ({} appends)",
            self.quiet_p50_us, self.quiet_p99_us, self.quiet_p999_us, self.quiet
        )?;
        writeln!(
            f,
            "preparing:  p50 {:7.1}  p99 {:8.1}  p99.9 {:8.1} us ({} appends); {:.2} times the \
             quiet p99.9 in the median",
            self.preparing_p50_us,
            self.preparing_p99_us,
            self.preparing_p999_us,
            self.preparing,
            self.preparing_p999_ratio
        )?;
        write!(
            f,
            "after a roll: p50 {:.1}, max {:.1} us ({} rolls); {:.1} us over the quiet p99 \
             (goal: at most 300)",
            self.first_p50_us, self.first_max_us, self.rolls, self.first_over_quiet_p99_us
        )
    }
}
