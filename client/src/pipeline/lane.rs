//! Turns the waiting writes of one class into batches, and gives each caller a result that is true.
//!
//! A batch is *in doubt* once an attempt has ended without a response that rules out its commit.
//! From then on it is frozen: every retry has the same records, producer, sequence numbers and
//! floor, so the leader either recognizes it or reports that it cannot. Its callers get an offset,
//! a failed condition, or `Unknown`. The calls of any other batch can simply return to the queue,
//! which is also how a refused merged batch is split.
//!
//! A refusal that the leader has recorded in the log covers every attempt, and so ends the doubt.
//!
//! The lane for plain appends is ordered. Its batches have consecutive sequence numbers of one
//! producer, so the leader cannot store one without those before it. If a batch ends without being
//! stored, that sequence is broken. The lane then starts a new producer epoch, which fences any
//! delayed copies. In the other lanes, each batch in flight has a producer of its own, because a
//! failed condition is normal there and must not hold up the batches behind it.
//!
//! The log keeps the offsets of only five batches per producer. The ordered lane has more in flight
//! only while the leader reports that every voter can find older offsets in its log. Any leader
//! recognizes such a retry as a duplicate, so one that cannot find the offset causes `Unknown`, but
//! never a second copy.
//!
//! After any setback, a lane waits for its remaining responses before it sends again.

use super::append::Append;
use super::batching::{self, BatchLimits, WriteCall};
use super::form::{
    KEYED_BATCH_BYTES_MAX, KEYLESS_BATCH_BYTES_MAX, MergePolicy, SMALL_WINDOW_BATCH_BYTES_MAX,
};
use super::queue::Queue;
use super::window::SendWindow;
use crate::error::ClientError;
use crate::failed_condition::FailedCondition;
use crate::key_error::KeyError;
use crate::producer::{DEDUP_WINDOW_BATCHES, Producer};
use crate::retry::{BACKOFF_MIN, jittered};
use crate::session::Session;
use bytes::Bytes;
use quorate_format::{Codec, set_dedup_floor_offset};
use quorate_types::{ErrorCode, Offset};
use std::collections::VecDeque;
use std::mem::take;
use std::sync::Arc;
use tokio::time::Instant;

/// Maximum number of batches in flight in a lane.
const IN_FLIGHT_BATCHES_MAX: usize = 256;

/// The kinds of writes. Each has its own queue and limits, so that it can overtake the others.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum WriteClass {
    /// The writes that acquire, keep and release locks.
    Lock,
    /// Writes by key, and batches with conditions.
    Keyed,
    /// Plain appends.
    Ordered,
}

impl WriteClass {
    /// The classes in the order in which they are sent.
    pub(super) const ALL: [Self; 3] = [Self::Lock, Self::Keyed, Self::Ordered];
}

struct Batch {
    /// The calls without a result.
    pending_calls: Vec<WriteCall>,
    bytes: Bytes,
    /// The producer that the client has assigned, if any.
    producer: Option<Producer>,
    /// An offset that was committed before the first attempt.
    commit_offset_before_send: Offset,
    sent_at: Instant,
    is_merged: bool,
    is_outcome_unknown: bool,
    /// Whether the leader of the last attempt stores no batch without those before it in its
    /// sequence.
    is_sequence_enforced: bool,
}

impl Batch {
    /// Gives each call a batch of its own, so that a refusal fails only the call that causes it.
    fn split_on_retry(&mut self) {
        for call in &mut self.pending_calls {
            call.request.merge_policy = MergePolicy::Alone;
        }
    }

    /// Returns the bytes for a retry on `session`. A Kafka broker gets no floor.
    fn encode_for_retry(&self, session: &Session) -> Bytes {
        let mut bytes = self.bytes.to_vec();
        if self.producer.is_some() {
            set_dedup_floor_offset(
                &mut bytes,
                session
                    .supports_dedup_floor()
                    .then_some(self.commit_offset_before_send),
            );
        }
        bytes.into()
    }
}

pub(super) struct WriteLane {
    pub(super) queue: Arc<Queue<Append, Offset>>,
    is_ordered: bool,
    /// The batches that wait for a response on the current connection.
    in_flight_batches: VecDeque<Batch>,
    send_window: SendWindow,
    /// The batches whose last attempt has not decided their result. They precede those in
    /// `in_flight_batches`.
    unresolved_batches: VecDeque<Batch>,
    /// The refusal because of which the lane waits for its remaining responses.
    blocking_error: Option<Arc<ClientError>>,
    /// Whether that refusal has broken the sequence of an ordered lane.
    is_sequence_broken: bool,
    /// Whether the log has recorded that refusal, which rules out the rest of the sequence.
    are_later_batches_rejected: bool,
    /// Whether no new batch may follow those in `in_flight_batches`.
    is_draining: bool,
    /// The end of the backoff after the leader was busy.
    pub(super) backoff_until: Option<Instant>,
    /// The producer of an ordered lane's next batch.
    ordered_producer: Producer,
    /// The unused producers of any other lane. The last one is reused first, to keep them few.
    idle_producers: Vec<Producer>,
    /// Whether [`Self::send_batches`] has stopped early, because compressing a batch takes a while.
    pub(super) has_yielded_after_compression: bool,
    merged_bytes_max: usize,
    /// When a batch last got its result. The deadlines of waiting calls count from no earlier, so a
    /// backlog slows its callers down instead of failing them.
    last_result_at: Instant,
    /// When an ordered lane last stored a batch. No deadline counts from earlier, because each
    /// batch waits for those before it.
    last_stored_at: Instant,
}

impl WriteLane {
    pub(super) fn new(class: WriteClass, queue: Arc<Queue<Append, Offset>>) -> Self {
        Self {
            queue,
            is_ordered: class == WriteClass::Ordered,
            in_flight_batches: VecDeque::new(),
            send_window: SendWindow::new(),
            unresolved_batches: VecDeque::new(),
            blocking_error: None,
            is_sequence_broken: false,
            are_later_batches_rejected: false,
            is_draining: false,
            backoff_until: None,
            ordered_producer: Producer::new(),
            idle_producers: Vec::new(),
            has_yielded_after_compression: false,
            merged_bytes_max: SMALL_WINDOW_BATCH_BYTES_MAX,
            last_result_at: Instant::now(),
            last_stored_at: Instant::now(),
        }
    }

    /// Returns when the oldest call without a result began.
    pub(super) fn oldest_call_started_at(&self) -> Option<Instant> {
        let mut batches = self
            .unresolved_batches
            .iter()
            .chain(&self.in_flight_batches);
        let first = batches.find_map(|batch| batch.pending_calls.first());
        let began = match first {
            Some(call) => call.started_at,
            None => (self.queue.oldest_call_started_at()?).max(self.last_result_at),
        };
        Some(began.max(self.last_stored_at))
    }

    /// Queues as many batches on `session` as the limits allow, and returns their number.
    pub(super) fn send_batches(&mut self, session: &mut Session, now: Instant) -> usize {
        self.has_yielded_after_compression = false;
        self.backoff_until.take_if(|at| *at <= now);
        if self.backoff_until.is_some() {
            return 0;
        }
        let before = self.in_flight_batches.len();
        if self.in_flight_batches.is_empty() {
            for batch in &mut self.unresolved_batches {
                batch.pending_calls.retain(|call| !call.is_cancelled());
            }
            self.plan_retries();
            // The sequence numbers after the retried batches may have been given up.
            self.is_draining = self.is_ordered && !self.unresolved_batches.is_empty();
            for mut batch in take(&mut self.unresolved_batches) {
                batch.sent_at = now;
                self.send_batch(session, batch.encode_for_retry(session), batch);
            }
        }
        while !self.has_yielded_after_compression
            && self.has_capacity(session)
            && let Some(batch) = self.next_batch(session, now)
        {
            self.send_batch(session, batch.bytes.clone(), batch);
        }
        self.in_flight_batches.len() - before
    }

    fn has_capacity(&self, session: &Session) -> bool {
        let batches_max = if self.is_ordered && !session.has_large_in_flight_window {
            DEDUP_WINDOW_BATCHES
        } else {
            IN_FLIGHT_BATCHES_MAX
        };
        !self.is_draining
            && self.in_flight_batches.len() < batches_max
            && self.send_window.has_capacity()
    }

    fn send_batch(&mut self, session: &mut Session, bytes: Bytes, mut batch: Batch) {
        batch.is_sequence_enforced = session.supports_dedup_floor();
        match session.queue_append(bytes) {
            Ok(()) => {
                self.send_window.on_sent(batch.bytes.len());
                self.in_flight_batches.push_back(batch);
            }
            Err(error) => {
                if batch.is_merged && !batch.is_outcome_unknown {
                    batch.split_on_retry();
                    let calls = self.release_producer(batch);
                    batching::requeue(&self.queue, calls);
                } else {
                    self.fail_batch(batch, &Arc::new(error));
                }
                self.is_draining = !self.in_flight_batches.is_empty();
            }
        }
    }

    fn batch_limits(&self, session: &Session) -> BatchLimits {
        let mut merged_bytes_max = self
            .merged_bytes_max
            .min(self.send_window.batch_bytes_max());
        if session.has_large_in_flight_window {
            merged_bytes_max = merged_bytes_max.min(KEYLESS_BATCH_BYTES_MAX);
        }
        BatchLimits {
            may_merge: session.transport.server_hints().may_merge_appends,
            merged_bytes_max,
            // A batch outside the sequence keeps its place only if it travels alone.
            allows_unsequenced_batch: !self.is_ordered || self.in_flight_batches.is_empty(),
        }
    }

    fn next_batch(&mut self, session: &Session, now: Instant) -> Option<Batch> {
        let mut calls = batching::take_next_batch_calls(&self.queue, &self.batch_limits(session));
        let mut count = 0;
        for call in &mut calls {
            call.started_at = call.started_at.max(self.last_result_at);
            call.request.index_in_sent_batch = count;
            count += call.request.record_count;
        }
        let first = &calls.first()?.request;
        let producer =
            (first.merge_policy != MergePolicy::Verbatim).then(|| self.next_producer(count));
        self.is_draining |= self.is_ordered && producer.is_none();
        self.has_yielded_after_compression = first.codec() != Codec::None;
        let commit_offset_before_send = session.committed_offset;
        let is_merged = calls.len() > 1 || first.is_splittable();
        let bytes = match producer {
            Some(producer) => {
                let mut bytes = batching::encode(&calls, producer);
                set_dedup_floor_offset(
                    &mut bytes,
                    session
                        .supports_dedup_floor()
                        .then_some(commit_offset_before_send),
                );
                bytes.into()
            }
            None => first.batch.clone(),
        };
        Some(Batch {
            pending_calls: calls,
            bytes,
            producer,
            commit_offset_before_send,
            sent_at: now,
            is_merged,
            is_outcome_unknown: false,
            is_sequence_enforced: false,
        })
    }

    /// Returns the producer and first sequence number for a new batch of `count` records.
    fn next_producer(&mut self, count: i32) -> Producer {
        if !self.is_ordered {
            return self
                .idle_producers
                .pop()
                .map_or_else(Producer::new, Producer::with_next_epoch);
        }
        if self.in_flight_batches.is_empty() {
            self.ordered_producer = self.ordered_producer.with_next_epoch();
        }
        self.ordered_producer.advance_sequence(count)
    }

    /// Handles the leader's verdict on the oldest sent batch. An error means that this attempt has
    /// stored nothing. If the refusal `is_logged`, no other attempt has or will either. Returns the
    /// number of calls in the batch.
    pub(super) fn on_response(
        &mut self,
        result: Result<Offset, ClientError>,
        is_logged: bool,
    ) -> usize {
        let mut batch = self
            .in_flight_batches
            .pop_front()
            .expect("each response has its batch");
        let now = Instant::now();
        self.send_window
            .on_response(batch.bytes.len(), now - batch.sent_at);
        // A batch cannot be stored without the one before it in its sequence.
        batch.is_outcome_unknown &= !is_logged && !self.are_later_batches_rejected;
        self.are_later_batches_rejected |= is_logged && self.is_ordered;
        let calls = batch.pending_calls.len();
        match result {
            Ok(base) => self.on_batch_stored(batch, Ok(base), now),
            Err(error) if error.error_code() == Some(ErrorCode::DUPLICATE_SEQUENCE_NUMBER) => {
                self.on_batch_stored(batch, Err(Arc::new(error)), now);
            }
            Err(error) => self.on_batch_rejected(batch, Arc::new(error)),
        }
        if self.unresolved_batches.is_empty() {
            self.last_result_at = now;
        }
        self.plan_retries();
        calls
    }

    /// Finishes the calls of a stored batch. `base` is an error if only the offset is lost.
    fn on_batch_stored(
        &mut self,
        batch: Batch,
        base: Result<Offset, Arc<ClientError>>,
        now: Instant,
    ) {
        let is_sequence_enforced = batch.is_sequence_enforced;
        for mut call in self.release_producer(batch) {
            let index = i64::from(call.request.index_in_sent_batch);
            let offset = base.clone().map(|base| base + index);
            match &mut call.request.appender_chunk {
                Some(chunk) => chunk
                    .result_reporter
                    .report_stored(offset.ok(), is_sequence_enforced),
                None => call.finish(offset.map_err(KeyError::Unknown)),
            }
        }
        if !self.is_ordered {
            return;
        }
        self.last_stored_at = now;
        if base.is_err() {
            return;
        }
        // A Kafka broker accepts any sequence number of a producer that it has forgotten.
        // The batches that it has skipped in this way can no longer be stored in order.
        for skipped in take(&mut self.unresolved_batches) {
            match &self.blocking_error {
                Some(error) if !skipped.is_outcome_unknown => {
                    self.fail_batch(skipped, &Arc::clone(error))
                }
                _ => self.unresolved_batches.push_back(skipped),
            }
        }
        if self.in_flight_batches.is_empty() && self.unresolved_batches.is_empty() {
            self.ordered_producer.renew_id_near_epoch_limit();
        }
    }

    fn on_batch_rejected(&mut self, mut batch: Batch, error: Arc<ClientError>) {
        if let Some(failed) = error.failed_condition() {
            let failed = FailedCondition::in_batch(failed, &batch.bytes);
            // The rejection is recorded in the log, so it covers all attempts.
            for call in self.release_producer(batch) {
                call.finish(Err(KeyError::ConditionFailed(failed.clone())));
            }
            return self.mark_sequence_broken(error);
        }
        if self.is_ordered && self.blocking_error.is_some() {
            // The error may only be a consequence of the earlier one.
        } else if error.is_leader_busy() {
            self.backoff_until = Some(Instant::now() + jittered(BACKOFF_MIN));
        } else if error.is_unknown_producer() && !batch.is_outcome_unknown {
            // The response has brought a newer floor for the next batch.
            self.mark_sequence_broken(Arc::clone(&error));
        } else if batch.is_merged && !batch.is_outcome_unknown && error.may_concern_one_record() {
            if error.error_code() == Some(ErrorCode::MESSAGE_TOO_LARGE) {
                self.merged_bytes_max = KEYED_BATCH_BYTES_MAX;
            }
            batch.split_on_retry();
            self.mark_sequence_broken(Arc::clone(&error));
        } else {
            self.fail_batch(batch, &error);
            return self.mark_sequence_broken(error);
        }
        self.blocking_error.get_or_insert(error);
        self.is_draining = true;
        self.unresolved_batches.push_back(batch);
    }

    fn mark_sequence_broken(&mut self, error: Arc<ClientError>) {
        if self.is_ordered {
            self.blocking_error = Some(error);
            (self.is_sequence_broken, self.is_draining) = (true, true);
        }
    }

    pub(super) fn on_disconnect(&mut self) {
        for mut batch in self.in_flight_batches.drain(..) {
            batch.is_outcome_unknown = !self.are_later_batches_rejected;
            self.unresolved_batches.push_back(batch);
        }
        self.send_window = SendWindow::new();
        self.plan_retries();
    }

    /// Decides which of the undecided batches to retry, once no response is outstanding.
    fn plan_retries(&mut self) {
        if !self.in_flight_batches.is_empty() {
            return;
        }
        self.are_later_batches_rejected = false;
        let broken_by = self
            .blocking_error
            .take()
            .filter(|_| take(&mut self.is_sequence_broken));
        for batch in take(&mut self.unresolved_batches).into_iter().rev() {
            // A retry needs the batches before it in its sequence.
            let precedes_retry = self.is_ordered && !self.unresolved_batches.is_empty();
            let needs_retry =
                precedes_retry || (batch.is_outcome_unknown && !batch.pending_calls.is_empty());
            match &broken_by {
                _ if !needs_retry => {
                    let parts = self.release_producer(batch);
                    batching::requeue(&self.queue, parts);
                }
                Some(error) => self.fail_batch(batch, error),
                None => self.unresolved_batches.push_front(batch),
            }
        }
    }

    /// Ends the calls that began at or before `cutoff`.
    pub(super) fn expire_calls(&mut self, cutoff: Instant, error: &Arc<ClientError>) {
        if self.last_stored_at > cutoff {
            return;
        }
        for batch in self
            .unresolved_batches
            .iter_mut()
            .chain(&mut self.in_flight_batches)
        {
            for call in batch
                .pending_calls
                .extract_if(.., |call| call.started_at <= cutoff)
            {
                call.finish(Err(KeyError::Unknown(Arc::clone(error))));
            }
        }
        self.plan_retries();
        if self.last_result_at <= cutoff {
            self.queue.expire_calls(cutoff, error);
        }
    }

    /// Gives up the batches that wait for a retry.
    pub(super) fn abandon_retries(&mut self, error: &Arc<ClientError>) {
        for batch in take(&mut self.unresolved_batches) {
            self.fail_batch(batch, error);
        }
    }

    fn fail_batch(&mut self, batch: Batch, error: &Arc<ClientError>) {
        let error = if batch.is_outcome_unknown {
            KeyError::Unknown(Arc::clone(error))
        } else {
            KeyError::Failed(Arc::clone(error))
        };
        for call in self.release_producer(batch) {
            call.finish(Err(error.clone()));
        }
    }

    /// Frees the producer of a batch that will not be sent again, and returns its calls.
    fn release_producer(&mut self, batch: Batch) -> Vec<WriteCall> {
        self.idle_producers
            .extend(batch.producer.filter(|_| !self.is_ordered));
        batch.pending_calls
    }
}

impl Drop for WriteLane {
    fn drop(&mut self) {
        self.queue.close();
    }
}
