//! A small thread pool that performs disk operations with blocking system calls.
//!
//! A linked chain runs in order on one thread and stops at the first failed or short operation,
//! like io_uring's links. Results are posted only after the call returns, so a reported flush has
//! really happened. Nothing is retried.

use crate::completion::{Completion, CompletionKind};
use crate::op::Op;
use crate::waker::Waker;
use rustix::io::{Errno, ReadWriteFlags, pwrite, pwritev2};
use std::collections::VecDeque;
use std::io::{self, IoSlice};
use std::sync::{Arc, Condvar, Mutex, MutexGuard};
use std::thread::{self, JoinHandle};
use std::time::Duration;

/// Maximum pool size: one thread for each of two overlapping write groups, and one for the write
/// that puts earlier groups in their place.
const WORKERS_MAX: usize = 3;

/// How long dropping the pool waits for running system calls.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(2);

/// A disk operation queued for the pool.
pub(crate) struct DiskOp {
    pub(crate) op: Op,
    pub(crate) user_data: u64,
    /// Whether the next operation may start only after this one fully succeeds.
    pub(crate) is_linked_to_next: bool,
}

/// A loop's handle to its disk thread pool.
pub(crate) struct DiskThreadPool {
    shared: Arc<SharedPoolState>,
    workers: Vec<JoinHandle<()>>,
    /// Number of submitted operations whose results have not been collected.
    in_flight_ops: usize,
    /// A reusable buffer for collecting results.
    completion_buffer: Vec<Completion>,
}

/// The state shared by a loop and its disk threads.
struct SharedPoolState {
    queue: Mutex<WorkQueue>,
    /// Signalled when work is queued or the pool is stopping.
    work_available: Condvar,
    /// Signalled when a worker exits.
    worker_exited: Condvar,
    results: Mutex<Vec<Completion>>,
    waker: Waker,
}

#[derive(Default)]
struct WorkQueue {
    /// Queued operations, which always form complete linked chains.
    queued_ops: VecDeque<DiskOp>,
    idle_workers: usize,
    running_workers: usize,
    should_stop: bool,
}

impl DiskThreadPool {
    /// Creates an empty pool that wakes the loop through `waker` when results are ready.
    pub(crate) fn new(waker: Waker) -> DiskThreadPool {
        DiskThreadPool {
            shared: Arc::new(SharedPoolState {
                queue: Mutex::default(),
                work_available: Condvar::new(),
                worker_exited: Condvar::new(),
                results: Mutex::default(),
                waker,
            }),
            workers: Vec::new(),
            in_flight_ops: 0,
            completion_buffer: Vec::new(),
        }
    }

    /// Queues complete chains. If no worker exists and none can be spawned, they fail with the
    /// spawn error.
    pub(crate) fn submit(&mut self, steps: &mut Vec<DiskOp>, out: &mut Vec<Completion>) {
        if steps.is_empty() {
            return;
        }
        let chains = steps.iter().filter(|step| !step.is_linked_to_next).count();
        if let Err(error) = self.ensure_workers(chains) {
            let errno = error.raw_os_error().unwrap_or(libc::EAGAIN);
            out.extend(steps.drain(..).map(|step| step.into_completion(-errno)));
            return;
        }
        self.in_flight_ops += steps.len();
        let mut queue = self.shared.lock_queue();
        queue.queued_ops.extend(steps.drain(..));
        drop(queue);
        for _ in 0..chains.min(self.workers.len()) {
            self.shared.work_available.notify_one();
        }
    }

    /// Spawns the first worker thread unless it exists. From then on, no submission fails.
    pub(crate) fn spawn_first_worker(&mut self) -> io::Result<()> {
        self.ensure_workers(usize::from(self.workers.is_empty()))
    }

    /// Spawns worker threads until `chains` of them are available or the pool is at its size limit.
    /// A chain is a sequence of linked disk operations that one thread runs in order.
    ///
    /// Fails only if spawning fails and the pool has no thread at all.
    fn ensure_workers(&mut self, chains: usize) -> io::Result<()> {
        let idle = self.shared.lock_queue().idle_workers;
        let missing = chains.saturating_sub(idle);
        for _ in 0..missing.min(WORKERS_MAX - self.workers.len()) {
            let shared = Arc::clone(&self.shared);
            self.shared.lock_queue().running_workers += 1;
            let unpin = crate::cpu::unpin_thread_callback();
            let spawned = thread::Builder::new().name("disk".into()).spawn(move || {
                unpin();
                shared.run_worker();
            });
            match spawned {
                Ok(worker) => self.workers.push(worker),
                Err(error) => {
                    self.shared.lock_queue().running_workers -= 1;
                    if self.workers.is_empty() {
                        return Err(error);
                    }
                    break;
                }
            }
        }
        Ok(())
    }

    #[cfg(test)]
    pub(crate) fn workers_count(&self) -> usize {
        self.workers.len()
    }

    /// Appends the finished operations to `out`.
    pub(crate) fn collect_completions(&mut self, out: &mut Vec<Completion>) {
        if self.in_flight_ops == 0 {
            return;
        }
        std::mem::swap(
            &mut self.completion_buffer,
            &mut *lock(&self.shared.results),
        );
        self.in_flight_ops -= self.completion_buffer.len();
        out.append(&mut self.completion_buffer);
    }
}

impl Drop for DiskThreadPool {
    fn drop(&mut self) {
        let mut queue = self.shared.lock_queue();
        queue.should_stop = true;
        let given_up = std::mem::take(&mut queue.queued_ops);
        self.shared.work_available.notify_all();
        let runs = |queue: &mut WorkQueue| queue.running_workers > 0;
        let waited = self
            .shared
            .worker_exited
            .wait_timeout_while(queue, SHUTDOWN_TIMEOUT, runs);
        let (queue, timeout) = waited.unwrap_or_else(|error| error.into_inner());
        drop((queue, given_up));
        if !timeout.timed_out() {
            for worker in self.workers.drain(..) {
                let _ = worker.join();
            }
        }
    }
}

impl SharedPoolState {
    fn lock_queue(&self) -> MutexGuard<'_, WorkQueue> {
        lock(&self.queue)
    }

    /// Runs a worker's main loop.
    fn run_worker(&self) {
        let mut chain = Vec::new();
        let mut ended = Vec::new();
        while self.wait_for_linked_ops(&mut chain) {
            run_linked_ops(&mut chain, &mut ended);
            lock(&self.results).append(&mut ended);
            self.waker.wake();
        }
        self.lock_queue().running_workers -= 1;
        self.worker_exited.notify_all();
    }

    /// Waits for the next linked chain. Returns `false` if the pool is stopping.
    fn wait_for_linked_ops(&self, chain: &mut Vec<DiskOp>) -> bool {
        let mut queue = self.lock_queue();
        queue.idle_workers += 1;
        let nothing = |queue: &mut WorkQueue| queue.queued_ops.is_empty() && !queue.should_stop;
        let waited = self.work_available.wait_while(queue, nothing);
        queue = waited.unwrap_or_else(|error| error.into_inner());
        queue.idle_workers -= 1;
        while let Some(step) = queue.queued_ops.pop_front() {
            let link = step.is_linked_to_next;
            chain.push(step);
            if !link {
                break;
            }
        }
        !queue.should_stop
    }
}

/// Locks `mutex`, ignoring poisoning because no critical section can panic.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(|error| error.into_inner())
}

fn run_linked_ops(chain: &mut Vec<DiskOp>, ended: &mut Vec<Completion>) {
    let mut broken = false;
    for mut step in chain.drain(..) {
        let result = if broken {
            -libc::ECANCELED
        } else {
            execute_disk_op(&mut step.op)
        };
        broken |= !step.op.is_full_success(result);
        ended.push(step.into_completion(result));
    }
}

/// Performs the operation's system call, and returns a byte count or negated errno.
fn execute_disk_op(op: &mut Op) -> i32 {
    let result = match op {
        Op::Write {
            file,
            position,
            buf,
            dsync: false,
        } => pwrite(file, buf, *position),
        Op::Write {
            file,
            position,
            buf,
            dsync: true,
        } => pwritev2(file, &[IoSlice::new(buf)], *position, ReadWriteFlags::DSYNC),
        Op::Flush { file } => rustix::fs::fdatasync(file).map(|()| 0),
        _ => unreachable!("not a disk operation"),
    };
    match result {
        // Linux moves less than 2 GiB in one call.
        Ok(count) => i32::try_from(count).expect("a count below 2^31"),
        Err(error) => -Errno::raw_os_error(error),
    }
}

impl DiskOp {
    fn into_completion(self, result: i32) -> Completion {
        let kind: Option<CompletionKind> = self.op.into_completion(result);
        Completion {
            user: self.user_data,
            kind: kind.expect("not an internal operation"),
        }
    }
}
