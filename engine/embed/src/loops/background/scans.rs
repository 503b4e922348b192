//! The thread for large reads of consumers. It runs only on an idle CPU.

use super::threads::{QUEUED_JOBS_MAX, QueuedJobGuard, Thread, Threads, Worker};
use super::{Done, Mailbox};
use crate::thread_group;
use quorate_replica::replica::ReadId;
use quorate_ring::run_only_when_idle;
use quorate_storage::{FileDisk, IdleReads, ReadPlan, ReadState};
use std::io;
use std::sync::Arc;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::time::Instant;

type Scan = (
    ReadId,
    ReadPlan,
    Instant,
    QueuedJobGuard,
    Arc<Mailbox<Done>>,
);

#[derive(Clone)]
pub(super) struct Scans {
    queue: SyncSender<Scan>,
    progress: Arc<IdleReads>,
    threads: Threads,
}

fn read_at_once(threads: &Threads, id: ReadId, plan: ReadPlan, results: Arc<Mailbox<Done>>) {
    let read = move |worker: &mut Worker| Done::Read {
        id,
        result: plan.run_with(&FileDisk, &mut worker.reads, &mut |_| true),
    };
    threads.run(Thread::Reads, results, Box::new(read));
}

impl Scans {
    /// Starts the idle-priority scan thread. If it is starved of CPU, it passes queued reads to the
    /// regular read thread.
    pub(super) fn start(threads: Threads) -> io::Result<Self> {
        let (queue, scans) = sync_channel::<Scan>(QUEUED_JOBS_MAX);
        let progress = Arc::new(IdleReads::default());
        let idle = Arc::clone(&progress);
        let others = threads.clone();
        let run = move || {
            run_only_when_idle();
            let mut state = ReadState::default();
            for (id, plan, since, counted, results) in scans {
                if idle.accept(&plan).is_some() {
                    let result = idle.run(&plan, since, &FileDisk, &mut state);
                    counted.finish(&results, Done::Read { id, result });
                } else {
                    read_at_once(&others, id, plan, results);
                }
            }
        };
        thread_group::spawn("scans", run)?;
        Ok(Self {
            queue,
            progress,
            threads,
        })
    }

    /// Queues a log read. Large reads go to the scan thread, and others to the regular read thread.
    pub(super) fn read(&self, id: ReadId, plan: ReadPlan, results: Arc<Mailbox<Done>>) {
        let Some(now) = self.progress.accept(&plan) else {
            return read_at_once(&self.threads, id, plan, results);
        };
        let sent = self
            .queue
            .try_send((id, plan, now, self.threads.count(Thread::Reads), results));
        assert!(
            sent.is_ok(),
            "the thread for scans has ended, or has too many tasks"
        );
    }
}
