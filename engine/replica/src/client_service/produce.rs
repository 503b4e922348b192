//! Appends the batches of Produce requests (see `admission.rs`), and holds each response until its
//! records are committed.

use super::admission::{BatchAdmission, BatchRejection};
use super::broker::Broker;
use super::context::{Context, PendingRequests, Requester, non_negative_ms};
use super::final_errors::{BatchIdentity, is_retriable, is_success_for_producer};
use super::known_errors::adapt_for_kafka_python;
use super::retry_search::{RetriedBatch, RetryOffsetSearches};
use crate::replica::{Produced, ReadId, Replica};
use crate::work::batch_check::ValidationResults;
use crate::work::response::{Answer, Reply};
use bytes::Bytes;
use quorate_raft::{ConfirmationRound, ErrorCode, Instant, Offset, Raft};
use quorate_wire::hints::{EXTENDED_DEDUP_WINDOW_MARKER, UNKNOWN_PRODUCER_ID};
use quorate_wire::produce::{
    ProducePartitionResponse, ProduceRequest, ProduceResponse, ProduceTopicResponse,
};
use quorate_wire::{ApiResponse, Few};
use std::collections::VecDeque;

/// Interval between scans for appends that have timed out.
const TIMEOUT_SWEEP_INTERVAL_MS: u64 = 100;

/// An append that is not committed yet.
struct PendingAppend {
    requester: Requester,
    response: ProduceResponse,
    /// The batch of each partition in the response, if its producer is idempotent.
    batch_identities: Few<Option<BatchIdentity>>,
    /// The offset that the high watermark must reach before the response is sent.
    awaited_high_watermark: Offset,
    /// A leadership confirmation round, needed if a condition failed and the failure was not
    /// logged.
    confirmation_round: Option<ConfirmationRound>,
    /// Whether the request is a retry of Quorate's client whose offset only the log knows.
    needs_offset_search: bool,
    arrived_at: Instant,
    deadline: Instant,
}

impl PendingAppend {
    /// Iterates over the per-partition responses, each paired with its batch's identity.
    fn partition_responses_mut(
        &mut self,
    ) -> impl Iterator<Item = (&mut ProducePartitionResponse, Option<BatchIdentity>)> {
        let topics = self.response.responses.iter_mut();
        let partitions = topics.flat_map(|topic| &mut topic.partition_responses);
        partitions.zip(self.batch_identities.iter().copied())
    }
}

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
            responses.push(self.build_failure_response(broker, replica, append, error));
        }
        while let Some(append) = self.pending_appends.pop_front() {
            responses.push(self.build_failure_response(broker, replica, append, error));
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
        let mut response = ProduceResponse::default();
        let mut batch_identities = Few::new();
        let mut end = None;
        let mut confirmation_round = None;
        let mut refused = None;
        let mut is_behind_append = false;
        let mut needs_offset_search = false;
        for topic in &mut request.topic_data {
            let mut partitions = Few::with_capacity(topic.partition_data.len());
            for partition in &mut topic.partition_data {
                let checked = (validation, batch_identities.len());
                let fault = cx.broker.topic_error(
                    requester.origin,
                    &topic.name,
                    topic.topic_id,
                    partition.index,
                );
                let records = partition.records.take();
                let numbered = records
                    .as_deref()
                    .filter(|_| fault.is_none())
                    .and_then(BatchIdentity::from_batch_header);
                let taken = match fault
                    .or_else(|| request_level_error(cx.broker, cx.replica, request.acks))
                {
                    Some(error) => Err(BatchRejection::from_error_code(error)),
                    None => self
                        .batch_admission
                        .validate_and_append(cx, requester, records, numbered, checked),
                };
                match &taken {
                    Ok(taken) => end = end.max(Some(taken.end_offset())),
                    Err(refusal) => {
                        refused = Some(refusal.error_code);
                        end = end.max(
                            refusal
                                .rejection_record_offset
                                .map(|offset| Offset(offset.0 + 1)),
                        );
                        if refusal.is_unlogged_condition_failure() {
                            end = Some(cx.replica.raft().log_end_offset());
                            confirmation_round = cx.replica.begin_confirmation_round(cx.now);
                        }
                        if numbered.is_some() && !is_retriable(refusal.error_code) {
                            // An append before it may still get a retriable error.
                            let awaited = self.highest_awaited_offset(requester);
                            is_behind_append |= awaited.is_some();
                            end = end.max(awaited);
                        }
                    }
                }
                batch_identities.push(numbered);
                let has_floor =
                    numbered.is_some_and(|batch| batch.lowest_possible_offset.is_some());
                needs_offset_search = has_floor
                    && batch_identities.len() == 1
                    && matches!(taken, Ok(Produced::Older { .. }));
                partitions.push(partition_response(
                    cx.replica,
                    partition.index,
                    taken,
                    has_floor,
                ));
            }
            response.responses.push(ProduceTopicResponse {
                name: topic.name.clone(),
                topic_id: topic.topic_id,
                partition_responses: partitions,
            });
        }
        if request.acks == 0 {
            cx.responses.push(requester.to_client_reply(match refused {
                Some(error) => Reply::HangUp(error),
                None => Reply::Silence,
            }));
            return;
        }
        let mut append = PendingAppend {
            requester,
            response,
            batch_identities,
            awaited_high_watermark: end.unwrap_or_default(),
            confirmation_round,
            needs_offset_search,
            arrived_at: cx.now.instant,
            deadline: cx.now.instant.plus_ms(non_negative_ms(request.timeout_ms)),
        };
        // A commit in this iteration may not have been reported to the earlier appends yet.
        if cx.replica.raft().high_watermark() < end
            || is_behind_append
            || confirmation_round.is_some()
        {
            return self.enqueue_append(append);
        }
        add_leader_hint(cx.broker, cx.replica, &mut append);
        self.complete_append(append, cx.responses);
    }

    /// Responds to an append whose result is final, unless its offset must be found first.
    #[inline(always)]
    fn complete_append(&mut self, append: PendingAppend, responses: &mut Vec<Answer>) {
        if append.needs_offset_search {
            self.queue_offset_search(append);
        } else {
            responses.push(self.build_produce_response(append));
        }
    }

    #[cold]
    fn queue_offset_search(&mut self, append: PendingAppend) {
        let batch = append.batch_identities[0].expect("a duplicate has a producer");
        self.retry_offset_searches.push(RetriedBatch {
            batch: batch.producer_sequences,
            search_range: batch.lowest_possible_offset.unwrap_or_default()
                ..append.awaited_high_watermark,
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
            let (partition, _) = retry
                .request
                .partition_responses_mut()
                .next()
                .expect("one batch");
            if let Some(base_offset) = retry.found_offset {
                partition.error_code = ErrorCode::NONE;
                partition.base_offset = base_offset;
            } else {
                let message = "the batch was stored, but the leader cannot find its offset anymore";
                partition.error_message = Some(message.to_owned());
            }
            cx.responses
                .push(self.build_produce_response(retry.request));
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
        last.map(|append| append.awaited_high_watermark)
    }

    /// Inserts an append into the queue, sorted by end offset. A duplicate batch can have a lower
    /// end than earlier requests.
    #[inline(always)]
    fn enqueue_append(&mut self, append: PendingAppend) {
        if self
            .pending_appends
            .back()
            .is_none_or(|last| last.awaited_high_watermark <= append.awaited_high_watermark)
        {
            return self.pending_appends.push_back(append);
        }
        let place = self.pending_appends.partition_point(|waiting| {
            waiting.awaited_high_watermark <= append.awaited_high_watermark
        });
        self.pending_appends.insert(place, append);
    }

    /// Builds the response, applying the error rules for idempotent producers. Every Produce
    /// response passes through here.
    #[inline(always)]
    fn build_produce_response(&mut self, mut append: PendingAppend) -> Answer {
        let requester = append.requester;
        let arrived = append.arrived_at;
        for (partition, batch) in append.partition_responses_mut() {
            let Some(batch) = batch else { continue };
            let error = partition.error_code;
            if self.batch_admission.unresolved_batches.must_withhold_error(
                arrived,
                requester.connection(),
                &batch,
                error,
            ) {
                make_error_retriable(partition);
            } else if requester.origin.slot.is_kafka_python() {
                adapt_for_kafka_python(partition, batch.record_count());
            }
        }
        requester.to_client_response(ApiResponse::Produce(append.response))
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
        let is_done = |append: &mut PendingAppend| {
            append.awaited_high_watermark <= high_watermark
                && append
                    .confirmation_round
                    .is_none_or(|round| raft.is_leadership_confirmed(round))
        };
        while let Some(append) = self.pending_appends.pop_front_if(is_done) {
            self.complete_append(append, responses);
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
            cx.responses.push(self.build_failure_response(
                cx.broker,
                cx.replica,
                append,
                ErrorCode::REQUEST_TIMED_OUT,
            ));
        }
    }

    fn build_failure_response(
        &mut self,
        broker: &Broker,
        replica: &Replica,
        mut append: PendingAppend,
        error: ErrorCode,
    ) -> Answer {
        for (partition, batch) in append.partition_responses_mut() {
            // A failed condition may be reported only once it is committed.
            if is_success_for_producer(partition.error_code)
                || partition.error_code == ErrorCode::OFFSET_OUT_OF_RANGE
            {
                partition.error_message = None;
                partition.error_code = error;
                partition.base_offset = Offset(-1);
            } else if batch.is_some() && !is_retriable(partition.error_code) {
                // This error was waiting for its own record or an earlier append, whose outcome is
                // unknown.
                make_error_retriable(partition);
            }
        }
        add_leader_hint(broker, replica, &mut append);
        self.build_produce_response(append)
    }
}

/// Returns the error that rejects the whole request if `acks` is invalid or this node does not
/// accept appends.
fn request_level_error(broker: &Broker, replica: &Replica, acks: i16) -> Option<ErrorCode> {
    if !(-1..=1).contains(&acks) {
        return Some(ErrorCode::INVALID_REQUIRED_ACKS);
    }
    (!broker.accepts_appends(replica)).then_some(ErrorCode::NOT_LEADER_OR_FOLLOWER)
}

fn add_leader_hint(broker: &Broker, replica: &Replica, append: &mut PendingAppend) {
    let leader = &replica.raft().leader_info();
    let response = &mut append.response;
    let partitions = response
        .responses
        .iter_mut()
        .flat_map(|topic| &mut topic.partition_responses);
    let mut named = false;
    for partition in partitions {
        if partition.error_code == ErrorCode::NOT_LEADER_OR_FOLLOWER {
            partition.current_leader = broker.leader_id_and_epoch(leader);
            named = true;
        }
    }
    if named {
        response.node_endpoints = broker.leader_endpoints(append.requester.origin, leader);
    }
}
/// Replaces a non-retriable error with one that makes the producer resend the batch.
fn make_error_retriable(partition: &mut ProducePartitionResponse) {
    let message = "an earlier batch of this producer has no result yet. Send both again";
    partition.error_code = ErrorCode::NOT_ENOUGH_REPLICAS;
    partition.error_message = Some(message.to_owned());
    partition.base_offset = Offset(-1);
    partition.record_errors.clear();
}

fn partition_response(
    replica: &Replica,
    index: i32,
    taken: Result<Produced, BatchRejection>,
    has_floor: bool,
) -> ProducePartitionResponse {
    let mut response = ProducePartitionResponse {
        index,
        base_offset: Offset(-1),
        ..Default::default()
    };
    match taken {
        Ok(taken) => {
            match taken {
                Produced::Appended { base_offset, .. }
                | Produced::Duplicate { base_offset, .. } => response.base_offset = base_offset,
                Produced::Older { .. } => {
                    response.error_code = ErrorCode::DUPLICATE_SEQUENCE_NUMBER
                }
            }
            response.log_start_offset = replica.raft().log_start_offset();
            if has_floor && replica.raft().all_voters_support_retry_lookup() {
                response.log_append_time_ms = EXTENDED_DEDUP_WINDOW_MARKER;
            }
        }
        Err(refusal) => {
            // `quorate_wire::hints` explains what these offsets tell Quorate's client.
            if refusal.error_code == UNKNOWN_PRODUCER_ID {
                response.base_offset = replica.raft().committed_offset().unwrap_or_default();
            } else if let Some(offset) = refusal.rejection_record_offset.filter(|_| has_floor) {
                response.base_offset = offset;
            }
            response.error_code = refusal.error_code;
            response.error_message = refusal.message;
            response.record_errors = refusal.record_errors;
        }
    }
    response
}
