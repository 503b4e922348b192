//! The queues of the background threads, and their loops.

use super::{BackgroundCounts, Done, Mailbox};
use crate::loops::cpu_share::CpuYielder;
use crate::loops::disk_budget::scrub::ScrubThrottle;
use crate::thread_group;
use bytes::Bytes;
use quorate_format::Decompressor;
use quorate_ring::run_as_batch_thread;
use quorate_storage::{Disk, ReadError, ReadPlan, ReadState};
use std::collections::VecDeque;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, TrySendError, sync_channel};
use std::time::Duration;

/// Capacity of each worker's job queue. Far fewer jobs are normally pending: one storage job, one
/// state file, dozens of reads and one lookup per peer.
const QUEUED_JOBS_MAX: usize = 4096;

/// Capacity of a loop's result mailbox. It exceeds a job queue's capacity, so that workers never
/// have to wait for a loop.
pub(super) const QUEUED_RESULTS_MAX: usize = 4 * QUEUED_JOBS_MAX;

/// Pause between segment preallocation steps, which leaves the disk to commits. Steps are few,
/// because one delays a concurrent commit about equally whatever its size.
const PREALLOCATION_PAUSE: Duration = Duration::from_millis(10);

/// The number of bytes that a log read validates and copies between two yields of the CPU.
const READ_BYTES_PER_YIELD: usize = 64 << 10;

/// Each worker's thread name, and whether it gives way to the loops. Such a worker preempts no
/// other thread when it wakes up, and yields the CPU between two jobs.
const WORKER_THREAD_SPECS: [(&str, bool); 13] = [
    ("votes", false),
    ("files", false),
    ("reads", true),
    ("scans", true),
    ("catch-up", true),
    ("scrub", true),
    ("snapshots", true),
    ("searches", true),
    ("repairs", true),
    ("downloads", false),
    ("checks", true),
    ("filters", true),
    ("names", false),
];

/// Identifies a worker thread by its index in [`WORKER_THREAD_SPECS`].
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum WorkerKind {
    Votes,
    Files,
    Reads,
    Scans,
    CatchUp,
    Scrub,
    Snapshots,
    Searches,
    Repairs,
    Downloads,
    Checks,
    Filters,
    Names,
    /// A low-priority job for the files thread, which runs it only after being idle for a while.
    Spare,
}

/// The state that a worker thread reuses across jobs.
#[derive(Default)]
pub(crate) struct WorkerState {
    pub decompressor: Decompressor,
    pub scrub_throttle: ScrubThrottle,
    pub cpu: CpuYielder,
    read_state: ReadState,
}

impl WorkerState {
    /// Runs a log read, and yields the CPU between its batches.
    pub(super) fn read_log(
        &mut self,
        plan: &ReadPlan,
        disk: &impl Disk,
    ) -> Result<Bytes, ReadError> {
        let mut bytes_since_yield = 0;
        plan.run_with(disk, &mut self.read_state, &mut |bytes| {
            bytes_since_yield += bytes;
            if bytes_since_yield >= READ_BYTES_PER_YIELD {
                bytes_since_yield = 0;
                self.cpu.yield_if_due();
            }
            true
        })
    }
}

/// A background job that produces a result for a loop.
type BackgroundJob = Box<dyn FnOnce(&mut WorkerState) -> Done + Send>;

/// A queued job: its target thread, and a closure that runs it and delivers the result.
type QueuedJob = (WorkerKind, Box<dyn FnOnce(&mut WorkerState) + Send>);

#[derive(Clone)]
pub(super) struct WorkerPool {
    queues: Vec<SyncSender<QueuedJob>>,
    job_counts: Arc<BackgroundCounts>,
}

/// A guard that counts a job in the queue length metric until dropped.
struct QueuedJobGuard(WorkerKind, Arc<BackgroundCounts>);

impl QueuedJobGuard {
    fn queue_length_gauge(&self) -> &AtomicI64 {
        match self.0 {
            WorkerKind::Votes | WorkerKind::Files | WorkerKind::Spare => &self.1.files,
            WorkerKind::Reads
            | WorkerKind::Scans
            | WorkerKind::CatchUp
            | WorkerKind::Scrub
            | WorkerKind::Filters => &self.1.reads,
            WorkerKind::Snapshots
            | WorkerKind::Searches
            | WorkerKind::Repairs
            | WorkerKind::Downloads => &self.1.snapshots,
            WorkerKind::Checks => &self.1.checks,
            WorkerKind::Names => &self.1.names,
        }
    }

    fn deliver_result(self, results: &Mailbox<Done>, done: Done) {
        drop(self);
        assert!(
            results.send(done).is_ok(),
            "a loop left more than {QUEUED_RESULTS_MAX} results unread"
        );
    }
}

impl Drop for QueuedJobGuard {
    fn drop(&mut self) {
        self.queue_length_gauge().fetch_sub(1, Ordering::Relaxed);
    }
}

impl WorkerPool {
    pub(super) fn start(counts: &Arc<BackgroundCounts>) -> io::Result<Self> {
        let start = |(name, gives_way): (&str, bool)| {
            let (queue, orders) = sync_channel(QUEUED_JOBS_MAX);
            thread_group::spawn(name, move || {
                if gives_way {
                    run_as_batch_thread();
                    run_yielding_worker_loop(&orders);
                } else {
                    run_worker_loop(&orders);
                }
            })?;
            Ok(queue)
        };
        let queues = WORKER_THREAD_SPECS
            .into_iter()
            .map(start)
            .collect::<io::Result<_>>()?;
        Ok(Self {
            queues,
            job_counts: Arc::clone(counts),
        })
    }

    fn track_queued_job(&self, thread: WorkerKind) -> QueuedJobGuard {
        let counted = QueuedJobGuard(thread, Arc::clone(&self.job_counts));
        counted.queue_length_gauge().fetch_add(1, Ordering::Relaxed);
        counted
    }

    pub(super) fn submit_job(
        &self,
        thread: WorkerKind,
        results: Arc<Mailbox<Done>>,
        step: BackgroundJob,
    ) {
        let counted = self.track_queued_job(thread);
        self.enqueue((
            thread,
            Box::new(move |worker| counted.deliver_result(&results, step(worker))),
        ));
    }

    /// Queues a job whose outcome no loop waits for.
    pub(super) fn submit_job_without_result(
        &self,
        thread: WorkerKind,
        step: impl FnOnce() + Send + 'static,
    ) {
        let counted = self.track_queued_job(thread);
        let job = move |_: &mut WorkerState| {
            step();
            drop(counted);
        };
        self.enqueue((thread, Box::new(job)));
    }

    /// Asks the `names` worker to spawn a thread for `step`. If spawning fails, `failed` builds the
    /// result.
    pub(super) fn run_on_new_thread(
        &self,
        results: Arc<Mailbox<Done>>,
        step: impl FnOnce() -> Done + Send + 'static,
        failed: impl FnOnce(io::Error) -> Done + Send + 'static,
    ) {
        let counted = self.track_queued_job(WorkerKind::Names);
        let threads = self.clone();
        let start = move |_: &mut WorkerState| {
            let back = Arc::clone(&results);
            let run = move || counted.deliver_result(&back, step());
            if let Err(error) = thread_group::spawn("name", run) {
                threads
                    .track_queued_job(WorkerKind::Names)
                    .deliver_result(&results, failed(error));
            }
        };
        self.enqueue((WorkerKind::Names, Box::new(start)));
    }

    fn enqueue(&self, order: QueuedJob) {
        let thread = if order.0 == WorkerKind::Spare {
            WorkerKind::Files
        } else {
            order.0
        };
        match self.queues[thread as usize].try_send(order) {
            Ok(()) => {}
            Err(TrySendError::Full(_)) => panic!("more than {QUEUED_JOBS_MAX} background tasks"),
            Err(TrySendError::Disconnected(_)) => panic!("a background thread ended"),
        }
    }
}

fn run_yielding_worker_loop(orders: &Receiver<QueuedJob>) {
    let mut worker = WorkerState::default();
    while let Ok((_, first)) = orders.recv() {
        first(&mut worker);
        for (_, next) in orders.try_iter() {
            worker.cpu.yield_if_due();
            next(&mut worker);
        }
    }
}

fn run_worker_loop(orders: &Receiver<QueuedJob>) {
    let mut worker = WorkerState::default();
    let mut slow = VecDeque::new();
    loop {
        let next = if slow.is_empty() {
            orders.recv().map_err(RecvTimeoutError::from)
        } else {
            orders.recv_timeout(PREALLOCATION_PAUSE)
        };
        let step = match next {
            Ok((WorkerKind::Spare, step)) => {
                slow.push_back(step);
                continue;
            }
            // Only the newest election state needs writing. Older ones would delay it on a slow
            // disk.
            Ok((WorkerKind::Votes, step)) => {
                orders.try_iter().last().map_or(step, |(_, newest)| newest)
            }
            Ok((_, step)) => step,
            Err(RecvTimeoutError::Timeout) => slow.pop_front().expect("only then it waits"),
            Err(RecvTimeoutError::Disconnected) => return,
        };
        step(&mut worker);
    }
}
