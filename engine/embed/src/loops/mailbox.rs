//! Messages from one thread to the loop of another.

use crossbeam_queue::ArrayQueue;
use quorate_ring::Waker;
use std::sync::Arc;

/// Where results of one kind go, and how to wake who reads them.
pub struct Mailbox<T> {
    queue: ArrayQueue<T>,
    waker: Waker,
}

impl<T> Mailbox<T> {
    /// A mailbox of `capacity` for the loop behind `waker`.
    #[must_use]
    pub fn new(capacity: usize, waker: Waker) -> Arc<Self> {
        Arc::new(Self {
            queue: ArrayQueue::new(capacity),
            waker,
        })
    }

    /// Puts a message in and wakes the reader; gives it back if the box is full.
    ///
    /// # Errors
    /// The message, if the box is full.
    pub fn send(&self, message: T) -> Result<(), T> {
        let sent = self.queue.push(message);
        self.waker.wake();
        sent
    }

    /// Has the reader look, though there is no message.
    pub fn wake(&self) {
        self.waker.wake();
    }

    /// The next message, if any.
    #[must_use]
    pub fn receive(&self) -> Option<T> {
        self.queue.pop()
    }

    /// Messages that wait to be received.
    #[must_use]
    pub fn waiting(&self) -> usize {
        self.queue.len()
    }
}
