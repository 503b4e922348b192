//! A one-shot channel that delivers a call's result to a blocked thread or an async task.

use crate::error::Error;
use std::any::Any;
use std::cell::Cell;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};
use std::thread::{self, Thread};

thread_local! {
    static MAY_WAIT: Cell<bool> = const { Cell::new(true) };
}

/// Forbids the current thread to wait for a [`Pending`] result. A node calls this on its internal
/// threads, where waiting could deadlock.
pub fn forbid_waiting_on_this_thread() {
    MAY_WAIT.set(false);
}

/// Returns whether the current thread may wait for a [`Pending`] result. This is `false` on a
/// node's internal threads.
#[must_use]
pub fn may_wait_on_this_thread() -> bool {
    MAY_WAIT.get()
}

/// The future result of a call. Block on it with [`wait`](Self::wait), or `.await` it on any
/// runtime.
///
/// Dropping it does not cancel the call. On a node's own threads, such as in `apply` or a read
/// callback, waiting returns [`Error::Unknown`] immediately.
#[must_use = "dropping this value discards the result, but does not cancel the call"]
pub struct Pending<T> {
    promise: Arc<Promise<T>>,
    is_result_taken: bool,
}

impl<T> Pending<T> {
    /// Blocks the current thread until the call completes.
    ///
    /// # Errors
    /// Returns the call's error if it failed.
    pub fn wait(mut self) -> Result<T, Error> {
        loop {
            match self.poll_result(|| Waiter::Thread(thread::current())) {
                Poll::Ready(result) => return result,
                Poll::Pending => thread::park(),
            }
        }
    }

    fn poll_result(&mut self, waiter: impl FnOnce() -> Waiter) -> Poll<Result<T, Error>> {
        if !may_wait_on_this_thread() {
            let text = "an internal thread of a node must not wait for a call. The call itself is \
                        not cancelled";
            return Poll::Ready(Err(Error::Unknown(text.to_owned())));
        }
        let mut slot = self.promise.lock();
        let Some(result) = slot.result.take() else {
            slot.waiter = Some(waiter());
            return Poll::Pending;
        };
        self.is_result_taken = true;
        Poll::Ready(result)
    }
}

/// Drops an unclaimed result on the caller's thread. Otherwise the raft loop, which may hold the
/// last reference, could end up running application destructors.
impl<T> Drop for Pending<T> {
    fn drop(&mut self) {
        if !self.is_result_taken {
            let mut slot = self.promise.lock();
            slot.is_receiver_dropped = true;
            let unwanted = (slot.result.take(), slot.waiter.take());
            drop(slot);
            drop(unwanted);
        }
    }
}

impl<T> Future for Pending<T> {
    type Output = Result<T, Error>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        self.poll_result(|| Waiter::Task(cx.waker().clone()))
    }
}

impl<T> std::fmt::Debug for Pending<T> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Pending")
            .field("is_done", &self.promise.is_done)
            .finish()
    }
}

enum Waiter {
    Thread(Thread),
    Task(Waker),
}

/// A reservation against the memory limit for pending calls, released on drop.
pub(crate) struct MemoryReservation(pub Arc<AtomicUsize>, pub usize);

impl Drop for MemoryReservation {
    fn drop(&mut self) {
        self.0.fetch_sub(self.1, Ordering::Relaxed);
    }
}

struct ResultSlot<T> {
    result: Option<Result<T, Error>>,
    waiter: Option<Waiter>,
    memory_reservation: Option<MemoryReservation>,
    is_receiver_dropped: bool,
}

/// The sending half of a [`Pending`]. Only the first result is delivered.
pub struct Promise<T> {
    is_done: AtomicBool,
    result_slot: Mutex<ResultSlot<T>>,
}

impl<T> Promise<T> {
    /// Creates a promise and the [`Pending`] that receives its result.
    pub fn new_with_receiver() -> (Arc<Self>, Pending<T>) {
        Self::with_memory_reservation(None)
    }

    pub(crate) fn with_memory_reservation(
        memory_reservation: Option<MemoryReservation>,
    ) -> (Arc<Self>, Pending<T>) {
        let result_slot = Mutex::new(ResultSlot {
            result: None,
            waiter: None,
            memory_reservation,
            is_receiver_dropped: false,
        });
        let promise = Arc::new(Self {
            is_done: AtomicBool::new(false),
            result_slot,
        });
        let pending = Pending {
            promise: Arc::clone(&promise),
            is_result_taken: false,
        };
        (promise, pending)
    }

    /// Creates a [`Pending`] that is already completed with `result`.
    pub fn already_completed(result: Result<T, Error>) -> Pending<T> {
        let (promise, pending) = Self::new_with_receiver();
        promise.finish(result);
        pending
    }

    /// Returns `false` if the [`Pending`] was dropped without taking the result.
    #[must_use]
    pub fn is_awaited(&self) -> bool {
        !self.lock().is_receiver_dropped
    }

    /// Completes the call and wakes its waiter. Does nothing if the call is already complete.
    pub fn finish(&self, result: Result<T, Error>) {
        if self.is_done.swap(true, Ordering::AcqRel) {
            return;
        }
        let mut slot = self.lock();
        slot.memory_reservation = None;
        if slot.is_receiver_dropped {
            return;
        }
        slot.result = Some(result);
        let waiter = slot.waiter.take();
        drop(slot);
        match waiter {
            Some(Waiter::Thread(thread)) => thread.unpark(),
            Some(Waiter::Task(waker)) => waker.wake(),
            None => {}
        }
    }

    fn lock(&self) -> MutexGuard<'_, ResultSlot<T>> {
        self.result_slot
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }
}

/// A type-erased [`Promise`], which can be failed without knowing its result type.
pub(crate) trait AnyPromise: Any + Send + Sync {
    fn fail(&self, error: Error);
    fn is_done(&self) -> bool;
}

impl<T: Send + 'static> AnyPromise for Promise<T> {
    fn fail(&self, error: Error) {
        self.finish(Err(error));
    }

    fn is_done(&self) -> bool {
        self.is_done.load(Ordering::Acquire)
    }
}
