//! Where each event loop runs and how busy it is, according to the kernel.
//!
//! A loop registers its thread once. Readers then take everything from `/proc`, so the numbers cost
//! the loop nothing, and they show what the scheduler does rather than what was configured.

use quorate_raft::Instant;
use rustix::thread::{CpuSet, Pid, gettid, sched_getaffinity};
use serde::Serialize;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// The shortest time between two samples. Shares of time are measured from the older of two.
const SAMPLE_INTERVAL_MS: u64 = 5000;

/// The unit of CPU time in `/proc`, which is part of the ABI of x86-64 and arm64. Asking rustix for
/// it would crash under valgrind, because rustix then reads the vDSO, which valgrind unmaps.
const TICKS_PER_SECOND: u64 = 100;

/// The threads of a node's event loops.
#[derive(Debug, Default)]
pub struct LoopRegistry(Mutex<Vec<LoopThread>>);

/// The thread of one event loop.
#[derive(Clone, Debug)]
pub struct LoopThread {
    /// `raft`, `log` or `client-N`.
    pub name: String,
    /// The kernel's id of the thread.
    pub thread_id: Pid,
    /// The CPU that `quorate.pin.cpus` assigns to the loop.
    pub pinned_cpu: Option<usize>,
    /// The thread's directory in `/proc`, whose ids can be those of another PID namespace.
    proc_dir: PathBuf,
    /// The last two samples, the older one first.
    usage_samples: [(Instant, ThreadCpuUsage); 2],
}

/// The scheduler's statistics of a thread.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ThreadCpuUsage {
    /// The CPU on which the thread last ran.
    last_cpu: u64,
    pub run_time: Duration,
    /// The time in which the thread was runnable but had no CPU.
    pub run_queue_time: Duration,
}

/// The state of one loop, as `/api/status` shows it.
#[derive(Debug, Serialize)]
pub(crate) struct LoopStatus {
    pub name: String,
    pub cpu: u64,
    pub pinned_cpu: Option<usize>,
    allowed_cpus: String,
    is_misplaced: bool,
    /// The share of the last seconds in which the loop ran.
    busy: f64,
    /// The share of the last seconds in which the loop waited for a CPU.
    waiting: f64,
    #[serde(skip)]
    pub allowed_count: usize,
    #[serde(skip)]
    pub usage: ThreadCpuUsage,
}

impl LoopRegistry {
    /// Adds the calling thread as the loop `name`.
    pub fn register(&self, name: String, pinned_cpu: Option<usize>, now: Instant) {
        let proc_dir =
            Path::new("/proc").join(fs::read_link("/proc/thread-self").unwrap_or_default());
        let usage_samples = [(now, ThreadCpuUsage::read(&proc_dir).unwrap_or_default()); 2];
        let mut threads = self.lock();
        threads.push(LoopThread {
            name,
            thread_id: gettid(),
            pinned_cpu,
            proc_dir,
            usage_samples,
        });
        threads.sort_by_key(|one| (one.name != "raft", one.name.len(), one.name.clone()));
    }

    /// Returns the threads of the raft loop, the log loop and the client loops, in this order.
    #[must_use]
    pub fn threads(&self) -> Vec<LoopThread> {
        self.lock().clone()
    }

    /// Takes a new sample of each loop if one is due.
    pub(crate) fn sample_cpu_usage(&self, now: Instant) {
        for thread in &mut *self.lock() {
            if now.ms_since(thread.usage_samples[1].0) >= SAMPLE_INTERVAL_MS
                && let Some(usage) = ThreadCpuUsage::read(&thread.proc_dir)
            {
                thread.usage_samples = [thread.usage_samples[1], (now, usage)];
            }
        }
    }

    /// Returns the state of each loop whose statistics can be read.
    pub(crate) fn statuses(&self, now: Instant) -> Vec<LoopStatus> {
        self.threads()
            .iter()
            .filter_map(|thread| thread.status(now))
            .collect()
    }

    fn lock(&self) -> MutexGuard<'_, Vec<LoopThread>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl LoopThread {
    /// Returns the CPUs on which the loop may run, or `None` if its thread has ended.
    #[must_use]
    pub fn allowed_cpus(&self) -> Option<Vec<usize>> {
        let set = sched_getaffinity(Some(self.thread_id)).ok()?;
        Some(
            (0..CpuSet::MAX_CPU)
                .filter(|cpu| set.is_set(*cpu))
                .collect(),
        )
    }

    /// Describes the problem if the loop has an assigned CPU but is not confined to it.
    #[must_use]
    pub fn describe_pinning_problem(&self) -> Option<String> {
        let cpu = self.pinned_cpu?;
        let allowed = self.allowed_cpus().filter(|allowed| *allowed != [cpu])?;
        Some(format!(
            "the {} loop runs on CPU {}, but quorate.pin.cpus assigns it CPU {cpu}. Check that \
             this CPU is online and in the node's cpuset, and run `taskset -pc {cpu} {}`. Or \
             correct the setting and restart the node",
            self.name,
            format_cpu_list(&allowed),
            self.thread_id.as_raw_nonzero()
        ))
    }

    fn status(&self, now: Instant) -> Option<LoopStatus> {
        let usage = ThreadCpuUsage::read(&self.proc_dir)?;
        let allowed = self.allowed_cpus()?;
        let (since, before) = self.usage_samples[0];
        let elapsed = now.since(since).max(Duration::from_millis(1));
        let share = |time: Duration| time.div_duration_f64(elapsed).min(1.0);
        Some(LoopStatus {
            name: self.name.clone(),
            cpu: usage.last_cpu,
            pinned_cpu: self.pinned_cpu,
            allowed_cpus: format_cpu_list(&allowed),
            is_misplaced: self.pinned_cpu.is_some_and(|cpu| allowed != [cpu]),
            busy: share(usage.run_time.saturating_sub(before.run_time)),
            waiting: share(usage.run_queue_time.saturating_sub(before.run_queue_time)),
            allowed_count: allowed.len(),
            usage,
        })
    }
}

impl ThreadCpuUsage {
    fn read(dir: &Path) -> Option<Self> {
        let stat = fs::read_to_string(dir.join("stat")).ok()?;
        let schedstat = fs::read_to_string(dir.join("schedstat")).unwrap_or_default();
        Self::parse(&stat, &schedstat, TICKS_PER_SECOND)
    }

    /// Parses a thread's statistics. In `stat`, fields 14 and 15 are the user and system time in
    /// ticks, and field 39 is the CPU. The second field of `schedstat` is the waiting time in ns.
    fn parse(stat: &str, schedstat: &str, ticks_per_s: u64) -> Option<Self> {
        let (_, fields) = stat.rsplit_once(") ")?;
        let field = |number: usize| fields.split(' ').nth(number - 3)?.parse::<u64>().ok();
        let running_ms = ((field(14)? + field(15)?) * 1000).checked_div(ticks_per_s)?;
        let waiting_ns = schedstat.split(' ').nth(1).and_then(|ns| ns.parse().ok());
        Some(Self {
            last_cpu: field(39)?,
            run_time: Duration::from_millis(running_ms),
            run_queue_time: Duration::from_nanos(waiting_ns.unwrap_or(0)),
        })
    }
}

/// Formats CPU numbers as the kernel does, such as `0-3,8`.
#[must_use]
pub fn format_cpu_list(cpus: &[usize]) -> String {
    let ranges = cpus.chunk_by(|cpu, next| cpu.checked_add(1) == Some(*next));
    let ranges = ranges.map(|range| match range {
        [first, .., last] => format!("{first}-{last}"),
        _ => range[0].to_string(),
    });
    ranges.collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cpu_usage_ratios_cover_only_the_last_two_samples() {
        let dir = tempfile::tempdir().unwrap();
        let loops = LoopRegistry::default();
        loops.register("raft".into(), None, Instant(0));
        assert_eq!(loops.statuses(Instant(0)).len(), 1);
        loops.lock()[0].proc_dir = dir.path().into();
        for (seconds, running_s, waiting_s) in [(90, 80, 7), (95, 81, 7), (98, 82, 8)] {
            let mut fields = vec!["0".to_owned(); 50];
            fields[12] = (running_s * rustix::param::clock_ticks_per_second()).to_string();
            fields[36] = "6".to_owned();
            fs::write(
                dir.path().join("stat"),
                format!("7 (a) b) {}", fields.join(" ")),
            )
            .unwrap();
            fs::write(
                dir.path().join("schedstat"),
                format!("1 {waiting_s}000000000 3\n"),
            )
            .unwrap();
            loops.sample_cpu_usage(Instant(0).plus_ms(seconds * 1000));
        }
        let status = &loops.statuses(Instant(0).plus_ms(98_000))[0];
        assert_eq!((status.cpu, status.busy, status.waiting), (6, 0.25, 0.125));
        assert!(!status.is_misplaced);
    }

    #[test]
    fn consecutive_cpus_are_shown_as_a_range() {
        assert_eq!(format_cpu_list(&[0, 1, 2, 5, 7, 8]), "0-2,5,7-8");
    }
}
