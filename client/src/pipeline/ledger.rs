//! Collects the results of an appender's chunks, and stops the appender at the first failure.
//!
//! Each chunk has a [`ChunkResultReporter`], through which the lane asks for permission to send the
//! chunk and reports its result. After a failure, no chunk gets that permission. The chunks that
//! are already in flight have later sequence numbers than the failed one, so the leader cannot
//! store them without it. The log therefore has no gap in the appender's records.
//!
//! The appender learns of a failure only when nothing is in flight, so its error never changes. A
//! reporter that is dropped without a result counts as a failure. If the appender is gone by then,
//! the [`CommitTracker`] logs the error.

use crate::append_results::{AppendError, Committed};
use crate::key_error::KeyError;
use crate::task::{lock_ignoring_poison, task_dropped_error};
use quorate_raft::Offset;
use std::collections::{BTreeMap, VecDeque};
use std::io::Write;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Waker};
use tracing::subscriber::NoSubscriber;

/// The number of offset ranges that are kept for a caller who does not read them.
const UNREAD_OFFSET_RANGES_MAX: usize = 1 << 16;

pub(crate) struct CommitTracker {
    state: Mutex<CommitState>,
    /// The number of pushed records. Only the appender writes it.
    pushed_record_count: AtomicU64,
    /// Whether there is a failure. The appender reads this copy for each record.
    is_stopped: AtomicBool,
    /// The client's background tasks, which must outlive a dropped appender's records.
    _background_tasks: Arc<dyn Send + Sync>,
}

#[derive(Default)]
struct CommitState {
    /// The number of leading records that are stored.
    stored_record_count: u64,
    unread_commits: VecDeque<Committed>,
    /// Results that wait for the retry of an earlier chunk, by their first record.
    out_of_order_commits: BTreeMap<u64, Committed>,
    /// The number from which no record with a result is stored or unknown.
    possibly_stored_count: u64,
    chunks_in_flight: usize,
    failure: Option<KeyError>,
    is_failure_reported: bool,
    waker: Option<Waker>,
}

impl CommitState {
    fn on_stored(&mut self, committed: Committed) {
        self.out_of_order_commits
            .insert(committed.records.start, committed);
        while let Some(next) = self.out_of_order_commits.remove(&self.stored_record_count) {
            self.stored_record_count = next.records.end;
            if let Some(last) = self.unread_commits.back_mut()
                && last.offsets.end == next.offsets.start
            {
                last.records.end = next.records.end;
                last.offsets.end = next.offsets.end;
                continue;
            }
            if self.unread_commits.len() == UNREAD_OFFSET_RANGES_MAX {
                self.unread_commits.pop_front();
            }
            self.unread_commits.push_back(next);
        }
    }

    /// Returns the failure, once no result is outstanding.
    fn final_error(&self, pushed: u64) -> Option<AppendError> {
        let cause = self.failure.as_ref()?;
        (self.chunks_in_flight == 0).then(|| AppendError {
            stored: 0..self.stored_record_count,
            unknown: self.stored_record_count..self.possibly_stored_count,
            not_stored: self.possibly_stored_count..pushed,
            cause: cause.clone(),
        })
    }
}

impl CommitTracker {
    pub(crate) fn new(tasks: Arc<dyn Send + Sync>) -> Arc<Self> {
        Arc::new(Self {
            state: Mutex::default(),
            pushed_record_count: AtomicU64::new(0),
            is_stopped: AtomicBool::new(false),
            _background_tasks: tasks,
        })
    }

    pub(crate) fn pushed_record_count(&self) -> u64 {
        self.pushed_record_count.load(Relaxed)
    }

    /// Counts a pushed record, and returns its number.
    pub(crate) fn assign_record_number(&self) -> u64 {
        let number = self.pushed_record_count();
        self.pushed_record_count.store(number + 1, Relaxed);
        number
    }

    pub(crate) fn is_stopped(&self) -> bool {
        self.is_stopped.load(Relaxed)
    }

    /// Stops the appender, unless an earlier failure has done so.
    pub(crate) fn stop(&self, cause: KeyError) {
        self.update_and_wake(|state| {
            state.failure.get_or_insert(cause);
        });
    }

    /// Waits until at least `count` records are stored, and returns how many are.
    pub(crate) fn poll_stored_count(
        &self,
        cx: &Context,
        count: u64,
    ) -> Poll<Result<u64, AppendError>> {
        self.poll_state(cx, |state| {
            (state.stored_record_count >= count && state.failure.is_none())
                .then_some(state.stored_record_count)
        })
    }

    /// Waits for unread offsets. Returns `None` if the offsets of all records have been read.
    pub(crate) fn poll_committed(
        &self,
        cx: &Context,
    ) -> Poll<Result<Option<Committed>, AppendError>> {
        self.poll_state(cx, |state| {
            let next = state.unread_commits.pop_front();
            let is_complete =
                state.stored_record_count == self.pushed_record_count() && state.failure.is_none();
            (next.is_some() || is_complete).then_some(next)
        })
    }

    fn poll_state<T>(
        &self,
        cx: &Context,
        check: impl FnOnce(&mut CommitState) -> Option<T>,
    ) -> Poll<Result<T, AppendError>> {
        let mut state = lock_ignoring_poison(&self.state);
        if let Some(output) = check(&mut state) {
            return Poll::Ready(Ok(output));
        }
        if let Some(error) = state.final_error(self.pushed_record_count()) {
            state.is_failure_reported = true;
            return Poll::Ready(Err(error));
        }
        state.waker = Some(cx.waker().clone());
        Poll::Pending
    }

    /// Changes the state, and wakes the appender.
    fn update_and_wake(&self, change: impl FnOnce(&mut CommitState)) {
        let mut state = lock_ignoring_poison(&self.state);
        change(&mut state);
        self.is_stopped.store(state.failure.is_some(), Relaxed);
        let waker = state.waker.take();
        drop(state);
        if let Some(waker) = waker {
            waker.wake();
        }
    }
}

impl Drop for CommitTracker {
    fn drop(&mut self) {
        let state = lock_ignoring_poison(&self.state);
        let error = state.final_error(self.pushed_record_count());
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
pub(super) struct ChunkResultReporter {
    commit_tracker: Arc<CommitTracker>,
    /// The numbers of the chunk's records. The range is empty while the chunk is open.
    record_numbers: Range<u64>,
    send_stage: ChunkSendStage,
}

#[derive(Clone, Copy, PartialEq)]
enum ChunkSendStage {
    Queued,
    InFlight,
    Finished,
}

impl ChunkResultReporter {
    pub(super) fn new(ledger: &Arc<CommitTracker>, record_numbers: Range<u64>) -> Self {
        Self {
            commit_tracker: Arc::clone(ledger),
            record_numbers,
            send_stage: ChunkSendStage::Queued,
        }
    }

    pub(super) fn set_record_count(&mut self, count: i32) {
        self.record_numbers.end = self.record_numbers.start + u64::from(count.unsigned_abs());
    }

    /// Replaces the reporter of a queued chunk with one for each record.
    pub(super) fn split_per_record(mut self) -> Vec<Self> {
        assert!(
            self.send_stage == ChunkSendStage::Queued,
            "a sent chunk is frozen"
        );
        self.send_stage = ChunkSendStage::Finished;
        let single = |number| Self::new(&self.commit_tracker, number..number + 1);
        self.record_numbers.clone().map(single).collect()
    }

    /// Counts the chunk as in flight. Returns false instead if the appender has stopped.
    pub(super) fn try_mark_in_flight(&mut self) -> bool {
        let mut state = lock_ignoring_poison(&self.commit_tracker.state);
        if state.failure.is_some() {
            return false;
        }
        state.chunks_in_flight += 1;
        self.send_stage = ChunkSendStage::InFlight;
        true
    }

    /// Notes that no attempt has stored the chunk, and that it returns to the queue.
    pub(super) fn on_requeued(&mut self) {
        assert!(
            self.send_stage == ChunkSendStage::InFlight,
            "only a sent chunk returns"
        );
        self.send_stage = ChunkSendStage::Queued;
        self.commit_tracker
            .update_and_wake(|state| state.chunks_in_flight -= 1);
    }

    pub(super) fn report_result(&mut self, result: Result<Offset, KeyError>) {
        let was_in_flight = self.send_stage == ChunkSendStage::InFlight;
        self.send_stage = ChunkSendStage::Finished;
        let records = self.record_numbers.clone();
        self.commit_tracker.update_and_wake(|state| {
            state.chunks_in_flight -= usize::from(was_in_flight);
            if matches!(result, Ok(_) | Err(KeyError::Unknown(_))) {
                state.possibly_stored_count = state.possibly_stored_count.max(records.end);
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

impl Drop for ChunkResultReporter {
    fn drop(&mut self) {
        match self.send_stage {
            ChunkSendStage::Queued => self.report_result(Err(task_dropped_error().into())),
            ChunkSendStage::InFlight => {
                self.report_result(Err(KeyError::Unknown(Arc::new(task_dropped_error()))))
            }
            ChunkSendStage::Finished => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn queued(ledger: &Arc<CommitTracker>) -> ChunkResultReporter {
        let number = ledger.assign_record_number();
        ChunkResultReporter::new(ledger, number..number + 1)
    }

    fn sent(ledger: &Arc<CommitTracker>) -> ChunkResultReporter {
        let mut receipt = queued(ledger);
        assert!(receipt.try_mark_in_flight());
        receipt
    }

    fn next(ledger: &CommitTracker) -> Option<Result<Option<Committed>, AppendError>> {
        match ledger.poll_committed(&Context::from_waker(Waker::noop())) {
            Poll::Ready(result) => Some(result),
            Poll::Pending => None,
        }
    }

    #[test]
    fn offsets_are_reported_in_order_when_a_later_chunk_finishes_first() {
        let ledger = CommitTracker::new(Arc::new(()));
        let mut first = sent(&ledger);
        sent(&ledger).report_result(Ok(Offset(8)));
        assert!(next(&ledger).is_none());
        first.report_result(Ok(Offset(7)));
        let committed = next(&ledger).unwrap().unwrap().unwrap();
        assert!(committed.iter().eq([(0, Offset(7)), (1, Offset(8))]));
        assert!(matches!(next(&ledger), Some(Ok(None))));
    }

    #[test]
    fn append_failure_blocks_queued_chunks_and_is_reported_after_in_flight_chunks_end() {
        let ledger = CommitTracker::new(Arc::new(()));
        let [mut stored, lost, mut late, mut refused] = [(); 4].map(|()| sent(&ledger));
        stored.report_result(Ok(Offset(7)));
        drop(lost);
        assert!(!queued(&ledger).try_mark_in_flight());
        assert!(matches!(next(&ledger), Some(Ok(Some(_)))));
        late.report_result(Ok(Offset(9)));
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
        let ledger = CommitTracker::new(Arc::new(()));
        for number in 0..UNREAD_OFFSET_RANGES_MAX as i64 + 3 {
            sent(&ledger).report_result(Ok(Offset(2 * number)));
        }
        let oldest = next(&ledger).unwrap().unwrap().unwrap();
        assert!(oldest.iter().eq([(3, Offset(6))]));
    }
}
