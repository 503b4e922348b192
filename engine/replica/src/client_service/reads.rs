//! Serves consumer Fetch requests. Consumers see only committed records, whatever replica id they
//! claim.
//!
//! A Fetch that arrives while other readers wait for their turn joins them (`reads/ready.rs`). At
//! its turn, records in memory are returned immediately. Otherwise it waits in one of three places:
//!
//! - `parked_fetches`, until a commit concerns it or its wait ends, and then for a new turn;
//! - `disk_reads_in_flight`, while its disk read is in progress;
//! - `disk_read_queue`, until a disk read slot is free.
//!
//! Responses shrink as the memory budget runs low. `reads/filters.rs` adds the steps for a Fetch
//! with a key filter, and `replica_reads.rs` says when a node that does not lead serves a Fetch.

mod continuity;
mod filters;
mod page_batch;
mod parked;
mod ready;
mod responses;
mod watches;

use super::broker::Broker;
use super::context::{Context, PendingRequests, Requester, non_negative_ms};
use super::read_ahead::ReadAhead;
use super::reader::{ConsumerFetch, SeenEnd, client_exposes_control_records};
use super::reader_stats::ReaderStats;
use super::replica_reads::{FetchSource, replica_limit};
use crate::now::Now;
use crate::replica::{CommittedRead, ReadId, Replica};
use crate::work::response::{Answer, Lane};
use bytes::Bytes;
use filters::KeyFilterJobs;
use page_batch::PageBatch;
use parked::ParkedFetches;
use quorate_net::connection_set::{AnswerRoom, SHARE_BYTES};
use quorate_raft::{Epoch, ErrorCode, Instant, Offset};
use quorate_wire::ApiResponse;
use quorate_wire::fetch::{
    FetchOptions, FetchPartition, FetchPartitionResponse, FetchRequest, FetchResponse, FetchTopic,
    FetchTopicResponse,
};
use ready::ReadyFetches;
use responses::{
    add_leader_hint_to_fetch, empty_response, fetch_error_response, fill_response_offsets,
};
use std::collections::{HashMap, VecDeque};

/// Maximum bytes of records in one response (Kafka's default `fetch.max.bytes`).
const FETCH_BYTES_MAX: usize = 55 << 20;

/// Upper limit on the wait time that a consumer's Fetch may request.
const FETCH_WAIT_MAX_MS: u64 = 30_000;

/// Retry interval for readers that found no free disk read slot.
const DISK_BUSY_RETRY_MS: u64 = 5;

const RECYCLED_RESPONSES_MAX: usize = 1024;

/// All pending consumer Fetch requests.
pub(super) struct ConsumerFetches {
    ready_fetches: ReadyFetches,
    parked_fetches: ParkedFetches,
    disk_reads_in_flight: HashMap<ReadId, ConsumerFetch>,
    /// Readers queued for a free disk read slot.
    disk_read_queue: VecDeque<ConsumerFetch>,
    disk_retry_at: Instant,
    read_ahead: ReadAhead,
    page_batch: Option<PageBatch>,
    filter_jobs: KeyFilterJobs,
    /// Allocations from sent single-partition responses, kept for reuse.
    recycled_responses: Vec<Vec<FetchTopicResponse>>,
    pub stats: ReaderStats,
    /// The remaining memory budget for responses, refreshed by the event loop.
    pub response_budget: AnswerRoom,
}

impl Default for ConsumerFetches {
    fn default() -> Self {
        Self {
            ready_fetches: ReadyFetches::default(),
            parked_fetches: ParkedFetches::default(),
            disk_reads_in_flight: HashMap::new(),
            disk_read_queue: VecDeque::new(),
            disk_retry_at: Instant(0),
            read_ahead: ReadAhead::default(),
            page_batch: None,
            filter_jobs: KeyFilterJobs::default(),
            recycled_responses: Vec::new(),
            stats: ReaderStats::default(),
            response_budget: AnswerRoom {
                plenty: usize::MAX,
                last: usize::MAX,
            },
        }
    }
}

impl PendingRequests for ConsumerFetches {
    fn needs_polling(&self) -> bool {
        self.response_budget.last == 0 || self.has_filter_work()
    }

    fn forget(&mut self, is_gone: &impl Fn(Requester) -> bool) {
        self.ready_fetches.drop_disconnected_requests(is_gone);
        self.parked_fetches.drop_disconnected_requests(is_gone);
        self.disk_read_queue
            .retain(|reader| !is_gone(reader.requester));
        self.disk_reads_in_flight
            .retain(|_, reader| !is_gone(reader.requester));
        self.filter_jobs.drop_disconnected_requests(is_gone);
    }

    fn deadline(&self) -> Option<Instant> {
        let busy = (!self.disk_read_queue.is_empty()).then_some(self.disk_retry_at);
        let filters =
            (self.has_filter_work().then_some(Instant(0))).or(self.filter_jobs.deadline());
        Instant::earliest([
            self.parked_fetches.deadline(),
            self.read_ahead.deadline(),
            self.page_batch.as_ref().map(|batch| batch.expires_at),
            busy,
            filters,
        ])
    }

    fn on_leadership_lost(
        &mut self,
        broker: &Broker,
        replica: &Replica,
        responses: &mut Vec<Answer>,
    ) {
        let stay = |reader: &ConsumerFetch| {
            matches!(
                reader.source(broker, replica),
                Some(FetchSource::Replica { .. })
            )
        };
        self.parked_fetches.wake_unless(stay, |reader| {
            let error = ErrorCode::NOT_LEADER_OR_FOLLOWER;
            responses.push(fetch_error_response(broker, replica, reader, error));
        });
    }
}

impl ConsumerFetches {
    pub(super) fn len(&self) -> usize {
        self.ready_fetches.len()
            + self.parked_fetches.len()
            + self.disk_reads_in_flight.len()
            + self.disk_read_queue.len()
            + self.filter_jobs.len()
    }

    pub(super) fn recycle_fetch_response(
        &mut self,
        replica: &mut Replica,
        response: &mut FetchResponse,
    ) {
        if let [topic] = &mut response.responses[..]
            && let [partition] = &mut topic.partitions[..]
            && partition.error_code.is_none()
            && self.recycled_responses.len() < RECYCLED_RESPONSES_MAX
        {
            replica.recycle_record_buffer(std::mem::take(&mut partition.records));
            topic.partitions.clear();
            self.recycled_responses
                .push(std::mem::take(&mut response.responses));
        }
    }

    pub(super) fn handle_fetch(
        &mut self,
        cx: &mut Context,
        requester: Requester,
        request: &FetchRequest,
    ) {
        self.stats.count_fetch(request);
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
                let fault = fetch_partition_error(
                    cx.broker,
                    cx.replica,
                    requester,
                    &request.rack_id,
                    topic,
                    partition,
                    found.is_some(),
                );
                let cluster_id = request.cluster_id.as_deref();
                let is_stranger =
                    partition.is_repair && cx.broker.identity.rejects_cluster_id(cluster_id);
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
        let wait_ms = non_negative_ms(request.max_wait_ms).min(FETCH_WAIT_MAX_MS);
        // Respond immediately if there is an error to report or `min_bytes` is zero.
        let is_done = faulty || request.min_bytes <= 0;
        let wait_ms = if is_done { 0 } else { wait_ms };
        let Some((topic, partition, asked)) = found else {
            add_leader_hint_to_fetch(cx.broker, cx.replica, requester.origin, &mut response);
            cx.respond(requester, response);
            return;
        };
        let bytes_max = asked.partition_max_bytes.min(request.max_bytes);
        let bytes_max = usize::try_from(bytes_max).unwrap_or(0).min(FETCH_BYTES_MAX);
        let FetchOptions {
            key_filter, read, ..
        } = &asked.options;
        let mut reader = ConsumerFetch {
            requester,
            response,
            response_position: (topic, partition),
            requested_offset: asked.fetch_offset,
            response_start_offset: asked.fetch_offset,
            next_read_offset: asked.fetch_offset,
            min_bytes_remaining: usize::try_from(request.min_bytes)
                .unwrap_or(0)
                .min(bytes_max),
            bytes_max,
            key_scan_range_bytes: usize::MAX,
            tombstones_needed_from: asked.tombstones_from,
            key_filter: None,
            page_keys: None,
            hides_control_records: client_exposes_control_records(requester, request),
            prefers_uncompacted: read.prefers_uncompacted && !key_filter.skips_replaced,
            is_log_repair: asked.is_repair && requester.connection_set == Lane::Controllers,
            replica_limit: replica_limit(request, asked),
            unverified_end: read.seen_end.clone().map(|end| SeenEnd {
                end,
                needs_proof: read.requires_seen_end,
            }),
            wants_committed_end: read.wants_committed_end || key_filter.prefix.is_some(),
            was_parked: false,
            ready_since: cx.now.instant,
            deadline: cx.now.instant.plus_ms(wait_ms),
        };
        if let Some(offset) = read.age_of {
            let age_ms = cx.replica.record_age_ms(cx.now.instant, offset);
            let expiry_start = cx.replica.expiry_start();
            reader
                .partition_mut()
                .report_record_age(age_ms, expiry_start);
        }
        filters::attach_key_filter(&mut reader, key_filter);
        if reader.is_log_repair || reader.source(cx.broker, cx.replica).is_none() {
            return self.serve_or_queue_fetch(cx, reader);
        }
        self.stats.on_fetch(requester, reader.deadline);
        self.ready_fetches.push(cx.now.instant, reader);
        self.serve_ready_fetches(cx);
    }

    /// Completes a consumer's idle Fetch, because the response to its next request cannot overtake
    /// it. A consumer that has caught up asks for the latest offset in this way.
    #[inline(never)]
    pub(super) fn end_wait_of_connection(&mut self, cx: &mut Context, requester: Requester) {
        if let Some(mut reader) = self.parked_fetches.take_reader(requester.connection()) {
            reader.deadline = cx.now.instant;
            self.serve_or_queue_fetch(cx, reader);
        }
    }

    /// Returns when the next share of readers is due, if any wait for their turn.
    #[inline]
    pub(super) fn next_share_at(&self) -> Option<Instant> {
        self.ready_fetches.deadline()
    }

    /// Serves the rest of this iteration's share of readers.
    pub(super) fn finish_iteration(&mut self, cx: &mut Context) {
        self.serve_ready_fetches(cx);
        self.ready_fetches.begin_next_share(cx.now.instant);
    }

    /// Serves ready readers in turn, until the iteration has used its share.
    fn serve_ready_fetches(&mut self, cx: &mut Context) {
        // The read that the last response came from.
        let mut last = None;
        while let Some(mut reader) = self.ready_fetches.next_turn(cx.now.instant, cx.replica) {
            let read = reader.shareable_read_params();
            let responses = cx.responses.len();
            if read.is_some()
                && read == last
                && self.reuse_previous_response_records(cx, &mut reader)
            {
                cx.respond(reader.requester, reader.response);
            } else {
                self.serve_or_queue_fetch(cx, reader);
                last = read.filter(|_| cx.responses.len() > responses);
            }
        }
    }

    /// Responds to a Fetch if possible, and otherwise queues it.
    fn serve_or_queue_fetch(&mut self, cx: &mut Context, mut reader: ConsumerFetch) {
        if self.response_budget.last == 0 {
            return cx
                .responses
                .push(empty_response(cx.broker, cx.replica, reader));
        }
        if reader.is_log_repair {
            return self.read_for_log_repair(cx, reader);
        }
        let may_wait = reader.deadline > cx.now.instant;
        if !may_wait {
            reader.stop_waiting_for_min_bytes();
        }
        // Leave half of the free memory for other readers, but always allow a small read.
        let reserved = self
            .disk_reads_in_flight
            .values()
            .map(|other| other.bytes_max)
            .sum();
        let share = self.response_budget.plenty.saturating_sub(reserved) / 2;
        reader.bytes_max = reader.bytes_max.min(share.max(SHARE_BYTES));
        let error = loop {
            let Some(source) = reader.source(cx.broker, cx.replica) else {
                break ErrorCode::NOT_LEADER_OR_FOLLOWER;
            };
            match continuity::verify_seen_end(cx.replica, &mut reader) {
                Ok(true) => {}
                Ok(false) if may_wait => return self.parked_fetches.park(cx.replica, reader),
                Ok(false) => break ErrorCode::OFFSET_NOT_AVAILABLE,
                Err(error) => break error,
            }
            if reader.needs_removed_tombstones(cx.replica) {
                break ErrorCode::OFFSET_OUT_OF_RANGE;
            }
            let read = if reader.key_filter.is_none() {
                continuity::report_if_reading_snapshot(cx.replica, &mut reader);
                self.read_next_batches(cx, &reader)
            } else if filters::skip_unneeded_log_ranges(cx, &mut reader) {
                break ErrorCode::NONE;
            } else if let Some(read) = self.read_slice_to_filter(cx, &mut reader) {
                read
            } else {
                return self.filter_jobs.wait_for_slot(cx.now.instant, reader);
            };
            match read {
                CommittedRead::Records(slice) if reader.key_filter.is_some() => {
                    return self.filter_log_slice(cx, reader, slice);
                }
                CommittedRead::Records(records) => {
                    if let Some(records) = reader.process_batches(cx.replica, records) {
                        return self.respond_with_records(cx, reader, records);
                    }
                }
                CommittedRead::Pending(id) => return self.wait_for_disk(id, reader),
                CommittedRead::Busy => return self.wait_for_memory(cx.now, reader),
                // A node that has a source but no leader keeps its readers through an election.
                CommittedRead::AtEnd | CommittedRead::NotAvailable | CommittedRead::NotLeader
                    if may_wait =>
                {
                    return self.parked_fetches.park(cx.replica, reader);
                }
                CommittedRead::AtEnd | CommittedRead::NotLeader => break ErrorCode::NONE,
                // A reader of a replica is better off at another node.
                CommittedRead::NotAvailable
                    if reader.was_parked && source == FetchSource::Leader =>
                {
                    let response = empty_response(cx.broker, cx.replica, reader);
                    return cx.responses.push(response);
                }
                CommittedRead::NotAvailable => break ErrorCode::OFFSET_NOT_AVAILABLE,
                CommittedRead::OutOfRange => break ErrorCode::OFFSET_OUT_OF_RANGE,
            }
        };
        cx.responses
            .push(fetch_error_response(cx.broker, cx.replica, reader, error));
    }

    #[inline(always)]
    fn read_next_batches(&mut self, cx: &mut Context, reader: &ConsumerFetch) -> CommittedRead {
        if reader.prefers_uncompacted {
            let (from, end) = (
                reader.next_read_offset,
                reader.readable_end_offset(cx.replica),
            );
            let bytes_max = reader.next_read_bytes_max();
            return cx.replica.read_preferring_uncompacted(from, bytes_max, end);
        }
        let is_kept = reader.next_read_offset >= cx.replica.earliest_offset();
        let ahead = self
            .read_ahead
            .take_matching_read(cx.now.instant, reader)
            .filter(|_| is_kept);
        let end = reader.readable_end_offset(cx.replica);
        ahead.unwrap_or_else(|| {
            cx.replica
                .read_below(reader.next_read_offset, reader.next_read_bytes_max(), end)
        })
    }

    fn wait_for_memory(&mut self, now: Now, reader: ConsumerFetch) {
        self.disk_retry_at = now.instant.plus_ms(DISK_BUSY_RETRY_MS);
        self.disk_read_queue.push_back(reader);
    }

    /// Reads batches for a voter that is repairing its log.
    ///
    /// Any node serves this, even without a leader, because the damaged voter may be needed for a
    /// majority. The batches need not be committed, since the voter accepts only those whose offset
    /// and epoch match its own log.
    fn read_for_log_repair(&mut self, cx: &mut Context, reader: ConsumerFetch) {
        match cx
            .replica
            .read_for_repair(reader.requested_offset, reader.bytes_max)
        {
            Ok(id) => self.wait_for_disk(id, reader),
            Err(error) => cx
                .responses
                .push(self.log_repair_response(reader, Err(error))),
        }
    }
    fn log_repair_response(
        &mut self,
        mut reader: ConsumerFetch,
        records: Result<Bytes, ErrorCode>,
    ) -> Answer {
        let partition = reader.partition_mut();
        match records {
            Ok(records) => {
                self.response_budget.take(records.len());
                partition.records = vec![records];
            }
            Err(error) => partition.error_code = error,
        }
        reader
            .requester
            .to_client_response(ApiResponse::Fetch(reader.response))
    }

    /// Retries queued readers in order, until the disk read slots run out.
    fn retry_queued_fetches(&mut self, cx: &mut Context) {
        for _ in 0..self.disk_read_queue.len() {
            let Some(reader) = self.disk_read_queue.pop_front() else {
                return;
            };
            let waiting = self.disk_read_queue.len();
            self.serve_or_queue_fetch(cx, reader);
            if self.disk_read_queue.len() > waiting {
                // No slot was free, so put the reader back at the front of the queue.
                self.disk_read_queue.rotate_right(1);
                return;
            }
        }
    }

    /// Resumes the Fetch or prefetch that was waiting for disk read `id`.
    pub(super) fn on_disk_read(
        &mut self,
        cx: &mut Context,
        id: ReadId,
        records: Result<Bytes, ErrorCode>,
    ) {
        let Some(mut reader) = self.disk_reads_in_flight.remove(&id) else {
            return self.read_ahead.on_disk_read(id, records.ok());
        };
        let is_served = reader.source(cx.broker, cx.replica).is_some();
        match records {
            _ if reader.is_log_repair => {
                cx.responses.push(self.log_repair_response(reader, records))
            }
            _ if reader.needs_removed_tombstones(cx.replica) => {
                self.serve_or_queue_fetch(cx, reader)
            }
            // A compacted log may have nothing more from there on.
            Ok(records) if records.is_empty() && reader.deadline > cx.now.instant => {
                self.parked_fetches.park(cx.replica, reader);
            }
            Ok(records) if is_served => {
                if reader.page_keys.is_some() {
                    self.page_batch = PageBatch::last_of(cx.now.instant, &records);
                }
                self.read_ahead
                    .maybe_prefetch(cx.now.instant, &reader, &records);
                match reader.process_batches(cx.replica, vec![records]) {
                    Some(slice) if reader.key_filter.is_some() => {
                        self.filter_log_slice(cx, reader, slice)
                    }
                    Some(records) => self.respond_with_records(cx, reader, records),
                    None => self.serve_or_queue_fetch(cx, reader),
                }
            }
            // The log has changed or is damaged, so the client must retry.
            Err(error) if is_served => {
                cx.responses
                    .push(fetch_error_response(cx.broker, cx.replica, reader, error));
            }
            _ => self.serve_or_queue_fetch(cx, reader),
        }
        self.assign_filter_slots(cx);
        self.retry_queued_fetches(cx);
    }

    #[inline(always)]
    fn respond_with_records(
        &mut self,
        cx: &mut Context,
        mut reader: ConsumerFetch,
        mut records: Vec<Bytes>,
    ) {
        (cx.broker.access_table_publisher).redact_access_records(
            cx.replica,
            reader.requested_offset,
            &mut records,
        );
        self.account_for_records(cx.now, &reader, records.iter().map(Bytes::len).sum());
        let collected = &mut reader.partition_mut().records;
        if collected.is_empty() {
            *collected = records;
        } else {
            collected.append(&mut records);
        }
        fill_response_offsets(cx.broker, cx.replica, &mut reader);
        cx.respond(reader.requester, reader.response);
    }

    /// Charges the records of a response to the memory budget, the iteration and the statistics.
    fn account_for_records(&mut self, now: Now, reader: &ConsumerFetch, bytes: usize) {
        self.response_budget.take(bytes);
        self.ready_fetches.on_records_sent(bytes);
        self.stats
            .on_records_sent(now.instant, reader.ready_since, bytes);
    }

    fn wait_for_disk(&mut self, id: ReadId, reader: ConsumerFetch) {
        let other = self.disk_reads_in_flight.insert(id, reader);
        assert!(other.is_none(), "two readers wait for one read");
    }

    /// Wakes the parked readers that an advance of the high watermark concerns.
    pub(super) fn on_commit(&mut self, cx: &mut Context) {
        let (now, ready) = (cx.now.instant, &mut self.ready_fetches);
        ready.on_commit(now);
        if self.parked_fetches.len() > 0 {
            self.parked_fetches
                .on_commit(cx.replica, |reader| ready.push(now, reader));
            self.serve_ready_fetches(cx);
        }
    }

    /// Copies the previous response's records into the reader's response. Returns `false` if there
    /// are none or they exceed the memory budget.
    fn reuse_previous_response_records(
        &mut self,
        cx: &mut Context,
        reader: &mut ConsumerFetch,
    ) -> bool {
        if let Some(ApiResponse::Fetch(last)) = cx.responses.last().and_then(Answer::response)
            && let [topic] = &last.responses[..]
            && let [from] = &topic.partitions[..]
            && let bytes @ 1.. = from.records.iter().map(Bytes::len).sum()
            && bytes <= SHARE_BYTES.min(self.response_budget.last)
        {
            self.account_for_records(cx.now, reader, bytes);
            continuity::report_if_reading_snapshot(cx.replica, reader);
            let to = reader.partition_mut();
            to.records = cx.replica.recycled_record_buffer();
            to.records.extend_from_slice(&from.records);
            fill_response_offsets(cx.broker, cx.replica, reader);
            return true;
        }
        false
    }

    /// Ends a full iteration: wakes the fetches that have timed out, serves the rest of the share,
    /// and retries the fetches that are queued for the disk.
    ///
    /// If response memory is exhausted, all parked fetches are completed. A parked Fetch blocks
    /// later responses on its connection, and those may be what holds the memory.
    pub(super) fn on_tick(&mut self, cx: &mut Context) {
        let (now, ready) = (cx.now.instant, &mut self.ready_fetches);
        let wake = |reader| ready.push(now, reader);
        match self.response_budget.last {
            0 => self.parked_fetches.wake_all(wake),
            _ => self.parked_fetches.wake_due(now, wake),
        }
        self.finish_iteration(cx);
        self.stats.on_tick(now);
        if !self.disk_read_queue.is_empty() && cx.now.instant >= self.disk_retry_at {
            self.retry_queued_fetches(cx);
        }
        self.assign_filter_slots(cx);
        self.read_ahead.on_tick(cx.now.instant, cx.replica);
        self.page_batch.take_if(|batch| batch.expires_at <= now);
    }
}

fn fetch_partition_error(
    broker: &Broker,
    replica: &Replica,
    requester: Requester,
    rack: &str,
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
    if again || filters::has_invalid_key_filter(partition) {
        return Some(ErrorCode::INVALID_REQUEST);
    }
    // A snapshot does not preserve the original batches, so it is useless for a repair.
    if partition.is_repair && partition.fetch_offset < replica.raft().log_start_offset() {
        return Some(ErrorCode::OFFSET_OUT_OF_RANGE);
    }
    let epoch = partition.current_leader_epoch;
    leader_epoch_error(replica, epoch).filter(|error| {
        *error != ErrorCode::FENCED_LEADER_EPOCH || !broker.keeps_consumer_of_epoch(rack, epoch)
    })
}

/// Returns an error code if the client specified a leader epoch other than the current one.
pub(super) fn leader_epoch_error(replica: &Replica, epoch: Epoch) -> Option<ErrorCode> {
    let own = replica.raft().epoch();
    if epoch.0 < 0 || epoch == own {
        None
    } else if epoch < own {
        Some(ErrorCode::FENCED_LEADER_EPOCH)
    } else {
        Some(ErrorCode::UNKNOWN_LEADER_EPOCH)
    }
}
