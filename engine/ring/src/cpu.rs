//! CPU affinity and scheduling policy of threads.

use rustix::io::Errno;
use rustix::process::{Pid, setpriority_process};
use rustix::thread::{CpuSet, sched_getaffinity, sched_setaffinity};
use std::cell::Cell;
use std::io;
use std::sync::OnceLock;

/// The `which` argument of `ioprio_get` and `ioprio_set` that selects a single thread.
const IOPRIO_WHO_THREAD: libc::c_int = 1;
const IOPRIO_CLASS_SHIFT: u32 = 13;

/// Best-effort I/O priority at level 6, which corresponds to nice 10.
const IOPRIO_BEST_EFFORT: libc::c_long = 2 << IOPRIO_CLASS_SHIFT | 6;

/// The processors that [`reserve_cpus`] has left for all other threads.
static UNRESERVED_CPUS: OnceLock<CpuSet> = OnceLock::new();

thread_local! {
    /// The processors that this thread could use before it was pinned.
    static BEFORE_PINNING: Cell<Option<CpuSet>> = const { Cell::new(None) };
}

/// Binds the calling thread to processor `cpu` (0 is the first).
///
/// # Errors
/// EINVAL if there is no such processor, or the process may not use it.
pub fn pin_to_cpu(cpu: usize) -> io::Result<()> {
    if cpu >= CpuSet::MAX_CPU {
        return Err(io::Error::from_raw_os_error(libc::EINVAL));
    }
    BEFORE_PINNING.set(BEFORE_PINNING.get().or(sched_getaffinity(None).ok()));
    let mut set = CpuSet::new();
    set.set(cpu);
    Ok(sched_setaffinity(None, &set)?)
}

/// Moves all current and future threads of the process off `cpus`, unless no other CPU would
/// remain. A thread can still pin itself to a reserved CPU.
///
/// # Errors
/// Fails if the threads cannot be listed or moved.
pub fn reserve_cpus(cpus: &[usize]) -> io::Result<()> {
    let others = remove_cpus(sched_getaffinity(None)?, cpus);
    if cpus.is_empty() || others.count() == 0 {
        return Ok(());
    }
    let _ = UNRESERVED_CPUS.set(others);
    for task in std::fs::read_dir("/proc/self/task")? {
        let id = task?.file_name().to_str().and_then(|id| id.parse().ok());
        match sched_setaffinity(id.and_then(Pid::from_raw), &others) {
            // The thread has ended.
            Err(Errno::SRCH) => {}
            moved => moved?,
        }
    }
    Ok(())
}

/// Moves all threads except `loops` off `cpus` again, after their affinity was reset from outside.
/// No thread gains a CPU. Does nothing unless the process has called [`reserve_cpus`].
pub fn reapply_cpu_reservation(cpus: &[usize], loops: &[Pid]) {
    if UNRESERVED_CPUS.get().is_none() {
        return;
    }
    let tasks = std::fs::read_dir("/proc/self/task").into_iter().flatten();
    let ids =
        tasks.filter_map(|task| Pid::from_raw(task.ok()?.file_name().to_str()?.parse().ok()?));
    for id in ids.filter(|id| !loops.contains(id)) {
        if let Ok(allowed) = sched_getaffinity(Some(id)) {
            // This fails if the thread has ended or has no other CPU.
            let _ = sched_setaffinity(Some(id), &remove_cpus(allowed, cpus));
        }
    }
}

fn remove_cpus(mut set: CpuSet, cpus: &[usize]) -> CpuSet {
    let known = cpus.iter().filter(|cpu| **cpu < CpuSet::MAX_CPU);
    known.for_each(|cpu| set.unset(*cpu));
    set
}

/// Returns the CPUs for the kernel's workers of the calling thread: those of an unpinned thread.
pub(crate) fn kernel_worker_cpus() -> Option<libc::cpu_set_t> {
    let cpus = BEFORE_PINNING.get().or(sched_getaffinity(None).ok())?;
    // SAFETY: a CPU set is an array of integers.
    let mut set: libc::cpu_set_t = unsafe { std::mem::zeroed() };
    let count = CpuSet::MAX_CPU.min(8 * size_of_val(&set));
    for cpu in (0..count).filter(|cpu| cpus.is_set(*cpu)) {
        // SAFETY: `cpu` is less than the number of bits in the set.
        unsafe { libc::CPU_SET(cpu, &mut set) };
    }
    Some(set)
}

/// Returns a function with which a thread that the caller spawns leaves the caller's CPU. A thread
/// spawned by a pinned loop would otherwise share that CPU.
pub fn unpin_thread_callback() -> impl FnOnce() + Send {
    let before = BEFORE_PINNING.get();
    let cpus = before.map(|before| UNRESERVED_CPUS.get().copied().unwrap_or(before));
    move || {
        if let Some(cpus) = cpus {
            let _ = sched_setaffinity(None, &cpus);
        }
    }
}

/// Stops the calling thread from preempting an event loop when it wakes up (`SCHED_BATCH`). The
/// thread keeps its nice value and its I/O priority, and so its full share of a busy CPU or disk.
/// Failure is ignored, since it affects only latency.
pub fn run_as_batch_thread() {
    set_scheduling_policy(libc::SCHED_BATCH);
}

/// Sets the calling thread's nice value to 10, which cuts its share of a busy CPU to about a tenth.
/// Nothing urgent may wait for the thread or for its locks. Failure is ignored, since it affects
/// only latency.
pub fn give_way_to_loops() {
    let _ = setpriority_process(None, 10);
}

fn io_priority() -> libc::c_long {
    // SAFETY: takes no pointer.
    unsafe { libc::syscall(libc::SYS_ioprio_get, IOPRIO_WHO_THREAD, 0) }
}

/// Gives the calling thread an explicit I/O class unless it has one, and returns whether it now
/// does. Otherwise `SCHED_IDLE` implies the idle I/O class, whose reads can wait for 10 s.
fn ensure_io_priority_class() -> bool {
    // SAFETY: takes no pointer.
    let set = || unsafe {
        libc::syscall(
            libc::SYS_ioprio_set,
            IOPRIO_WHO_THREAD,
            0,
            IOPRIO_BEST_EFFORT,
        )
    };
    io_priority() >> IOPRIO_CLASS_SHIFT > 0 || set() == 0
}

/// Gives the calling thread only the CPU time that no other thread wants (`SCHED_IDLE`). The thread
/// cannot undo this. If the kernel refuses, [`give_way_to_loops`] applies.
///
/// On a busy host, the thread can stop for many seconds at any instruction, even while it holds a
/// lock of the allocator. Do not use this in a process that runs a node.
pub fn run_only_when_idle() {
    give_way_to_loops();
    if ensure_io_priority_class() {
        set_scheduling_policy(libc::SCHED_IDLE);
    }
}

fn set_scheduling_policy(policy: libc::c_int) {
    let priority: libc::c_int = 0;
    // SAFETY: the kernel's sched_param is one integer, which is only read. musl has no wrapper.
    unsafe { libc::syscall(libc::SYS_sched_setscheduler, 0, policy, &raw const priority) };
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    fn a_worker_of_a_pinned_thread_gets_all_cpus_back() {
        let allowed = sched_getaffinity(None).unwrap();
        let cpu = (0..CpuSet::MAX_CPU).find(|cpu| allowed.is_set(*cpu));
        let pinned = std::thread::spawn(move || {
            pin_to_cpu(cpu.unwrap()).unwrap();
            let unpin = unpin_thread_callback();
            std::thread::spawn(|| {
                unpin();
                sched_getaffinity(None).unwrap()
            })
        });
        assert_eq!(pinned.join().unwrap().join().unwrap(), allowed);
    }

    fn a_thread_stays_on_the_processor_it_was_given() {
        std::thread::spawn(|| {
            pin_to_cpu(0).unwrap();
            // SAFETY: takes no arguments.
            assert_eq!(unsafe { libc::sched_getcpu() }, 0);
        })
        .join()
        .unwrap();
    }

    fn only_the_calling_thread_becomes_idle() {
        // SAFETY: takes no pointer.
        let policy = || unsafe { libc::sched_getscheduler(0) };
        let before = policy();
        let other = std::thread::spawn(move || {
            run_only_when_idle();
            policy()
        });
        assert_eq!(
            (other.join().unwrap(), policy()),
            (libc::SCHED_IDLE, before)
        );
    }

    fn an_idle_thread_does_not_get_the_idle_class_for_its_reads() {
        let other = std::thread::spawn(|| {
            run_only_when_idle();
            io_priority()
        });
        assert_eq!(other.join().unwrap(), IOPRIO_BEST_EFFORT);
    }

    fn pinning_to_a_missing_cpu_is_an_error() {
        for cpu in [1023, 1024, usize::MAX] {
            assert_eq!(
                pin_to_cpu(cpu).unwrap_err().raw_os_error(),
                Some(libc::EINVAL)
            );
        }
    }

    pub(crate) fn all() -> Vec<crate::harness::Trial> {
        tests![NOTHING:
            a_worker_of_a_pinned_thread_gets_all_cpus_back,
            a_thread_stays_on_the_processor_it_was_given,
            only_the_calling_thread_becomes_idle,
            an_idle_thread_does_not_get_the_idle_class_for_its_reads,
            pinning_to_a_missing_cpu_is_an_error,
        ]
    }
}
