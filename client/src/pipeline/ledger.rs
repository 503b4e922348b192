//! Collects the results of an appender's chunks, and stops the appender at the first failure.
//!
//! Each chunk has a [`Receipt`], through which the lane asks for permission to send the chunk and
//! reports its result. After a failure, no chunk gets that permission. The chunks that are already
//! in flight have later sequence numbers than the failed one, so the leader cannot store them
//! without it. The log therefore has no gap in the appender's records.
//!
//! The appender learns of a failure only when nothing is in flight, so its error never changes. A
//! receipt that is dropped without a result counts as a failure. If the appender is gone by then,
//! the ledger logs the error.

use crate::append_results::{AppendError, Committed};
use crate::key_error::KeyError;
use crate::task::{lock, task_ended};
use quorate_raft::Offset;
use std::collections::{BTreeMap, VecDeque};
use std::io::Write;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Waker};
use tracing::subscriber::NoSubscriber;

/// The number of offset ranges that are kept for a caller who does not read them.
const UNREAD_MAX: usize = 1 << 16;

pub(crate) struct Ledger {
    state: Mutex<State>,
    /// The number of pushed records. Only the appender writes it.
    pushed: AtomicU64,
    /// Whether there is a failure. The appender reads this copy for each record.
    is_stopped: AtomicBool,
    /// The client's background tasks, which must outlive a dropped appender's records.
    _tasks: Arc<dyn Send + Sync>,
}

#[derive(Default)]
struct State {
    /// The number of leading records that are stored.
    stored: u64,
    unread: VecDeque<Committed>,
    /// Results that wait for the retry of an earlier chunk, by their first record.
    early: BTreeMap<u64, Committed>,
    /// The number from which no record with a result is stored or unknown.
    possibly_stored: u64,
    chunks_in_flight: usize,
    failure: Option<KeyError>,
    is_failure_reported: bool,
    waker: Option<Waker>,
}

impl State {
    fn on_stored(&mut self, committed: Committed) {
        self.early.insert(committed.records.start, committed);
        while let Some(next) = self.early.remove(&self.stored) {
            self.stored = next.records.end;
            if let Some(last) = self.unread.back_mut()
                && last.offsets.end == next.offsets.start
            {
                last.records.end = next.records.end;
                last.offsets.end = next.offsets.end;
                continue;
            }
            if self.unread.len() == UNREAD_MAX {
                self.unread.pop_front();
            }
            self.unread.push_back(next);
        }
    }

    /// Returns the failure, once no result is outstanding.
    fn final_error(&self, pushed: u64) -> Option<AppendError> {
        let cause = self.failure.as_ref()?;
        (self.chunks_in_flight == 0).then(|| AppendError {
            stored: 0..self.stored,
            unknown: self.stored..self.possibly_stored,
            not_stored: self.possibly_stored..pushed,
            cause: cause.clone(),
        })
    }
}

impl Ledger {
    pub(crate) fn new(tasks: Arc<dyn Send + Sync>) -> Arc<Self> {
        Arc::new(Self {
            state: Mutex::default(),
            pushed: AtomicU64::new(0),
            is_stopped: AtomicBool::new(false),
            _tasks: tasks,
        })
    }

    pub(crate) fn pushed(&self) -> u64 {
        self.pushed.load(Relaxed)
    }

    /// Counts a pushed record, and returns its number.
    pub(crate) fn count_record(&self) -> u64 {
        let number = self.pushed();
        self.pushed.store(number + 1, Relaxed);
        number
    }

    pub(crate) fn is_stopped(&self) -> bool {
        self.is_stopped.load(Relaxed)
    }

    /// Stops the appender, unless an earlier failure has done so.
    pub(crate) fn stop(&self, cause: KeyError) {
        self.update(|state| {
            state.failure.get_or_insert(cause);
        });
    }

    /// Waits until at least `count` records are stored, and returns how many are.
    pub(crate) fn poll_stored(&self, cx: &Context, count: u64) -> Poll<Result<u64, AppendError>> {
        self.poll(cx, |state| {
            (state.stored >= count && state.failure.is_none()).then_some(state.stored)
        })
    }

    /// Waits for unread offsets. Returns `None` if the offsets of all records have been read.
    pub(crate) fn poll_committed(
        &self,
        cx: &Context,
    ) -> Poll<Result<Option<Committed>, AppendError>> {
        self.poll(cx, |state| {
            let next = state.unread.pop_front();
            let is_complete = state.stored == self.pushed() && state.failure.is_none();
            (next.is_some() || is_complete).then_some(next)
        })
    }

    fn poll<T>(
        &self,
        cx: &Context,
        check: impl FnOnce(&mut State) -> Option<T>,
    ) -> Poll<Result<T, AppendError>> {
        let mut state = lock(&self.state);
        if let Some(output) = check(&mut state) {
            return Poll::Ready(Ok(output));
        }
        if let Some(error) = state.final_error(self.pushed()) {
            state.is_failure_reported = true;
            return Poll::Ready(Err(error));
        }
        state.waker = Some(cx.waker().clone());
        Poll::Pending
    }

    /// Changes the state, and wakes the appender.
    fn update(&self, change: impl FnOnce(&mut State)) {
        let mut state = lock(&self.state);
        change(&mut state);
        self.is_stopped.store(state.failure.is_some(), Relaxed);
        let waker = state.waker.take();
        drop(state);
        if let Some(waker) = waker {
            waker.wake();
        }
    }
}

impl Drop for Ledger {
    fn drop(&mut self) {
        let state = lock(&self.state);
        let error = state.final_error(self.pushed());
        let Some(error) = error.filter(|_| !state.is_failure_reported) else {
            return;
        };
        let message = format!("an appender was dropped without a finished flush(), and {error}");
        tracing::error!("{message}");
        if tracing::dispatcher::get_default(|current| current.is::<NoSubscriber>()) {
            // There is nowhere else to report a failure of this write.
            let _ = writeln!(std::io::stderr(), "quorate-client: {message}");
        }
    }
}

/// The obligation to report the result of one chunk.
pub(super) struct Receipt {
    ledger: Arc<Ledger>,
    /// The numbers of the chunk's records. The range is empty while the chunk is open.
    records: Range<u64>,
    stage: Stage,
}

#[derive(Clone, Copy, PartialEq)]
enum Stage {
    Queued,
    InFlight,
    Finished,
}

impl Receipt {
    pub(super) fn new(ledger: &Arc<Ledger>, records: Range<u64>) -> Self {
        Self {
            ledger: Arc::clone(ledger),
            records,
            stage: Stage::Queued,
        }
    }

    pub(super) fn set_count(&mut self, count: i32) {
        self.records.end = self.records.start + u64::from(count.unsigned_abs());
    }

    /// Replaces the receipt of a queued chunk with one for each record.
    pub(super) fn split(mut self) -> Vec<Self> {
        assert!(self.stage == Stage::Queued, "a sent chunk is frozen");
        self.stage = Stage::Finished;
        let single = |number| Self::new(&self.ledger, number..number + 1);
        self.records.clone().map(single).collect()
    }

    /// Counts the chunk as in flight. Returns false instead if the appender has stopped.
    pub(super) fn try_send(&mut self) -> bool {
        let mut state = lock(&self.ledger.state);
        if state.failure.is_some() {
            return false;
        }
        state.chunks_in_flight += 1;
        self.stage = Stage::InFlight;
        true
    }

    /// Notes that no attempt has stored the chunk, and that it returns to the queue.
    pub(super) fn on_requeued(&mut self) {
        assert!(self.stage == Stage::InFlight, "only a sent chunk returns");
        self.stage = Stage::Queued;
        self.ledger.update(|state| state.chunks_in_flight -= 1);
    }

    pub(super) fn finish(&mut self, result: Result<Offset, KeyError>) {
        let was_in_flight = self.stage == Stage::InFlight;
        self.stage = Stage::Finished;
        let records = self.records.clone();
        self.ledger.update(|state| {
            state.chunks_in_flight -= usize::from(was_in_flight);
            if matches!(result, Ok(_) | Err(KeyError::Unknown(_))) {
                state.possibly_stored = state.possibly_stored.max(records.end);
            }
            match result {
                Ok(base) => {
                    let offsets = base..base + (records.end - records.start).cast_signed();
                    state.on_stored(Committed { records, offsets });
                }
                Err(cause) => {
                    state.failure.get_or_insert(cause);
                }
            }
        });
    }
}

impl Drop for Receipt {
    fn drop(&mut self) {
        match self.stage {
            Stage::Queued => self.finish(Err(task_ended().into())),
            Stage::InFlight => self.finish(Err(KeyError::Unknown(Arc::new(task_ended())))),
            Stage::Finished => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn queued(ledger: &Arc<Ledger>) -> Receipt {
        let number = ledger.count_record();
        Receipt::new(ledger, number..number + 1)
    }

    fn sent(ledger: &Arc<Ledger>) -> Receipt {
        let mut receipt = queued(ledger);
        assert!(receipt.try_send());
        receipt
    }

    fn next(ledger: &Ledger) -> Option<Result<Option<Committed>, AppendError>> {
        match ledger.poll_committed(&Context::from_waker(Waker::noop())) {
            Poll::Ready(result) => Some(result),
            Poll::Pending => None,
        }
    }

    #[test]
    fn offsets_are_reported_in_order_when_a_later_chunk_finishes_first() {
        let ledger = Ledger::new(Arc::new(()));
        let mut first = sent(&ledger);
        sent(&ledger).finish(Ok(Offset(8)));
        assert!(next(&ledger).is_none());
        first.finish(Ok(Offset(7)));
        let committed = next(&ledger).unwrap().unwrap().unwrap();
        assert!(committed.iter().eq([(0, Offset(7)), (1, Offset(8))]));
        assert!(matches!(next(&ledger), Some(Ok(None))));
    }

    #[test]
    fn failure_blocks_queued_chunks_and_is_reported_after_those_in_flight() {
        let ledger = Ledger::new(Arc::new(()));
        let [mut stored, lost, mut late, mut refused] = [(); 4].map(|()| sent(&ledger));
        stored.finish(Ok(Offset(7)));
        drop(lost);
        assert!(!queued(&ledger).try_send());
        assert!(matches!(next(&ledger), Some(Ok(Some(_)))));
        late.finish(Ok(Offset(9)));
        assert!(next(&ledger).is_none());
        refused.on_requeued();
        let error = next(&ledger).unwrap().unwrap_err();
        assert_eq!(
            [error.stored, error.unknown, error.not_stored],
            [0..1, 1..3, 3..5]
        );
    }

    #[test]
    fn oldest_unread_offsets_are_discarded_at_the_limit() {
        let ledger = Ledger::new(Arc::new(()));
        for number in 0..UNREAD_MAX as i64 + 3 {
            sent(&ledger).finish(Ok(Offset(2 * number)));
        }
        let oldest = next(&ledger).unwrap().unwrap().unwrap();
        assert!(oldest.iter().eq([(3, Offset(6))]));
    }
}
