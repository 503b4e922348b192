//! The thread for large reads of consumers. It runs only on an idle CPU.

use super::{Assignment, BackgroundCounts, Done, Mailbox, TASKS_MAX, Task, post};
use quorate_replica::replica::ReadId;
use quorate_ring::run_only_when_idle;
use quorate_storage::{FileDisk, IdleReads, ReadPlan, ReadState};
use std::io;
use std::sync::Arc;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::time::Instant;

type Scan = (ReadId, ReadPlan, Instant, Arc<Mailbox<Done>>);

#[derive(Clone)]
pub(super) struct Scans {
    tasks: SyncSender<Scan>,
    progress: Arc<IdleReads>,
}

impl Scans {
    /// Reads that wait for this thread when it starves go on to `reads`.
    pub(super) fn start(
        counts: Arc<BackgroundCounts>,
        reads: SyncSender<Assignment>,
    ) -> io::Result<Self> {
        let (tasks, receiver) = sync_channel::<Scan>(TASKS_MAX);
        let progress = Arc::new(IdleReads::default());
        let idle = Arc::clone(&progress);
        let run = move || {
            run_only_when_idle();
            let mut state = ReadState::default();
            for (id, plan, since, results) in receiver {
                if idle.accept(&plan).is_some() {
                    let result = idle.run(&plan, since, &FileDisk, &mut state);
                    post(&counts, &results, Done::Read { id, result });
                } else if reads.send((Task::Read { id, plan }, results)).is_err() {
                    return;
                }
            }
        };
        std::thread::Builder::new()
            .name("scans".into())
            .spawn(run)?;
        Ok(Self { tasks, progress })
    }

    /// Starts the task, or returns it if it belongs to another thread.
    pub(super) fn offer(&self, task: Task, results: &Arc<Mailbox<Done>>) -> Option<Task> {
        let Task::Read { id, plan } = task else {
            return Some(task);
        };
        let Some(now) = self.progress.accept(&plan) else {
            return Some(Task::Read { id, plan });
        };
        let sent = self.tasks.try_send((id, plan, now, Arc::clone(results)));
        assert!(
            sent.is_ok(),
            "the thread for scans has ended, or has too many tasks"
        );
        None
    }
}
