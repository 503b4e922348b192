//! Serves consumer Fetch requests. Consumers see only committed records, whatever replica id they
//! claim.
//!
//! Records in memory are returned immediately. Otherwise a Fetch waits in one of three places:
//!
//! - `parked`, until new records are committed or its wait time expires;
//! - `reading`, while its disk read is in progress;
//! - `busy`, until a disk read slot is free.
//!
//! Responses shrink as the memory budget runs low. `reads/filters.rs` adds the steps for a Fetch
//! with a key filter.

mod filters;

use super::broker::Broker;
use super::context::{Context, PendingRequests, Requester, positive_ms};
use super::known_errors::error_for_version;
use super::read_ahead::ReadAhead;
use super::reader::{Reader, shows_control_records};
use crate::now::Now;
use crate::replica::{CommittedRead, ReadId, Replica};
use crate::work::response::{Answer, Lane};
use bytes::Bytes;
use filters::Filters;
use quorate_net::connection_set::{AnswerRoom, Origin, SHARE_BYTES};
use quorate_raft::{Epoch, ErrorCode, Instant, Offset};
use quorate_wire::fetch::{
    FetchPartition, FetchPartitionResponse, FetchRequest, FetchResponse, FetchTopic,
    FetchTopicResponse,
};
use quorate_wire::{ApiKey, ApiResponse};
use std::collections::{HashMap, VecDeque};

/// Maximum bytes of records in one response (Kafka's default `fetch.max.bytes`).
const FETCH_BYTES_MAX: usize = 55 << 20;

/// Upper limit on the wait time that a consumer's Fetch may request.
const FETCH_WAIT_MAX_MS: u64 = 30_000;

/// Retry interval for readers that found no free disk read slot.
const BUSY_RETRY_MS: u64 = 5;

const SPARE_MAX: usize = 1024;

/// All pending consumer Fetch requests.
pub(super) struct Readers {
    /// Readers that are waiting for more records to be committed.
    parked: Vec<Reader>,
    /// A lower bound on the deadlines of the parked readers.
    parked_until: Option<Instant>,
    reading: HashMap<ReadId, Reader>,
    /// Readers queued for a free disk read slot.
    awaiting_disk: VecDeque<Reader>,
    busy_retry: Instant,
    read_ahead: ReadAhead,
    filters: Filters,
    /// Allocations from sent single-partition responses, kept for reuse.
    recycled_responses: Vec<Vec<FetchTopicResponse>>,
    /// An empty vector that is swapped with `parked` to avoid allocating on each commit.
    woken: Vec<Reader>,
    /// The remaining memory budget for responses, refreshed by the event loop.
    pub response_budget: AnswerRoom,
}

impl Default for Readers {
    fn default() -> Self {
        Self {
            parked: Vec::new(),
            parked_until: None,
            reading: HashMap::new(),
            awaiting_disk: VecDeque::new(),
            busy_retry: Instant(0),
            read_ahead: ReadAhead::default(),
            filters: Filters::default(),
            recycled_responses: Vec::new(),
            woken: Vec::new(),
            response_budget: AnswerRoom {
                plenty: usize::MAX,
                last: usize::MAX,
            },
        }
    }
}

impl PendingRequests for Readers {
    fn needs_polling(&self) -> bool {
        self.response_budget.last == 0 || self.has_filter_work()
    }

    fn forget(&mut self, is_gone: &impl Fn(Requester) -> bool) {
        self.parked.retain(|reader| !is_gone(reader.requester));
        self.awaiting_disk
            .retain(|reader| !is_gone(reader.requester));
        self.reading.retain(|_, reader| !is_gone(reader.requester));
        self.filters.drop_closed_requests(is_gone);
    }

    fn deadline(&self) -> Option<Instant> {
        let busy = (!self.awaiting_disk.is_empty()).then_some(self.busy_retry);
        let filters = (self.has_filter_work().then_some(Instant(0))).or(self.filters.deadline());
        Instant::earliest([self.parked_until, self.read_ahead.deadline(), busy, filters])
    }

    fn on_leadership_lost(
        &mut self,
        broker: &Broker,
        replica: &Replica,
        responses: &mut Vec<Answer>,
    ) {
        self.parked_until = None;
        let refuse =
            |reader| failed_read(broker, replica, reader, ErrorCode::NOT_LEADER_OR_FOLLOWER);
        responses.extend(self.parked.drain(..).map(refuse));
    }
}

impl Readers {
    pub(super) fn len(&self) -> usize {
        self.parked.len() + self.reading.len() + self.awaiting_disk.len() + self.filters.len()
    }

    pub(super) fn recycle(&mut self, replica: &mut Replica, response: &mut FetchResponse) {
        if let [topic] = &mut response.responses[..]
            && let [partition] = &mut topic.partitions[..]
            && partition.error_code.is_none()
            && self.recycled_responses.len() < SPARE_MAX
        {
            replica.recycle(std::mem::take(&mut partition.records));
            topic.partitions.clear();
            self.recycled_responses
                .push(std::mem::take(&mut response.responses));
        }
    }

    pub(super) fn fetch(&mut self, cx: &mut Context, requester: Requester, request: &FetchRequest) {
        let mut response = FetchResponse {
            responses: self.recycled_responses.pop().unwrap_or_default(),
            ..Default::default()
        };
        response
            .responses
            .resize_with(request.topics.len(), Default::default);
        let mut found: Option<(usize, usize, &FetchPartition)> = None;
        let mut faulty = false;
        for (topic_index, topic) in request.topics.iter().enumerate() {
            let place = &mut response.responses[topic_index];
            place.topic.clone_from(&topic.topic);
            place.topic_id = topic.topic_id;
            place.partitions.reserve_exact(topic.partitions.len());
            for (index, partition) in topic.partitions.iter().enumerate() {
                let fault = fetch_fault(
                    cx.broker,
                    cx.replica,
                    requester,
                    topic,
                    partition,
                    found.is_some(),
                );
                let cluster_id = request.cluster_id.as_deref();
                let is_stranger =
                    partition.is_repair && cx.broker.identity.refuses_cluster(cluster_id);
                let refusal = is_stranger.then_some(ErrorCode::INCONSISTENT_CLUSTER_ID);
                let fault = refusal.or(fault);
                faulty |= fault.is_some();
                if fault.is_none() {
                    found = Some((topic_index, index, partition));
                }
                place.partitions.push(FetchPartitionResponse {
                    partition_index: partition.partition,
                    error_code: fault.unwrap_or_default(),
                    high_watermark: Offset(-1),
                    ..Default::default()
                });
            }
        }
        let wait_ms = positive_ms(request.max_wait_ms).min(FETCH_WAIT_MAX_MS);
        // Respond immediately if there is an error to report or `min_bytes` is zero.
        let is_done = faulty || request.min_bytes <= 0;
        let wait_ms = if is_done { 0 } else { wait_ms };
        let Some((topic, partition, asked)) = found else {
            name_leader_in_fetch(cx.broker, cx.replica, requester.origin, &mut response);
            cx.respond(requester, response);
            return;
        };
        let bytes_max = asked.partition_max_bytes.min(request.max_bytes);
        let bytes_max = usize::try_from(bytes_max).unwrap_or(0).min(FETCH_BYTES_MAX);
        let mut reader = Reader {
            requester,
            response,
            at: (topic, partition),
            requested_offset: asked.fetch_offset,
            start: asked.fetch_offset,
            next: asked.fetch_offset,
            missing_bytes: usize::try_from(request.min_bytes)
                .unwrap_or(0)
                .min(bytes_max),
            bytes_max,
            needed_bytes: usize::MAX,
            tombstones_from: asked.tombstones_from,
            filter: None,
            hides_control: shows_control_records(requester, request),
            is_repair: asked.is_repair && requester.lane == Lane::Controllers,
            deadline: cx.now.instant.plus_ms(wait_ms),
        };
        filters::attach(cx, &mut reader, &asked.key_filter);
        self.read(cx, reader);
    }

    /// Responds to a Fetch if possible, and otherwise queues it.
    fn read(&mut self, cx: &mut Context, mut reader: Reader) {
        if self.response_budget.last == 0 {
            return cx
                .responses
                .push(empty_response(cx.broker, cx.replica, reader));
        }
        if reader.is_repair {
            return self.read_for_repair(cx, reader);
        }
        let may_wait = reader.deadline > cx.now.instant;
        if !may_wait {
            reader.stop_waiting_for_min_bytes();
        }
        // Leave half of the free memory for other readers, but always allow a small read.
        let reserved = self.reading.values().map(|other| other.bytes_max).sum();
        let share = self.response_budget.plenty.saturating_sub(reserved) / 2;
        reader.bytes_max = reader.bytes_max.min(share.max(SHARE_BYTES));
        let error = loop {
            if !cx.broker.serves_reads(cx.replica) {
                break ErrorCode::NOT_LEADER_OR_FOLLOWER;
            }
            if reader.misses_tombstones(cx.replica) {
                break ErrorCode::OFFSET_OUT_OF_RANGE;
            }
            let read = if reader.filter.is_none() {
                self.read_next(cx, &reader)
            } else if filters::skip_and_is_done(cx, &mut reader) {
                break ErrorCode::NONE;
            } else if let Some(read) = self.read_slice(cx, &reader) {
                read
            } else {
                return self.filters.wait_for_slot(cx.now.instant, reader);
            };
            match read {
                CommittedRead::Records(slice) if reader.filter.is_some() => {
                    return self.filter(cx, reader, slice);
                }
                CommittedRead::Records(records) => {
                    if let Some(records) = reader.process_batches(cx.replica, records) {
                        return self.respond_with(cx, reader, records);
                    }
                }
                CommittedRead::Pending(id) => return self.wait_for_disk(id, reader),
                CommittedRead::Busy => return self.wait_for_memory(cx.now, reader),
                CommittedRead::AtEnd | CommittedRead::NotAvailable if may_wait => {
                    return self.park_reader(reader);
                }
                CommittedRead::AtEnd => break ErrorCode::NONE,
                CommittedRead::NotAvailable => break ErrorCode::OFFSET_NOT_AVAILABLE,
                CommittedRead::OutOfRange => break ErrorCode::OFFSET_OUT_OF_RANGE,
                CommittedRead::NotLeader => break ErrorCode::NOT_LEADER_OR_FOLLOWER,
            }
        };
        cx.responses
            .push(failed_read(cx.broker, cx.replica, reader, error));
    }

    #[inline(always)]
    fn read_next(&mut self, cx: &mut Context, reader: &Reader) -> CommittedRead {
        let is_kept = reader.next >= cx.replica.earliest_offset();
        let ahead = self
            .read_ahead
            .take(cx.now.instant, reader)
            .filter(|_| is_kept);
        let end = reader.end(cx.replica);
        ahead.unwrap_or_else(|| cx.replica.read_below(reader.next, reader.read_bytes(), end))
    }

    #[inline(always)]
    fn park_reader(&mut self, reader: Reader) {
        self.parked_until = Instant::earliest([self.parked_until, Some(reader.deadline)]);
        self.parked.push(reader);
    }

    fn wait_for_memory(&mut self, now: Now, reader: Reader) {
        self.busy_retry = now.instant.plus_ms(BUSY_RETRY_MS);
        self.awaiting_disk.push_back(reader);
    }

    /// Reads batches for a voter that is repairing its log.
    ///
    /// Any node serves this, even without a leader, because the damaged voter may be needed for a
    /// majority. The batches need not be committed, since the voter accepts only those whose offset
    /// and epoch match its own log.
    fn read_for_repair(&mut self, cx: &mut Context, reader: Reader) {
        match cx
            .replica
            .read_for_repair(reader.requested_offset, reader.bytes_max)
        {
            Ok(id) => self.wait_for_disk(id, reader),
            Err(error) => cx.responses.push(self.repair_response(reader, Err(error))),
        }
    }
    fn repair_response(&mut self, mut reader: Reader, records: Result<Bytes, ErrorCode>) -> Answer {
        let partition = reader.partition_mut();
        match records {
            Ok(records) => {
                self.response_budget.take(records.len());
                partition.records = vec![records];
            }
            Err(error) => partition.error_code = error,
        }
        reader.requester.answer(ApiResponse::Fetch(reader.response))
    }

    /// Retries queued readers in order, until the disk read slots run out.
    fn retry_queued_readers(&mut self, cx: &mut Context) {
        for _ in 0..self.awaiting_disk.len() {
            let Some(reader) = self.awaiting_disk.pop_front() else {
                return;
            };
            let waiting = self.awaiting_disk.len();
            self.read(cx, reader);
            if self.awaiting_disk.len() > waiting {
                // No slot was free, so put the reader back at the front of the queue.
                self.awaiting_disk.rotate_right(1);
                return;
            }
        }
    }

    /// Resumes the Fetch or prefetch that was waiting for disk read `id`.
    pub(super) fn on_read(
        &mut self,
        cx: &mut Context,
        id: ReadId,
        records: Result<Bytes, ErrorCode>,
    ) {
        let Some(mut reader) = self.reading.remove(&id) else {
            return self.read_ahead.on_read(id, records.ok());
        };
        match records {
            _ if reader.is_repair => cx.responses.push(self.repair_response(reader, records)),
            _ if reader.misses_tombstones(cx.replica) => self.read(cx, reader),
            // A compacted log may have nothing more from there on.
            Ok(records) if records.is_empty() && reader.deadline > cx.now.instant => {
                self.park_reader(reader);
            }
            Ok(records) if cx.broker.serves_reads(cx.replica) => {
                self.read_ahead
                    .maybe_prefetch(cx.now.instant, &reader, &records);
                match reader.process_batches(cx.replica, vec![records]) {
                    Some(slice) if reader.filter.is_some() => self.filter(cx, reader, slice),
                    Some(records) => self.respond_with(cx, reader, records),
                    None => self.read(cx, reader),
                }
            }
            // The log has changed or is damaged, so the client must retry.
            Err(error) if cx.broker.serves_reads(cx.replica) => {
                cx.responses
                    .push(failed_read(cx.broker, cx.replica, reader, error));
            }
            _ => self.read(cx, reader),
        }
        self.assign_filter_slots(cx);
        self.retry_queued_readers(cx);
    }

    #[inline(always)]
    fn respond_with(&mut self, cx: &mut Context, mut reader: Reader, mut records: Vec<Bytes>) {
        (cx.broker.access).redact_access_records(cx.replica, reader.requested_offset, &mut records);
        self.response_budget
            .take(records.iter().map(Bytes::len).sum());
        reader.partition_mut().records = records;
        fill_offsets(cx.broker, cx.replica, &mut reader);
        cx.respond(reader.requester, reader.response);
    }

    fn wait_for_disk(&mut self, id: ReadId, reader: Reader) {
        let other = self.reading.insert(id, reader);
        assert!(other.is_none(), "two readers wait for one read");
    }

    /// Wakes the parked readers after the high watermark has advanced.
    pub(super) fn on_commit(&mut self, cx: &mut Context) {
        self.parked_until = None;
        if self.parked.is_empty() {
            return;
        }
        let mut woken = std::mem::replace(&mut self.parked, std::mem::take(&mut self.woken));
        // The read that the last response came from.
        let mut last = None;
        for mut reader in woken.drain(..) {
            let read = reader.plain_read();
            let responses = cx.responses.len();
            if read.is_some() && read == last && self.copy_last_response(cx, &mut reader) {
                cx.respond(reader.requester, reader.response);
            } else {
                self.read(cx, reader);
                last = read.filter(|_| cx.responses.len() > responses);
            }
        }
        self.woken = woken;
    }

    /// Copies the previous response's records into the reader's response. Returns `false` if there
    /// are none or they exceed the memory budget.
    fn copy_last_response(&mut self, cx: &mut Context, reader: &mut Reader) -> bool {
        if let Some(ApiResponse::Fetch(last)) = cx.responses.last().and_then(Answer::response)
            && let [topic] = &last.responses[..]
            && let [from] = &topic.partitions[..]
            && let bytes @ 1.. = from.records.iter().map(Bytes::len).sum()
            && bytes <= SHARE_BYTES.min(self.response_budget.last)
        {
            self.response_budget.take(bytes);
            let to = reader.partition_mut();
            to.records = cx.replica.recycled_record_buffer();
            to.records.extend_from_slice(&from.records);
            to.log_start_offset = from.log_start_offset;
            to.high_watermark = from.high_watermark;
            to.last_stable_offset = from.last_stable_offset;
            return true;
        }
        false
    }

    /// Completes fetches that have timed out, and retries those queued for the disk.
    ///
    /// If response memory is exhausted, all parked fetches are completed. A parked Fetch blocks
    /// later responses on its connection, and those may be what holds the memory.
    pub(super) fn on_tick(&mut self, cx: &mut Context) {
        let is_exhausted = self.response_budget.last == 0;
        if self
            .parked_until
            .is_some_and(|at| is_exhausted || at <= cx.now.instant)
        {
            let due = |reader: &mut Reader| is_exhausted || reader.deadline <= cx.now.instant;
            for mut reader in self.parked.extract_if(.., due).collect::<Vec<_>>() {
                if reader.stop_waiting_for_min_bytes() {
                    self.read(cx, reader);
                } else {
                    cx.responses
                        .push(empty_response(cx.broker, cx.replica, reader));
                }
            }
            self.parked_until = self.parked.iter().map(|reader| reader.deadline).min();
        }
        if !self.awaiting_disk.is_empty() && cx.now.instant >= self.busy_retry {
            self.retry_queued_readers(cx);
        }
        self.assign_filter_slots(cx);
        self.read_ahead.on_tick(cx.now.instant, cx.replica);
    }
}

fn fetch_fault(
    broker: &Broker,
    replica: &Replica,
    requester: Requester,
    topic: &FetchTopic,
    partition: &FetchPartition,
    again: bool,
) -> Option<ErrorCode> {
    let fault = broker.topic_error(
        requester.origin,
        &topic.topic,
        topic.topic_id,
        partition.partition,
    );
    if fault.is_some() {
        return fault;
    }
    if again || filters::is_invalid(partition) {
        return Some(ErrorCode::INVALID_REQUEST);
    }
    // A snapshot does not preserve the original batches, so it is useless for a repair.
    if partition.is_repair && partition.fetch_offset < replica.raft().log_start_offset() {
        return Some(ErrorCode::OFFSET_OUT_OF_RANGE);
    }
    epoch_error(replica, partition.current_leader_epoch)
}
fn failed_read(broker: &Broker, replica: &Replica, mut reader: Reader, error: ErrorCode) -> Answer {
    // Report the filter's progress first. The client's next Fetch gets the error.
    if !reader.has_advanced() {
        reader.partition_mut().error_code =
            error_for_version(ApiKey::Fetch, reader.requester.origin.version, error);
    }
    fill_offsets(broker, replica, &mut reader);
    name_leader_in_fetch(
        broker,
        replica,
        reader.requester.origin,
        &mut reader.response,
    );
    reader.requester.answer(ApiResponse::Fetch(reader.response))
}
/// Adds the current leader to a Fetch response that has a stale-leader error.
///
/// As in Kafka, this is skipped before version 16, which introduced the leader's address.
/// kafka-python stalls on the id of a node that it does not know.
fn name_leader_in_fetch(
    broker: &Broker,
    replica: &Replica,
    origin: Origin,
    response: &mut FetchResponse,
) {
    if origin.version < 16 {
        return;
    }
    let leader = &replica.raft().leader_info();
    let mut named = false;
    for partition in response
        .responses
        .iter_mut()
        .flat_map(|topic| &mut topic.partitions)
    {
        let stale = matches!(
            partition.error_code,
            ErrorCode::NOT_LEADER_OR_FOLLOWER | ErrorCode::FENCED_LEADER_EPOCH
        );
        if stale {
            partition.current_leader = broker.leader_id_and_epoch(leader);
            named = true;
        }
    }
    if named {
        response.node_endpoints = broker.broker_endpoint(origin, leader);
    }
}
/// Builds the response for a Fetch that stops waiting without any records.
fn empty_response(broker: &Broker, replica: &Replica, reader: Reader) -> Answer {
    let error = match replica.raft().high_watermark() {
        Some(_) if broker.serves_reads(replica) => ErrorCode::NONE,
        Some(_) => ErrorCode::NOT_LEADER_OR_FOLLOWER,
        None => ErrorCode::OFFSET_NOT_AVAILABLE,
    };
    failed_read(broker, replica, reader, error)
}
fn fill_offsets(broker: &Broker, replica: &Replica, reader: &mut Reader) {
    let end = match reader.end(replica).filter(|_| broker.serves_reads(replica)) {
        // Only hidden batches follow. The client must not expect more.
        Some(end) if end == reader.start => Some(reader.requested_offset),
        end => end,
    };
    let partition = reader.partition_mut();
    let earliest = replica.earliest_offset();
    partition.log_start_offset = end.map_or(earliest, |end| end.min(earliest));
    let end = end.unwrap_or(Offset(-1));
    (partition.high_watermark, partition.last_stable_offset) = (end, end);
}
/// Returns an error code if the client specified a leader epoch other than the current one.
pub(super) fn epoch_error(replica: &Replica, epoch: Epoch) -> Option<ErrorCode> {
    let own = replica.raft().epoch();
    if epoch.0 < 0 || epoch == own {
        None
    } else if epoch < own {
        Some(ErrorCode::FENCED_LEADER_EPOCH)
    } else {
        Some(ErrorCode::UNKNOWN_LEADER_EPOCH)
    }
}
