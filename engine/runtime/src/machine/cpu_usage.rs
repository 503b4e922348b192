//! Measures how much of the CPU time that it can get a node uses.
//!
//! The core needs this to tell a leader that is short of CPU time because of its load from one on a
//! sick host. The kernel's files are read on a background thread, because some of them take locks.

#![allow(clippy::disallowed_methods)] // a worker thread takes the samples

use super::cgroup::ControlGroups;
use quorate_raft::CpuUsage;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Instant;

/// The unit of CPU time in `/proc/self/stat`, which is part of the ABI of x86-64 and arm64.
const NANOS_PER_TICK: u64 = 10_000_000;

/// The kernel's counters at one moment, in ns.
#[derive(Clone, Copy, Debug, Default)]
struct Counters {
    elapsed: u64,
    process_ran: u64,
    /// The time in which the raft loop ran, and that in which it waited for a CPU.
    loop_ran_and_waited: Option<(u64, u64)>,
}

impl Counters {
    fn usage_since(self, before: Self, quota_millicpus: Option<u32>) -> CpuUsage {
        let per_mille = |part: u64, whole: u64| {
            u32::try_from(part.saturating_mul(1000) / whole.max(1)).unwrap_or(u32::MAX)
        };
        let elapsed = self.elapsed - before.elapsed;
        let process_ran = self.process_ran.saturating_sub(before.process_ran);
        let (ran, waited) = match (self.loop_ran_and_waited, before.loop_ran_and_waited) {
            (Some(now), Some(then)) => (now.0.saturating_sub(then.0), now.1.saturating_sub(then.1)),
            // A kernel without these statistics leaves only the whole process.
            _ => (process_ran, 0),
        };
        CpuUsage {
            loop_busy_per_mille: per_mille(ran, elapsed.saturating_sub(waited)).min(1000),
            used_millicpus: per_mille(process_ran, elapsed),
            quota_millicpus,
        }
    }
}

/// The result of the latest sample, which the raft loop reads.
#[derive(Clone, Debug, Default)]
pub(crate) struct SharedCpuUsage(Arc<Mutex<CpuUsage>>);

impl SharedCpuUsage {
    /// Returns the usage, or `None` while it is being replaced.
    pub(crate) fn try_get(&self) -> Option<CpuUsage> {
        self.0.try_lock().ok().map(|usage| *usage)
    }

    /// Returns a function that takes a sample of the process, and of the calling thread as its raft
    /// loop.
    pub(crate) fn sampler(&self) -> impl FnMut() + Send + use<> {
        let thread = fs::read_link("/proc/thread-self").unwrap_or_default();
        let loop_statistics: PathBuf = Path::new("/proc").join(thread).join("schedstat");
        let (shared, began_at) = (self.clone(), Instant::now());
        let mut before = read_counters(began_at, &loop_statistics);
        move || {
            let counters = read_counters(began_at, &loop_statistics);
            let quota = ControlGroups::for_current_process().cpu_quota_millicpus();
            let usage = counters.usage_since(before, quota);
            before = counters;
            *shared.0.lock().unwrap_or_else(PoisonError::into_inner) = usage;
        }
    }
}

fn read_counters(began_at: Instant, loop_statistics: &Path) -> Counters {
    let stat = fs::read_to_string("/proc/self/stat").unwrap_or_default();
    // The user time and the system time are the 12th and the 13th field after the name.
    let fields = stat.rsplit_once(") ").map_or("", |(_, fields)| fields);
    let ticks = fields.split(' ').skip(11).take(2);
    let ticks: u64 = ticks.filter_map(|field| field.parse::<u64>().ok()).sum();
    let schedstat = fs::read_to_string(loop_statistics).unwrap_or_default();
    let mut times = schedstat.split(' ').map_while(|field| field.parse().ok());
    Counters {
        elapsed: u64::try_from(began_at.elapsed().as_nanos()).unwrap_or(u64::MAX),
        process_ran: ticks * NANOS_PER_TICK,
        loop_ran_and_waited: times.next().zip(times.next()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn loop_is_busy_by_the_share_of_the_time_in_which_it_could_run() {
        let before = Counters {
            loop_ran_and_waited: Some((0, 0)),
            ..Counters::default()
        };
        for (loop_ran_and_waited, busy) in
            [(Some((90, 900)), 900), (Some((90, 0)), 90), (None, 150)]
        {
            let counters = Counters {
                elapsed: 1000,
                process_ran: 150,
                loop_ran_and_waited,
            };
            let usage = counters.usage_since(before, None);
            assert_eq!(
                (usage.loop_busy_per_mille, usage.used_millicpus),
                (busy, 150)
            );
        }
    }

    #[test]
    fn work_of_this_thread_shows_in_a_sample() {
        let shared = SharedCpuUsage::default();
        let mut sample = shared.sampler();
        let stat = Path::new("/proc/self/schedstat");
        let start = read_counters(Instant::now(), stat).process_ran;
        while read_counters(Instant::now(), stat).process_ran < start + 3 * NANOS_PER_TICK {}
        sample();
        let usage = shared.try_get().unwrap();
        assert!(usage.used_millicpus > 0 && usage.loop_busy_per_mille > 0);
    }
}
