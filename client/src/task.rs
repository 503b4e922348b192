//! Background tasks that end with their owner.

use crate::error::ClientError;
use crate::key_error::KeyError;
use std::collections::VecDeque;
use std::io;
use std::pin::Pin;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};
use tokio::runtime::{Handle, Id};
use tokio::task::JoinHandle;

/// A tokio task that is aborted when this handle is dropped.
pub(crate) struct Task<T> {
    handle: JoinHandle<T>,
    runtime_id: Id,
}

impl<T: Send + 'static> Task<T> {
    pub(crate) fn spawn(work: impl Future<Output = T> + Send + 'static) -> Self {
        let runtime = Handle::current();
        Self {
            handle: runtime.spawn(work),
            runtime_id: runtime.id(),
        }
    }

    /// Returns whether the task belongs to the current runtime. Waiting for any other task could
    /// take forever, because nobody may be driving its runtime.
    pub(crate) fn is_on_current_runtime(&self) -> bool {
        self.runtime_id == Handle::current().id()
    }

    pub(crate) fn is_finished(&self) -> bool {
        self.handle.is_finished()
    }
}

impl<T> Future for Task<T> {
    type Output = Result<T, ClientError>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context) -> Poll<Self::Output> {
        Pin::new(&mut self.handle)
            .poll(cx)
            .map_err(|_| task_dropped_error())
    }
}

impl<T> Drop for Task<T> {
    fn drop(&mut self) {
        self.handle.abort();
    }
}

/// Runs `calls` so that they share round trips, and returns their results in order.
pub(crate) async fn run_concurrently<T: Send + 'static>(
    calls: Vec<impl Future<Output = Result<T, KeyError>> + Send + 'static>,
) -> Result<Vec<T>, KeyError> {
    const RUNNING_MAX: usize = 256;
    let mut results = Vec::with_capacity(calls.len());
    let mut calls = calls.into_iter();
    let mut running = VecDeque::from_iter(calls.by_ref().take(RUNNING_MAX).map(Task::spawn));
    while let Some(task) = running.pop_front() {
        results.push(task.await??);
        running.extend(calls.next().map(Task::spawn));
    }
    Ok(results)
}

/// Returns the error of a call whose background task was dropped by its runtime.
pub(crate) fn task_dropped_error() -> ClientError {
    ClientError::Runtime(io::Error::other("the runtime of this call has shut down"))
}

/// Locks state that tasks share, even if one of them has panicked.
pub fn lock_ignoring_poison<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
