//! Applies the disk budget's pauses to a background job, unless the job is falling behind the log.

use super::{BackgroundIoGuard, DiskBudget, PAUSE_MAX_NS};
use quorate_raft::Instant;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering::Relaxed};
use std::time::Duration;

/// The lag above which a background job may issue larger I/O.
const LARGE_IO_LAG_THRESHOLD_BYTES: i64 = 8 << 20;

/// Cap on a background job's recorded lag or lead.
const LAG_BYTES_MAX: i64 = 2 * LARGE_IO_LAG_THRESHOLD_BYTES;

/// Time without a step after which a job counts as idle and its lag is reset.
const IDLE_THRESHOLD_MS: u64 = 1_000;

/// Interval at which a paused job checks whether it may continue.
pub(super) const PAUSE_POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Tracks whether a background job keeps up with the log's growth. Used by one thread at a time.
#[derive(Debug)]
pub(crate) struct JobPacer {
    disk_budget: Arc<DiskBudget>,
    /// Bytes that the job must process per appended byte to keep up.
    work_to_append_ratio: u64,
    last_seen_log_bytes: AtomicU64,
    lag_bytes: AtomicI64,
    resumed_at_ns: AtomicU64,
}

impl JobPacer {
    pub(crate) fn new(budget: &Arc<DiskBudget>, work_to_append_ratio: u64) -> Arc<Self> {
        Arc::new(Self {
            disk_budget: Arc::clone(budget),
            work_to_append_ratio,
            last_seen_log_bytes: budget.written_log_bytes.load(Relaxed).into(),
            lag_bytes: AtomicI64::new(0),
            resumed_at_ns: AtomicU64::new(0),
        })
    }

    /// Records `bytes` of progress and returns the job's lag in bytes.
    pub(crate) fn record_progress(&self, bytes: u64) -> i64 {
        let log_bytes = self.disk_budget.written_log_bytes.load(Relaxed);
        let grown = log_bytes - self.last_seen_log_bytes.swap(log_bytes, Relaxed);
        let behind = (self.lag_bytes.load(Relaxed))
            .saturating_add_unsigned(grown.saturating_mul(self.work_to_append_ratio))
            .saturating_sub_unsigned(bytes)
            .clamp(-LAG_BYTES_MAX, LAG_BYTES_MAX);
        self.lag_bytes.store(behind, Relaxed);
        behind
    }

    /// Returns how many extra bytes of I/O the job may have in flight because it is far behind.
    pub(super) fn extra_in_flight_bytes(&self) -> u64 {
        u64::try_from(self.record_progress(0) - LARGE_IO_LAG_THRESHOLD_BYTES).unwrap_or(0)
    }

    /// Resets the lag if the job has been idle, since it had no work to fall behind on.
    pub(crate) fn reset_lag_if_idle(&self) {
        let now = self.disk_budget.clock.instant();
        if now.ms_since(Instant(self.resumed_at_ns.swap(now.0, Relaxed))) > IDLE_THRESHOLD_MS {
            self.record_progress(0);
            self.lag_bytes.store(0, Relaxed);
        }
    }

    /// Returns the latest start time for a step requested now.
    pub(crate) fn step_start_deadline(&self) -> Instant {
        Instant(self.disk_budget.clock.instant().0 + PAUSE_MAX_NS)
    }

    /// Sleeps until the job may run or `deadline` passes, then starts a step.
    #[allow(clippy::disallowed_methods)] // on a background thread
    pub(crate) fn wait_and_begin_step(&self, deadline: Instant) -> BackgroundIoGuard<'_> {
        while let Some(pause) = self.required_pause(self.disk_budget.clock.instant(), deadline) {
            std::thread::sleep(pause.min(PAUSE_POLL_INTERVAL));
        }
        self.disk_budget.other_background_io.begin_step()
    }

    fn required_pause(&self, now: Instant, deadline: Instant) -> Option<Duration> {
        let pause = self.disk_budget.remaining_pause_at_time(now);
        (!pause.is_zero() && now < deadline && self.record_progress(0) <= 0).then_some(pause)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn background_job_pauses_only_while_keeping_up_with_log_growth() {
        let budget = Arc::new(DiskBudget::default());
        let snapshot = JobPacer::new(&budget, 2);
        let download = JobPacer::new(&budget, 0);
        let now = Instant(0);
        let deadline = Instant(1);
        let pauses =
            || [&snapshot, &download].map(|one| one.required_pause(now, deadline).is_some());
        assert_eq!(pauses(), [false, false]);
        budget.charge_write_delay(now, 1_000_000);
        assert_eq!(pauses(), [true, true]);
        budget.written_log_bytes.store(5 << 20, Relaxed);
        assert_eq!(snapshot.extra_in_flight_bytes(), 2 << 20);
        snapshot.record_progress(9 << 20);
        assert_eq!(
            (pauses(), snapshot.extra_in_flight_bytes()),
            ([false, true], 0)
        );
        snapshot.record_progress(1 << 20);
        assert_eq!(pauses(), [true, true]);
        assert_eq!(download.required_pause(deadline, deadline), None);
    }
}
