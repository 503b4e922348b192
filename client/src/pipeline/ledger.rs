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
//!
//! Records can be known to be stored although their offsets are not. The leader may have recognized
//! a retry without finding it, or may have stored a later chunk of the sequence. Such records count
//! as stored, and have no [`Committed`].

use crate::append_results::{AppendError, Committed};
use crate::key_error::KeyError;
use crate::task::{lock_ignoring_poison, task_dropped_error};
use quorate_types::Offset;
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
    out_of_order_commits: BTreeMap<u64, StoredChunk>,
    /// The number of leading records that a stored chunk's sequence numbers prove to be stored.
    proven_record_count: u64,
    /// The number from which no record with a result is stored or unknown.
    possibly_stored_count: u64,
    chunks_in_flight: usize,
    failure: Option<KeyError>,
    is_failure_reported: bool,
    waker: Option<Waker>,
    /// The wakers of the shutdowns and releases that wait in addition to the appender.
    other_wakers: Vec<Waker>,
}

struct StoredChunk {
    /// The number of the first record after the chunk.
    end_record_number: u64,
    first_offset: Option<Offset>,
}

impl CommitState {
    /// Counts the stored chunks that follow the stored records without a gap.
    fn advance_stored_count(&mut self) {
        // No retry is going to report the offsets of a gap any more.
        let is_final = self.failure.is_some() && self.chunks_in_flight == 0;
        let proven_count = if is_final {
            self.proven_record_count
        } else {
            0
        };
        while let Some(next) = self.out_of_order_commits.first_entry()
            && *next.key() <= self.stored_record_count.max(proven_count)
        {
            let (first_number, chunk) = next.remove_entry();
            self.stored_record_count = chunk.end_record_number;
            if let Some(offset) = chunk.first_offset {
                self.keep_offsets(first_number..chunk.end_record_number, offset);
            }
        }
    }

    fn keep_offsets(&mut self, records: Range<u64>, first: Offset) {
        let offsets = first..first + (records.end - records.start).cast_signed();
        if let Some(last) = self.unread_commits.back_mut()
            && (last.records.end, last.offsets.end) == (records.start, first)
        {
            (last.records.end, last.offsets.end) = (records.end, offsets.end);
            return;
        }
        if self.unread_commits.len() == UNREAD_OFFSET_RANGES_MAX {
            self.unread_commits.pop_front();
        }
        self.unread_commits
            .push_back(Committed { records, offsets });
    }

    fn is_settled(&self, count: u64) -> bool {
        self.stored_record_count >= count || (self.failure.is_some() && self.chunks_in_flight == 0)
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

    /// Waits for unread offsets, also while no record is outstanding.
    pub(crate) fn poll_next_committed(&self, cx: &Context) -> Poll<Result<Committed, AppendError>> {
        self.poll_state(cx, |state| state.unread_commits.pop_front())
    }

    /// Waits until the first `count` records are stored, on behalf of a shutdown.
    pub(crate) fn poll_shutdown(&self, cx: &Context, count: u64) -> Poll<Result<(), AppendError>> {
        let mut state = lock_ignoring_poison(&self.state);
        if state.stored_record_count >= count {
            return Poll::Ready(Ok(()));
        }
        if let Some(error) = state.final_error(self.pushed_record_count()) {
            state.is_failure_reported = true;
            return Poll::Ready(Err(error));
        }
        state.other_wakers.push(cx.waker().clone());
        Poll::Pending
    }

    /// Returns whether the first `count` records are stored, or the appender has stopped.
    pub(crate) fn is_settled(&self, count: u64) -> bool {
        lock_ignoring_poison(&self.state).is_settled(count)
    }

    /// Waits for [`Self::is_settled`]. A failure is left for the appender to report.
    pub(crate) fn poll_settled(&self, cx: &Context, count: u64) -> Poll<()> {
        let mut state = lock_ignoring_poison(&self.state);
        if state.is_settled(count) {
            return Poll::Ready(());
        }
        state.other_wakers.push(cx.waker().clone());
        Poll::Pending
    }

    pub(crate) fn is_failure_reported(&self) -> bool {
        lock_ignoring_poison(&self.state).is_failure_reported
    }

    /// Describes the records of an appender for which a shutdown cannot wait any longer.
    pub(crate) fn unfinished_error(&self, cause: KeyError) -> AppendError {
        let stored = lock_ignoring_poison(&self.state).stored_record_count;
        let pushed = self.pushed_record_count().max(stored);
        AppendError {
            stored: 0..stored,
            unknown: stored..pushed,
            not_stored: pushed..pushed,
            cause,
        }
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
        state.advance_stored_count();
        self.is_stopped.store(state.failure.is_some(), Relaxed);
        let waker = state.waker.take();
        let other_wakers = std::mem::take(&mut state.other_wakers);
        drop(state);
        other_wakers.into_iter().chain(waker).for_each(Waker::wake);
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

    /// Reports that the chunk is stored, at `first_offset` if that is known. If the leader
    /// `is_sequence_enforced`, all earlier chunks are stored too.
    pub(super) fn report_stored(
        &mut self,
        first_offset: Option<Offset>,
        is_sequence_enforced: bool,
    ) {
        let records = self.record_numbers.clone();
        self.finish(|state| {
            state.possibly_stored_count = state.possibly_stored_count.max(records.end);
            if is_sequence_enforced {
                state.proven_record_count = state.proven_record_count.max(records.start);
            }
            let chunk = StoredChunk {
                end_record_number: records.end,
                first_offset,
            };
            state.out_of_order_commits.insert(records.start, chunk);
        });
    }

    pub(super) fn report_failure(&mut self, cause: KeyError) {
        let end = self.record_numbers.end;
        self.finish(|state| {
            if matches!(cause, KeyError::Unknown(_)) {
                state.possibly_stored_count = state.possibly_stored_count.max(end);
            }
            state.failure.get_or_insert(cause);
        });
    }

    fn finish(&mut self, change: impl FnOnce(&mut CommitState)) {
        let was_in_flight = self.send_stage == ChunkSendStage::InFlight;
        self.send_stage = ChunkSendStage::Finished;
        self.commit_tracker.update_and_wake(|state| {
            state.chunks_in_flight -= usize::from(was_in_flight);
            change(state);
        });
    }
}

impl Drop for ChunkResultReporter {
    fn drop(&mut self) {
        match self.send_stage {
            ChunkSendStage::Queued => self.report_failure(task_dropped_error().into()),
            ChunkSendStage::InFlight => {
                self.report_failure(KeyError::Unknown(Arc::new(task_dropped_error())))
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
        sent(&ledger).report_stored(Some(Offset(8)), true);
        assert!(next(&ledger).is_none());
        first.report_stored(Some(Offset(7)), true);
        let committed = next(&ledger).unwrap().unwrap().unwrap();
        assert!(committed.iter().eq([(0, Offset(7)), (1, Offset(8))]));
        assert!(matches!(next(&ledger), Some(Ok(None))));
    }

    #[test]
    fn append_failure_blocks_queued_chunks_and_is_reported_after_in_flight_chunks_end() {
        let ledger = CommitTracker::new(Arc::new(()));
        let [mut stored, lost, mut late, mut refused] = [(); 4].map(|()| sent(&ledger));
        stored.report_stored(Some(Offset(7)), true);
        drop(lost);
        assert!(!queued(&ledger).try_mark_in_flight());
        assert!(matches!(next(&ledger), Some(Ok(Some(_)))));
        late.report_stored(Some(Offset(9)), false);
        assert!(next(&ledger).is_none());
        refused.on_requeued();
        let error = next(&ledger).unwrap().unwrap_err();
        assert_eq!(
            [error.stored, error.unknown, error.not_stored],
            [0..1, 1..3, 3..5]
        );
    }

    #[test]
    fn chunk_in_doubt_counts_as_stored_if_a_later_one_of_its_sequence_is() {
        let ledger = CommitTracker::new(Arc::new(()));
        let [expired, mut late, lost] = [(); 3].map(|()| sent(&ledger));
        drop(expired);
        late.report_stored(Some(Offset(9)), true);
        drop(lost);
        let committed = next(&ledger).unwrap().unwrap().unwrap();
        assert!(committed.iter().eq([(1, Offset(9))]));
        let error = next(&ledger).unwrap().unwrap_err();
        assert_eq!([error.stored, error.unknown], [0..2, 2..3]);
    }

    #[test]
    fn chunk_that_is_stored_at_an_unknown_offset_does_not_stop_the_appender() {
        let ledger = CommitTracker::new(Arc::new(()));
        for offset in [Some(Offset(7)), None, Some(Offset(9))] {
            sent(&ledger).report_stored(offset, true);
        }
        for expected in [(0, Offset(7)), (2, Offset(9))] {
            let committed = next(&ledger).unwrap().unwrap().unwrap();
            assert!(committed.iter().eq([expected]));
        }
        assert!(matches!(next(&ledger), Some(Ok(None))));
    }

    #[test]
    fn oldest_unread_offsets_are_discarded_at_the_limit() {
        let ledger = CommitTracker::new(Arc::new(()));
        for number in 0..UNREAD_OFFSET_RANGES_MAX as i64 + 3 {
            sent(&ledger).report_stored(Some(Offset(2 * number)), true);
        }
        let oldest = next(&ledger).unwrap().unwrap().unwrap();
        assert!(oldest.iter().eq([(3, Offset(6))]));
    }
}
