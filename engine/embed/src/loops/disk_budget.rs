//! One budget for all background work on the disk: zeros, snapshots, replicas that catch up or load
//! a snapshot, and the scrub.
//!
//! Its unit is the time that groups of the log lose. `delays.rs` compares each group beside such
//! work with the groups that had the disk to themselves. All work then pauses for a multiple of
//! that delay. So it runs freely where it delays no commit, and the disk's speed need not be known.
//!
//! Work that must keep up with the log does not pause while it is behind (`share.rs`).

pub(crate) mod delays;
pub(crate) mod scrub;
pub(crate) mod share;
pub(crate) mod sliced_disk;
pub(crate) mod zeros;

use quorate_observe::clock::Clock;
use quorate_raft::Instant;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

/// Background work may take one part in so many of the log's time.
const PAUSE_PER_DELAY: i64 = 8;

/// The longest pause. A disk that stalls by itself must not stop the work for long.
const PAUSE_MAX_NS: u64 = 100_000_000;

/// A pause that was not needed counts for this long. It evens out the noise of single groups.
const SAVED_MAX_NS: u64 = 5_000_000;

/// Counts the steps of one kind of work.
#[derive(Debug, Default)]
pub(crate) struct Steps {
    begun: AtomicU64,
    ended: AtomicU64,
}

/// A step runs until this is dropped.
pub(crate) struct Step<'a>(&'a Steps);

impl Steps {
    pub(crate) fn begin(&self) -> Step<'_> {
        self.begun.fetch_add(1, Relaxed);
        Step(self)
    }

    fn ended(&self) -> u64 {
        self.ended.load(Relaxed)
    }

    /// Whether a step has run since [`Self::ended`] was `ended`.
    fn has_run_since(&self, ended: u64) -> bool {
        self.begun.load(Relaxed) != ended
    }
}

impl Drop for Step<'_> {
    fn drop(&mut self) {
        self.0.ended.fetch_add(1, Relaxed);
    }
}

/// The log's loop and the background threads share it without a lock.
#[derive(Debug, Default)]
pub(crate) struct DiskBudget {
    clock: Clock,
    pub zeros: Steps,
    /// All other work.
    pub others: Steps,
    /// Only the log's loop writes these two.
    pause_end_ns: AtomicU64,
    log_bytes: AtomicU64,
}

impl DiskBudget {
    /// A group beside background work took so much longer than usual. It may have been faster.
    fn charge(&self, now: Instant, delay_ns: i64) {
        let from = self.pause_end_ns.load(Relaxed);
        let from = from.max(now.0.saturating_sub(SAVED_MAX_NS));
        let end = from.saturating_add_signed(delay_ns.saturating_mul(PAUSE_PER_DELAY));
        (self.pause_end_ns).store(end.min(now.0 + PAUSE_MAX_NS), Relaxed);
    }

    fn pause_at(&self, now: Instant) -> Duration {
        Duration::from_nanos(self.pause_end_ns.load(Relaxed).saturating_sub(now.0))
    }

    /// The time until background work may continue.
    pub(crate) fn pause(&self) -> Duration {
        self.pause_at(self.clock.instant())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pause_follows_the_delay_up_to_a_bound_and_noise_cancels_out() {
        let (budget, now) = (DiskBudget::default(), Instant(0).plus_ms(1000));
        for delay_ns in [500_000, -500_000].repeat(100) {
            budget.charge(now, delay_ns);
            assert_eq!(budget.pause_at(now), Duration::ZERO);
        }
        budget.charge(now, 3_000_000);
        assert_eq!(budget.pause_at(now), Duration::from_millis(19));
        budget.charge(now, 60_000_000_000);
        assert_eq!(budget.pause_at(now), Duration::from_millis(100));
    }
}
