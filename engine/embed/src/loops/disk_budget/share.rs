//! Applies the disk budget's pauses to a background job, unless the job is falling behind the log.

use super::{DiskBudget, PAUSE_MAX_NS, Step};
use quorate_raft::Instant;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering::Relaxed};
use std::time::Duration;

/// The lag above which a background job may issue larger I/O.
const FAR_BEHIND_BYTES: i64 = 8 << 20;

/// Cap on a background job's recorded lag or lead.
const LAG_BYTES_MAX: i64 = 2 * FAR_BEHIND_BYTES;

/// Time without a step after which a job counts as idle and its lag is reset.
const IDLE_MS: u64 = 1_000;

/// Interval at which a paused job checks whether it may continue.
pub(super) const CHECK: Duration = Duration::from_millis(5);

/// Tracks whether a background job keeps up with the log's growth. Used by one thread at a time.
#[derive(Debug)]
pub(crate) struct Share {
    budget: Arc<DiskBudget>,
    /// Bytes that the job must process per appended byte to keep up.
    per_log_byte: u64,
    seen_log_bytes: AtomicU64,
    behind_bytes: AtomicI64,
    resumed_ns: AtomicU64,
}

impl Share {
    pub(crate) fn new(budget: &Arc<DiskBudget>, per_log_byte: u64) -> Arc<Self> {
        Arc::new(Self {
            budget: Arc::clone(budget),
            per_log_byte,
            seen_log_bytes: budget.log_bytes.load(Relaxed).into(),
            behind_bytes: AtomicI64::new(0),
            resumed_ns: AtomicU64::new(0),
        })
    }

    /// Records `bytes` of progress and returns the job's lag in bytes.
    pub(crate) fn advance(&self, bytes: u64) -> i64 {
        let log_bytes = self.budget.log_bytes.load(Relaxed);
        let grown = log_bytes - self.seen_log_bytes.swap(log_bytes, Relaxed);
        let behind = (self.behind_bytes.load(Relaxed))
            .saturating_add_unsigned(grown.saturating_mul(self.per_log_byte))
            .saturating_sub_unsigned(bytes)
            .clamp(-LAG_BYTES_MAX, LAG_BYTES_MAX);
        self.behind_bytes.store(behind, Relaxed);
        behind
    }

    /// Returns how many extra bytes of I/O the job may have in flight because it is far behind.
    pub(super) fn extra_bytes(&self) -> u64 {
        u64::try_from(self.advance(0) - FAR_BEHIND_BYTES).unwrap_or(0)
    }

    /// Resets the lag if the job has been idle, since it had no work to fall behind on.
    pub(crate) fn resume(&self) {
        let now = self.budget.clock.instant();
        if now.ms_since(Instant(self.resumed_ns.swap(now.0, Relaxed))) > IDLE_MS {
            self.advance(0);
            self.behind_bytes.store(0, Relaxed);
        }
    }

    /// Returns the latest start time for a step requested now.
    pub(crate) fn deadline(&self) -> Instant {
        Instant(self.budget.clock.instant().0 + PAUSE_MAX_NS)
    }

    /// Sleeps until the job may run or `deadline` passes, then starts a step.
    #[allow(clippy::disallowed_methods)] // on a background thread
    pub(crate) fn next_step(&self, deadline: Instant) -> Step<'_> {
        while let Some(pause) = self.pause_at(self.budget.clock.instant(), deadline) {
            std::thread::sleep(pause.min(CHECK));
        }
        self.budget.others.begin()
    }

    fn pause_at(&self, now: Instant, deadline: Instant) -> Option<Duration> {
        let pause = self.budget.pause_at(now);
        (!pause.is_zero() && now < deadline && self.advance(0) <= 0).then_some(pause)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn work_pauses_only_while_it_keeps_up_with_the_log() {
        let budget = Arc::new(DiskBudget::default());
        let snapshot = Share::new(&budget, 2);
        let download = Share::new(&budget, 0);
        let now = Instant(0);
        let deadline = Instant(1);
        let pauses = || [&snapshot, &download].map(|one| one.pause_at(now, deadline).is_some());
        assert_eq!(pauses(), [false, false]);
        budget.charge(now, 1_000_000);
        assert_eq!(pauses(), [true, true]);
        budget.log_bytes.store(5 << 20, Relaxed);
        assert_eq!(snapshot.extra_bytes(), 2 << 20);
        snapshot.advance(9 << 20);
        assert_eq!((pauses(), snapshot.extra_bytes()), ([false, true], 0));
        snapshot.advance(1 << 20);
        assert_eq!(pauses(), [true, true]);
        assert_eq!(download.pause_at(deadline, deadline), None);
    }
}
