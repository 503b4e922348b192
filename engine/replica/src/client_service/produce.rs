//! Appends of clients: they are checked and appended, and get their responses after the commit.

use super::broker::Broker;
use super::context::{Context, Requester, Waits, positive_ms};
use super::final_errors::{
    Judgement, Numbered, OpenBatches, RefusedBatches, is_promise, is_retriable,
};
use super::known_errors::{known_error, tell_kafka_python};
use crate::replica::{ProduceError, Produced, Replica};
use crate::work::batch_check::{Verdicts, without_key};
use crate::work::response::{Answer, Reply};
use quorate_format::{BatchError, BatchInfo, Codec, Decompressor, check_produced};
use quorate_raft::{ErrorCode, Instant, Offset};
use quorate_storage::SequenceError;
use quorate_wire::produce::{
    ProducePartitionResponse, ProduceRequest, ProduceResponse, ProduceTopicResponse, RecordError,
};
use quorate_wire::{ApiKey, ApiResponse, Few};
use std::collections::VecDeque;

/// First version in which zstd is known to all readers (KIP-110;
/// `ProduceRequest.validateRecords`).
const ZSTD_SINCE_VERSION: i16 = 7;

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

/// A batch that is not taken.
struct Refusal {
    error_code: ErrorCode,
    message: Option<String>,
    records: Vec<RecordError>,
}

impl Refusal {
    fn bare(error_code: ErrorCode) -> Self {
        Self {
            error_code,
            message: None,
            records: Vec::new(),
        }
    }

    fn new(error_code: ErrorCode, message: impl ToString) -> Self {
        Self {
            message: Some(message.to_string()),
            ..Self::bare(error_code)
        }
    }

    fn of_replica(requester: Requester, error: ProduceError) -> Self {
        let version = requester.origin.version;
        Self::new(
            known_error(ApiKey::Produce, version, error.error_code()),
            error,
        )
    }

    fn of_batch(error: BatchError) -> Self {
        Self::new(error.error_code(), &error).naming(error)
    }

    fn naming(mut self, error: BatchError) -> Self {
        if let BatchError::Record { index, fault } = error {
            self.records.push(RecordError {
                batch_index: index,
                batch_index_error_message: Some(fault.to_owned()),
            });
        }
        self
    }

    /// Refuses a batch if it has any of these errors.
    fn if_any(mut errors: impl Iterator<Item = BatchError>) -> Result<(), Self> {
        let first = errors.next().map(Self::of_batch);
        first.map_or(Ok(()), |first| Err(errors.fold(first, Self::naming)))
    }
}

/// The appends that wait for their commit.
#[derive(Default)]
pub(super) struct Commits {
    /// In the order of their ends.
    appends: VecDeque<Append>,
    refused: RefusedBatches,
    open: OpenBatches,
    next_sweep: Instant,
}

impl Waits for Commits {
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
        request: &ProduceRequest,
        verdicts: &Verdicts,
    ) {
        let mut response = ProduceResponse::default();
        let mut batches = Few::new();
        let mut end = None;
        let mut refused = None;
        let mut is_behind_append = false;
        for topic in &request.topic_data {
            let mut partitions = Few::with_capacity(topic.partition_data.len());
            for partition in &topic.partition_data {
                let place = batches.len();
                let fault_of = || verdicts.of(place);
                let fault = cx.broker.topic_fault(
                    requester.origin,
                    &topic.name,
                    topic.topic_id,
                    partition.index,
                );
                let records = partition.records.as_deref();
                let numbered = records.filter(|_| fault.is_none()).and_then(Numbered::of);
                let taken = match fault.or_else(|| node_fault(cx.broker, cx.replica, request.acks))
                {
                    Some(error) => Err(Refusal::bare(error)),
                    None => self.append(cx, requester, records, numbered, fault_of),
                };
                match &taken {
                    Ok(taken) => end = end.max(Some(taken.end())),
                    Err(refusal) => {
                        refused = Some(refusal.error_code);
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
            arrived: cx.now.instant,
            deadline: cx.now.instant.plus_ms(positive_ms(request.timeout_ms)),
        };
        // A commit in this turn may not have reached the earlier appends yet.
        if cx.replica.raft().high_watermark() < end || is_behind_append {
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
    fn park(&mut self, append: Append) {
        let place = self
            .appends
            .partition_point(|waiting| waiting.end <= append.end);
        self.appends.insert(place, append);
    }

    /// Checks a batch whole and appends it, unless it is there already. `fault_of` says what is
    /// wrong with its records if check_produced does not see it.
    fn append<I: Iterator<Item = BatchError>>(
        &mut self,
        cx: &mut Context,
        requester: Requester,
        records: Option<&[u8]>,
        numbered: Option<Numbered>,
        fault_of: impl Fn() -> I,
    ) -> Result<Produced, Refusal> {
        let Some(records) = records else {
            return Err(Refusal::new(
                ErrorCode::INVALID_RECORD,
                "the request has no record batch",
            ));
        };
        let checked = match requester.origin.slot.is_discarded() {
            true => Err(Refusal::new(
                ErrorCode::MESSAGE_TOO_LARGE,
                "the request is larger than quorate.frame.max.bytes. Send smaller batches",
            )),
            false => check_produced(records).map_err(Refusal::of_batch),
        };
        let is_malformed = checked.is_err() && !requester.origin.slot.is_discarded();
        let checked = checked.and_then(|info| check_rules(cx, requester, records, info, fault_of));
        let now = cx.now;
        let append = |replica: &mut Replica, info: BatchInfo| {
            let produced = replica.append_produced(now, records, &info);
            produced.map_err(|error| Refusal::of_replica(requester, error))
        };
        // The numbers of a corrupt batch prove nothing, and its retry may be sound.
        let is_corrupt = matches!(&checked, Err(no) if no.error_code == ErrorCode::CORRUPT_MESSAGE);
        let Some(batch) = numbered.filter(|_| !is_corrupt) else {
            return append(cx.replica, checked?);
        };
        let out_of_order = match cx.replica.find_produced(cx.now, &batch.numbers) {
            // The log has it, even if the rules have changed since. It has no malformed batch.
            Ok(Some(found)) => {
                let malformed = checked.err().filter(|_| is_malformed);
                return malformed.map_or(Ok(found), Err);
            }
            // The log takes any numbers of a producer that it may have forgotten. This one is new.
            Ok(None)
                if self
                    .open
                    .is_behind_first(cx.now.instant, requester.line(), &batch)
                    && !cx.replica.knows_producer(batch.numbers.producer_id) =>
            {
                Some(SequenceError::OutOfOrder {
                    producer_id: batch.numbers.producer_id,
                    expected: 0,
                    found: batch.numbers.first_sequence,
                })
            }
            Ok(None) => None,
            Err(ProduceError::Sequence(error @ SequenceError::OutOfOrder { .. })) => Some(error),
            Err(error) => return Err(Refusal::of_replica(requester, error)),
        };
        let (line, epoch) = (requester.line(), cx.replica.raft().epoch());
        let judgement = self
            .refused
            .judge(cx.now.instant, line, epoch, &batch, out_of_order);
        let gap_start = match judgement {
            Judgement::Next { gap_start } => gap_start,
            Judgement::Sequence(error) => return Err(Refusal::of_replica(requester, error.into())),
            Judgement::BehindRefused => {
                return Err(Refusal::new(
                    ErrorCode::NOT_ENOUGH_REPLICAS,
                    "an earlier batch of this producer was refused. Send this batch again",
                ));
            }
            Judgement::Again(code, message) => {
                // Only a new check names the records.
                let same = checked.err().filter(|fresh| fresh.error_code == code);
                return Err(same.unwrap_or_else(|| Refusal::new(code, message)));
            }
        };
        let produced = checked.and_then(|info| append(cx.replica, info));
        match &produced {
            Ok(_) => self.refused.on_appended(&batch),
            Err(refusal) if is_retriable(refusal.error_code) => {}
            Err(refusal) => {
                let message = refusal.message.clone().unwrap_or_default();
                let error = (refusal.error_code, message);
                self.refused
                    .remember(cx.now.instant, line, epoch, batch, gap_start, error);
            }
        }
        produced
    }

    /// Makes the response. Every response to a Produce leaves through here.
    fn finish_append(&mut self, mut append: Append) -> Answer {
        let (requester, arrived) = (append.requester, append.arrived);
        for (partition, batch) in append.results() {
            let Some(batch) = batch else { continue };
            let error = partition.error_code;
            if self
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

    /// Responds to the appends below `high_watermark`.
    pub(super) fn on_commit(&mut self, high_watermark: Offset, responses: &mut Vec<Answer>) {
        while let Some(append) = self
            .appends
            .pop_front_if(|append| append.end <= high_watermark)
        {
            responses.push(self.finish_append(append));
        }
    }

    /// Responds to the appends that have waited long enough.
    pub(super) fn on_tick(&mut self, cx: &mut Context) {
        if cx.now.instant < self.next_sweep || self.appends.is_empty() {
            return;
        }
        self.next_sweep = cx.now.instant.plus_ms(TIMEOUT_SWEEP_MS);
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
            if is_promise(partition.error_code) {
                partition.error_code = error;
                partition.base_offset = Offset(-1);
            } else if batch.is_some() && !is_retriable(partition.error_code) {
                // It waited for an earlier append, whose result is not known.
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
/// Checks a well-formed batch against the rules of this log and of the request's version.
fn check_rules<I: Iterator<Item = BatchError>>(
    cx: &Context,
    requester: Requester,
    records: &[u8],
    info: BatchInfo,
    fault_of: impl Fn() -> I,
) -> Result<BatchInfo, Refusal> {
    if info.codec == Codec::Zstd && requester.origin.version < ZSTD_SINCE_VERSION {
        return Err(Refusal::new(
            ErrorCode::UNSUPPORTED_COMPRESSION_TYPE,
            "zstd compression needs Produce version 7 or later",
        ));
    }
    if info.codec != Codec::None || cx.broker.options.rules.for_kraft {
        Refusal::if_any(fault_of())?;
    }
    if cx.replica.needs_keys() && info.codec == Codec::None {
        Refusal::if_any(without_key(records, &mut Decompressor::new()))?;
    }
    Ok(info)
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
