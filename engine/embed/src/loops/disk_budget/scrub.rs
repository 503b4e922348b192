//! The scrub's share of the disk. Nothing waits for the scrub, so it yields more than other work.

use super::DiskBudget;
use crate::thread_group;
use quorate_raft::Instant;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

/// While clients are appending, the scrubber reads for at most 1/20 of the time.
const ELAPSED_PER_READ_TIME: u64 = 20;

/// Maximum pause between scrub reads, so that one disk stall cannot halt scrubbing for long.
const PAUSE_MAX_MS: u64 = 5_000;

/// Interval between shutdown checks during a pause.
const CHECK: Duration = Duration::from_millis(20);

#[derive(Debug, Default)]
pub(crate) struct ScrubThrottle {
    until: Instant,
    /// Total bytes written to the log as of the previous scrub read.
    log_bytes: u64,
}

impl ScrubThrottle {
    /// Waits for the pause caused by the previous read, then runs `read`.
    #[allow(clippy::disallowed_methods)] // on the scrub's own thread
    pub(crate) fn run<T>(&mut self, budget: &DiskBudget, read: impl FnOnce() -> T) -> T {
        while budget.clock.instant() < self.until && !thread_group::is_stopping() {
            std::thread::sleep(CHECK);
        }
        std::thread::sleep(budget.remaining_pause());
        let _step = budget.others.begin();
        let start = budget.clock.instant();
        let result = read();
        // Infrequent appends rarely overlap a read, so count all appends since the previous read.
        let log_bytes = budget.log_bytes.load(Relaxed);
        if log_bytes > std::mem::replace(&mut self.log_bytes, log_bytes) {
            let read_ms = budget.clock.instant().ms_since(start);
            self.until = start.plus_ms((read_ms * ELAPSED_PER_READ_TIME).min(PAUSE_MAX_MS));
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
            budget.log_bytes.fetch_add(appended, Relaxed);
            std::thread::sleep(Duration::from_millis(5));
        };
        rest.run(&budget, || read_beside(0));
        assert_eq!(rest.until, Instant(0));
        budget.log_bytes.fetch_add(1, Relaxed);
        rest.run(&budget, || read_beside(0));
        assert!(rest.run(&budget, || budget.clock.instant()) >= Instant(0).plus_ms(100));
    }
}
