//! The thread for large reads of consumers. It runs only on an idle CPU.

use super::threads::{QUEUED_JOBS_MAX, QueuedJobGuard, WorkerKind, WorkerPool, WorkerState};
use super::{Done, Mailbox};
use crate::thread_group;
use quorate_replica::replica::ReadId;
use quorate_ring::run_only_when_idle;
use quorate_storage::{FileDisk, IdleReads, ReadPlan, ReadState};
use std::io;
use std::sync::Arc;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::time::Instant;

type QueuedLogScan = (
    ReadId,
    ReadPlan,
    Instant,
    QueuedJobGuard,
    Arc<Mailbox<Done>>,
);

#[derive(Clone)]
pub(super) struct LogScanThread {
    queue: SyncSender<QueuedLogScan>,
    read_progress: Arc<IdleReads>,
    workers: WorkerPool,
}

fn read_at_normal_priority(
    threads: &WorkerPool,
    id: ReadId,
    plan: ReadPlan,
    results: Arc<Mailbox<Done>>,
) {
    let read = move |worker: &mut WorkerState| Done::Read {
        id,
        result: plan.run_with(&FileDisk, &mut worker.read_state, &mut |_| true),
    };
    threads.submit_job(WorkerKind::Reads, results, Box::new(read));
}

impl LogScanThread {
    /// Starts the idle-priority scan thread. If it is starved of CPU, it passes queued reads to the
    /// regular read thread.
    pub(super) fn start(workers: WorkerPool) -> io::Result<Self> {
        let (queue, scans) = sync_channel::<QueuedLogScan>(QUEUED_JOBS_MAX);
        let read_progress = Arc::new(IdleReads::default());
        let idle = Arc::clone(&read_progress);
        let others = workers.clone();
        let run = move || {
            run_only_when_idle();
            let mut state = ReadState::default();
            for (id, plan, since, counted, results) in scans {
                if idle.accept(&plan).is_some() {
                    let result = idle.run(&plan, since, &FileDisk, &mut state);
                    counted.deliver_result(&results, Done::Read { id, result });
                } else {
                    read_at_normal_priority(&others, id, plan, results);
                }
            }
        };
        thread_group::spawn("scans", run)?;
        Ok(Self {
            queue,
            read_progress,
            workers,
        })
    }

    /// Queues a log read. Large reads go to the scan thread, and others to the regular read thread.
    pub(super) fn submit_read(&self, id: ReadId, plan: ReadPlan, results: Arc<Mailbox<Done>>) {
        let Some(now) = self.read_progress.accept(&plan) else {
            return read_at_normal_priority(&self.workers, id, plan, results);
        };
        let sent = self.queue.try_send((
            id,
            plan,
            now,
            self.workers.track_queued_job(WorkerKind::Reads),
            results,
        ));
        assert!(
            sent.is_ok(),
            "the thread for scans has ended, or has too many tasks"
        );
    }
}
