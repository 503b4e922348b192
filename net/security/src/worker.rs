//! A thread for work that no loop may wait for.

use std::sync::OnceLock;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::thread;

/// Pieces of work that may wait for one thread.
const WAITING_MAX: usize = 1024;

type Work = Box<dyn FnOnce() + Send>;

/// One thread of the process, with its queue.
pub(crate) struct Worker {
    name: &'static str,
    queue: OnceLock<Option<SyncSender<Work>>>,
}

impl Worker {
    pub(crate) const fn named(name: &'static str) -> Self {
        let queue = OnceLock::new();
        Self { name, queue }
    }

    /// Starts the thread, unless it runs. `None` if it cannot be started.
    pub(crate) fn start(&self) -> Option<&SyncSender<Work>> {
        let spawn = || {
            let (sender, queue) = sync_channel::<Work>(WAITING_MAX);
            let thread = thread::Builder::new().name(self.name.into());
            let spawned = thread.spawn(move || queue.into_iter().for_each(|work| work()));
            spawned.ok().map(|_| sender)
        };
        self.queue.get_or_init(spawn).as_ref()
    }

    /// Has the thread do `work`. It is dropped if too much waits, or if there is no thread.
    pub(crate) fn queue(&self, work: impl FnOnce() + Send + 'static) {
        if let Some(queue) = self.start() {
            let _ = queue.try_send(Box::new(work));
        }
    }
}
