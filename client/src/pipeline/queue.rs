//! The calls that wait to be sent, in the order of their first poll.
//!
//! A dropped future removes its call at once. The queue therefore never holds more than the live
//! futures have passed in, even while the background task cannot send or does not get to run.

use crate::error::ClientError;
use crate::key_error::KeyError;
use crate::task::{lock, task_ended};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use tokio::sync::{Notify, oneshot};
use tokio::time::Instant;

/// A request `R` whose caller waits for a result `T`.
pub(super) struct Call<R, T> {
    /// The call's place in the queue, which it regains if it is put back.
    ticket: u64,
    pub(super) began: Instant,
    pub(super) request: R,
    reply: oneshot::Sender<Result<T, KeyError>>,
}

impl<R, T> Call<R, T> {
    pub(super) fn is_cancelled(&self) -> bool {
        self.reply.is_closed()
    }

    pub(super) fn finish(self, result: Result<T, KeyError>) {
        // The caller may have cancelled.
        let _ = self.reply.send(result);
    }
}

pub(super) struct Queue<R, T> {
    state: Mutex<State<R, T>>,
    /// Wakes the background task when the queue is no longer empty.
    arrival: Arc<Notify>,
}

struct State<R, T> {
    calls: BTreeMap<u64, Call<R, T>>,
    next_ticket: u64,
    is_closed: bool,
}

/// The caller's end of a call.
struct Caller<'a, R, T> {
    queue: &'a Queue<R, T>,
    ticket: u64,
    result: oneshot::Receiver<Result<T, KeyError>>,
}

impl<R, T> Drop for Caller<'_, R, T> {
    fn drop(&mut self) {
        if !self.result.is_terminated() {
            // Closing first keeps `put_back` from returning the call after this removal.
            self.result.close();
            lock(&self.queue.state).calls.remove(&self.ticket);
        }
    }
}

impl<R, T> Queue<R, T> {
    pub(super) fn new(arrival: &Arc<Notify>) -> Arc<Self> {
        let state = State {
            calls: BTreeMap::new(),
            next_ticket: 0,
            is_closed: false,
        };
        Arc::new(Self {
            state: Mutex::new(state),
            arrival: Arc::clone(arrival),
        })
    }

    pub(super) async fn call(&self, request: R, began: Instant) -> Result<T, KeyError> {
        let mut caller = self.push(request, began)?;
        let result = (&mut caller.result).await;
        result.unwrap_or_else(|_| Err(KeyError::Unknown(Arc::new(task_ended()))))
    }

    fn push(&self, request: R, began: Instant) -> Result<Caller<'_, R, T>, ClientError> {
        let (reply, result) = oneshot::channel();
        let mut state = lock(&self.state);
        if state.is_closed {
            return Err(task_ended());
        }
        let (ticket, was_empty) = (state.next_ticket, state.calls.is_empty());
        state.next_ticket += 1;
        state.calls.insert(
            ticket,
            Call {
                ticket,
                began,
                request,
                reply,
            },
        );
        drop(state);
        if was_empty {
            self.arrival.notify_one();
        }
        Ok(Caller {
            queue: self,
            ticket,
            result,
        })
    }

    /// Removes calls from the front for as long as `accept` returns true.
    pub(super) fn take_while(
        &self,
        mut accept: impl FnMut(&Call<R, T>) -> bool,
    ) -> Vec<Call<R, T>> {
        let calls = &mut lock(&self.state).calls;
        let mut taken = Vec::new();
        while let Some(first) = calls.first_entry().filter(|first| accept(first.get())) {
            taken.push(first.remove());
        }
        taken
    }

    /// Returns calls to their former places, unless they were cancelled meanwhile.
    pub(super) fn put_back(&self, calls: impl IntoIterator<Item = Call<R, T>>) {
        let wanted = calls.into_iter().filter(|call| !call.is_cancelled());
        let mut state = lock(&self.state);
        if !state.is_closed {
            state.calls.extend(wanted.map(|call| (call.ticket, call)));
        }
    }

    /// Fails the calls that began at or before `cutoff`.
    pub(super) fn expire(&self, cutoff: Instant, error: &Arc<ClientError>) {
        for call in self.take_while(|call| call.began <= cutoff) {
            call.finish(Err(KeyError::Failed(Arc::clone(error))));
        }
    }

    pub(super) fn len(&self) -> usize {
        lock(&self.state).calls.len()
    }

    pub(super) fn oldest(&self) -> Option<Instant> {
        lock(&self.state)
            .calls
            .values()
            .next()
            .map(|call| call.began)
    }

    /// Ends all present and future calls, because they will never be sent.
    pub(super) fn close(&self) {
        let mut state = lock(&self.state);
        state.is_closed = true;
        state.calls.clear();
    }
}
