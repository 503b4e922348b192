//! The thread that hashes passwords. A hash takes milliseconds, and no loop may wait so long.

use crate::worker::Worker;
use std::sync::mpsc::{Receiver, sync_channel};

pub(crate) static WORKER: Worker = Worker::named("passwords");

/// Has the thread do `work`. If too much waits, the receiver is closed without a result.
pub(crate) fn later<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Receiver<T> {
    let (sender, result) = sync_channel(1);
    WORKER.queue(move || drop(sender.send(work())));
    result
}
