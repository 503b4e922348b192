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
use super::form::{Form, KEYED_BYTES_MAX, KEYLESS_BYTES_MAX, NARROW_WINDOW_BYTES_MAX};
use super::queue::Queue;
use super::window::Window;
use crate::error::ClientError;
use crate::key_error::KeyError;
use crate::producer::{BATCHES_KEPT, Producer};
use crate::retry::BACKOFF_MIN;
use crate::session::Session;
use bytes::Bytes;
use quorate_format::{Codec, set_floor};
use quorate_raft::{ErrorCode, Offset};
use std::collections::VecDeque;
use std::mem::take;
use std::sync::Arc;
use tokio::time::Instant;

/// Maximum number of batches in flight in a lane.
const BATCHES_MAX: usize = 256;

/// The kinds of writes. Each has its own queue and limits, so that it can overtake the others.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Class {
    /// The writes that acquire, keep and release locks.
    Lock,
    /// Writes by key, and batches with conditions.
    Keyed,
    /// Plain appends.
    Ordered,
}

impl Class {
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
    committed_before_send: Offset,
    sent_at: Instant,
    is_merged: bool,
    is_in_doubt: bool,
}

impl Batch {
    /// Returns the bytes for a retry on `session`. An older leader would refuse a floor.
    fn retry_bytes(&self, session: &Session) -> Bytes {
        let mut bytes = self.bytes.to_vec();
        if self.producer.is_some() {
            set_floor(
                &mut bytes,
                session
                    .checks_floors()
                    .then_some(self.committed_before_send),
            );
        }
        bytes.into()
    }
}

pub(super) struct Lane {
    pub(super) queue: Arc<Queue<Append, Offset>>,
    is_ordered: bool,
    /// The batches that wait for a response on the current connection.
    sent: VecDeque<Batch>,
    window: Window,
    /// The batches whose last attempt has not decided their result. They precede those in `sent`.
    undecided: VecDeque<Batch>,
    /// The refusal because of which the lane waits for its remaining responses.
    blocking_refusal: Option<Arc<ClientError>>,
    /// Whether that refusal has broken the sequence of an ordered lane.
    is_broken: bool,
    /// Whether the log has recorded that refusal, which rules out the rest of the sequence.
    is_rest_unstored: bool,
    /// Whether no new batch may follow those in `sent`.
    is_draining: bool,
    /// The end of the backoff after the leader was busy.
    pub(super) resume_at: Option<Instant>,
    /// The producer of an ordered lane's next batch.
    sequence: Producer,
    /// The unused producers of any other lane. The last one is reused first, to keep them few.
    idle_producers: Vec<Producer>,
    /// Whether [`Self::send`] has stopped early, because compressing a batch takes a while.
    pub(super) has_compressed: bool,
    merged_bytes_max: usize,
    /// When a batch last got its result. The deadlines of waiting calls count from no earlier, so a
    /// backlog slows its callers down instead of failing them.
    progressed_at: Instant,
}

impl Lane {
    pub(super) fn new(class: Class, queue: Arc<Queue<Append, Offset>>) -> Self {
        Self {
            queue,
            is_ordered: class == Class::Ordered,
            sent: VecDeque::new(),
            window: Window::new(),
            undecided: VecDeque::new(),
            blocking_refusal: None,
            is_broken: false,
            is_rest_unstored: false,
            is_draining: false,
            resume_at: None,
            sequence: Producer::new(),
            idle_producers: Vec::new(),
            has_compressed: false,
            merged_bytes_max: NARROW_WINDOW_BYTES_MAX,
            progressed_at: Instant::now(),
        }
    }

    /// Returns when the oldest call without a result began.
    pub(super) fn oldest(&self) -> Option<Instant> {
        let mut batches = self.undecided.iter().chain(&self.sent);
        let first = batches.find_map(|batch| batch.pending_calls.first());
        first
            .map(|call| call.began)
            .or_else(|| Some(self.queue.oldest()?.max(self.progressed_at)))
    }

    /// Queues as many batches on `session` as the limits allow, and returns their number.
    pub(super) fn send(&mut self, session: &mut Session, now: Instant) -> usize {
        self.has_compressed = false;
        self.resume_at.take_if(|at| *at <= now);
        if self.resume_at.is_some() {
            return 0;
        }
        let before = self.sent.len();
        if self.sent.is_empty() {
            for batch in &mut self.undecided {
                batch.pending_calls.retain(|call| !call.is_cancelled());
            }
            self.plan_retries();
            // The sequence numbers after the retried batches may have been given up.
            self.is_draining = self.is_ordered && !self.undecided.is_empty();
            for mut batch in take(&mut self.undecided) {
                batch.sent_at = now;
                self.transmit(session, batch.retry_bytes(session), batch);
            }
        }
        while !self.has_compressed
            && self.has_capacity(session)
            && let Some(batch) = self.next_batch(session, now)
        {
            self.transmit(session, batch.bytes.clone(), batch);
        }
        self.sent.len() - before
    }

    fn has_capacity(&self, session: &Session) -> bool {
        let batches_max = if self.is_ordered && !session.has_wide_window {
            BATCHES_KEPT
        } else {
            BATCHES_MAX
        };
        !self.is_draining && self.sent.len() < batches_max && self.window.is_open()
    }

    fn transmit(&mut self, session: &mut Session, bytes: Bytes, batch: Batch) {
        match session.queue_append(bytes) {
            Ok(()) => {
                self.window.on_sent(batch.bytes.len());
                self.sent.push_back(batch);
            }
            Err(error) => {
                self.fail(batch, &Arc::new(error));
                self.is_draining = !self.sent.is_empty();
            }
        }
    }

    fn batch_limits(&self, session: &Session) -> BatchLimits {
        let mut merged_bytes_max = self.merged_bytes_max.min(self.window.batch_bytes());
        if session.has_wide_window {
            merged_bytes_max = merged_bytes_max.min(KEYLESS_BYTES_MAX);
        }
        BatchLimits {
            may_merge: session.transport.hints().may_merge,
            merged_bytes_max,
            // A batch outside the sequence keeps its place only if it travels alone.
            allows_verbatim: !self.is_ordered || self.sent.is_empty(),
        }
    }

    fn next_batch(&mut self, session: &Session, now: Instant) -> Option<Batch> {
        let mut calls = batching::take_calls(&self.queue, &self.batch_limits(session));
        let mut count = 0;
        for call in &mut calls {
            call.began = call.began.max(self.progressed_at);
            call.request.first_index = count;
            count += call.request.count;
        }
        let first = &calls.first()?.request;
        let producer = (first.form != Form::Verbatim).then(|| self.next_producer(count));
        self.is_draining |= self.is_ordered && producer.is_none();
        self.has_compressed = first.codec() != Codec::None;
        let committed_before_send = session.committed;
        let is_merged = calls.len() > 1 || first.is_divisible();
        let bytes = match producer {
            Some(producer) => {
                let mut bytes = batching::encode(&calls, producer);
                set_floor(
                    &mut bytes,
                    session.checks_floors().then_some(committed_before_send),
                );
                bytes.into()
            }
            None => first.batch.clone(),
        };
        Some(Batch {
            pending_calls: calls,
            bytes,
            producer,
            committed_before_send,
            sent_at: now,
            is_merged,
            is_in_doubt: false,
        })
    }

    /// Returns the producer and first sequence number for a new batch of `count` records.
    fn next_producer(&mut self, count: i32) -> Producer {
        if !self.is_ordered {
            return self
                .idle_producers
                .pop()
                .map_or_else(Producer::new, Producer::in_next_epoch);
        }
        if self.sent.is_empty() {
            self.sequence = self.sequence.in_next_epoch();
        }
        self.sequence.advance(count)
    }

    /// Handles the leader's verdict on the oldest sent batch. An error means that this attempt has
    /// stored nothing. If the refusal `is_logged`, no other attempt has or will either. Returns the
    /// number of calls in the batch.
    pub(super) fn on_response(
        &mut self,
        result: Result<Offset, ClientError>,
        is_logged: bool,
    ) -> usize {
        let mut batch = self.sent.pop_front().expect("each response has its batch");
        let now = Instant::now();
        self.window
            .on_response(batch.bytes.len(), now - batch.sent_at);
        // A batch cannot be stored without the one before it in its sequence.
        batch.is_in_doubt &= !is_logged && !self.is_rest_unstored;
        self.is_rest_unstored |= is_logged && self.is_ordered;
        let calls = batch.pending_calls.len();
        match result {
            Ok(base) => self.on_stored(batch, base),
            Err(error) => self.on_refused(batch, Arc::new(error)),
        }
        if self.undecided.is_empty() {
            self.progressed_at = now;
        }
        self.plan_retries();
        calls
    }

    fn on_stored(&mut self, batch: Batch, base: Offset) {
        for call in self.release_producer(batch) {
            let offset = base + i64::from(call.request.first_index);
            call.finish(Ok(offset));
        }
        if !self.is_ordered {
            return;
        }
        // A leader before 0.5.0 accepts any sequence number of a producer that it has forgotten.
        // The batches that it has skipped in this way can no longer be stored in order.
        for skipped in take(&mut self.undecided) {
            match &self.blocking_refusal {
                Some(error) if !skipped.is_in_doubt => self.fail(skipped, &Arc::clone(error)),
                _ => self.undecided.push_back(skipped),
            }
        }
        if self.sent.is_empty() && self.undecided.is_empty() {
            self.sequence.renew_if_epochs_run_out();
        }
    }

    fn on_refused(&mut self, mut batch: Batch, error: Arc<ClientError>) {
        if let Some(failed) = error.failed_condition() {
            // The rejection is recorded in the log, so it covers all attempts.
            for call in self.release_producer(batch) {
                call.finish(Err(KeyError::ConditionFailed(failed)));
            }
            return self.break_sequence(error);
        }
        if error.error_code() == Some(ErrorCode::DUPLICATE_SEQUENCE_NUMBER) {
            // The batch is stored, so the sequence continues. Only the offset is lost.
            batch.is_in_doubt = true;
            return self.fail(batch, &error);
        }
        if self.is_ordered && self.blocking_refusal.is_some() {
            // The error may only be a consequence of the earlier one.
        } else if error.is_busy() {
            self.resume_at = Some(Instant::now() + BACKOFF_MIN);
        } else if error.is_forgotten_producer() && !batch.is_in_doubt {
            // The response has brought a newer floor for the next batch.
            self.break_sequence(Arc::clone(&error));
        } else if batch.is_merged && !batch.is_in_doubt && !error.is_denial() {
            if error.error_code() == Some(ErrorCode::MESSAGE_TOO_LARGE) {
                self.merged_bytes_max = KEYED_BYTES_MAX;
            }
            for call in &mut batch.pending_calls {
                call.request.form = Form::Alone;
            }
            self.break_sequence(Arc::clone(&error));
        } else {
            self.fail(batch, &error);
            return self.break_sequence(error);
        }
        self.blocking_refusal.get_or_insert(error);
        self.is_draining = true;
        self.undecided.push_back(batch);
    }

    fn break_sequence(&mut self, error: Arc<ClientError>) {
        if self.is_ordered {
            self.blocking_refusal = Some(error);
            (self.is_broken, self.is_draining) = (true, true);
        }
    }

    pub(super) fn on_disconnect(&mut self) {
        for mut batch in self.sent.drain(..) {
            batch.is_in_doubt = !self.is_rest_unstored;
            self.undecided.push_back(batch);
        }
        self.window = Window::new();
        self.plan_retries();
    }

    /// Decides which of the undecided batches to retry, once no response is outstanding.
    fn plan_retries(&mut self) {
        if !self.sent.is_empty() {
            return;
        }
        self.is_rest_unstored = false;
        let broken_by = self
            .blocking_refusal
            .take()
            .filter(|_| take(&mut self.is_broken));
        for batch in take(&mut self.undecided).into_iter().rev() {
            // A retry needs the batches before it in its sequence.
            let precedes_retry = self.is_ordered && !self.undecided.is_empty();
            let needs_retry =
                precedes_retry || (batch.is_in_doubt && !batch.pending_calls.is_empty());
            match &broken_by {
                _ if !needs_retry => {
                    let parts = self.release_producer(batch);
                    batching::requeue(&self.queue, parts);
                }
                Some(error) => self.fail(batch, error),
                None => self.undecided.push_front(batch),
            }
        }
    }

    /// Ends the calls that began at or before `cutoff`.
    pub(super) fn expire(&mut self, cutoff: Instant, error: &Arc<ClientError>) {
        for batch in self.undecided.iter_mut().chain(&mut self.sent) {
            for call in batch
                .pending_calls
                .extract_if(.., |call| call.began <= cutoff)
            {
                call.finish(Err(KeyError::Unknown(Arc::clone(error))));
            }
        }
        self.plan_retries();
        if self.progressed_at <= cutoff {
            self.queue.expire(cutoff, error);
        }
    }

    /// Gives up the batches that wait for a retry.
    pub(super) fn abandon_retries(&mut self, error: &Arc<ClientError>) {
        for batch in take(&mut self.undecided) {
            self.fail(batch, error);
        }
    }

    fn fail(&mut self, batch: Batch, error: &Arc<ClientError>) {
        let error = if batch.is_in_doubt {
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

impl Drop for Lane {
    fn drop(&mut self) {
        self.queue.close();
    }
}
