//! The result of a call, for a thread or a task that waits for it.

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

/// Says that this thread belongs to a node. It would wait for itself.
pub fn forbid_waiting() {
    MAY_WAIT.set(false);
}

/// Whether this thread belongs to no node.
#[must_use]
pub fn may_wait() -> bool {
    MAY_WAIT.get()
}

/// The result of a call that is in flight. Use [`wait`](Self::wait), or `.await` on any runtime.
///
/// The call goes on if this is dropped. On a thread of a node, such as in `apply` or in a read,
/// waiting gives [`Error::Unknown`] at once.
#[must_use = "the call goes on, but only this has its result"]
pub struct Pending<T> {
    promise: Arc<Promise<T>>,
    is_taken: bool,
}

impl<T> Pending<T> {
    /// Blocks this thread until the call has ended.
    ///
    /// # Errors
    /// As the call says.
    pub fn wait(mut self) -> Result<T, Error> {
        loop {
            match self.take(|| Waiter::Thread(thread::current())) {
                Poll::Ready(result) => return result,
                Poll::Pending => thread::park(),
            }
        }
    }

    fn take(&mut self, waiter: impl FnOnce() -> Waiter) -> Poll<Result<T, Error>> {
        if !may_wait() {
            let text = "a thread of a node must not wait for a call. The call itself goes on";
            return Poll::Ready(Err(Error::Unknown(text.to_owned())));
        }
        let mut slot = self.promise.lock();
        let Some(result) = slot.result.take() else {
            slot.waiter = Some(waiter());
            return Poll::Pending;
        };
        self.is_taken = true;
        Poll::Ready(result)
    }
}

/// The raft loop may hold the promise longest, and must run no `Drop` of the program.
impl<T> Drop for Pending<T> {
    fn drop(&mut self) {
        if !self.is_taken {
            let mut slot = self.promise.lock();
            slot.is_abandoned = true;
            let unwanted = (slot.result.take(), slot.waiter.take());
            drop(slot);
            drop(unwanted);
        }
    }
}

impl<T> Future for Pending<T> {
    type Output = Result<T, Error>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        self.take(|| Waiter::Task(cx.waker().clone()))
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

/// Bytes that count against the limit of open calls, until this is dropped.
pub(crate) struct Share(pub Arc<AtomicUsize>, pub usize);

impl Drop for Share {
    fn drop(&mut self) {
        self.0.fetch_sub(self.1, Ordering::Relaxed);
    }
}

struct Slot<T> {
    result: Option<Result<T, Error>>,
    waiter: Option<Waiter>,
    share: Option<Share>,
    is_abandoned: bool,
}

/// The other end of a [`Pending`]. Only its first result counts.
pub struct Promise<T> {
    is_done: AtomicBool,
    slot: Mutex<Slot<T>>,
}

impl<T> Promise<T> {
    /// Both ends.
    pub fn pair() -> (Arc<Self>, Pending<T>) {
        Self::holding(None)
    }

    pub(crate) fn holding(share: Option<Share>) -> (Arc<Self>, Pending<T>) {
        let slot = Mutex::new(Slot {
            result: None,
            waiter: None,
            share,
            is_abandoned: false,
        });
        let promise = Arc::new(Self {
            is_done: AtomicBool::new(false),
            slot,
        });
        let pending = Pending {
            promise: Arc::clone(&promise),
            is_taken: false,
        };
        (promise, pending)
    }

    /// A call that has ended already.
    pub fn ended(result: Result<T, Error>) -> Pending<T> {
        let (promise, pending) = Self::pair();
        promise.finish(result);
        pending
    }

    /// Whether its [`Pending`] still exists.
    #[must_use]
    pub fn is_awaited(&self) -> bool {
        !self.lock().is_abandoned
    }

    /// Ends the call, unless it has ended.
    pub fn finish(&self, result: Result<T, Error>) {
        if self.is_done.swap(true, Ordering::AcqRel) {
            return;
        }
        let mut slot = self.lock();
        slot.share = None;
        if slot.is_abandoned {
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

    fn lock(&self) -> MutexGuard<'_, Slot<T>> {
        self.slot.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A promise without the type of its result.
pub(crate) trait Caller: Any + Send + Sync {
    fn fail(&self, error: Error);
    fn is_done(&self) -> bool;
}

impl<T: Send + 'static> Caller for Promise<T> {
    fn fail(&self, error: Error) {
        self.finish(Err(error));
    }

    fn is_done(&self) -> bool {
        self.is_done.load(Ordering::Acquire)
    }
}
