//! The worker thread for password hashing, which takes milliseconds and would stall an event loop.

use crate::worker::Worker;
use std::sync::mpsc::{Receiver, sync_channel};

pub(crate) static HASHING_WORKER: Worker = Worker::new("passwords");

/// Runs `work` on the hashing thread. If the queue is full, the receiver disconnects without a
/// result.
pub(crate) fn run_on_hashing_thread<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Receiver<T> {
    let (sender, result) = sync_channel(1);
    HASHING_WORKER.enqueue(move || drop(sender.send(work())));
    result
}
