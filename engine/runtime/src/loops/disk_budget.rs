//! Throttles background disk work according to how much it delays commits.
//!
//! An fsync waits for whatever else the disk is writing, so zero-filling, snapshots, replica
//! catch-up, scrubbing and deletion all add commit latency. A fixed rate limit would be too strict
//! for a fast disk and too lax for a slow one.
//!
//! Instead, `delays.rs` compares each write group that overlapped background work with groups that
//! did not. All background work then pauses for a multiple of the extra time. Work runs freely
//! where it delays no commit, and the disk's speed need not be known.
//!
//! Pauses are bounded, and work that must keep up with the log skips them while it is behind
//! (`share.rs`).

pub(crate) mod delays;
pub(crate) mod freeing;
pub(crate) mod scrub;
pub(crate) mod share;
pub(crate) mod sliced_disk;
pub(crate) mod zeros;

use quorate_observe::clock::Clock;
use quorate_raft::Instant;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

/// Background work pauses for this multiple of the delay that it caused.
const PAUSE_TO_DELAY_RATIO: i64 = 8;

/// Maximum pause, so that an unrelated disk stall cannot halt background work for long.
const PAUSE_MAX_NS: u64 = 100_000_000;

/// Maximum credit that background work accumulates while it causes no delay. The credit absorbs
/// noise in individual write times.
const PAUSE_CREDIT_MAX_NS: u64 = 5_000_000;

/// Counters of started and finished background steps, used to detect overlap with log writes.
#[derive(Debug, Default)]
pub(crate) struct BackgroundIoCounters {
    started_count: AtomicU64,
    finished_count: AtomicU64,
}

/// A guard that marks a background step as running until dropped.
pub(crate) struct BackgroundIoGuard<'a>(&'a BackgroundIoCounters);

impl BackgroundIoCounters {
    pub(crate) fn begin_step(&self) -> BackgroundIoGuard<'_> {
        self.started_count.fetch_add(1, Relaxed);
        BackgroundIoGuard(self)
    }

    fn completed_steps(&self) -> u64 {
        self.finished_count.load(Relaxed)
    }

    /// Returns whether any step has been active since [`Self::completed_steps`] returned `ended`.
    fn was_active_since(&self, ended: u64) -> bool {
        self.started_count.load(Relaxed) != ended
    }
}

impl Drop for BackgroundIoGuard<'_> {
    fn drop(&mut self) {
        self.0.finished_count.fetch_add(1, Relaxed);
    }
}

/// The lock-free throttling state shared by the log writer and the background threads.
#[derive(Debug, Default)]
pub(crate) struct DiskBudget {
    clock: Clock,
    pub zero_fill_io: BackgroundIoCounters,
    /// Step counters for all background work other than zero-filling.
    pub other_background_io: BackgroundIoCounters,
    /// The time until which background work pauses. Only the log writer's loop updates this field
    /// and `written_log_bytes`.
    pause_end_ns: AtomicU64,
    written_log_bytes: AtomicU64,
}

impl DiskBudget {
    /// Extends the pause in proportion to a write group's extra latency. A negative `delay_ns`
    /// shortens it.
    fn charge_write_delay(&self, now: Instant, delay_ns: i64) {
        let from = self.pause_end_ns.load(Relaxed);
        let from = from.max(now.0.saturating_sub(PAUSE_CREDIT_MAX_NS));
        let end = from.saturating_add_signed(delay_ns.saturating_mul(PAUSE_TO_DELAY_RATIO));
        (self.pause_end_ns).store(end.min(now.0 + PAUSE_MAX_NS), Relaxed);
    }

    fn remaining_pause_at_time(&self, now: Instant) -> Duration {
        Duration::from_nanos(self.pause_end_ns.load(Relaxed).saturating_sub(now.0))
    }

    /// Returns the time until background work may continue.
    pub(crate) fn remaining_pause(&self) -> Duration {
        self.remaining_pause_at_time(self.clock.instant())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn background_pause_scales_with_commit_delay_up_to_a_cap_and_ignores_noise() {
        let budget = DiskBudget::default();
        let now = Instant(0).plus_ms(1000);
        for delay_ns in [500_000, -500_000].repeat(100) {
            budget.charge_write_delay(now, delay_ns);
            assert_eq!(budget.remaining_pause_at_time(now), Duration::ZERO);
        }
        budget.charge_write_delay(now, 3_000_000);
        assert_eq!(
            budget.remaining_pause_at_time(now),
            Duration::from_millis(19)
        );
        budget.charge_write_delay(now, 60_000_000_000);
        assert_eq!(
            budget.remaining_pause_at_time(now),
            Duration::from_millis(100)
        );
    }
}
