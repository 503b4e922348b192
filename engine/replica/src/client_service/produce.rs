//! Appends the batches of Produce requests (see `admission.rs`), and holds each response until its
//! records are committed.

use super::admission::{Admission, Refusal};
use super::broker::Broker;
use super::context::{Context, PendingRequests, Requester, positive_ms};
use super::final_errors::{BatchIdentity, is_acknowledgement, is_retriable};
use super::known_errors::adapt_for_kafka_python;
use super::retry_search::{Retry, RetrySearches};
use crate::replica::{Produced, ReadId, Replica};
use crate::work::batch_check::ValidationResults;
use crate::work::response::{Answer, Reply};
use bytes::Bytes;
use quorate_raft::{ErrorCode, Instant, Offset, Raft, Round};
use quorate_wire::hints::{UNKNOWN_PRODUCER_ID, WIDE_WINDOW};
use quorate_wire::produce::{
    ProducePartitionResponse, ProduceRequest, ProduceResponse, ProduceTopicResponse,
};
use quorate_wire::{ApiResponse, Few};
use std::collections::VecDeque;

/// Interval between scans for appends that have timed out.
const TIMEOUT_SWEEP_MS: u64 = 100;

/// An append that is not committed yet.
struct Append {
    requester: Requester,
    response: ProduceResponse,
    /// The batch of each partition in the response, if its producer is idempotent.
    batches: Few<Option<BatchIdentity>>,
    /// The offset that the high watermark must reach before the response is sent.
    end: Offset,
    /// A leadership confirmation round, needed if a condition failed and the failure was not
    /// logged.
    round: Option<Round>,
    /// Whether the request is a retry of Quorate's client whose offset only the log knows.
    needs_search: bool,
    arrived: Instant,
    deadline: Instant,
}

impl Append {
    /// Iterates over the per-partition responses, each paired with its batch's identity.
    fn results(
        &mut self,
    ) -> impl Iterator<Item = (&mut ProducePartitionResponse, Option<BatchIdentity>)> {
        let topics = self.response.responses.iter_mut();
        let partitions = topics.flat_map(|topic| &mut topic.partition_responses);
        partitions.zip(self.batches.iter().copied())
    }
}

/// The Produce requests that are waiting for their records to be committed.
#[derive(Default)]
pub(super) struct Commits {
    /// The pending appends, sorted by the offset they wait for.
    appends: VecDeque<Append>,
    /// The committed retries that wait for their offsets.
    searches: RetrySearches<Append>,
    admission: Admission,
    next_sweep: Instant,
}

impl PendingRequests for Commits {
    fn needs_polling(&self) -> bool {
        (self.appends.front()).is_some_and(|first| first.round.is_some())
            || !self.searches.is_empty()
    }

    fn forget(&mut self, is_gone: &impl Fn(Requester) -> bool) {
        self.appends.retain(|append| !is_gone(append.requester));
        self.searches.remove(|append| is_gone(append.requester));
    }

    fn deadline(&self) -> Option<Instant> {
        let sweep = (!self.appends.is_empty()).then_some(self.next_sweep);
        Instant::earliest([sweep, self.searches.deadline()])
    }

    fn on_leadership_lost(
        &mut self,
        broker: &Broker,
        replica: &Replica,
        responses: &mut Vec<Answer>,
    ) {
        let error = ErrorCode::NOT_LEADER_OR_FOLLOWER;
        for append in self.searches.remove(|_| true) {
            responses.push(self.failed_append(broker, replica, append, error));
        }
        while let Some(append) = self.appends.pop_front() {
            responses.push(self.failed_append(broker, replica, append, error));
        }
    }
}

impl Commits {
    pub(super) fn len(&self) -> usize {
        self.appends.len()
    }

    /// Appends the batches of a validated Produce request, and sends or queues its response.
    pub(super) fn produce(
        &mut self,
        cx: &mut Context,
        requester: Requester,
        request: &mut ProduceRequest,
        validation: &ValidationResults,
    ) {
        if cx.is_outdated(requester) {
            return cx.close_connection(requester);
        }
        let mut response = ProduceResponse::default();
        let mut batches = Few::new();
        let mut end = None;
        let mut round = None;
        let mut refused = None;
        let mut is_behind_append = false;
        let mut needs_search = false;
        for topic in &mut request.topic_data {
            let mut partitions = Few::with_capacity(topic.partition_data.len());
            for partition in &mut topic.partition_data {
                let checked = (validation, batches.len());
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
                    .and_then(BatchIdentity::of);
                let taken = match fault
                    .or_else(|| request_level_error(cx.broker, cx.replica, request.acks))
                {
                    Some(error) => Err(Refusal::bare(error)),
                    None => self
                        .admission
                        .append(cx, requester, records, numbered, checked),
                };
                match &taken {
                    Ok(taken) => end = end.max(Some(taken.end())),
                    Err(refusal) => {
                        refused = Some(refusal.error_code);
                        end = end.max(refusal.logged_at.map(|offset| Offset(offset.0 + 1)));
                        if refusal.is_unlogged_condition() {
                            end = Some(cx.replica.raft().log_end_offset());
                            round = cx.replica.begin_round(cx.now);
                        }
                        if numbered.is_some() && !is_retriable(refusal.error_code) {
                            // An append before it may still get a retriable error.
                            let awaited = self.end_awaited_by(requester);
                            is_behind_append |= awaited.is_some();
                            end = end.max(awaited);
                        }
                    }
                }
                batches.push(numbered);
                let has_floor = numbered.is_some_and(|batch| batch.floor.is_some());
                needs_search =
                    has_floor && batches.len() == 1 && matches!(taken, Ok(Produced::Older { .. }));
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
            cx.responses.push(requester.reply(match refused {
                Some(error) => Reply::HangUp(error),
                None => Reply::Silence,
            }));
            return;
        }
        let mut append = Append {
            requester,
            response,
            batches,
            end: end.unwrap_or_default(),
            round,
            needs_search,
            arrived: cx.now.instant,
            deadline: cx.now.instant.plus_ms(positive_ms(request.timeout_ms)),
        };
        // A commit in this iteration may not have been reported to the earlier appends yet.
        if cx.replica.raft().high_watermark() < end || is_behind_append || round.is_some() {
            return self.park(append);
        }
        name_leader(cx.broker, cx.replica, &mut append);
        self.complete(append, cx.responses);
    }

    /// Responds to an append whose result is final, unless its offset must be found first.
    #[inline(always)]
    fn complete(&mut self, append: Append, responses: &mut Vec<Answer>) {
        if append.needs_search {
            self.queue_search(append);
        } else {
            responses.push(self.finish_append(append));
        }
    }

    #[cold]
    fn queue_search(&mut self, append: Append) {
        let batch = append.batches[0].expect("a duplicate has a producer");
        self.searches.push(Retry {
            batch: batch.numbers,
            bounds: batch.floor.unwrap_or_default()..append.end,
            found: None,
            request: append,
        });
    }

    /// Advances the search for the offsets of retries, and responds to them when it ends.
    #[cold]
    fn advance_search(&mut self, cx: &mut Context) {
        let finished = self.searches.step(cx.now.instant, cx.replica);
        for mut retry in finished.unwrap_or_default() {
            let (partition, _) = retry.request.results().next().expect("one batch");
            if let Some(base_offset) = retry.found {
                partition.error_code = ErrorCode::NONE;
                partition.base_offset = base_offset;
            } else {
                let message = "the batch was stored, but the leader cannot find its offset anymore";
                partition.error_message = Some(message.to_owned());
            }
            cx.responses.push(self.finish_append(retry.request));
        }
    }

    pub(super) fn awaits_read(&self, id: ReadId) -> bool {
        self.searches.pending_read() == Some(id)
    }

    pub(super) fn on_read(&mut self, cx: &mut Context, batches: Bytes) {
        self.searches.on_read(batches);
        self.advance_search(cx);
    }

    /// Returns the highest offset that a pending append on the requester's connection waits for.
    fn end_awaited_by(&self, requester: Requester) -> Option<Offset> {
        let mut waiting = self.appends.iter();
        let last = waiting.rfind(|append| append.requester.connection() == requester.connection());
        last.map(|append| append.end)
    }

    /// Inserts an append into the queue, sorted by end offset. A duplicate batch can have a lower
    /// end than earlier requests.
    #[inline(always)]
    fn park(&mut self, append: Append) {
        if self
            .appends
            .back()
            .is_none_or(|last| last.end <= append.end)
        {
            return self.appends.push_back(append);
        }
        let place = self
            .appends
            .partition_point(|waiting| waiting.end <= append.end);
        self.appends.insert(place, append);
    }

    /// Builds the response, applying the error rules for idempotent producers. Every Produce
    /// response passes through here.
    #[inline(always)]
    fn finish_append(&mut self, mut append: Append) -> Answer {
        let requester = append.requester;
        let arrived = append.arrived;
        for (partition, batch) in append.results() {
            let Some(batch) = batch else { continue };
            let error = partition.error_code;
            if self.admission.open.must_withhold_error(
                arrived,
                requester.connection(),
                &batch,
                error,
            ) {
                make_error_retriable(partition);
            } else if requester.origin.slot.is_kafka_python() {
                adapt_for_kafka_python(partition, batch.count());
            }
        }
        requester.answer(ApiResponse::Produce(append.response))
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
        let is_done = |append: &mut Append| {
            append.end <= high_watermark
                && append.round.is_none_or(|round| raft.is_confirmed(round))
        };
        while let Some(append) = self.appends.pop_front_if(is_done) {
            self.complete(append, responses);
        }
    }

    /// Advances the search for offsets, and fails the appends that have timed out.
    pub(super) fn on_tick(&mut self, cx: &mut Context) {
        if !self.searches.is_empty() {
            self.advance_search(cx);
        }
        if cx.now.instant < self.next_sweep || self.appends.is_empty() {
            return;
        }
        self.next_sweep = cx.now.instant.plus_ms(TIMEOUT_SWEEP_MS);
        if self
            .appends
            .iter()
            .all(|append| append.deadline > cx.now.instant)
        {
            return;
        }
        let (late, waiting): (VecDeque<_>, VecDeque<_>) = self
            .appends
            .drain(..)
            .partition(|append| append.deadline <= cx.now.instant);
        self.appends = waiting;
        for append in late {
            cx.responses.push(self.failed_append(
                cx.broker,
                cx.replica,
                append,
                ErrorCode::REQUEST_TIMED_OUT,
            ));
        }
    }

    fn failed_append(
        &mut self,
        broker: &Broker,
        replica: &Replica,
        mut append: Append,
        error: ErrorCode,
    ) -> Answer {
        for (partition, batch) in append.results() {
            // A failed condition may be reported only once it is committed.
            if is_acknowledgement(partition.error_code)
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
        name_leader(broker, replica, &mut append);
        self.finish_append(append)
    }
}

/// Returns the error that rejects the whole request if `acks` is invalid or this node does not
/// accept appends.
fn request_level_error(broker: &Broker, replica: &Replica, acks: i16) -> Option<ErrorCode> {
    if !(-1..=1).contains(&acks) {
        return Some(ErrorCode::INVALID_REQUIRED_ACKS);
    }
    (!broker.takes_appends(replica)).then_some(ErrorCode::NOT_LEADER_OR_FOLLOWER)
}

fn name_leader(broker: &Broker, replica: &Replica, append: &mut Append) {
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
        response.node_endpoints = broker.broker_endpoint(append.requester.origin, leader);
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
    taken: Result<Produced, Refusal>,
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
            if has_floor && replica.raft().all_voters_locate_retries() {
                response.log_append_time_ms = WIDE_WINDOW;
            }
        }
        Err(refusal) => {
            // `quorate_wire::hints` explains what these offsets tell Quorate's client.
            if refusal.error_code == UNKNOWN_PRODUCER_ID {
                response.base_offset = replica.raft().committed_offset().unwrap_or_default();
            } else if let Some(offset) = refusal.logged_at.filter(|_| has_floor) {
                response.base_offset = offset;
            }
            response.error_code = refusal.error_code;
            response.error_message = refusal.message;
            response.record_errors = refusal.records;
        }
    }
    response
}
