//! Starvation detection for a read thread of idle priority. A node has no such thread.
//!
//! A thread of idle priority barely delays commits, but on a busy host it barely runs. When it
//! falls too far behind, [`IdleReads`] refuses reads for a while, so that another thread gets them.

#![allow(clippy::disallowed_methods)] // the thread measures its own speed

use crate::disk::Disk;
use crate::error::ReadError;
use crate::log::read::{ReadPlan, ReadState};
use bytes::Bytes;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

/// The time budget for reading one byte, in nanoseconds. It corresponds to about 60 MB/s.
const READ_BUDGET_NS_PER_BYTE: u64 = 16;
/// The total time, in nanoseconds, by which reads may exceed their time budget before the thread
/// counts as starved of CPU. It allows for short disk or host stalls.
const STARVATION_THRESHOLD_NS: u64 = 300_000_000;
/// How long the idle-priority thread is bypassed after it has starved.
const STARVED_THREAD_BYPASS_DURATION: Duration = Duration::from_secs(10);
/// The number of bytes read between clock checks.
const CLOCK_CHECK_INTERVAL_BYTES: usize = 64 << 10;

/// The progress of an idle-priority read thread, shared with the event loop without locks.
#[derive(Debug)]
pub struct IdleReads {
    clock_origin: Instant,
    /// The accumulated time, in nanoseconds, by which reads have exceeded their budget of
    /// [`READ_BUDGET_NS_PER_BYTE`] per byte. Faster reads reduce it again.
    time_over_budget_ns: AtomicU64,
    /// When `time_over_budget_ns` was last updated, in nanoseconds since `clock_origin`.
    last_progress_at_ns: AtomicU64,
    bypassed_until_ns: AtomicU64,
}

impl Default for IdleReads {
    fn default() -> Self {
        Self {
            clock_origin: Instant::now(),
            time_over_budget_ns: AtomicU64::new(0),
            last_progress_at_ns: AtomicU64::new(0),
            bypassed_until_ns: AtomicU64::new(0),
        }
    }
}

impl IdleReads {
    /// Decides whether the idle-priority thread should run `plan`. If so, returns the current time,
    /// to be passed to [`Self::run`].
    ///
    /// Returns `None` if the read is urgent or the thread was recently starved of CPU.
    #[must_use]
    pub fn accept(&self, plan: &ReadPlan) -> Option<Instant> {
        let now = Instant::now();
        (plan.may_wait() && !self.is_thread_bypassed(now)).then_some(now)
    }

    /// Runs a read that was queued at `since`, stopping early if the thread starves.
    ///
    /// # Errors
    /// See [`ReadPlan::run`].
    pub fn run<D: Disk>(
        &self,
        plan: &ReadPlan,
        since: Instant,
        disk: &D,
        state: &mut ReadState,
    ) -> Result<Bytes, ReadError> {
        let mut unseen = 0;
        plan.run_with(disk, state, &mut |bytes| {
            unseen += bytes;
            unseen < CLOCK_CHECK_INTERVAL_BYTES
                || self.record_read_progress(since, Instant::now(), std::mem::take(&mut unseen))
        })
    }

    fn record_read_progress(&self, since: Instant, now: Instant, bytes: usize) -> bool {
        let from = self
            .last_progress_at_ns
            .swap(self.ns_since_origin(now), Relaxed)
            .max(self.ns_since_origin(since));
        let lag =
            self.time_over_budget_ns.load(Relaxed) + self.ns_since_origin(now).saturating_sub(from);
        let mut lag = lag.saturating_sub(bytes as u64 * READ_BUDGET_NS_PER_BYTE);
        if lag > STARVATION_THRESHOLD_NS {
            self.bypassed_until_ns.store(
                self.ns_since_origin(now + STARVED_THREAD_BYPASS_DURATION),
                Relaxed,
            );
            lag = 0;
        }
        self.time_over_budget_ns.store(lag, Relaxed);
        !self.is_thread_bypassed(now)
    }

    fn is_thread_bypassed(&self, now: Instant) -> bool {
        self.ns_since_origin(now) < self.bypassed_until_ns.load(Relaxed)
    }

    fn ns_since_origin(&self, at: Instant) -> u64 {
        at.duration_since(self.clock_origin).as_nanos() as u64
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Simulates one 1 MB read per second with the given durations. Returns the index of the first
    /// read at which starvation is detected.
    fn first_starved(reads: &IdleReads, times_ms: impl IntoIterator<Item = u64>) -> Option<usize> {
        (0..).zip(times_ms).position(|(second, ms)| {
            let since = reads.clock_origin + Duration::from_secs(second);
            !reads.record_read_progress(since, since + Duration::from_millis(ms), 1_000_000)
        })
    }

    #[test]
    fn single_stalls_and_idle_time_do_not_count_as_starvation() {
        let times = (0..200).map(|read| if read % 50 == 0 { 250 } else { 2 });
        assert_eq!(first_starved(&IdleReads::default(), times), None);
    }

    #[test]
    fn idle_priority_thread_is_bypassed_for_10_s_after_repeated_slow_reads() {
        let reads = IdleReads::default();
        assert_eq!(first_starved(&reads, [66; 20]), Some(6));
        assert!(reads.is_thread_bypassed(reads.clock_origin + Duration::from_secs(16)));
        assert!(!reads.is_thread_bypassed(reads.clock_origin + Duration::from_secs(17)));
    }
}
