//! Lets a long computation share its CPU with the event loops.
//!
//! A large read or a snapshot keeps its thread busy for milliseconds to seconds. A loop that wakes
//! on the same CPU would wait for the end of the kernel's time slice, which takes longer than a
//! whole commit. So the computation yields the CPU between short steps.
//!
//! No thread of a node lowers its priority instead. Beside busy processes, a thread with a higher
//! nice value or `SCHED_IDLE` is off the CPU for up to many seconds at a time, and it cannot raise
//! its priority again without a privilege. Clients and voters wait for the results of most
//! background threads. Even a thread for which nobody waits can be preempted while it holds a lock
//! of the allocator, or halfway through a push to a loop's mailbox, and then stalls the loop.
//!
//! A yield has neither problem. The thread chooses the place, and it stops yielding when that takes
//! too long.
#![allow(clippy::disallowed_methods)] // measures how long a yield takes

use std::time::{Duration, Instant};

/// The most unused waiting time that the computation saves up for later yields.
const YIELD_CREDIT_MAX: Duration = Duration::from_millis(50);

/// Yields the CPU between the steps of a computation, but for at most half of the time, so that
/// other busy processes cannot starve it.
pub struct CpuYielder {
    /// The earliest time of the next yield.
    next_yield_at: Instant,
}

impl Default for CpuYielder {
    fn default() -> Self {
        Self {
            next_yield_at: Instant::now(),
        }
    }
}

impl CpuYielder {
    /// Lets other threads run if this one has used up its time slice.
    pub fn yield_if_due(&mut self) {
        let began = Instant::now();
        if self.next_yield_at <= began {
            std::thread::yield_now();
            self.record_yield_time(began, began.elapsed());
        }
    }

    fn record_yield_time(&mut self, began: Instant, waited: Duration) {
        let earliest = began.checked_sub(YIELD_CREDIT_MAX).unwrap_or(began);
        self.next_yield_at = self.next_yield_at.max(earliest) + 2 * waited;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn yielding_on_a_busy_cpu_at_most_doubles_the_run_time() {
        let step = Duration::from_micros(100);
        let time_slice = Duration::from_millis(3);
        let mut share = CpuYielder::default();
        let start = share.next_yield_at + Duration::from_secs(60);
        let mut now = start;
        for _ in 0..10_000 {
            now += step;
            if share.next_yield_at <= now {
                share.record_yield_time(now, time_slice);
                now += time_slice;
            }
        }
        assert!((2000..2100).contains(&(now - start).as_millis()));
    }
}
