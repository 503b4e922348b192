//! Decides whether the raft, log and client loops poll or sleep while they wait.
//!
//! A commit wakes a loop several times, and waking an idle CPU takes much longer than the work that
//! follows. So a loop with a core of its own polls while commits are recent, and sleeps when the
//! node is idle.
//!
//! Polling on a CPU that other threads want raises both the median and the tail of the latency. A
//! polling loop yields between polls, so such threads get the CPU, and the loop's own CPU time then
//! falls behind the clock. That pauses the polling, for longer each time that it happens in a row.

use quorate_raft::Instant;
use quorate_ring::Wait;
use rustix::time::{ClockId, clock_gettime};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

/// How long the loops poll after a commit.
const POLL_AFTER_COMMIT_MS: u64 = 200;

/// The interval over which a polling loop compares its CPU time with the clock.
const CPU_SHARE_INTERVAL_MS: u64 = 10;

/// The share of its CPU that a loop must get to continue polling. The kernel's work for the loop's
/// own I/O takes some of the rest.
const CPU_SHARE_PERCENT_MIN: u64 = 70;

/// The bounds of the pause after a loop has found its CPU contended.
const PAUSE_MS_MIN: u64 = 20;
const PAUSE_MS_MAX: u64 = 60_000;

/// The time until which the loops of a node poll, because of its latest commit.
#[derive(Clone, Debug, Default)]
pub(crate) struct PollDeadline(Arc<AtomicU64>);

/// The wait strategy of one loop. The default never polls.
#[derive(Debug, Default)]
pub struct Waiter {
    may_poll: bool,
    poll_deadline: PollDeadline,
    cpu_share: Option<CpuShareInterval>,
    paused_until: Instant,
    /// The length of the last pause. It halves with each interval in which the CPU was free.
    pause_ms: u64,
}

/// A period during which the loop has not slept.
#[derive(Clone, Copy, Debug)]
struct CpuShareInterval {
    started_at: Instant,
    cpu_ns_at_start: u64,
    /// The time at which the last wait would have fallen asleep.
    awake_until: Instant,
}

impl Waiter {
    pub(crate) fn new(may_poll: bool, poll_deadline: PollDeadline) -> Self {
        Self {
            may_poll,
            poll_deadline,
            ..Self::default()
        }
    }

    /// Keeps all polling loops of the node awake, because a write group has become durable.
    #[inline]
    pub(crate) fn on_commit(&self, now: Instant) {
        let deadline = now.plus_ms(POLL_AFTER_COMMIT_MS);
        self.poll_deadline.0.store(deadline.0, Relaxed);
    }

    /// Returns how the ring should wait for the next event or `deadline`.
    #[inline]
    pub(crate) fn until(&mut self, now: Instant, deadline: Option<Instant>) -> Wait {
        let timeout = deadline.map(|at| at.since(now));
        if self.may_poll
            && let Some(for_) = self.polling_time(now, thread_cpu_ns)
        {
            return Wait::Spin { for_, timeout };
        }
        Wait::Until { timeout }
    }

    /// Returns how long to poll from `now`, or `None` to sleep at once.
    fn polling_time(&mut self, now: Instant, cpu_ns: impl Fn() -> u64) -> Option<Duration> {
        let awake_until = Instant(self.poll_deadline.0.load(Relaxed));
        let interval = self.cpu_share.take();
        if now >= awake_until || now < self.paused_until {
            return None;
        }
        let (started_at, cpu_ns_at_start) = match interval.filter(|it| now < it.awake_until) {
            Some(it) if now.ms_since(it.started_at) < CPU_SHARE_INTERVAL_MS => {
                (it.started_at, it.cpu_ns_at_start)
            }
            Some(it) => {
                let cpu_ns = cpu_ns();
                let elapsed_ns = now.0 - it.started_at.0;
                if 100 * (cpu_ns - it.cpu_ns_at_start) < CPU_SHARE_PERCENT_MIN * elapsed_ns {
                    self.pause_ms = (8 * self.pause_ms).clamp(PAUSE_MS_MIN, PAUSE_MS_MAX);
                    self.paused_until = now.plus_ms(self.pause_ms);
                    return None;
                }
                self.pause_ms /= 2;
                (now, cpu_ns)
            }
            None => (now, cpu_ns()),
        };
        self.cpu_share = Some(CpuShareInterval {
            started_at,
            cpu_ns_at_start,
            awake_until,
        });
        Some(awake_until.since(now))
    }
}

fn thread_cpu_ns() -> u64 {
    let time = clock_gettime(ClockId::ThreadCPUTime);
    time.tv_sec.unsigned_abs() * 1_000_000_000 + time.tv_nsec.unsigned_abs()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::ops::Range;

    fn polling_waiter() -> Waiter {
        Waiter::new(true, PollDeadline::default())
    }

    /// Commits once in each of the milliseconds `period`, on a thread that gets `cpu_percent` of
    /// its CPU. Returns the number of waits that polled.
    fn polls(waiter: &mut Waiter, period: Range<u64>, cpu_percent: u64) -> usize {
        let start = Instant(0).plus_ms(period.start);
        let polls = |ms: &u64| {
            let now = Instant(0).plus_ms(*ms);
            waiter.on_commit(now);
            // The CPU time never falls from one period to the next.
            let cpu_ns = || start.0 + (now.0 - start.0) / 100 * cpu_percent;
            waiter.polling_time(now, cpu_ns).is_some()
        };
        period.filter(polls).count()
    }

    #[test]
    fn every_polling_loop_stays_awake_after_a_commit_and_sleeps_when_the_node_is_idle() {
        let deadline = PollDeadline::default();
        let mut blocking = Waiter::new(false, deadline.clone());
        let mut polling = Waiter::new(true, deadline);
        let at = |ms| Instant(0).plus_ms(ms);
        assert!(matches!(polling.until(at(1), None), Wait::Until { .. }));
        blocking.on_commit(at(1000));
        assert!(matches!(blocking.until(at(1050), None), Wait::Until { .. }));
        let wait = polling.until(at(1050), None);
        assert!(matches!(wait, Wait::Spin { for_, .. } if for_.as_millis() == 150));
        assert!(matches!(polling.until(at(1200), None), Wait::Until { .. }));
    }

    #[test]
    fn polling_stops_on_a_contended_cpu_and_resumes_when_it_is_free() {
        let mut waiter = polling_waiter();
        assert_eq!(polls(&mut waiter, 0..10_000, 90), 10_000);
        assert!(polls(&mut waiter, 10_000..130_000, 50) < 120);
        assert!(polls(&mut waiter, 130_000..250_000, 90) >= 60_000);
    }

    #[test]
    fn sleep_between_rare_commits_does_not_count_as_contention() {
        let mut waiter = polling_waiter();
        for second in 0..10 {
            let now = Instant(0).plus_ms(1000 * second);
            waiter.on_commit(now);
            assert!(waiter.polling_time(now, || now.0 / 5).is_some());
        }
    }
}
