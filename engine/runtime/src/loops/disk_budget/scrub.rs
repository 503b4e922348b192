//! The scrub's share of the disk. Nothing waits for the scrub, so it yields more than other work.

use super::DiskBudget;
use crate::thread_group;
use quorate_raft::Instant;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

/// While clients are appending, the scrubber reads for at most 1/20 of the time.
const SCRUB_DUTY_CYCLE_DIVISOR: u64 = 20;

/// Maximum pause between scrub reads, so that one disk stall cannot halt scrubbing for long.
const PAUSE_MAX_MS: u64 = 5_000;

/// Interval between shutdown checks during a pause.
const SHUTDOWN_CHECK_INTERVAL: Duration = Duration::from_millis(20);

#[derive(Debug, Default)]
pub(crate) struct ScrubThrottle {
    paused_until: Instant,
    /// Total bytes written to the log as of the previous scrub read.
    log_bytes_at_last_read: u64,
}

impl ScrubThrottle {
    /// Waits for the pause caused by the previous read, then runs `read`.
    #[allow(clippy::disallowed_methods)] // on the scrub's own thread
    pub(crate) fn run_throttled<T>(&mut self, budget: &DiskBudget, read: impl FnOnce() -> T) -> T {
        while budget.clock.instant() < self.paused_until && !thread_group::is_stopping() {
            std::thread::sleep(SHUTDOWN_CHECK_INTERVAL);
        }
        std::thread::sleep(budget.remaining_pause());
        let _step = budget.other_background_io.begin_step();
        let start = budget.clock.instant();
        let result = read();
        // Infrequent appends rarely overlap a read, so count all appends since the previous read.
        let log_bytes = budget.written_log_bytes.load(Relaxed);
        if log_bytes > std::mem::replace(&mut self.log_bytes_at_last_read, log_bytes) {
            let read_ms = budget.clock.instant().ms_since(start);
            self.paused_until =
                start.plus_ms((read_ms * SCRUB_DUTY_CYCLE_DIVISOR).min(PAUSE_MAX_MS));
        }
        result
    }
}

#[cfg(test)]
#[allow(clippy::disallowed_methods)]
mod tests {
    use super::*;

    #[test]
    fn scrub_pauses_only_while_the_log_grows() {
        let budget = DiskBudget::default();
        let mut rest = ScrubThrottle::default();
        let read_beside = |appended| {
            budget.written_log_bytes.fetch_add(appended, Relaxed);
            std::thread::sleep(Duration::from_millis(5));
        };
        rest.run_throttled(&budget, || read_beside(0));
        assert_eq!(rest.paused_until, Instant(0));
        budget.written_log_bytes.fetch_add(1, Relaxed);
        rest.run_throttled(&budget, || read_beside(0));
        assert!(rest.run_throttled(&budget, || budget.clock.instant()) >= Instant(0).plus_ms(100));
    }
}
