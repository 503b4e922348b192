//! The thread that hashes passwords. A hash takes milliseconds, and no loop may wait so long.

use std::sync::OnceLock;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::thread;

/// Passwords that may wait for the thread.
const WAITING_MAX: usize = 1024;

type Work = Box<dyn FnOnce() + Send>;

/// Starts the thread, unless it runs. `None` if it cannot be started.
pub(crate) fn start() -> Option<&'static SyncSender<Work>> {
    static QUEUE: OnceLock<Option<SyncSender<Work>>> = OnceLock::new();
    let spawn = || {
        let (sender, queue) = sync_channel::<Work>(WAITING_MAX);
        let thread = thread::Builder::new().name("passwords".into());
        let spawned = thread.spawn(move || queue.into_iter().for_each(|work| work()));
        spawned.ok().map(|_| sender)
    };
    QUEUE.get_or_init(spawn).as_ref()
}

/// Has the thread do `work`. If too much waits, the receiver is closed without a result.
pub(crate) fn later<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Receiver<T> {
    let (sender, result) = sync_channel(1);
    if let Some(queue) = start() {
        let _ = queue.try_send(Box::new(move || drop(sender.send(work()))));
    }
    result
}
