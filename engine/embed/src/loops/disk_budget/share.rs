//! Lets one kind of background work pause as the budget says, unless it is behind the log.

use super::{DiskBudget, PAUSE_MAX_NS, Step};
use quorate_raft::Instant;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering::Relaxed};
use std::time::Duration;

/// Work that is so far behind takes large steps.
const FAR_BEHIND_BYTES: i64 = 8 << 20;

/// Work counts as at most so far ahead or behind.
const DISTANCE_BYTES_MAX: i64 = 2 * FAR_BEHIND_BYTES;

/// Work without a step for this long had nothing to do.
const IDLE_MS: u64 = 1_000;

/// Between two checks during a pause.
const CHECK: Duration = Duration::from_millis(5);

/// The progress of one kind of work, relative to the log. One thread uses it at a time.
#[derive(Debug)]
pub(crate) struct Share {
    budget: Arc<DiskBudget>,
    /// The work keeps up if it moves so many bytes for each byte of the log.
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

    /// The work has moved so many bytes more. Returns how far it is behind.
    pub(crate) fn advance(&self, bytes: u64) -> i64 {
        let log_bytes = self.budget.log_bytes.load(Relaxed);
        let grown = log_bytes - self.seen_log_bytes.swap(log_bytes, Relaxed);
        let behind = (self.behind_bytes.load(Relaxed))
            .saturating_add_unsigned(grown.saturating_mul(self.per_log_byte))
            .saturating_sub_unsigned(bytes)
            .clamp(-DISTANCE_BYTES_MAX, DISTANCE_BYTES_MAX);
        self.behind_bytes.store(behind, Relaxed);
        behind
    }

    /// The bytes that it may have in flight beside one short request.
    pub(super) fn extra_bytes(&self) -> u64 {
        u64::try_from(self.advance(0) - FAR_BEHIND_BYTES).unwrap_or(0)
    }

    /// Work that comes and goes owes nothing for the time in which it had nothing to do.
    pub(crate) fn resume(&self) {
        let now = self.budget.clock.instant();
        if now.ms_since(Instant(self.resumed_ns.swap(now.0, Relaxed))) > IDLE_MS {
            self.advance(0);
            self.behind_bytes.store(0, Relaxed);
        }
    }

    /// A step that is asked for now begins at this time at the latest.
    pub(crate) fn deadline(&self) -> Instant {
        Instant(self.budget.clock.instant().0 + PAUSE_MAX_NS)
    }

    /// Waits for the next step, and begins it.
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
        let (snapshot, download) = (Share::new(&budget, 2), Share::new(&budget, 0));
        let (now, deadline) = (Instant(0), Instant(1));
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
