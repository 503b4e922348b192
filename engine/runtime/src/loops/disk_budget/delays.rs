//! Measures how much background work delays the groups of the log.

use super::DiskBudget;
use quorate_storage::{BLOCK_BYTES, GroupTimes};
use std::sync::atomic::Ordering::Relaxed;

/// Number of power-of-two size classes, within which write group latencies are compared.
const WRITE_SIZE_CLASS_COUNT: usize = 12;

/// Approximate number of write groups in the moving average of baseline latency.
const MOVING_AVERAGE_WINDOW: i64 = 8;

/// The size and latency of a completed write group.
#[derive(Clone, Copy, Debug)]
pub(crate) struct WriteGroupTiming {
    pub bytes: u64,
    pub latency_ns: i64,
    /// The part of the latency attributed to concurrent zero-filling.
    pub zero_fill_delay_ns: i64,
}

#[derive(Debug, Default)]
pub(crate) struct WriteDelayTracker {
    /// Baseline write group latency without background work, per size class.
    baseline_latency_ns: [Option<i64>; WRITE_SIZE_CLASS_COUNT],
    /// Number of zero-filling steps that had finished when the last write group started.
    zero_fill_steps_done: u64,
    other_io_steps_done: u64,
}

impl WriteDelayTracker {
    pub(crate) fn on_write_group_start(&mut self, budget: &DiskBudget) {
        (self.zero_fill_steps_done, self.other_io_steps_done) = (
            budget.zero_fill_io.completed_steps(),
            budget.other_background_io.completed_steps(),
        );
    }

    /// Records a completed write group. Charges its delay to the budget if it overlapped background
    /// work, and updates the baseline otherwise.
    pub(crate) fn on_write_group_end(
        &mut self,
        budget: &DiskBudget,
        times: GroupTimes,
        bytes: u64,
    ) -> WriteGroupTiming {
        budget.written_log_bytes.fetch_add(bytes, Relaxed);
        let latency_ns = times
            .flushed
            .0
            .saturating_sub(times.started.0)
            .cast_signed();
        let class =
            ((bytes / BLOCK_BYTES as u64 + 1).ilog2() as usize).min(WRITE_SIZE_CLASS_COUNT - 1);
        let met_zeros = budget
            .zero_fill_io
            .was_active_since(self.zero_fill_steps_done);
        let mut zero_fill_delay_ns = 0;
        if met_zeros
            || budget
                .other_background_io
                .was_active_since(self.other_io_steps_done)
        {
            let usual_ns = self.baseline_latency_ns[..=class]
                .iter()
                .rev()
                .flatten()
                .next();
            // Without a baseline, charge the full latency. The resulting pause produces a baseline.
            let delay_ns = latency_ns - usual_ns.unwrap_or(&0);
            budget.charge_write_delay(budget.clock.instant(), delay_ns);
            zero_fill_delay_ns = if met_zeros { delay_ns } else { 0 };
        } else {
            let usual_ns = self.baseline_latency_ns[class].get_or_insert(latency_ns);
            *usual_ns += (latency_ns - *usual_ns) / MOVING_AVERAGE_WINDOW;
        }
        WriteGroupTiming {
            bytes,
            latency_ns,
            zero_fill_delay_ns,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn background_work_is_charged_only_the_extra_latency_of_a_write_group() {
        let budget = DiskBudget::default();
        let mut delays = WriteDelayTracker::default();
        let mut zeros_delay_ms = |bytes, ms, meanwhile: &dyn Fn()| {
            delays.on_write_group_start(&budget);
            meanwhile();
            let started = quorate_raft::Instant(0);
            let times = GroupTimes {
                started,
                written: started,
                flushed: started.plus_ms(ms),
            };
            delays
                .on_write_group_end(&budget, times, bytes)
                .zero_fill_delay_ns
                / 1_000_000
        };
        drop(budget.zero_fill_io.begin_step());
        assert_eq!(zeros_delay_ms(300, 1, &|| ()), 0);
        assert_eq!(zeros_delay_ms(1 << 20, 8, &|| ()), 0);
        assert_eq!(budget.pause_end_ns.load(Relaxed), 0);
        assert_eq!(
            zeros_delay_ms(300, 9, &|| drop(budget.other_background_io.begin_step())),
            0
        );
        assert!(budget.pause_end_ns.load(Relaxed) >= 64_000_000);
        let _running = budget.zero_fill_io.begin_step();
        assert_eq!(zeros_delay_ms(300, 9, &|| ()), 8);
        assert_eq!(zeros_delay_ms(1 << 20, 9, &|| ()), 1);
    }
}
