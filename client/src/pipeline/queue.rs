//! The calls that wait to be sent, in the order of their first poll.
//!
//! A dropped future removes its call at once. The queue therefore never holds more than the live
//! futures have passed in, even while the background task cannot send or does not get to run.

use crate::error::ClientError;
use crate::key_error::KeyError;
use crate::task::{lock_ignoring_poison, task_dropped_error};
use std::collections::VecDeque;
use std::mem::take;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, ready};
use tokio::sync::{Notify, oneshot};
use tokio::time::Instant;

/// The number of slots for which an empty queue keeps its memory.
const RETAINED_SLOT_CAPACITY: usize = 4096;

/// A request whose result has the type `T`.
pub(crate) trait Request<T>: Sized {
    /// Receives the result of a call for which no future waits.
    fn on_detached_result(self, _result: Result<T, KeyError>) {}
}

/// A call's place in the queue, which the call regains if it is put back.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct QueuePosition {
    sequence_number: u64,
    /// The index among the calls into which the original one was split.
    split_index: u32,
}

type ResultSender<T> = oneshot::Sender<Result<T, KeyError>>;

/// A request `R` that waits for a result `T`.
pub(super) struct Call<R, T> {
    queue_position: QueuePosition,
    pub(super) started_at: Instant,
    pub(super) request: R,
    /// The channel to the caller's future, or `None` if the call is detached.
    result_sender: Option<ResultSender<T>>,
}

impl<R: Request<T>, T> Call<R, T> {
    pub(super) fn is_cancelled(&self) -> bool {
        self.result_sender
            .as_ref()
            .is_some_and(ResultSender::is_closed)
    }

    pub(super) fn finish(self, result: Result<T, KeyError>) {
        match self.result_sender {
            // The caller may have cancelled.
            Some(reply) => drop(reply.send(result)),
            None => self.request.on_detached_result(result),
        }
    }

    /// Replaces a detached call with several, which share its place and its deadline.
    pub(super) fn split(self, split: impl FnOnce(R) -> Vec<R>) -> Vec<Self> {
        assert!(self.result_sender.is_none(), "a future has only one result");
        let requests = split(self.request).into_iter();
        let calls = requests.zip(0..).map(|(request, split_index)| Self {
            queue_position: QueuePosition {
                split_index,
                ..self.queue_position
            },
            started_at: self.started_at,
            request,
            result_sender: None,
        });
        calls.collect()
    }
}

pub(crate) struct Queue<R, T> {
    state: Mutex<State<R, T>>,
    /// Wakes the background task when the queue is no longer empty.
    new_call_signal: Arc<Notify>,
}

/// A place in the queue. A cancellation empties its slot, so that the other calls need not move.
struct Slot<R, T> {
    queue_position: QueuePosition,
    call: Option<Call<R, T>>,
}

struct State<R, T> {
    /// The slots in the order of their tickets. The first one is never empty.
    slots: VecDeque<Slot<R, T>>,
    empty_slot_count: usize,
    next_sequence_number: u64,
    is_closed: bool,
}

impl<R, T> State<R, T> {
    fn remove(&mut self, ticket: QueuePosition) -> Option<Call<R, T>> {
        let found = self
            .slots
            .binary_search_by_key(&ticket, |slot| slot.queue_position);
        let call = self.slots[found.ok()?].call.take()?;
        self.empty_slot_count += 1;
        if 2 * self.empty_slot_count > self.slots.len() {
            self.slots.retain(|slot| slot.call.is_some());
            self.empty_slot_count = 0;
        }
        self.skip_empty_slots();
        Some(call)
    }

    fn skip_empty_slots(&mut self) {
        while self
            .slots
            .pop_front_if(|slot| slot.call.is_none())
            .is_some()
        {
            self.empty_slot_count -= 1;
        }
        if self.slots.is_empty() {
            self.slots.shrink_to(RETAINED_SLOT_CAPACITY);
        }
    }
}

/// The future of a call's result. Dropping the future cancels the call.
pub(crate) struct CallFuture<R, T> {
    queue: Arc<Queue<R, T>>,
    queue_position: QueuePosition,
    result: oneshot::Receiver<Result<T, KeyError>>,
}

impl<R, T> Future for CallFuture<R, T> {
    type Output = Result<T, KeyError>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context) -> Poll<Self::Output> {
        let result = ready!(Pin::new(&mut self.result).poll(cx));
        Poll::Ready(
            result.unwrap_or_else(|_| Err(KeyError::Unknown(Arc::new(task_dropped_error())))),
        )
    }
}

impl<R, T> Drop for CallFuture<R, T> {
    fn drop(&mut self) {
        if !self.result.is_terminated() {
            // Closing first keeps `requeue` from returning the call after this removal.
            self.result.close();
            lock_ignoring_poison(&self.queue.state).remove(self.queue_position);
        }
    }
}

impl<R: Request<T>, T> Queue<R, T> {
    pub(super) fn new(arrival: &Arc<Notify>) -> Arc<Self> {
        let state = State {
            slots: VecDeque::new(),
            empty_slot_count: 0,
            next_sequence_number: 0,
            is_closed: false,
        };
        Arc::new(Self {
            state: Mutex::new(state),
            new_call_signal: Arc::clone(arrival),
        })
    }

    pub(super) fn submit_call(
        self: Arc<Self>,
        request: R,
        began: Instant,
    ) -> Result<CallFuture<R, T>, KeyError> {
        let (reply, result) = oneshot::channel();
        Ok(CallFuture {
            queue_position: self.push(request, began, Some(reply))?,
            queue: self,
            result,
        })
    }

    /// Queues a call that cannot be cancelled, and whose result goes to the request itself.
    pub(crate) fn submit_detached_call(&self, request: R) -> Result<(), KeyError> {
        self.push(request, Instant::now(), None).map(drop)
    }

    fn push(
        &self,
        request: R,
        started_at: Instant,
        result_sender: Option<ResultSender<T>>,
    ) -> Result<QueuePosition, KeyError> {
        let mut state = lock_ignoring_poison(&self.state);
        if state.is_closed {
            return Err(task_dropped_error().into());
        }
        let queue_position = QueuePosition {
            sequence_number: state.next_sequence_number,
            split_index: 0,
        };
        state.next_sequence_number += 1;
        let was_empty = state.slots.is_empty();
        let call = Some(Call {
            queue_position,
            started_at,
            request,
            result_sender,
        });
        state.slots.push_back(Slot {
            queue_position,
            call,
        });
        drop(state);
        if was_empty {
            self.new_call_signal.notify_one();
        }
        Ok(queue_position)
    }

    /// Removes calls from the front for as long as `accept` returns true.
    pub(super) fn take_while(
        &self,
        mut accept: impl FnMut(&mut Call<R, T>) -> bool,
    ) -> Vec<Call<R, T>> {
        let mut state = lock_ignoring_poison(&self.state);
        let mut slots = state.slots.iter_mut();
        let end = slots.position(|slot| slot.call.as_mut().is_some_and(|call| !accept(call)));
        let end = end.unwrap_or(state.slots.len());
        let mut taken = Vec::with_capacity(end);
        taken.extend(state.slots.drain(..end).filter_map(|slot| slot.call));
        state.empty_slot_count -= end - taken.len();
        state.skip_empty_slots();
        taken
    }

    /// Removes up to `count` calls from the back.
    pub(super) fn take_newest(&self, count: usize) -> Vec<Call<R, T>> {
        let mut state = lock_ignoring_poison(&self.state);
        let mut taken = Vec::new();
        while taken.len() < count
            && let Some(slot) = state.slots.pop_back()
        {
            match slot.call {
                Some(call) => taken.push(call),
                None => state.empty_slot_count -= 1,
            }
        }
        taken
    }

    /// Returns calls to their former places, unless they were cancelled meanwhile.
    pub(super) fn requeue(
        &self,
        calls: impl IntoIterator<Item = Call<R, T>, IntoIter: DoubleEndedIterator>,
    ) {
        let mut state = lock_ignoring_poison(&self.state);
        if state.is_closed {
            return;
        }
        // In reverse order, each call usually belongs at the front.
        for call in calls.into_iter().rev().filter(|call| !call.is_cancelled()) {
            let queue_position = call.queue_position;
            let index = state
                .slots
                .partition_point(|slot| slot.queue_position < queue_position);
            let call = Some(call);
            state.slots.insert(
                index,
                Slot {
                    queue_position,
                    call,
                },
            );
        }
    }

    /// Fails the calls that began at or before `cutoff`.
    pub(super) fn expire_calls(&self, cutoff: Instant, error: &Arc<ClientError>) {
        for call in self.take_while(|call| call.started_at <= cutoff) {
            call.finish(Err(KeyError::Failed(Arc::clone(error))));
        }
    }

    pub(super) fn len(&self) -> usize {
        let state = lock_ignoring_poison(&self.state);
        state.slots.len() - state.empty_slot_count
    }

    pub(super) fn oldest_call_started_at(&self) -> Option<Instant> {
        Some(
            lock_ignoring_poison(&self.state)
                .slots
                .front()?
                .call
                .as_ref()?
                .started_at,
        )
    }

    /// Ends all present and future calls, because they will never be sent.
    pub(super) fn close(&self) {
        let mut state = lock_ignoring_poison(&self.state);
        state.is_closed = true;
        state.empty_slot_count = 0;
        let slots = take(&mut state.slots);
        // The last call of a dropped appender frees the whole client, so the lock goes first.
        drop(state);
        drop(slots);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    impl Request<()> for u32 {}

    #[test]
    fn cancelling_calls_in_mid_queue_frees_their_slots_and_preserves_queue_order() {
        let queue = Queue::<u32, ()>::new(&Arc::default());
        let mut callers = Vec::new();
        for number in 0..1000 {
            let caller = Arc::clone(&queue).submit_call(number, Instant::now());
            if number % 250 == 0 {
                callers.push(caller);
            }
            assert!(lock_ignoring_poison(&queue.state).slots.len() <= 2 * callers.len() + 1);
        }
        let first = queue.take_while(|call| call.request == 0);
        let next = queue.take_while(|call| call.request <= 500);
        drop(callers.remove(1));
        queue.requeue(first);
        queue.requeue(next);
        assert_eq!(queue.len(), 3);
        let rest = queue.take_while(|_| true);
        assert!(rest.iter().map(|call| call.request).eq([0, 500, 750]));
        assert_eq!(queue.oldest_call_started_at(), None);
    }
}
