//! Messages from one thread to the loop of another.

use crossbeam_queue::ArrayQueue;
use quorate_ring::Waker;
use std::sync::Arc;

/// Where results of one kind go, and how to wake who reads them.
pub struct Mailbox<T> {
    queue: ArrayQueue<T>,
    /// Emptied messages on their way back to the sender.
    spare: ArrayQueue<T>,
    waker: Waker,
}

impl<T> Mailbox<T> {
    /// A mailbox of `capacity` for the loop behind `waker`.
    #[must_use]
    pub fn new(capacity: usize, waker: Waker) -> Arc<Self> {
        Arc::new(Self {
            queue: ArrayQueue::new(capacity),
            spare: ArrayQueue::new(4),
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

    /// Sends what has gathered in `place`, unless the box is full. Returns whether it did.
    pub(crate) fn send_from(&self, place: &mut T) -> bool
    where
        T: Default,
    {
        let message = std::mem::replace(place, self.spare.pop().unwrap_or_default());
        self.send(message).map_err(|unsent| *place = unsent).is_ok()
    }

    /// Gives an emptied message back, so that [`Self::send_from`] allocates nothing.
    pub(crate) fn recycle(&self, empty: T) {
        let _ = self.spare.push(empty);
    }

    /// Has the reader look, though there is no message.
    pub fn wake(&self) {
        self.waker.wake();
    }

    /// The next message, if any.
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

    /// Messages that wait to be received.
    #[must_use]
    pub fn waiting(&self) -> usize {
        self.queue.len()
    }
}
