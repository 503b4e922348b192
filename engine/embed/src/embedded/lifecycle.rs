//! Tracks a node's shutdown, and makes sure that calls racing with it get an error.

use crate::link::{Link, STOPPED_BY_PROGRAM};
use quorate_state::driver::{Call, Promise};
use quorate_state::{Error, Pending};
use std::sync::atomic::{Ordering, fence};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

/// The shutdown state shared by the node's handles and its main thread.
pub(super) struct Lifecycle {
    pub link: Arc<Link>,
    /// The reason the raft loop exited, once it has.
    loop_end: OnceLock<String>,
    end: Mutex<End>,
}

#[derive(Default)]
struct End {
    result: Option<Result<(), Error>>,
    waiting: Vec<Arc<Promise<()>>>,
}

impl Lifecycle {
    pub(super) fn new(link: Arc<Link>) -> Arc<Self> {
        Arc::new(Self {
            link,
            loop_end: OnceLock::new(),
            end: Mutex::default(),
        })
    }

    /// Returns an error if the node no longer accepts calls.
    pub(super) fn check_running(&self) -> Result<(), Error> {
        let is_stopping = self.link.is_stopping.load(Ordering::Acquire);
        let reason = self.loop_end.get().map(String::as_str);
        match reason.or(is_stopping.then_some(STOPPED_BY_PROGRAM)) {
            Some(reason) => Err(Error::Stopped(reason.to_owned())),
            None => Ok(()),
        }
    }

    /// Passes a call to the raft loop.
    pub(super) fn send(&self, call: Call) {
        self.link.calls.push(call);
        self.link.wake_loop();
        // Pairs with the fence in `on_loop_end`: either this thread sees the exit, or the exiting
        // thread sees the call.
        fence(Ordering::SeqCst);
        if let Some(reason) = self.loop_end.get() {
            self.on_loop_end(reason);
        }
    }

    /// Records that the raft loop has exited and fails all queued calls.
    pub(super) fn on_loop_end(&self, reason: &str) {
        let reason = self.loop_end.get_or_init(|| reason.to_owned());
        fence(Ordering::SeqCst);
        while let Some(call) = self.link.calls.pop() {
            call.refuse(Error::Stopped(reason.clone()));
        }
    }

    pub(super) fn stop(&self) {
        self.link.is_stopping.store(true, Ordering::Release);
        self.link.wake_loop();
    }

    pub(super) fn stopped(&self) -> Pending<()> {
        let (mut end, (promise, pending)) = (self.end(), Promise::pair());
        end.waiting.retain(|promise| promise.is_awaited());
        match &end.result {
            Some(result) => promise.finish(result.clone()),
            None => end.waiting.push(promise),
        }
        pending
    }

    /// Publishes the final result to all waiters, after the node's threads have exited.
    pub(super) fn finish(&self, result: &Result<(), Error>) {
        let end = End {
            result: Some(result.clone()),
            waiting: Vec::new(),
        };
        let waiting = std::mem::replace(&mut *self.end(), end).waiting;
        for promise in waiting {
            promise.finish(result.clone());
        }
    }

    fn end(&self) -> MutexGuard<'_, End> {
        self.end.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
