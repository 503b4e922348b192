//! Tracks a node's shutdown, and makes sure that calls racing with it get an error.

use quorate_runtime::link::{APPLICATION_STOP_REASON, NodeChannels};
use quorate_state::driver::{Call, Promise};
use quorate_state::{Error, Pending};
use std::sync::atomic::{Ordering, fence};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

/// The shutdown state shared by the node's handles and its main thread.
pub(super) struct Lifecycle {
    pub channels: Arc<NodeChannels>,
    /// The reason the raft loop exited, once it has.
    loop_exit_reason: OnceLock<String>,
    shutdown_state: Mutex<ShutdownState>,
}

#[derive(Default)]
struct ShutdownState {
    result: Option<Result<(), Error>>,
    waiters: Vec<Arc<Promise<()>>>,
}

impl Lifecycle {
    pub(super) fn new(channels: Arc<NodeChannels>) -> Arc<Self> {
        Arc::new(Self {
            channels,
            loop_exit_reason: OnceLock::new(),
            shutdown_state: Mutex::default(),
        })
    }

    /// Returns an error if the node no longer accepts calls.
    pub(super) fn check_running(&self) -> Result<(), Error> {
        let is_stopping = self.channels.is_stopping.load(Ordering::Acquire);
        let reason = self.loop_exit_reason.get().map(String::as_str);
        match reason.or(is_stopping.then_some(APPLICATION_STOP_REASON)) {
            Some(reason) => Err(Error::Stopped(reason.to_owned())),
            None => Ok(()),
        }
    }

    /// Passes a call to the raft loop.
    pub(super) fn submit_call(&self, call: Call) {
        self.channels.queued_calls.push(call);
        self.channels.wake_raft_loop();
        // Pairs with the fence in `on_raft_loop_exit`: either this thread sees the exit, or the
        // exiting thread sees the call.
        fence(Ordering::SeqCst);
        if let Some(reason) = self.loop_exit_reason.get() {
            self.on_raft_loop_exit(reason);
        }
    }

    /// Records that the raft loop has exited and fails all queued calls.
    pub(super) fn on_raft_loop_exit(&self, reason: &str) {
        let reason = self.loop_exit_reason.get_or_init(|| reason.to_owned());
        fence(Ordering::SeqCst);
        while let Some(call) = self.channels.queued_calls.pop() {
            call.fail_with_error(Error::Stopped(reason.clone()));
        }
    }

    pub(super) fn stop(&self) {
        self.channels.is_stopping.store(true, Ordering::Release);
        self.channels.wake_raft_loop();
    }

    pub(super) fn wait_until_stopped(&self) -> Pending<()> {
        let (mut end, (promise, pending)) =
            (self.lock_shutdown_state(), Promise::new_with_receiver());
        end.waiters.retain(|promise| promise.is_awaited());
        match &end.result {
            Some(result) => promise.finish(result.clone()),
            None => end.waiters.push(promise),
        }
        pending
    }

    /// Publishes the final result to all waiters, after the node's threads have exited.
    pub(super) fn publish_final_result(&self, result: &Result<(), Error>) {
        let end = ShutdownState {
            result: Some(result.clone()),
            waiters: Vec::new(),
        };
        let waiting = std::mem::replace(&mut *self.lock_shutdown_state(), end).waiters;
        for promise in waiting {
            promise.finish(result.clone());
        }
    }

    fn lock_shutdown_state(&self) -> MutexGuard<'_, ShutdownState> {
        self.shutdown_state
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }
}
