//! Appends of clients: `admission.rs` takes their batches, and they get their responses after the
//! commit.

use super::admission::{Admission, Refusal};
use super::broker::Broker;
use super::context::{Context, Requester, Waits, positive_ms};
use super::final_errors::{Numbered, is_promise, is_retriable};
use super::known_errors::tell_kafka_python;
use crate::replica::{Produced, Replica};
use crate::work::batch_check::Verdicts;
use crate::work::response::{Answer, Reply};
use quorate_raft::{ErrorCode, Instant, Offset, Raft, Round};
use quorate_wire::produce::{
    ProducePartitionResponse, ProduceRequest, ProduceResponse, ProduceTopicResponse,
};
use quorate_wire::{ApiResponse, Few};
use std::collections::VecDeque;

/// How often appends that wait are looked at for their time-out.
const TIMEOUT_SWEEP_MS: u64 = 100;

/// An append that is not committed yet.
struct Append {
    requester: Requester,
    response: ProduceResponse,
    /// The batch of each partition in the response, if its producer is idempotent.
    batches: Few<Option<Numbered>>,
    /// Committed once the high watermark is here.
    end: Offset,
    /// A condition has failed, and no record proves that this node led then.
    round: Option<Round>,
    arrived: Instant,
    deadline: Instant,
}

impl Append {
    /// The response for each batch, and its numbers.
    fn results(
        &mut self,
    ) -> impl Iterator<Item = (&mut ProducePartitionResponse, Option<Numbered>)> {
        let topics = self.response.responses.iter_mut();
        let partitions = topics.flat_map(|topic| &mut topic.partition_responses);
        partitions.zip(self.batches.iter().copied())
    }
}

/// The appends that wait for their commit.
#[derive(Default)]
pub(super) struct Commits {
    /// In the order of their ends.
    appends: VecDeque<Append>,
    admission: Admission,
    next_sweep: Instant,
}

impl Waits for Commits {
    fn needs_each_turn(&self) -> bool {
        (self.appends.front()).is_some_and(|first| first.round.is_some())
    }

    fn forget(&mut self, is_gone: &impl Fn(Requester) -> bool) {
        self.appends.retain(|append| !is_gone(append.requester));
    }

    fn deadline(&self) -> Option<Instant> {
        (!self.appends.is_empty()).then_some(self.next_sweep)
    }

    fn on_leadership_lost(
        &mut self,
        broker: &Broker,
        replica: &Replica,
        responses: &mut Vec<Answer>,
    ) {
        let error = ErrorCode::NOT_LEADER_OR_FOLLOWER;
        while let Some(append) = self.appends.pop_front() {
            responses.push(self.failed_append(broker, replica, append, error));
        }
    }
}

impl Commits {
    pub(super) fn len(&self) -> usize {
        self.appends.len()
    }

    /// Appends the batches of a request, which have been checked.
    pub(super) fn produce(
        &mut self,
        cx: &mut Context,
        requester: Requester,
        request: &mut ProduceRequest,
        verdicts: &Verdicts,
    ) {
        if cx.is_outdated(requester) {
            return cx.hang_up(requester);
        }
        let mut response = ProduceResponse::default();
        let mut batches = Few::new();
        let (mut end, mut round) = (None, None);
        let mut refused = None;
        let mut is_behind_append = false;
        for topic in &mut request.topic_data {
            let mut partitions = Few::with_capacity(topic.partition_data.len());
            for partition in &mut topic.partition_data {
                let checked = (verdicts, batches.len());
                let fault = cx.broker.topic_fault(
                    requester.origin,
                    &topic.name,
                    topic.topic_id,
                    partition.index,
                );
                let records = partition.records.take();
                let numbered = records
                    .as_deref()
                    .filter(|_| fault.is_none())
                    .and_then(Numbered::of);
                let taken = match fault.or_else(|| node_fault(cx.broker, cx.replica, request.acks))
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
                partitions.push(partition_response(cx.replica, partition.index, taken));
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
            arrived: cx.now.instant,
            deadline: cx.now.instant.plus_ms(positive_ms(request.timeout_ms)),
        };
        // A commit in this turn may not have reached the earlier appends yet.
        if cx.replica.raft().high_watermark() < end || is_behind_append || round.is_some() {
            return self.park(append);
        }
        name_leader(cx.broker, cx.replica, &mut append);
        cx.responses.push(self.finish_append(append));
    }

    /// The end of the last append that waits on the connection of `requester`.
    fn end_awaited_by(&self, requester: Requester) -> Option<Offset> {
        let mut waiting = self.appends.iter();
        let last = waiting.rfind(|append| append.requester.line() == requester.line());
        last.map(|append| append.end)
    }

    /// Lets an append wait, in the order of what they wait for. A duplicate waits for less than
    /// those that came before it.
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

    /// Makes the response. Every response to a Produce leaves through here.
    #[inline(always)]
    fn finish_append(&mut self, mut append: Append) -> Answer {
        let (requester, arrived) = (append.requester, append.arrived);
        for (partition, batch) in append.results() {
            let Some(batch) = batch else { continue };
            let error = partition.error_code;
            if self
                .admission
                .open
                .holds_back(arrived, requester.line(), &batch, error)
            {
                hold_back(partition);
            } else if requester.origin.slot.is_kafka_python() {
                tell_kafka_python(partition, batch.count());
            }
        }
        requester.answer(ApiResponse::Produce(append.response))
    }

    /// Responds to the appends below `high_watermark`. The commit of a later one confirms a round
    /// too, so no round delays it.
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
            responses.push(self.finish_append(append));
        }
    }

    /// Responds to the appends that have waited long enough.
    pub(super) fn on_tick(&mut self, cx: &mut Context) {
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
            // The refusal of a condition counts only once it is committed.
            if is_promise(partition.error_code)
                || partition.error_code == ErrorCode::OFFSET_OUT_OF_RANGE
            {
                partition.error_message = None;
                partition.error_code = error;
                partition.base_offset = Offset(-1);
            } else if batch.is_some() && !is_retriable(partition.error_code) {
                // It waited for its record or an earlier append, whose result is not known.
                hold_back(partition);
            }
        }
        name_leader(broker, replica, &mut append);
        self.finish_append(append)
    }
}

/// Why this node takes no batch of a request.
fn node_fault(broker: &Broker, replica: &Replica, acks: i16) -> Option<ErrorCode> {
    if !(-1..=1).contains(&acks) {
        return Some(ErrorCode::INVALID_REQUIRED_ACKS);
    }
    (!broker.takes_appends(replica)).then_some(ErrorCode::NOT_LEADER_OR_FOLLOWER)
}

fn name_leader(broker: &Broker, replica: &Replica, append: &mut Append) {
    let (leader, response) = (&replica.raft().leader_info(), &mut append.response);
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
/// Replaces a final error by one that makes the producer send the batch again.
fn hold_back(partition: &mut ProducePartitionResponse) {
    let message = "an earlier batch of this producer has no result yet. Send both again";
    partition.error_code = ErrorCode::NOT_ENOUGH_REPLICAS;
    partition.error_message = Some(message.to_owned());
    partition.record_errors.clear();
}

fn partition_response(
    replica: &Replica,
    index: i32,
    taken: Result<Produced, Refusal>,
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
        }
        Err(refusal) => {
            response.error_code = refusal.error_code;
            response.error_message = refusal.message;
            response.record_errors = refusal.records;
        }
    }
    response
}
