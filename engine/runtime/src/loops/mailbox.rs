//! Messages from one thread to the loop of another.

use crossbeam_queue::ArrayQueue;
use quorate_ring::Waker;
use std::sync::Arc;

/// A bounded, lock-free queue that wakes the receiving loop on each send.
pub struct Mailbox<T> {
    queue: ArrayQueue<T>,
    /// Drained messages whose allocations the sender can reuse.
    recycled_messages: ArrayQueue<T>,
    waker: Waker,
}

impl<T> Mailbox<T> {
    /// Creates a mailbox that holds `capacity` messages and wakes the receiver through `waker`.
    #[must_use]
    pub fn new(capacity: usize, waker: Waker) -> Arc<Self> {
        Arc::new(Self {
            queue: ArrayQueue::new(capacity),
            recycled_messages: ArrayQueue::new(4),
            waker,
        })
    }

    /// Queues a message and wakes the receiver.
    ///
    /// # Errors
    /// Returns the message if the mailbox is full.
    pub fn send(&self, message: T) -> Result<(), T> {
        let sent = self.queue.push(message);
        self.waker.wake();
        sent
    }

    /// Sends the batch in `place` and replaces it with an empty one. If the mailbox is full, leaves
    /// it unchanged and returns `false`.
    pub(crate) fn send_and_replace(&self, place: &mut T) -> bool
    where
        T: Default,
    {
        let message = std::mem::replace(place, self.recycled_messages.pop().unwrap_or_default());
        self.send(message).map_err(|unsent| *place = unsent).is_ok()
    }

    /// Gives an emptied message back, so that [`Self::send_and_replace`] allocates nothing.
    pub(crate) fn recycle(&self, empty: T) {
        let _ = self.recycled_messages.push(empty);
    }

    /// Wakes the receiver without sending a message.
    pub fn wake(&self) {
        self.waker.wake();
    }

    /// Returns the next message, if any.
    #[must_use]
    #[inline]
    pub fn receive(&self) -> Option<T> {
        // A failed `pop` costs a fence.
        if self.queue.is_empty() {
            None
        } else {
            self.queue.pop()
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }

    /// Returns the number of queued messages.
    #[must_use]
    pub fn waiting(&self) -> usize {
        self.queue.len()
    }
}
