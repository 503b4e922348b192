//! Keeps the [`DerivedState`] up to date with the log, and rebuilds it after a truncation.
//!
//! The state is updated on every append and cannot be rolled back. Instead, up to two in-memory
//! copies are kept as checkpoints. After a truncation, the log is replayed from the latest
//! surviving checkpoint, or else from the snapshot or the start of the log. The replay runs in
//! bounded steps, using the in-memory tail where possible and disk reads otherwise. Until it
//! finishes, `StateReplay::up_to_date_state` returns `None`.
//!
//! Every replica keeps this state, so that a new leader already knows the idempotent producers. An
//! undo log could handle truncations too, but a restarted replica would still need the rebuild.

use super::control_runs::ControlRecordRanges;
use crate::now::Now;
use crate::work::read_id::ReadId;
use bytes::Bytes;
use quorate_format::{BatchHeader, batches};
use quorate_raft::{Instant, Offset};
use quorate_storage::tail::Tail;
use quorate_storage::{DerivedState, DerivedStateCheckpoints};
use std::collections::VecDeque;
use std::sync::Arc;

/// Bytes of log replayed per loop iteration. This takes a few milliseconds with the smallest
/// batches.
pub(in crate::replica) const REPLAY_BYTES_PER_ITERATION: usize = 1024 * 1024;

/// Delay before a failed disk read is retried.
const READ_RETRY_MS: u64 = 100;

/// Upper limit on the configured checkpoint interval, in bytes of log. Crash recovery replays from
/// a checkpoint, so a large `log.tail.bytes` must not make them rare.
const CHECKPOINT_INTERVAL_BYTES_MAX: usize = 32 * 1024 * 1024;

/// Minimum bytes of log between checkpoints, per known producer. This is about the size of a
/// producer's state, so checkpoints copy no more data than appends do.
const CHECKPOINT_BYTES_PER_PRODUCER: usize = 128;

/// Bytes of log between two entries of the [`DerivedStateCheckpoints`]. Only tests with small tails
/// use less.
const SPARSE_INDEX_INTERVAL_BYTES_MAX: usize = 256 * 1024;

/// The derived state, together with its checkpoints and replay progress.
pub(crate) struct StateReplay {
    state: DerivedState,
    /// The replay in progress, or `None` if the state is up to date.
    active_replay: Option<ReplayProgress>,
    /// Up to two checkpoints, in offset order. The first is usually committed, so it survives a
    /// truncation.
    checkpoints: VecDeque<(Offset, Arc<DerivedState>)>,
    /// Bytes of log between two checkpoints.
    checkpoint_interval_bytes: usize,
    bytes_since_checkpoint: usize,
    /// The high watermark, below which the log is never truncated.
    high_watermark: Offset,
    /// The state at the end of the newest snapshot, used when no checkpoint can serve as a replay
    /// start.
    snapshot_state: Option<(Offset, DerivedState)>,
    control_record_ranges: ControlRecordRanges,
    sparse_state_index: DerivedStateCheckpoints,
}

/// The progress of a replay that rebuilds the derived state.
struct ReplayProgress {
    /// The offset of the next batch to apply.
    next_offset: Offset,
    /// The disk read in progress.
    pending_read: Option<ReadId>,
    /// The batches returned by the last disk read, not yet applied.
    unapplied_batches: Option<Bytes>,
    /// The earliest time for the next replay step.
    retry_at: Option<Instant>,
}

impl StateReplay {
    /// Starts tracking from `state`, the derived state at log offset `end`.
    pub(crate) fn new(
        now: Now,
        mut state: DerivedState,
        end: Offset,
        checkpoint_interval: usize,
    ) -> Self {
        state.producers.seen_all(now.instant);
        let checkpoint_interval_bytes = checkpoint_interval.min(CHECKPOINT_INTERVAL_BYTES_MAX);
        let mut producers = Self {
            state,
            active_replay: None,
            checkpoints: VecDeque::new(),
            checkpoint_interval_bytes,
            bytes_since_checkpoint: 0,
            high_watermark: Offset(0),
            snapshot_state: None,
            control_record_ranges: ControlRecordRanges::default(),
            sparse_state_index: DerivedStateCheckpoints::new(
                end,
                SPARSE_INDEX_INTERVAL_BYTES_MAX.min(checkpoint_interval_bytes / 4),
            ),
        };
        producers.save_checkpoint(end);
        producers
    }

    /// Returns the derived state, which may lag behind the log during a replay.
    pub(crate) fn state(&self) -> &DerivedState {
        &self.state
    }

    /// Returns the derived state if it is up to date with the log.
    pub(crate) fn up_to_date_state(&self) -> Option<&DerivedState> {
        self.active_replay.is_none().then_some(&self.state)
    }

    pub(crate) fn up_to_date_state_mut(&mut self) -> Option<&mut DerivedState> {
        self.active_replay.is_none().then_some(&mut self.state)
    }

    /// Returns the index of derived state at earlier offsets, which snapshot creation uses.
    pub(crate) fn sparse_state_index(&self) -> &DerivedStateCheckpoints {
        &self.sparse_state_index
    }

    /// Returns the end offset of the last data batch below `committed`.
    pub(crate) fn committed_data_end(&self, committed: Offset) -> Offset {
        self.control_record_ranges.committed_data_end(committed)
    }

    /// Adds an older checkpoint that recovery has found.
    pub(crate) fn take_earlier(&mut self, now: Now, (end, mut state): (Offset, DerivedState)) {
        if self.checkpoints.front().is_none_or(|(at, _)| end < *at) {
            state.producers.seen_all(now.instant);
            self.checkpoints.push_front((end, Arc::new(state)));
        }
    }

    /// Returns when the next replay step is due, unless the replay is waiting for a disk read.
    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        self.active_replay
            .as_ref()
            .and_then(|behind| behind.retry_at)
    }

    /// Applies an appended batch. Does nothing during a replay, which will reach the batch later.
    pub(crate) fn on_append(&mut self, now: Now, header: &BatchHeader, batch: &[u8]) {
        if self.active_replay.is_none() {
            self.apply_batch(now, header, batch);
        }
    }

    fn apply_batch(&mut self, now: Now, header: &BatchHeader, batch: &[u8]) {
        if !header.is_control() {
            let data_end = self.state.data_end;
            let base = header.base_offset;
            self.control_record_ranges
                .on_data_batch(data_end, base, self.high_watermark);
        }
        self.state.follow(now.instant, header, batch);
        self.sparse_state_index
            .observe_batch(header, batch, &self.state);
        self.bytes_since_checkpoint += header.size;
        let least = self.state.producers.count() * CHECKPOINT_BYTES_PER_PRODUCER;
        if self.bytes_since_checkpoint >= self.checkpoint_interval_bytes.max(least)
            && self.checkpoints.len() < 2
        {
            self.save_checkpoint(header.end_offset());
        }
    }

    /// Saves the current state as the checkpoint for offset `end`.
    fn save_checkpoint(&mut self, end: Offset) {
        let is_next = self.checkpoints.back().is_none_or(|(last, _)| *last < end);
        assert!(
            is_next && self.checkpoints.len() < 2,
            "a copy at {end} is out of place"
        );
        self.bytes_since_checkpoint = 0;
        self.checkpoints
            .push_back((end, Arc::new(self.state.clone())));
        self.drop_old_checkpoint();
    }

    pub(crate) fn on_commit(&mut self, high_watermark: Offset) {
        self.high_watermark = high_watermark;
        self.drop_old_checkpoint();
    }

    /// Drops the older checkpoint once the newer one is committed.
    fn drop_old_checkpoint(&mut self) {
        let newest = self.checkpoints.get(1);
        if newest.is_some_and(|(end, _)| *end <= self.high_watermark) {
            self.checkpoints.pop_front();
        }
    }

    /// Starts a replay after the log was truncated to `end`, from the latest usable checkpoint.
    pub(crate) fn on_truncate(&mut self, log_start: Offset, end: Offset) {
        while self.checkpoints.pop_back_if(|(at, _)| *at > end).is_some() {}
        let next_offset = match self.checkpoints.back() {
            Some((at, state)) => {
                self.state = DerivedState::clone(state);
                *at
            }
            None => match &self.snapshot_state {
                Some((at, state)) if *at <= end => {
                    self.state = state.clone();
                    *at
                }
                _ => {
                    self.state.clear(log_start);
                    log_start
                }
            },
        };
        self.control_record_ranges.discard_from_offset(next_offset);
        self.sparse_state_index.truncate(next_offset);
        self.active_replay = Some(ReplayProgress {
            next_offset,
            pending_read: None,
            unapplied_batches: None,
            retry_at: None,
        });
    }

    /// Returns a committed checkpoint and its offset, if there is one.
    pub(crate) fn committed_checkpoint(&self) -> Option<(Offset, &Arc<DerivedState>)> {
        let (at, state) = self.checkpoints.front()?;
        (*at <= self.high_watermark).then_some((*at, state))
    }

    /// Records the derived state at the end of the newest snapshot.
    pub(crate) fn set_snapshot_state(&mut self, end: Offset, state: DerivedState) {
        self.sparse_state_index.discard_up_to_offset(end);
        self.snapshot_state = Some((end, state));
    }

    /// Resets the state after a snapshot ending at `end` has replaced the log.
    pub(crate) fn reset_to_snapshot(&mut self, now: Now, end: Offset, state: DerivedState) {
        self.checkpoints.clear();
        self.sparse_state_index.reset_to_offset(end);
        self.control_record_ranges = ControlRecordRanges::default();
        self.active_replay = None;
        self.state = state.clone();
        self.snapshot_state = Some((end, state));
        self.state.producers.seen_all(now.instant);
        self.save_checkpoint(end);
    }

    /// Stores the result of a disk read. `records` is `None` if it failed or the log was truncated.
    pub(crate) fn on_disk_read(&mut self, id: ReadId, records: Option<Bytes>) {
        if let Some(behind) = &mut self.active_replay
            && behind.pending_read == Some(id)
        {
            behind.pending_read = None;
            // An empty result makes no progress, so the read is retried after a delay.
            behind.unapplied_batches = Some(records.unwrap_or_default());
        }
    }

    /// Runs one replay step over a log that spans `start..end`. Returns an offset if the caller
    /// must read the disk from there.
    pub(crate) fn advance_replay(
        &mut self,
        now: Now,
        tail: &Tail,
        start: Offset,
        end: Offset,
    ) -> Option<Offset> {
        let behind = self.active_replay.as_mut()?;
        if behind.pending_read.is_some() || behind.retry_at.is_some_and(|at| at > now.instant) {
            return None;
        }
        behind.retry_at = None;
        // The log may have been trimmed past the checkpoint.
        if behind.next_offset < start
            && let Some((at, state)) = &self.snapshot_state
        {
            self.state = state.clone();
            self.state.producers.seen_all(now.instant);
            (behind.next_offset, behind.unapplied_batches) = (*at, None);
            self.sparse_state_index.reset_to_offset(*at);
        }
        let next = behind.next_offset;
        let reached = if next == end {
            end
        } else if let Some(records) = behind.unapplied_batches.take() {
            self.apply_batches(now, next, &records)
        } else if let Some(parts) = tail.read(next, REPLAY_BYTES_PER_ITERATION, end) {
            let reached = parts
                .iter()
                .fold(next, |from, part| self.apply_batches(now, from, part));
            assert!(reached > next, "batches in memory are whole");
            reached
        } else {
            return Some(next);
        };
        let pause_ms = if reached == next { READ_RETRY_MS } else { 0 };
        self.active_replay = (reached != end).then(|| ReplayProgress {
            next_offset: reached,
            pending_read: None,
            unapplied_batches: None,
            retry_at: Some(now.instant.plus_ms(pause_ms)),
        });
        None
    }

    /// Records that the read requested by [`Self::advance_replay`] has started.
    pub(crate) fn on_disk_read_started(&mut self, id: ReadId) {
        self.active_replay
            .as_mut()
            .expect("only a state that is behind reads")
            .pending_read = Some(id);
    }

    /// Applies the batches in `bytes` from offset `next` on, and returns the offset reached.
    fn apply_batches(&mut self, now: Now, next: Offset, bytes: &[u8]) -> Offset {
        let mut end = next;
        for (header, range) in batches(bytes).map_while(Result::ok) {
            if header.base_offset == end {
                self.apply_batch(now, &header, &bytes[range]);
                end = header.end_offset();
            }
        }
        end
    }
}
