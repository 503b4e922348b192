//! The response to a Produce request, and what must happen before it may be sent.
//!
//! The response is large, so it is built and changed in place.

use super::broker::Broker;
use super::context::{Context, Requester, non_negative_ms};
use super::final_errors::{
    BatchIdentity, UnresolvedBatches, is_retriable, is_success_for_producer,
};
use super::known_errors::adapt_for_kafka_python;
use super::rejection::BatchRejection;
use crate::replica::{Produced, Replica};
use crate::work::response::Answer;
use quorate_raft::{ConfirmationRound, ErrorCode, Instant, Offset, Raft};
use quorate_wire::produce::{
    ProducePartitionResponse, ProduceResponse, ProduceTopic, ProduceTopicResponse,
};
use quorate_wire::{ApiResponse, Few};

/// A Produce request whose response has not been sent.
pub(super) struct PendingAppend {
    pub requester: Requester,
    response: ProduceResponse,
    /// The batch of each partition in the response, if its producer is idempotent.
    pub batch_identities: Few<Option<BatchIdentity>>,
    /// The offset that the high watermark must reach before the response is sent.
    pub awaited_high_watermark: Option<Offset>,
    /// A leadership confirmation round, needed if a condition failed and the failure was not
    /// logged.
    pub confirmation_round: Option<ConfirmationRound>,
    /// Whether the request is a retry of Quorate's client whose offset only the log knows.
    pub needs_offset_search: bool,
    /// The error of the last batch that was rejected.
    pub last_error: Option<ErrorCode>,
    arrived_at: Instant,
    pub deadline: Instant,
}

impl PendingAppend {
    pub(super) fn new(requester: Requester, now: Instant, timeout_ms: i32) -> Self {
        Self {
            requester,
            response: ProduceResponse::default(),
            batch_identities: Few::new(),
            awaited_high_watermark: None,
            confirmation_round: None,
            needs_offset_search: false,
            last_error: None,
            arrived_at: now,
            deadline: now.plus_ms(non_negative_ms(timeout_ms)),
        }
    }

    /// Adds a topic to the response. The following results belong to its partitions.
    #[inline]
    pub(super) fn begin_topic(&mut self, topic: &ProduceTopic) {
        self.response.responses.push(ProduceTopicResponse {
            name: topic.name.clone(),
            topic_id: topic.topic_id,
            partition_responses: Few::new(),
        });
    }

    /// Adds the result of a batch that is in the log.
    #[inline]
    pub(super) fn add_success(
        &mut self,
        raft: &Raft,
        partition: i32,
        identity: Option<BatchIdentity>,
        produced: Produced,
    ) {
        self.await_high_watermark(Some(produced.end_offset()));
        let has_floor = has_dedup_floor(identity);
        self.needs_offset_search = has_floor
            && self.batch_identities.is_empty()
            && matches!(produced, Produced::Older { .. });
        let response = self.add_partition(partition, identity);
        match produced {
            Produced::Appended { base_offset, .. } | Produced::Duplicate { base_offset, .. } => {
                response.base_offset = base_offset;
            }
            Produced::Older { .. } => response.error_code = ErrorCode::DUPLICATE_SEQUENCE_NUMBER,
        }
        response.log_start_offset = raft.log_start_offset();
        // A Kafka node that became the leader could not find the offset of an old retry.
        if has_floor && raft.are_all_voters_quorate_nodes() {
            response.set_extended_dedup_window();
        }
    }

    /// Adds the result of a rejected batch.
    #[cold]
    pub(super) fn add_rejection(
        &mut self,
        cx: &mut Context,
        partition: i32,
        identity: Option<BatchIdentity>,
        mut rejection: BatchRejection,
    ) {
        let record_offset = rejection.rejection_record_offset;
        self.await_high_watermark(record_offset.map(|offset| Offset(offset.0 + 1)));
        if rejection.is_unlogged_condition_failure() {
            self.awaited_high_watermark = Some(cx.replica.raft().log_end_offset());
            self.confirmation_round = cx.replica.begin_confirmation_round(cx.now);
        }
        self.needs_offset_search = false;
        // A message for each invalid record of many batches would dwarf the request.
        if self.last_error.replace(rejection.error_code).is_some() {
            rejection.record_errors.truncate(1);
            rejection.record_errors.shrink_to_fit();
        }
        let response = self.add_partition(partition, identity);
        // `quorate_wire::hints` explains what these offsets tell Quorate's client.
        if rejection.error_code == ErrorCode::UNKNOWN_PRODUCER_ID {
            response.base_offset = cx.replica.raft().committed_offset().unwrap_or_default();
        } else if let Some(offset) = record_offset.filter(|_| has_dedup_floor(identity)) {
            response.base_offset = offset;
        }
        response.error_code = rejection.error_code;
        response.error_message = rejection.message;
        response.record_errors = rejection.record_errors;
    }

    #[inline(always)]
    fn add_partition(
        &mut self,
        index: i32,
        identity: Option<BatchIdentity>,
    ) -> &mut ProducePartitionResponse {
        self.batch_identities.push(identity);
        let topic = self.response.responses.last_mut();
        let partitions = &mut topic.expect("a topic has begun").partition_responses;
        partitions.push(ProducePartitionResponse {
            index,
            base_offset: Offset(-1),
            ..Default::default()
        });
        partitions.last_mut().expect("one was just added")
    }

    /// Returns whether the batch of an idempotent producer has a non-retriable error.
    pub(super) fn has_final_idempotent_error(&mut self) -> bool {
        self.partition_responses_mut().any(|(partition, batch)| {
            let error = partition.error_code;
            batch.is_some() && !is_success_for_producer(error) && !is_retriable(error)
        })
    }

    /// Delays the response until the high watermark has reached at least `offset`.
    pub(super) fn await_high_watermark(&mut self, offset: Option<Offset>) {
        self.awaited_high_watermark = self.awaited_high_watermark.max(offset);
    }

    /// Returns the key by which the queue of appends is sorted.
    pub(super) fn awaited_offset(&self) -> Offset {
        self.awaited_high_watermark.unwrap_or_default()
    }

    /// Returns whether the results are final once the log is committed up to `high_watermark`.
    #[inline]
    pub(super) fn is_final_at(&self, raft: &Raft, high_watermark: Offset) -> bool {
        self.awaited_offset() <= high_watermark
            && self
                .confirmation_round
                .is_none_or(|round| raft.is_leadership_confirmed(round))
    }

    /// Stores the result of the search for the offset of the request's only batch.
    pub(super) fn set_found_offset(&mut self, found: Option<Offset>) {
        let (partition, _) = self.partition_responses_mut().next().expect("one batch");
        if let Some(base_offset) = found {
            partition.error_code = ErrorCode::NONE;
            partition.base_offset = base_offset;
        } else {
            let message = "the batch was stored, but the leader cannot find its offset anymore";
            partition.error_message = Some(message.to_owned());
        }
    }

    /// Replaces each result that is not final yet with the retriable `error`.
    pub(super) fn fail(&mut self, error: ErrorCode) {
        for (partition, batch) in self.partition_responses_mut() {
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
    }

    /// Names the leader in the results that send the client there.
    pub(super) fn add_leader_hint(&mut self, broker: &Broker, replica: &Replica) {
        let leader = &replica.raft().leader_for_clients();
        let mut is_named = false;
        for (partition, _) in self.partition_responses_mut() {
            if partition.error_code == ErrorCode::NOT_LEADER_OR_FOLLOWER {
                partition.current_leader = broker.leader_id_and_epoch(leader);
                is_named = true;
            }
        }
        if is_named {
            self.response.node_endpoints = broker.leader_endpoints(self.requester.origin, leader);
        }
    }

    /// Moves the response to `responses`, after applying the error rules for idempotent producers.
    /// The caller must then drop this entry. Every Produce response passes through here.
    #[inline(always)]
    pub(super) fn respond(
        &mut self,
        unresolved: &mut UnresolvedBatches,
        responses: &mut Vec<Answer>,
    ) {
        if self.batch_identities.iter().any(Option::is_some) {
            self.apply_final_error_rules(unresolved);
        }
        // Unlike `push`, this makes room first, so that the response is moved only once.
        responses.extend(std::iter::once_with(|| {
            let response = ApiResponse::Produce(std::mem::take(&mut self.response));
            self.requester.to_client_response(response)
        }));
    }

    fn apply_final_error_rules(&mut self, unresolved: &mut UnresolvedBatches) {
        let requester = self.requester;
        let arrived_at = self.arrived_at;
        for (partition, batch) in self.partition_responses_mut() {
            let Some(batch) = batch else { continue };
            let error = partition.error_code;
            if unresolved.must_withhold_error(arrived_at, requester.connection(), batch, error) {
                make_error_retriable(partition);
            } else if requester.origin.slot.is_kafka_python() {
                adapt_for_kafka_python(partition, batch.record_count());
            }
        }
    }

    /// Iterates over the per-partition responses, each paired with its batch's identity.
    fn partition_responses_mut(
        &mut self,
    ) -> impl Iterator<Item = (&mut ProducePartitionResponse, &Option<BatchIdentity>)> {
        let topics = self.response.responses.iter_mut();
        let partitions = topics.flat_map(|topic| &mut topic.partition_responses);
        partitions.zip(&self.batch_identities)
    }
}

fn has_dedup_floor(identity: Option<BatchIdentity>) -> bool {
    identity.is_some_and(|batch| batch.lowest_possible_offset.is_some())
}

/// Replaces a non-retriable error with one that makes the producer resend the batch.
fn make_error_retriable(partition: &mut ProducePartitionResponse) {
    let message = "an earlier batch of this producer has no result yet. Send both again";
    partition.error_code = ErrorCode::NOT_ENOUGH_REPLICAS;
    partition.error_message = Some(message.to_owned());
    partition.base_offset = Offset(-1);
    partition.record_errors.clear();
}
