//! Keeps the [`DerivedState`] at the end of the log.
//!
//! That state cannot undo. After a truncation it is made anew from its last copy on: out of memory
//! where the log is still there, else by reads of the disk.

use super::control_runs::ControlRuns;
use crate::now::Now;
use crate::work::read_id::ReadId;
use bytes::Bytes;
use quorate_format::{BatchHeader, batches};
use quorate_raft::{Instant, Offset};
use quorate_storage::tail::Tail;
use quorate_storage::{DerivedState, Outline};
use std::collections::VecDeque;
use std::sync::Arc;

/// Log that is walked over in one turn while the state is made anew: some milliseconds with the
/// smallest batches.
pub(in crate::replica) const STEP_BYTES: usize = 1024 * 1024;

/// Pause before a failed read of the disk is tried again.
const READ_RETRY_MS: u64 = 100;

/// Bytes of log between two copies of few producers, at most. A start after a kill reads the log
/// from a copy on, so a large `log.tail.bytes` must not make copies rare.
const COPY_INTERVAL_MAX: usize = 32 * 1024 * 1024;

/// Bytes of log between two copies for each producer, at least. This is about a producer's size, so
/// copies move no more bytes than appends do.
const COPY_INTERVAL_PER_PRODUCER: usize = 128;

/// Bytes of log between two points of the outline. Only the small tails of tests give fewer.
const POINT_INTERVAL_MAX: usize = 256 * 1024;

/// The state, and how far it follows the log.
pub(crate) struct Replay {
    state: DerivedState,
    /// `None`: to its end.
    behind: Option<Behind>,
    /// Copies of one or two earlier ends of the log, ascending. The first is mostly committed, so
    /// that after a cut only what follows it is walked over again.
    earlier: VecDeque<(Offset, Arc<DerivedState>)>,
    /// Bytes between two copies, and since the last one.
    copy_interval: usize,
    uncopied: usize,
    /// Nothing below is ever cut.
    committed: Offset,
    /// The state at the end of the newest snapshot. The log may begin there.
    floor: Option<(Offset, DerivedState)>,
    control_runs: ControlRuns,
    outline: Outline,
}

/// A state that does not follow the log to its end.
struct Behind {
    /// The next batch to observe.
    next: Offset,
    /// The read of the disk that is under way.
    reading: Option<ReadId>,
    /// What it gave.
    records: Option<Bytes>,
    /// Nothing happens before.
    retry_at: Option<Instant>,
}

impl Replay {
    /// `state` as it is at `end`.
    pub(crate) fn new(
        now: Now,
        mut state: DerivedState,
        end: Offset,
        copy_interval: usize,
    ) -> Self {
        state.producers.seen_all(now.instant);
        let copy_interval = copy_interval.min(COPY_INTERVAL_MAX);
        let mut producers = Self {
            state,
            behind: None,
            earlier: VecDeque::new(),
            copy_interval,
            uncopied: 0,
            committed: Offset(0),
            floor: None,
            control_runs: ControlRuns::default(),
            outline: Outline::new(end, POINT_INTERVAL_MAX.min(copy_interval / 4)),
        };
        producers.copy(end);
        producers
    }

    /// The state, also while it is behind the log.
    pub(crate) fn state(&self) -> &DerivedState {
        &self.state
    }

    /// The state, unless it is behind the log.
    pub(crate) fn current(&self) -> Option<&DerivedState> {
        self.behind.is_none().then_some(&self.state)
    }

    pub(crate) fn current_mut(&mut self) -> Option<&mut DerivedState> {
        self.behind.is_none().then_some(&mut self.state)
    }

    /// The state at earlier offsets, for snapshots.
    pub(crate) fn outline(&self) -> &Outline {
        &self.outline
    }

    /// The end of the data before `committed`.
    pub(crate) fn data_before(&self, committed: Offset) -> Offset {
        self.control_runs.data_before(committed)
    }

    /// Takes the state at an earlier end, which recovery has found.
    pub(crate) fn take_earlier(&mut self, now: Now, (end, mut state): (Offset, DerivedState)) {
        if self.earlier.front().is_none_or(|(at, _)| end < *at) {
            state.producers.seen_all(now.instant);
            self.earlier.push_front((end, Arc::new(state)));
        }
    }

    /// When to go on, if that waits for nothing but time.
    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        self.behind.as_ref().and_then(|behind| behind.retry_at)
    }

    /// A batch was appended. Those behind are met on the way.
    pub(crate) fn on_append(&mut self, now: Now, header: &BatchHeader, batch: &[u8]) {
        if self.behind.is_none() {
            self.observe(now, header, batch);
        }
    }

    fn observe(&mut self, now: Now, header: &BatchHeader, batch: &[u8]) {
        if !header.is_control() {
            let (data_end, base) = (self.state.data_end, header.base_offset);
            self.control_runs.on_data(data_end, base, self.committed);
        }
        self.state.follow(now.instant, header, batch);
        self.outline.follow(header, batch, &self.state);
        self.uncopied += header.size;
        let least = self.state.producers.count() * COPY_INTERVAL_PER_PRODUCER;
        if self.uncopied >= self.copy_interval.max(least) && self.earlier.len() < 2 {
            self.copy(header.end_offset());
        }
    }

    /// Remembers the state, which is that at `end`.
    fn copy(&mut self, end: Offset) {
        let is_next = self.earlier.back().is_none_or(|(last, _)| *last < end);
        assert!(
            is_next && self.earlier.len() < 2,
            "a copy at {end} is out of place"
        );
        self.uncopied = 0;
        self.earlier.push_back((end, Arc::new(self.state.clone())));
        self.forget_copies();
    }

    pub(crate) fn on_commit(&mut self, high_watermark: Offset) {
        self.committed = high_watermark;
        self.forget_copies();
    }

    /// One copy of what is committed is enough.
    fn forget_copies(&mut self) {
        let newest = self.earlier.get(1);
        if newest.is_some_and(|(end, _)| *end <= self.committed) {
            self.earlier.pop_front();
        }
    }

    /// The log was cut to `end`: nothing is known until what follows the last copy has been walked
    /// over again, or all of it.
    pub(crate) fn on_truncate(&mut self, log_start: Offset, end: Offset) {
        while self.earlier.pop_back_if(|(at, _)| *at > end).is_some() {}
        let next = match self.earlier.back() {
            Some((at, state)) => {
                self.state = DerivedState::clone(state);
                *at
            }
            None => match &self.floor {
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
        self.control_runs.forget_from(next);
        self.outline.truncate(next);
        self.behind = Some(Behind {
            next,
            reading: None,
            records: None,
            retry_at: None,
        });
    }

    /// A committed offset at which the state is known, and that state.
    pub(crate) fn known_at(&self) -> Option<(Offset, &Arc<DerivedState>)> {
        let (at, state) = self.earlier.front()?;
        (*at <= self.committed).then_some((*at, state))
    }

    /// Takes the state at the end of the newest snapshot.
    pub(crate) fn set_floor(&mut self, end: Offset, state: DerivedState) {
        self.outline.forget_before(end);
        self.floor = Some((end, state));
    }

    /// A snapshot that ends at `end` has replaced the log.
    pub(crate) fn restart(&mut self, now: Now, end: Offset, state: DerivedState) {
        self.earlier.clear();
        self.outline.restart(end);
        self.control_runs = ControlRuns::default();
        self.behind = None;
        self.state = state.clone();
        self.floor = Some((end, state));
        self.state.producers.seen_all(now.instant);
        self.copy(end);
    }

    /// A read of the disk ended; without records if it failed or the log was cut.
    pub(crate) fn on_read(&mut self, id: ReadId, records: Option<Bytes>) {
        if let Some(behind) = &mut self.behind
            && behind.reading == Some(id)
        {
            behind.reading = None;
            // Nothing read is a batch that is not there: it is asked for again, later.
            behind.records = Some(records.unwrap_or_default());
        }
    }

    /// Follows the log, which has the records in `start..end`, by one step. Returns the offset
    /// from which the disk has to be read for that.
    pub(crate) fn step(
        &mut self,
        now: Now,
        tail: &Tail,
        start: Offset,
        end: Offset,
    ) -> Option<Offset> {
        let behind = self.behind.as_mut()?;
        if behind.reading.is_some() || behind.retry_at.is_some_and(|at| at > now.instant) {
            return None;
        }
        behind.retry_at = None;
        // The log may have lost its beginning since the copy was made.
        if behind.next < start
            && let Some((at, state)) = &self.floor
        {
            self.state = state.clone();
            self.state.producers.seen_all(now.instant);
            (behind.next, behind.records) = (*at, None);
            self.outline.restart(*at);
        }
        let next = behind.next;
        let reached = if next == end {
            end
        } else if let Some(records) = behind.records.take() {
            self.walk(now, next, &records)
        } else if let Some(parts) = tail.read(next, STEP_BYTES, end) {
            let reached = parts
                .iter()
                .fold(next, |from, part| self.walk(now, from, part));
            assert!(reached > next, "batches in memory are whole");
            reached
        } else {
            return Some(next);
        };
        let pause_ms = if reached == next { READ_RETRY_MS } else { 0 };
        self.behind = (reached != end).then(|| Behind {
            next: reached,
            reading: None,
            records: None,
            retry_at: Some(now.instant.plus_ms(pause_ms)),
        });
        None
    }

    /// The read that [`Self::step`] has asked for is under way.
    pub(crate) fn on_reading(&mut self, id: ReadId) {
        self.behind
            .as_mut()
            .expect("only a state that is behind reads")
            .reading = Some(id);
    }

    /// Observes the batches in `bytes` from `next` on; where they end.
    fn walk(&mut self, now: Now, next: Offset, bytes: &[u8]) -> Offset {
        let mut end = next;
        for (header, range) in batches(bytes).map_while(Result::ok) {
            if header.base_offset == end {
                self.observe(now, &header, &bytes[range]);
                end = header.end_offset();
            }
        }
        end
    }
}
