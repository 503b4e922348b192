//! Appends the batches of Produce requests (see `admission.rs`), and holds each response until its
//! records are committed.

use super::admission::BatchAdmission;
use super::broker::Broker;
use super::context::{Context, PendingRequests, Requester};
use super::final_errors::BatchIdentity;
use super::pending_append::PendingAppend;
use super::produced_batch::ProducedBatch;
use super::rejection::{BatchRejection, BatchResult};
use super::retry_search::{RetriedBatch, RetryOffsetSearches};
use crate::replica::{ReadId, Replica};
use crate::work::batch_check::ValidationResults;
use crate::work::response::{Answer, Reply};
use bytes::Bytes;
use quorate_format::copy_with_mapped_producer_id;
use quorate_raft::{ErrorCode, Instant, Offset, Raft};
use quorate_security::confined_producer_id;
use quorate_wire::key_rights::KeyRights;
use quorate_wire::produce::ProduceRequest;
use std::collections::VecDeque;

/// Interval between scans for appends that have timed out.
const TIMEOUT_SWEEP_INTERVAL_MS: u64 = 100;

/// The Produce requests that are waiting for their records to be committed.
#[derive(Default)]
pub(super) struct CommitQueue {
    /// The pending appends, sorted by the offset they wait for.
    pending_appends: VecDeque<PendingAppend>,
    /// The committed retries that wait for their offsets.
    retry_offset_searches: RetryOffsetSearches<PendingAppend>,
    batch_admission: BatchAdmission,
    next_timeout_sweep_at: Instant,
}

impl PendingRequests for CommitQueue {
    fn needs_polling(&self) -> bool {
        (self.pending_appends.front()).is_some_and(|first| first.confirmation_round.is_some())
            || !self.retry_offset_searches.is_empty()
    }

    fn forget(&mut self, is_gone: &impl Fn(Requester) -> bool) {
        self.pending_appends
            .retain(|append| !is_gone(append.requester));
        self.retry_offset_searches
            .remove_matching(|append| is_gone(append.requester));
    }

    fn deadline(&self) -> Option<Instant> {
        let sweep = (!self.pending_appends.is_empty()).then_some(self.next_timeout_sweep_at);
        Instant::earliest([sweep, self.retry_offset_searches.deadline()])
    }

    fn on_leadership_lost(
        &mut self,
        broker: &Broker,
        replica: &Replica,
        responses: &mut Vec<Answer>,
    ) {
        let error = ErrorCode::NOT_LEADER_OR_FOLLOWER;
        for append in self.retry_offset_searches.remove_matching(|_| true) {
            self.fail_append(broker, replica, append, error, responses);
        }
        while let Some(append) = self.pending_appends.pop_front() {
            self.fail_append(broker, replica, append, error, responses);
        }
    }
}

impl CommitQueue {
    pub(super) fn len(&self) -> usize {
        self.pending_appends.len()
    }

    /// Appends the batches of a validated Produce request, and sends or queues its response.
    pub(super) fn produce(
        &mut self,
        cx: &mut Context,
        requester: Requester,
        request: &mut ProduceRequest,
        validation: &ValidationResults,
    ) {
        if cx.is_authorization_stale(requester) {
            return cx.close_connection(requester);
        }
        // The entry is large and usually belongs at the end of the queue, so it is built there.
        let last_awaited = self
            .pending_appends
            .back()
            .map(PendingAppend::awaited_offset);
        let append = PendingAppend::new(requester, cx.now.instant, request.timeout_ms);
        let append = self.pending_appends.push_back_mut(append);
        append_batches(cx, &mut self.batch_admission, request, validation, append);
        let waits_at_end_of_queue = request.acks != 0
            && append.last_error.is_none()
            && cx.replica.raft().high_watermark() < append.awaited_high_watermark
            && last_awaited <= append.awaited_high_watermark;
        if !waits_at_end_of_queue {
            self.answer_or_reorder_last_append(cx, request.acks);
        }
    }

    /// Handles a new append that has a rejection, is a duplicate, or gets no response.
    #[inline(never)]
    fn answer_or_reorder_last_append(&mut self, cx: &mut Context, acks: i16) {
        let mut append = self.pending_appends.pop_back().expect("one was just added");
        if acks == 0 {
            let reply = append.last_error.map_or(Reply::Silence, Reply::HangUp);
            return cx.responses.push(append.requester.to_client_reply(reply));
        }
        // An append before this one may still get a retriable error.
        let earlier = append
            .has_final_idempotent_error()
            .then(|| self.highest_awaited_offset(append.requester))
            .flatten();
        append.await_high_watermark(earlier);
        // A commit in this iteration may not have been reported to the earlier appends yet.
        if cx.replica.raft().high_watermark() < append.awaited_high_watermark
            || earlier.is_some()
            || append.confirmation_round.is_some()
        {
            // A duplicate batch can have a lower end than earlier requests.
            let place = self
                .pending_appends
                .partition_point(|waiting| waiting.awaited_offset() <= append.awaited_offset());
            return self.pending_appends.insert(place, append);
        }
        append.add_leader_hint(cx.broker, cx.replica);
        self.complete_append(append, cx.responses);
    }

    /// Responds to an append whose result is final, unless its offset must be found first.
    #[inline(never)]
    fn complete_append(&mut self, mut append: PendingAppend, responses: &mut Vec<Answer>) {
        if !append.needs_offset_search {
            return append.respond(&mut self.batch_admission.unresolved_batches, responses);
        }
        let batch = append.batch_identities[0].expect("a duplicate has a producer");
        self.retry_offset_searches.push(RetriedBatch {
            batch: batch.producer_sequences,
            search_range: batch.lowest_possible_offset.unwrap_or_default()..append.awaited_offset(),
            found_offset: None,
            request: append,
        });
    }

    /// Advances the search for the offsets of retries, and responds to them when it ends.
    #[cold]
    fn advance_offset_search(&mut self, cx: &mut Context) {
        let finished = self
            .retry_offset_searches
            .advance_search(cx.now.instant, cx.replica);
        for mut retry in finished.unwrap_or_default() {
            retry.request.set_found_offset(retry.found_offset);
            let unresolved = &mut self.batch_admission.unresolved_batches;
            retry.request.respond(unresolved, cx.responses);
        }
    }

    pub(super) fn awaits_disk_read(&self, id: ReadId) -> bool {
        self.retry_offset_searches.pending_read() == Some(id)
    }

    pub(super) fn on_disk_read(&mut self, cx: &mut Context, batches: Bytes) {
        self.retry_offset_searches.on_disk_read(batches);
        self.advance_offset_search(cx);
    }

    /// Returns the highest offset that a pending append on the requester's connection waits for.
    fn highest_awaited_offset(&self, requester: Requester) -> Option<Offset> {
        let mut waiting = self.pending_appends.iter();
        let last = waiting.rfind(|append| append.requester.connection() == requester.connection());
        last.map(PendingAppend::awaited_offset)
    }

    /// Responds to the appends up to `high_watermark`.
    ///
    /// An entry that waits for leadership confirmation does not delay later appends, because their
    /// commit also confirms its round.
    pub(super) fn on_commit(
        &mut self,
        raft: &Raft,
        high_watermark: Offset,
        responses: &mut Vec<Answer>,
    ) {
        let is_ready = |append: &mut PendingAppend| append.is_final_at(raft, high_watermark);
        while self.pending_appends.front_mut().is_some_and(is_ready) {
            // The entries are large, so they are answered in place and then dropped together.
            let mut answered = 0;
            for append in &mut self.pending_appends {
                if !is_ready(append) || append.needs_offset_search {
                    break;
                }
                append.respond(&mut self.batch_admission.unresolved_batches, responses);
                answered += 1;
            }
            self.pending_appends.drain(..answered);
            // If the next entry is ready too, it needs a search for its offset.
            if let Some(retry) = self.pending_appends.pop_front_if(is_ready) {
                self.complete_append(retry, responses);
            }
        }
    }

    /// Advances the search for offsets, and fails the appends that have timed out.
    pub(super) fn on_tick(&mut self, cx: &mut Context) {
        if !self.retry_offset_searches.is_empty() {
            self.advance_offset_search(cx);
        }
        if cx.now.instant < self.next_timeout_sweep_at || self.pending_appends.is_empty() {
            return;
        }
        self.next_timeout_sweep_at = cx.now.instant.plus_ms(TIMEOUT_SWEEP_INTERVAL_MS);
        if self
            .pending_appends
            .iter()
            .all(|append| append.deadline > cx.now.instant)
        {
            return;
        }
        let (late, waiting): (VecDeque<_>, VecDeque<_>) = self
            .pending_appends
            .drain(..)
            .partition(|append| append.deadline <= cx.now.instant);
        self.pending_appends = waiting;
        for append in late {
            let error = ErrorCode::REQUEST_TIMED_OUT;
            self.fail_append(cx.broker, cx.replica, append, error, cx.responses);
        }
    }

    fn fail_append(
        &mut self,
        broker: &Broker,
        replica: &Replica,
        mut append: PendingAppend,
        error: ErrorCode,
        responses: &mut Vec<Answer>,
    ) {
        append.fail(error);
        append.add_leader_hint(broker, replica);
        append.respond(&mut self.batch_admission.unresolved_batches, responses);
    }
}

/// Appends each batch of `request`, and adds its result to `append`.
#[inline(always)]
fn append_batches(
    cx: &mut Context,
    admission: &mut BatchAdmission,
    request: &mut ProduceRequest,
    validation: &ValidationResults,
    append: &mut PendingAppend,
) {
    let broker = cx.broker;
    let origin = append.requester.origin;
    let request_error = request_level_error(broker, cx.replica, request.acks);
    let key_rights = request.key_rights.as_deref();
    for topic in &mut request.topic_data {
        append.begin_topic(topic);
        for partition in &mut topic.partition_data {
            let index = partition.index;
            let topic_error = broker.topic_error(origin, &topic.name, topic.topic_id, index);
            let mut records = partition.records.take().filter(|_| topic_error.is_none());
            if let (Some(rights), Some(batch)) = (key_rights, &mut records) {
                confine_producer_id(batch, rights);
            }
            let identity = records
                .as_deref()
                .and_then(BatchIdentity::from_batch_header);
            let records = records_to_append(topic_error.or(request_error), records);
            let result = records.and_then(|records| {
                let batch = ProducedBatch {
                    requester: &append.requester,
                    records,
                    validation,
                    index_in_request: append.batch_identities.len(),
                    key_rights,
                };
                admission.validate_and_append(cx, batch, identity.as_ref())
            });
            match result {
                Ok(produced) => append.add_success(cx.replica.raft(), index, identity, produced),
                Err(rejection) => append.add_rejection(cx, index, identity, *rejection),
            }
        }
    }
}

/// Moves the producer of `batch` to an id that no other user has.
#[inline(never)]
fn confine_producer_id(batch: &mut Bytes, rights: &KeyRights) {
    if let Some(copy) = copy_with_mapped_producer_id(batch, |id| confined_producer_id(rights, id)) {
        *batch = copy.into();
    }
}

/// Returns the records of a partition, unless `error` rejects them unseen or there are none.
#[inline]
fn records_to_append(error: Option<ErrorCode>, records: Option<Bytes>) -> BatchResult<Bytes> {
    if let Some(error) = error {
        return Err(BatchRejection::from_error_code(error));
    }
    records.ok_or_else(|| {
        BatchRejection::with_message(ErrorCode::INVALID_RECORD, "the request has no record batch")
    })
}

/// Returns the error that rejects the whole request if `acks` is invalid or this node does not
/// accept appends.
fn request_level_error(broker: &Broker, replica: &Replica, acks: i16) -> Option<ErrorCode> {
    if !(-1..=1).contains(&acks) {
        return Some(ErrorCode::INVALID_REQUIRED_ACKS);
    }
    (!broker.accepts_appends(replica)).then_some(ErrorCode::NOT_LEADER_OR_FOLLOWER)
}
