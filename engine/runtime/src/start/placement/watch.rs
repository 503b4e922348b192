//! Notices when a pinned loop loses its CPU, and pins it again where that is right.
//!
//! The kernel can reset the affinity of every thread when a cpuset changes or a CPU goes offline,
//! and an operator can do so with `taskset`. If the loop's new affinity still contains its CPU, the
//! node pins the loop again. Otherwise the CPU was taken away, so the node only warns, and waits
//! until the CPU is given back. It never widens an affinity that was set from outside.

use crate::thread_group;
use quorate_observe::clock::Clock;
use quorate_observe::metrics::loops::{LoopRegistry, LoopThread};
use quorate_wire::problems::throttle::Throttle;
use rustix::thread::{CpuSet, Pid, sched_getaffinity, sched_setaffinity};
use std::sync::Arc;
use std::sync::mpsc::{RecvTimeoutError, SyncSender, sync_channel};
use std::time::Duration;
use std::{fs, io};

const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// The rate limit of the lines about renewed pinning. A container runtime may rewrite a cpuset
/// every few seconds.
const REPIN_LOG_RATE_LIMIT: Throttle = Throttle::new(8, 600_000);

/// Starts the thread that watches `loops` until the returned sender is dropped.
pub(super) fn start_pinning_watcher(
    loops: Arc<LoopRegistry>,
    reserved: Vec<usize>,
    clock: Clock,
) -> io::Result<SyncSender<()>> {
    let (stop, stopped) = sync_channel(0);
    thread_group::spawn("placement", move || {
        let mut lines = REPIN_LOG_RATE_LIMIT;
        let mut reported = Vec::new();
        let initial_affinity = sched_getaffinity(None);
        while stopped.recv_timeout(CHECK_INTERVAL) == Err(RecvTimeoutError::Timeout) {
            let threads = loops.threads();
            let renewed: Vec<_> = threads
                .iter()
                .filter(|thread| restore_cpu_pinning(thread))
                .map(|thread| &thread.name)
                .collect();
            if !renewed.is_empty() {
                let pinned = threads.iter().filter(|thread| thread.pinned_cpu.is_some());
                let ids: Vec<_> = pinned.map(|thread| thread.thread_id).collect();
                quorate_ring::reapply_cpu_reservation(&reserved, &ids);
                if lines.admit(clock.instant()).is_some() {
                    tracing::info!(
                        loops = ?renewed,
                        "pinned loops again whose CPU affinity was changed from outside"
                    );
                }
            }
            if let Ok(affinity) = sched_getaffinity(None)
                && Ok(affinity) != initial_affinity
            {
                for thread in &threads {
                    move_uring_workers(thread.thread_id, &affinity);
                }
            }
            let problems: Vec<_> = threads
                .iter()
                .filter_map(LoopThread::describe_pinning_problem)
                .collect();
            for problem in problems.iter().filter(|one| !reported.contains(*one)) {
                tracing::warn!("placement: {problem}");
            }
            if problems.is_empty() && !reported.is_empty() {
                tracing::info!("each pinned loop runs on its CPU again");
            }
            reported = problems;
        }
    })?;
    Ok(stop)
}

/// Pins a loop whose affinity contains its CPU and others. Returns whether it did.
fn restore_cpu_pinning(thread: &LoopThread) -> bool {
    let (Some(cpu), Some(allowed)) = (thread.pinned_cpu, thread.allowed_cpus()) else {
        return false;
    };
    if allowed.len() == 1 || !allowed.contains(&cpu) {
        return false;
    }
    let mut only = CpuSet::new();
    only.set(cpu);
    sched_setaffinity(Some(thread.thread_id), &only).is_ok()
}

/// Moves the io_uring workers of the thread `owner` to `cpus`. The kernel starts each new worker on
/// the CPUs that the node had when it opened the ring, even if `taskset` has taken them away since.
fn move_uring_workers(owner: Pid, cpus: &CpuSet) {
    let worker_name = format!("iou-wrk-{}\n", owner.as_raw_nonzero());
    for task in fs::read_dir("/proc/self/task")
        .into_iter()
        .flatten()
        .flatten()
    {
        if fs::read_to_string(task.path().join("comm")).is_ok_and(|name| name == worker_name)
            && let Ok(id) = task.file_name().to_string_lossy().parse()
        {
            // This fails if the worker has ended, or if the kernel is too old to move workers.
            let _ = sched_setaffinity(Pid::from_raw(id), cpus);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rustix::thread::{gettid, sched_getcpu};

    #[test]
    fn only_io_uring_workers_of_the_given_loop_change_cpu_affinity() {
        let owner = gettid();
        let before = sched_getaffinity(None).unwrap();
        let mut narrowed = CpuSet::new();
        narrowed.set(sched_getcpu());
        for (id, expected) in [(owner.as_raw_nonzero().get(), narrowed), (0, before)] {
            let worker = std::thread::Builder::new().name(format!("iou-wrk-{id}"));
            let affinity = worker.spawn(move || {
                move_uring_workers(owner, &narrowed);
                sched_getaffinity(None).unwrap()
            });
            assert_eq!(affinity.unwrap().join().unwrap(), expected);
        }
    }
}
