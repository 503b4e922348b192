//! Decides whether to zero-fill the next segment, from the cost and benefit measured on this disk.
//!
//! Writing into zero-filled blocks saves each write group a file system journal commit. But writing
//! the zeros delays concurrent groups, in proportion to the log's growth. Zero-filling therefore
//! pays off for small groups, and on a disk with spare capacity. A fixed threshold for the group
//! size would suit only one kind of disk.
//!
//! Reusing deleted segments would avoid both costs, but recovery relies on finding only zeros after
//! the end of the log.

use super::delays::WriteGroupTiming;
use quorate_observe::clock::Clock;
use quorate_raft::Instant;
use quorate_ring::AlignedBuf;
use quorate_storage::{BLOCK_BYTES, Disk, DiskFile, FileDisk, OpenMode};
use std::io;
use std::path::Path;

/// Interval between decisions on whether to zero-fill.
const DECISION_INTERVAL_MS: u64 = 250;

/// A log that spends at most 1/4 of its time writing is always zero-filled.
const LOW_LOAD_DUTY_CYCLE_DIVISOR: u64 = 4;

/// Number of zero-filled bytes after which the cost estimate is updated.
const COST_SAMPLE_BYTES: u64 = 8 << 20;

/// Factor by which the cost estimate decays per period while zero-filling is off, so that it is
/// eventually retried.
const COST_DECAY_FACTOR: f64 = 0.995;

/// Required ratio of zero-filling's benefit to its cost. The delay hits a few write groups hard,
/// and the bandwidth is taken from snapshots and lagging replicas.
const BENEFIT_TO_COST_RATIO_MIN: f64 = 4.0;

/// Latency difference per write group that is treated as noise.
const LATENCY_NOISE_NS: f64 = 20_000.0;

/// Name of the probe file. Startup removes leftover `.tmp` files.
const PROBE_FILE_NAME: &str = "quorate-zeros.tmp";
const PROBE_BLOCK_COUNT: u64 = 8;

/// Measures the time that zero-filling saves per write group in `dir`. Blocks for 16 fsyncs.
pub(crate) fn measure_zero_fill_saving_ns(dir: &Path) -> io::Result<u64> {
    let path = dir.join(PROBE_FILE_NAME);
    let file = FileDisk.open(&path, OpenMode::CreateDirect)?;
    FileDisk.remove(&path)?;
    let clock = Clock::new();
    let block = AlignedBuf::zeroed(BLOCK_BYTES);
    // ext4 fills a short unwritten extent with zeros by itself.
    file.allocate(1 << 20)?;
    let [mut first_ns, mut again_ns] = [u64::MAX; 2];
    for number in 0..PROBE_BLOCK_COUNT {
        for shortest_ns in [&mut first_ns, &mut again_ns] {
            let start = clock.instant();
            file.write_at(&block, number * BLOCK_BYTES as u64)?;
            file.sync_data()?;
            *shortest_ns = (clock.instant().0 - start.0).min(*shortest_ns);
        }
    }
    Ok(first_ns.saturating_sub(again_ns))
}

/// Totals of the write groups in one decision period.
#[derive(Debug, Default)]
struct WriteLoad {
    write_groups: u64,
    bytes: u64,
    write_time_ns: u64,
}

/// Zeros that were written, and the delay that they caused.
#[derive(Debug, Default)]
struct ZeroFillCostSample {
    bytes: u64,
    delay_ns: i64,
}

#[derive(Debug, Default)]
pub(crate) struct ZeroFillSelector {
    period_started_at: Instant,
    write_load: WriteLoad,
    cost_sample: ZeroFillCostSample,
    cost_ns_per_byte: f64,
    should_skip_zero_fill: bool,
}

impl ZeroFillSelector {
    pub(crate) fn on_write_group(&mut self, group: WriteGroupTiming) {
        self.write_load.write_groups += 1;
        self.write_load.bytes += group.bytes;
        self.write_load.write_time_ns += group.latency_ns.unsigned_abs();
        self.cost_sample.delay_ns += group.zero_fill_delay_ns;
    }

    pub(crate) fn on_zero_fill(&mut self, bytes: u64) {
        self.cost_sample.bytes += bytes;
    }

    pub(crate) fn should_skip_zero_fill(&self) -> bool {
        self.should_skip_zero_fill
    }

    /// Returns when [`Self::update_decision`] should next be called.
    pub(crate) fn next_decision_at(&self) -> Instant {
        self.period_started_at.plus_ms(DECISION_INTERVAL_MS)
    }

    /// Decides whether to zero-fill during the next period. `saving_ns` comes from
    /// [`measure_zero_fill_saving_ns`].
    #[allow(clippy::cast_precision_loss)] // estimates
    pub(crate) fn update_decision(&mut self, now: Instant, saving_ns: Option<u64>) {
        let load = std::mem::take(&mut self.write_load);
        let period_ns = now.0 - std::mem::replace(&mut self.period_started_at, now).0;
        let is_busy = load.write_time_ns > period_ns / LOW_LOAD_DUTY_CYCLE_DIVISOR;
        let Some(saving_ns) = saving_ns.filter(|_| is_busy) else {
            (self.cost_sample, self.should_skip_zero_fill) = (ZeroFillCostSample::default(), false);
            return;
        };
        if self.cost_sample.bytes >= COST_SAMPLE_BYTES {
            let sample = std::mem::take(&mut self.cost_sample);
            self.cost_ns_per_byte = sample.delay_ns as f64 / sample.bytes as f64;
        } else if self.should_skip_zero_fill {
            self.cost_ns_per_byte *= COST_DECAY_FACTOR;
        }
        let cost_ns = self.cost_ns_per_byte * (load.bytes / load.write_groups) as f64;
        self.should_skip_zero_fill =
            BENEFIT_TO_COST_RATIO_MIN * cost_ns > saving_ns as f64 + LATENCY_NOISE_NS;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Simulates a period of 2 ms write groups on a disk where zero-filling saves 1.5 ms. Returns
    /// whether zero-filling is then skipped.
    fn skips(choice: &mut ZeroFillSelector, groups: usize, bytes: u64, ns_per_byte: u64) -> bool {
        for _ in 0..groups {
            let zeros = if choice.should_skip_zero_fill() {
                0
            } else {
                bytes
            };
            choice.on_zero_fill(zeros);
            choice.on_write_group(WriteGroupTiming {
                bytes,
                latency_ns: 2_000_000,
                zero_fill_delay_ns: (zeros * ns_per_byte).cast_signed(),
            });
        }
        choice.update_decision(choice.next_decision_at(), Some(1_500_000));
        choice.should_skip_zero_fill()
    }

    #[test]
    fn same_load_enables_zero_fill_on_a_fast_disk_but_not_on_a_slow_one() {
        assert!(!skips(&mut ZeroFillSelector::default(), 100, 200_000, 1));
        assert!(skips(&mut ZeroFillSelector::default(), 100, 200_000, 8));
    }

    #[test]
    fn zero_fill_resumes_with_small_writes_low_load_or_a_faster_disk() {
        let choice = &mut ZeroFillSelector::default();
        for (groups, bytes) in [(100, 20_000), (5, 200_000), (0, 0)] {
            assert!(skips(choice, 100, 200_000, 8));
            assert!(!skips(choice, groups, bytes, 8));
        }
        let mut with_zeros = |ns| {
            (0..1000)
                .filter(|_| !skips(choice, 100, 200_000, ns))
                .count()
        };
        assert!((1..10).contains(&with_zeros(8)));
        assert!(with_zeros(1) > 600);
    }
}
