//! A small thread pool that performs disk operations with blocking system calls.
//!
//! A linked chain runs in order on one thread and stops at the first failed or short operation,
//! like io_uring's links. Results are posted only after the call returns, so a reported flush has
//! really happened. Nothing is retried.

use crate::completion::{Completion, CompletionKind};
use crate::op::Op;
use crate::waker::Waker;
use rustix::io::{Errno, ReadWriteFlags, pread, pwrite, pwritev2};
use std::collections::VecDeque;
use std::io::{self, IoSlice};
use std::sync::{Arc, Condvar, Mutex, MutexGuard};
use std::thread::{self, JoinHandle};
use std::time::Duration;

/// Maximum pool size: one thread for each of a write group's two writes.
const WORKERS_MAX: usize = 2;

/// How long dropping the pool waits for running system calls.
const DROP_WAIT: Duration = Duration::from_secs(2);

/// A disk operation queued for the pool.
pub(crate) struct DiskOp {
    pub(crate) op: Op,
    pub(crate) user: u64,
    /// Whether the next operation may start only after this one fully succeeds.
    pub(crate) link: bool,
}

/// A loop's handle to its disk thread pool.
pub(crate) struct Disk {
    shared: Arc<Shared>,
    workers: Vec<JoinHandle<()>>,
    /// Number of submitted operations whose results have not been collected.
    in_flight: usize,
    /// A reusable buffer for collecting results.
    collected: Vec<Completion>,
}

/// The state shared by a loop and its disk threads.
struct Shared {
    queue: Mutex<Queue>,
    /// Signalled when work is queued or the pool is stopping.
    work_available: Condvar,
    /// Signalled when a worker exits.
    worker_exited: Condvar,
    results: Mutex<Vec<Completion>>,
    waker: Waker,
}

#[derive(Default)]
struct Queue {
    /// Queued operations, which always form complete linked chains.
    queued_ops: VecDeque<DiskOp>,
    idle: usize,
    running: usize,
    stop: bool,
}

impl Disk {
    /// Creates an empty pool that wakes the loop through `waker` when results are ready.
    pub(crate) fn new(waker: Waker) -> Disk {
        Disk {
            shared: Arc::new(Shared {
                queue: Mutex::default(),
                work_available: Condvar::new(),
                worker_exited: Condvar::new(),
                results: Mutex::default(),
                waker,
            }),
            workers: Vec::new(),
            in_flight: 0,
            collected: Vec::new(),
        }
    }

    /// Queues complete chains. If no worker exists and none can be spawned, they fail with the
    /// spawn error.
    pub(crate) fn submit(&mut self, steps: &mut Vec<DiskOp>, out: &mut Vec<Completion>) {
        if steps.is_empty() {
            return;
        }
        let chains = steps.iter().filter(|step| !step.link).count();
        if let Err(error) = self.ensure_workers(chains) {
            let errno = error.raw_os_error().unwrap_or(libc::EAGAIN);
            out.extend(steps.drain(..).map(|step| step.end(-errno)));
            return;
        }
        self.in_flight += steps.len();
        let mut queue = self.shared.queue();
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
        let idle = self.shared.queue().idle;
        let missing = chains.saturating_sub(idle);
        for _ in 0..missing.min(WORKERS_MAX - self.workers.len()) {
            let shared = Arc::clone(&self.shared);
            self.shared.queue().running += 1;
            let unpin = crate::cpu::unpinning();
            let spawned = thread::Builder::new().name("disk".into()).spawn(move || {
                unpin();
                shared.work();
            });
            match spawned {
                Ok(worker) => self.workers.push(worker),
                Err(error) => {
                    self.shared.queue().running -= 1;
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
    pub(crate) fn collect(&mut self, out: &mut Vec<Completion>) {
        if self.in_flight == 0 {
            return;
        }
        std::mem::swap(&mut self.collected, &mut *lock(&self.shared.results));
        self.in_flight -= self.collected.len();
        out.append(&mut self.collected);
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        let mut queue = self.shared.queue();
        queue.stop = true;
        let given_up = std::mem::take(&mut queue.queued_ops);
        self.shared.work_available.notify_all();
        let runs = |queue: &mut Queue| queue.running > 0;
        let waited = self
            .shared
            .worker_exited
            .wait_timeout_while(queue, DROP_WAIT, runs);
        let (queue, timeout) = waited.unwrap_or_else(|error| error.into_inner());
        drop((queue, given_up));
        if !timeout.timed_out() {
            for worker in self.workers.drain(..) {
                let _ = worker.join();
            }
        }
    }
}

impl Shared {
    fn queue(&self) -> MutexGuard<'_, Queue> {
        lock(&self.queue)
    }

    /// Runs a worker's main loop.
    fn work(&self) {
        let mut chain = Vec::new();
        let mut ended = Vec::new();
        while self.next_chain(&mut chain) {
            run_chain(&mut chain, &mut ended);
            lock(&self.results).append(&mut ended);
            self.waker.wake();
        }
        self.queue().running -= 1;
        self.worker_exited.notify_all();
    }

    /// Waits for the next linked chain. Returns `false` if the pool is stopping.
    fn next_chain(&self, chain: &mut Vec<DiskOp>) -> bool {
        let mut queue = self.queue();
        queue.idle += 1;
        let nothing = |queue: &mut Queue| queue.queued_ops.is_empty() && !queue.stop;
        let waited = self.work_available.wait_while(queue, nothing);
        queue = waited.unwrap_or_else(|error| error.into_inner());
        queue.idle -= 1;
        while let Some(step) = queue.queued_ops.pop_front() {
            let link = step.link;
            chain.push(step);
            if !link {
                break;
            }
        }
        !queue.stop
    }
}

/// Locks `mutex`, ignoring poisoning because no critical section can panic.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(|error| error.into_inner())
}

fn run_chain(chain: &mut Vec<DiskOp>, ended: &mut Vec<Completion>) {
    let mut broken = false;
    for mut step in chain.drain(..) {
        let result = if broken {
            -libc::ECANCELED
        } else {
            execute(&mut step.op)
        };
        broken |= !step.op.is_complete(result);
        ended.push(step.end(result));
    }
}

/// Performs the operation's system call, and returns a byte count or negated errno.
fn execute(op: &mut Op) -> i32 {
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
        Op::Read {
            file,
            position,
            buf,
        } => pread(file, &mut buf[..], *position),
        _ => unreachable!("not a disk operation"),
    };
    match result {
        // Linux moves less than 2 GiB in one call.
        Ok(count) => i32::try_from(count).expect("a count below 2^31"),
        Err(error) => -Errno::raw_os_error(error),
    }
}

impl DiskOp {
    fn end(self, result: i32) -> Completion {
        let kind: Option<CompletionKind> = self.op.finish(result);
        Completion {
            user: self.user,
            kind: kind.expect("not an internal operation"),
        }
    }
}
