//! A worker thread for jobs that would block an event loop.

use std::sync::OnceLock;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::thread;

/// The capacity of a worker's job queue.
const QUEUED_JOBS_MAX: usize = 1024;

type WorkerJob = Box<dyn FnOnce() + Send>;

/// A lazily started worker thread with a bounded job queue.
pub(crate) struct Worker {
    name: &'static str,
    queue: OnceLock<Option<SyncSender<WorkerJob>>>,
}

impl Worker {
    pub(crate) const fn new(name: &'static str) -> Self {
        let queue = OnceLock::new();
        Self { name, queue }
    }

    /// Starts the thread if needed and returns its queue, or `None` if spawning failed.
    pub(crate) fn start(&self) -> Option<&SyncSender<WorkerJob>> {
        let spawn = || {
            let (sender, queue) = sync_channel::<WorkerJob>(QUEUED_JOBS_MAX);
            let thread = thread::Builder::new().name(self.name.into());
            let spawned = thread.spawn(move || queue.into_iter().for_each(|work| work()));
            spawned.ok().map(|_| sender)
        };
        self.queue.get_or_init(spawn).as_ref()
    }

    /// Queues `work`. The job is dropped if the queue is full or the thread could not start.
    pub(crate) fn enqueue(&self, work: impl FnOnce() + Send + 'static) {
        if let Some(queue) = self.start() {
            let _ = queue.try_send(Box::new(work));
        }
    }
}
