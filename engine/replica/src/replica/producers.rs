//! Appends of producers: each batch once, however often it is sent.
//!
//! The states of idempotent producers follow the log, batch by batch, on leaders, followers and
//! observers alike. They cannot undo: after a truncation they are made anew from their last copy
//! on, out of memory where the log is still there, else by reads of the disk like a consumer's.
//! Until they have caught up, a leader asks idempotent producers to send again.

use super::visible_end::ControlRuns;
use super::{PendingRead, ReadId, Replica};
use crate::now::Now;
use bytes::Bytes;
use quorate_format::{BatchHeader, BatchInfo, batches};
use quorate_raft::{ErrorCode, Instant, LeaderInfo, Offset, Role};
use quorate_storage::{
    ProducerBatch, ProducerSnapshot, ProducerStates, SequenceCheck, SequenceError, StampedBatch,
    sequence_after,
};
use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

/// Log that is walked over in one turn while the states are made anew: some milliseconds with the
/// smallest batches.
const STEP_BYTES: usize = 1024 * 1024;

/// Pause before a failed read of the disk is tried again.
const READ_RETRY_MS: u64 = 100;

/// What became of a producer's batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Produced {
    /// It was appended. Committed once the high watermark is at its end.
    Appended {
        /// Offset of its first record.
        base_offset: Offset,
        /// Behind its last record.
        end_offset: Offset,
    },
    /// It was there already. Committed once the high watermark is at its end.
    Duplicate {
        /// Offset of its first record.
        base_offset: Offset,
        /// Behind its last record.
        end_offset: Offset,
    },
    /// It was there already, somewhere below `below`; committed once the high watermark is there.
    Older {
        /// Exclusive.
        below: Offset,
    },
}

/// Why a producer's batch was not appended.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProduceError {
    /// This replica does not lead.
    #[error("this node is not the leader")]
    NotLeader(LeaderInfo),
    /// The states of idempotent producers are being made anew.
    #[error("this leader is still reading the state of the producers. Send the batch again")]
    NotReady,
    /// The log has the size that it may have.
    #[error("the log has reached log.max.bytes ({max} bytes)")]
    QuotaUsedUp {
        /// Bytes.
        max: u64,
    },
    /// There is no room for it.
    #[error("the disk of this node is full")]
    DiskFull,
    /// The batch does not follow its producer's last one.
    #[error(transparent)]
    Sequence(#[from] SequenceError),
}

impl ProduceError {
    /// What the producer is told.
    #[must_use]
    pub fn error_code(&self) -> ErrorCode {
        match self {
            Self::NotLeader(_) => ErrorCode::NOT_LEADER_OR_FOLLOWER,
            // Any error that clients answer by sending again, in order and without looking for
            // another leader.
            Self::NotReady => ErrorCode::NOT_ENOUGH_REPLICAS,
            // Clients tell their users, and do not send again.
            Self::QuotaUsedUp { .. } => ErrorCode::POLICY_VIOLATION,
            // Clients look for the leader again, who is soon another, and send again.
            Self::DiskFull => ErrorCode::KAFKA_STORAGE_ERROR,
            Self::Sequence(error) => error.error_code(),
        }
    }
}

/// Bytes of log between two copies of few producers, at most. A start after a kill reads the log
/// from a copy on, so a large `log.tail.bytes` must not make copies rare.
const COPY_INTERVAL_MAX: usize = 32 * 1024 * 1024;

/// Bytes of log between two copies for each producer, at least. This is about a producer's size, so
/// copies move no more bytes than appends do.
const COPY_INTERVAL_PER_PRODUCER: usize = 128;

/// The states, and how far they follow the log.
pub(super) struct Producers {
    states: ProducerStates,
    /// `None`: to its end.
    behind: Option<Behind>,
    /// Copies of one or two earlier ends of the log, ascending. The first is mostly committed, so
    /// that after a cut only what follows it is walked over again.
    earlier: VecDeque<(Offset, Arc<ProducerStates>)>,
    /// Bytes between two copies, and since the last one.
    copy_interval: usize,
    uncopied: usize,
    /// Nothing below is ever cut.
    committed: Offset,
    /// The states at the end of the newest snapshot. The log may begin there.
    floor: Option<(Offset, ProducerStates)>,
    pub(super) control_runs: ControlRuns,
}

/// States that do not follow the log to its end.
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

impl Producers {
    /// `states` as they are at `end`.
    pub(super) fn new(
        now: Now,
        mut states: ProducerStates,
        end: Offset,
        copy_interval: usize,
    ) -> Self {
        states.seen_all(now.instant);
        let mut producers = Self {
            states,
            behind: None,
            earlier: VecDeque::new(),
            copy_interval: copy_interval.min(COPY_INTERVAL_MAX),
            uncopied: 0,
            committed: Offset(0),
            floor: None,
            control_runs: ControlRuns::default(),
        };
        producers.copy(end);
        producers
    }

    /// The states, also while they are behind the log.
    pub(super) fn states(&self) -> &ProducerStates {
        &self.states
    }

    /// When to go on, if that waits for nothing but time.
    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.behind.as_ref().and_then(|behind| behind.retry_at)
    }

    /// A batch was appended. Those behind are met on the way.
    pub(super) fn on_append(&mut self, now: Now, batch: &[u8]) {
        if self.behind.is_none() {
            let header = BatchHeader::parse(batch).expect("the log takes whole batches only");
            self.observe(now, &header, batch);
        }
    }

    fn observe(&mut self, now: Now, header: &BatchHeader, batch: &[u8]) {
        if !header.is_control() {
            let (data_end, base) = (self.states.data_end(), header.base_offset);
            self.control_runs.on_data(data_end, base, self.committed);
        }
        self.states.observe_batch(now.instant, header, batch);
        self.uncopied += header.size;
        let least = self.states.len() * COPY_INTERVAL_PER_PRODUCER;
        if self.uncopied >= self.copy_interval.max(least) && self.earlier.len() < 2 {
            self.copy(header.end_offset());
        }
    }

    /// Remembers the states, which are those at `end`.
    fn copy(&mut self, end: Offset) {
        self.uncopied = 0;
        self.earlier.push_back((end, Arc::new(self.states.clone())));
        self.forget_copies();
    }

    pub(super) fn on_commit(&mut self, high_watermark: Offset) {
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
    pub(super) fn on_truncate(&mut self, log_start: Offset, end: Offset) {
        while self.earlier.pop_back_if(|(at, _)| *at > end).is_some() {}
        let next = match self.earlier.back() {
            Some((at, states)) => {
                self.states = ProducerStates::clone(states);
                *at
            }
            None => match &self.floor {
                Some((at, states)) if *at <= end => {
                    self.states = states.clone();
                    *at
                }
                _ => {
                    self.states.clear(log_start);
                    log_start
                }
            },
        };
        self.control_runs.forget_from(next);
        self.behind = Some(Behind {
            next,
            reading: None,
            records: None,
            retry_at: None,
        });
    }

    /// A committed offset at which the producers are known, and what is known of them.
    pub(super) fn known_at(&self) -> Option<(Offset, &Arc<ProducerStates>)> {
        let (at, states) = self.earlier.front()?;
        (*at <= self.committed).then_some((*at, states))
    }

    /// Takes the states at the end of the newest snapshot.
    pub(super) fn set_floor(&mut self, end: Offset, states: ProducerStates) {
        self.floor = Some((end, states));
    }

    /// A snapshot that ends at `end` has replaced the log.
    pub(super) fn restart(&mut self, now: Now, end: Offset, states: ProducerStates) {
        self.earlier.clear();
        self.control_runs = ControlRuns::default();
        self.behind = None;
        self.states = states.clone();
        self.floor = Some((end, states));
        self.states.seen_all(now.instant);
        self.copy(end);
    }

    /// A read of the disk ended; without records if it failed or the log was cut.
    pub(super) fn on_read(&mut self, id: ReadId, records: Option<Bytes>) {
        if let Some(behind) = &mut self.behind
            && behind.reading == Some(id)
        {
            behind.reading = None;
            // Nothing read is a batch that is not there: it is asked for again, later.
            behind.records = Some(records.unwrap_or_default());
        }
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

impl Replica {
    /// Appends a producer's batch, already checked whole to be `info`, unless it is there already.
    ///
    /// # Errors
    /// If this replica does not lead, its disk is full, the log is as large as it may be, the batch
    /// does not follow its producer's last one, or what is known of producers is being read.
    pub fn produce(
        &mut self,
        now: Now,
        batch: &[u8],
        info: &BatchInfo,
    ) -> Result<Produced, ProduceError> {
        if self.raft.role() != Role::Leader {
            return Err(ProduceError::NotLeader(self.raft.leader_info()));
        }
        if info.producer_id >= 0 {
            let numbers = ProducerBatch {
                producer_id: info.producer_id,
                producer_epoch: info.producer_epoch,
                first_sequence: info.base_sequence,
                last_sequence: sequence_after(info.base_sequence, info.count - 1),
            };
            if let Some(found) = self.find_produced(now, &numbers)? {
                return Ok(found);
            }
        }
        self.append_produced(now, batch, info)
    }

    /// Appends a checked batch, whatever its sequence numbers are.
    pub(crate) fn append_produced(
        &mut self,
        now: Now,
        batch: &[u8],
        info: &BatchInfo,
    ) -> Result<Produced, ProduceError> {
        if self.is_disk_full() && !self.frees_space(batch) {
            return Err(ProduceError::DiskFull);
        }
        if let Some(max) = self.used_up_quota().filter(|_| !self.frees_space(batch)) {
            return Err(ProduceError::QuotaUsedUp { max });
        }
        let placed = self.append_as_leader(now, batch, info.count.unsigned_abs());
        let placed = placed.map_err(ProduceError::NotLeader)?;
        self.catch_up.on_append(now.instant, batch.len());
        Ok(Produced::Appended {
            base_offset: placed.start,
            end_offset: placed.end,
        })
    }

    /// Gives a batch of `count` records its offsets, and appends it.
    pub(super) fn append_as_leader(
        &mut self,
        now: Now,
        batch: &[u8],
        count: u32,
    ) -> Result<Range<Offset>, LeaderInfo> {
        let appended = self
            .raft
            .append(now.instant, count)
            .map_err(|refused| refused.leader)?;
        let (base_offset, epoch) = (appended.base_offset, appended.epoch);
        let end_offset = Offset(base_offset.0 + i64::from(count));
        let bytes = self.tail.stamp(batch, base_offset, epoch);
        self.append(
            now,
            StampedBatch {
                bytes,
                base_offset,
                end_offset,
                epoch,
            },
        );
        Ok(base_offset..end_offset)
    }

    /// Where a batch that is there already is; `None` if it is to be appended.
    pub(crate) fn find_produced(
        &mut self,
        now: Now,
        batch: &ProducerBatch,
    ) -> Result<Option<Produced>, ProduceError> {
        if self.producers.behind.is_some() {
            return Err(ProduceError::NotReady);
        }
        let found = match self.producers.states.check(now.instant, batch)? {
            SequenceCheck::Next => None,
            SequenceCheck::Duplicate {
                base_offset,
                end_offset,
            } => Some(Produced::Duplicate {
                base_offset,
                end_offset,
            }),
            SequenceCheck::Older { below } => Some(Produced::Older { below }),
        };
        Ok(found)
    }

    /// Takes what the log said of producers at an earlier end: see
    /// [`OpenedLog`](quorate_storage::OpenedLog).
    pub(crate) fn take_earlier_producers(&mut self, now: Now, earlier: (Offset, ProducerStates)) {
        let (end, mut states) = earlier;
        let is_behind = self
            .producers
            .earlier
            .front()
            .is_none_or(|(at, _)| end < *at);
        if is_behind {
            states.seen_all(now.instant);
            self.producers.earlier.push_front((end, Arc::new(states)));
        }
    }

    /// Whether a producer with this id has written to the log, as far as is remembered.
    #[must_use]
    pub fn knows_producer(&self, producer_id: i64) -> bool {
        self.producers.states.knows(producer_id)
    }

    /// What is known of producers; `None` while it is being made anew.
    #[must_use]
    pub fn producers(&self) -> Option<&ProducerStates> {
        let is_current = self.producers.behind.is_none();
        is_current.then_some(&self.producers.states)
    }

    /// What is known of producers at the log's end, for a clean stop; `None` while it is being made
    /// anew.
    #[must_use]
    pub fn producer_snapshot(&self) -> Option<ProducerSnapshot> {
        let end = self.raft.log_end_offset();
        self.producers().map(|states| states.snapshot(end))
    }

    /// Lets the producer states follow the log, a step at a time.
    pub(super) fn follow_log(&mut self, now: Now) {
        let Some(behind) = &mut self.producers.behind else {
            return;
        };
        if behind.reading.is_some() || behind.retry_at.is_some_and(|at| at > now.instant) {
            return;
        }
        behind.retry_at = None;
        // The log may have lost its beginning since the copy was made.
        if behind.next < self.raft.log_start_offset()
            && let Some((at, states)) = &self.producers.floor
        {
            self.producers.states = states.clone();
            self.producers.states.seen_all(now.instant);
            (behind.next, behind.records) = (*at, None);
        }
        let (next, end) = (behind.next, self.raft.log_end_offset());
        if next == end {
            self.producers.behind = None;
        } else if let Some(records) = behind.records.take() {
            let reached = self.producers.walk(now, next, &records);
            let pause_ms = if reached == next { READ_RETRY_MS } else { 0 };
            self.follow_from(now, reached, pause_ms);
        } else if let Some(parts) = self.tail.read(next, STEP_BYTES, end) {
            let walk = |from, part: &Bytes| self.producers.walk(now, from, part);
            let reached = parts.iter().fold(next, walk);
            assert!(reached > next, "batches in memory are whole");
            self.follow_from(now, reached, 0);
        } else if self.may_read_disk()
            && let Some(plan) = self.index.plan(next, STEP_BYTES, end)
        {
            let id = self.start_read(plan, PendingRead::Producers);
            if let Some(behind) = &mut self.producers.behind {
                behind.reading = Some(id);
            }
        }
    }

    /// Goes on from `next`, in this turn or after a pause.
    fn follow_from(&mut self, now: Now, next: Offset, pause_ms: u64) {
        if next == self.raft.log_end_offset() {
            self.producers.behind = None;
        } else if let Some(behind) = &mut self.producers.behind {
            behind.next = next;
            behind.retry_at = Some(now.instant.plus_ms(pause_ms));
        }
    }
}
