//! Consumers' reads: committed records and nothing else, whatever replica id a reader claims.
//!
//! A Fetch with nothing to read is parked until there is something, or its time is over; one whose
//! records are on the disk waits for the read.

use super::known_errors::known_error;
use super::reader::{Reader, shows_control_records};
use super::{Answer, ClientService, Lane, Requester, positive_ms};
use crate::now::Now;
use crate::replica::{CommittedRead, ReadId, Replica};
use bytes::Bytes;
use quorate_net::connection_set::SHARE_BYTES;
use quorate_raft::{Epoch, ErrorCode, Instant, Offset};
use quorate_wire::fetch::{
    FetchPartition, FetchPartitionResponse, FetchRequest, FetchResponse, FetchTopic,
    FetchTopicResponse,
};
use quorate_wire::{ApiKey, ApiResponse};

/// Records in one response, at most. It is Kafka's default of `fetch.max.bytes`.
const FETCH_BYTES_MAX: usize = 55 << 20;

/// The longest that a consumer's Fetch is held, whatever it asks for.
const FETCH_WAIT_MAX_MS: u64 = 30_000;

/// How soon readers that the disk has no room for ask again.
const BUSY_RETRY_MS: u64 = 5;

impl ClientService {
    pub(super) fn fetch(
        &mut self,
        now: Now,
        replica: &mut Replica,
        requester: Requester,
        request: &FetchRequest,
        responses: &mut Vec<Answer>,
    ) {
        let mut response = FetchResponse::default();
        let mut found: Option<(usize, usize, &FetchPartition)> = None;
        let mut faulty = false;
        for (topic_index, topic) in request.topics.iter().enumerate() {
            let mut partitions = Vec::with_capacity(topic.partitions.len());
            for (index, partition) in topic.partitions.iter().enumerate() {
                let fault = self.fetch_fault(replica, requester, topic, partition, found.is_some());
                let cluster_id = request.cluster_id.as_deref();
                let is_stranger = partition.is_repair && self.identity.refuses_cluster(cluster_id);
                let refusal = is_stranger.then_some(ErrorCode::INCONSISTENT_CLUSTER_ID);
                let fault = refusal.or(fault);
                faulty |= fault.is_some();
                if fault.is_none() {
                    found = Some((topic_index, index, partition));
                }
                partitions.push(FetchPartitionResponse {
                    partition_index: partition.partition,
                    error_code: fault.unwrap_or_default(),
                    high_watermark: Offset(-1),
                    ..Default::default()
                });
            }
            response.responses.push(FetchTopicResponse {
                topic: topic.topic.clone(),
                topic_id: topic.topic_id,
                partitions,
            });
        }
        let wait_ms = positive_ms(request.max_wait_ms).min(FETCH_WAIT_MAX_MS);
        // A Fetch that already has something to say does not wait, nor one that wants no records.
        let is_done = faulty || request.min_bytes <= 0;
        let wait_ms = if is_done { 0 } else { wait_ms };
        let Some((topic, partition, asked)) = found else {
            self.name_leader_in_fetch(replica, requester.origin.version, &mut response);
            responses.push(requester.answer(ApiResponse::Fetch(response)));
            return;
        };
        let bytes_max = asked.partition_max_bytes.min(request.max_bytes);
        let bytes_max = usize::try_from(bytes_max).unwrap_or(0).min(FETCH_BYTES_MAX);
        let reader = Reader {
            requester,
            response,
            at: (topic, partition),
            asked: asked.fetch_offset,
            start: asked.fetch_offset,
            next: asked.fetch_offset,
            lacking: usize::try_from(request.min_bytes)
                .unwrap_or(0)
                .min(bytes_max),
            bytes_max,
            hides_control: shows_control_records(requester, request),
            is_repair: asked.is_repair && requester.lane == Lane::Controllers,
            deadline: now.instant.plus_ms(wait_ms),
        };
        self.read(now, replica, reader, responses);
    }

    fn fetch_fault(
        &self,
        replica: &Replica,
        requester: Requester,
        topic: &FetchTopic,
        partition: &FetchPartition,
        again: bool,
    ) -> Option<ErrorCode> {
        let fault = self.topic_fault(requester, &topic.topic, topic.topic_id, partition.partition);
        if fault.is_some() {
            return fault;
        }
        if again {
            return Some(ErrorCode::INVALID_REQUEST);
        }
        // A snapshot has other bytes.
        if partition.is_repair && partition.fetch_offset < replica.raft().log_start_offset() {
            return Some(ErrorCode::OFFSET_OUT_OF_RANGE);
        }
        epoch_fault(replica, partition.current_leader_epoch)
    }

    /// Responds to a reader, or parks it until there is something.
    fn read(
        &mut self,
        now: Now,
        replica: &mut Replica,
        mut reader: Reader,
        responses: &mut Vec<Answer>,
    ) {
        if self.room.last == 0 {
            return responses.push(self.ended_wait(replica, reader));
        }
        if reader.is_repair {
            return self.read_for_repair(replica, reader, responses);
        }
        let may_wait = reader.deadline > now.instant;
        if !may_wait {
            reader.rewind();
        }
        // Half of the free memory stays for others. Without any, readers get little at a time.
        let reserved = self.reading.values().map(|other| other.bytes_max).sum();
        let share = self.room.plenty.saturating_sub(reserved) / 2;
        reader.bytes_max = reader.bytes_max.min(share.max(SHARE_BYTES));
        let error = loop {
            if !self.serves_reads(replica) {
                break ErrorCode::NOT_LEADER_OR_FOLLOWER;
            }
            let is_kept = reader.next >= replica.earliest_offset();
            let ahead = self.ahead.take(now.instant, &reader).filter(|_| is_kept);
            let end = reader.end(replica);
            let read = || replica.read_below(reader.next, reader.bytes_max, end);
            match ahead.unwrap_or_else(read) {
                CommittedRead::Records(records) => {
                    if let Some(records) = reader.take(replica, records) {
                        return responses.push(self.full_read(replica, reader, records));
                    }
                }
                CommittedRead::Pending(id) => {
                    self.reading.insert(id, reader);
                    return;
                }
                CommittedRead::Busy => return self.wait_for_room(now, reader),
                CommittedRead::AtEnd | CommittedRead::NotAvailable if may_wait => {
                    return self.park_reader(reader);
                }
                CommittedRead::AtEnd => break ErrorCode::NONE,
                CommittedRead::NotAvailable => break ErrorCode::OFFSET_NOT_AVAILABLE,
                CommittedRead::OutOfRange => break ErrorCode::OFFSET_OUT_OF_RANGE,
                CommittedRead::NotLeader => break ErrorCode::NOT_LEADER_OR_FOLLOWER,
            }
        };
        responses.push(self.failed_read(replica, reader, error));
    }

    fn park_reader(&mut self, reader: Reader) {
        self.parked_until = Instant::earliest([self.parked_until, Some(reader.deadline)]);
        self.parked.push(reader);
    }

    fn wait_for_room(&mut self, now: Now, reader: Reader) {
        self.busy_retry = now.instant.plus_ms(BUSY_RETRY_MS);
        self.busy.push_back(reader);
    }

    /// Nobody reads any more for who is gone.
    pub(super) fn forget_readers(&mut self, is_gone: &impl Fn(Requester) -> bool) {
        self.parked.retain(|reader| !is_gone(reader.requester));
        self.busy.retain(|reader| !is_gone(reader.requester));
        self.reading.retain(|_, reader| !is_gone(reader.requester));
    }

    /// Reads for those that had to wait, in their order, as far as there is room.
    fn retry_busy(&mut self, now: Now, replica: &mut Replica, responses: &mut Vec<Answer>) {
        for _ in 0..self.busy.len() {
            let Some(reader) = self.busy.pop_front() else {
                return;
            };
            let waiting = self.busy.len();
            self.read(now, replica, reader, responses);
            if self.busy.len() > waiting {
                // No room: back to the front of the line.
                self.busy.rotate_right(1);
                return;
            }
        }
    }

    /// A read of the disk is done.
    pub fn on_read(
        &mut self,
        now: Now,
        replica: &mut Replica,
        id: ReadId,
        records: Result<Bytes, ErrorCode>,
        responses: &mut Vec<Answer>,
    ) {
        let Some(mut reader) = self.reading.remove(&id) else {
            return self.ahead.on_read(id, records.ok());
        };
        match records {
            _ if reader.is_repair => responses.push(self.repair_response(reader, records)),
            // A compacted log may have nothing more from there on.
            Ok(records) if records.is_empty() && reader.deadline > now.instant => {
                self.park_reader(reader);
            }
            Ok(records) if self.serves_reads(replica) => {
                self.ahead.follow(now.instant, &reader, &records);
                match reader.take(replica, vec![records]) {
                    Some(records) => responses.push(self.full_read(replica, reader, records)),
                    None => self.read(now, replica, reader, responses),
                }
            }
            // The log changed underneath, or is damaged: the client asks again.
            Err(error) if self.serves_reads(replica) => {
                responses.push(self.failed_read(replica, reader, error));
            }
            _ => self.read(now, replica, reader, responses),
        }
        self.retry_busy(now, replica, responses);
    }

    fn full_read(&mut self, replica: &Replica, mut reader: Reader, records: Vec<Bytes>) -> Answer {
        self.room.take(records.iter().map(Bytes::len).sum());
        reader.partition_mut().records = records;
        self.fill_offsets(replica, &mut reader);
        reader.requester.answer(ApiResponse::Fetch(reader.response))
    }

    fn failed_read(&self, replica: &Replica, mut reader: Reader, error: ErrorCode) -> Answer {
        reader.partition_mut().error_code =
            known_error(ApiKey::Fetch, reader.requester.origin.version, error);
        self.fill_offsets(replica, &mut reader);
        self.name_leader_in_fetch(
            replica,
            reader.requester.origin.version,
            &mut reader.response,
        );
        reader.requester.answer(ApiResponse::Fetch(reader.response))
    }

    /// Versions before 16 cannot carry the leader's address, so they do not name it, as in Kafka.
    /// kafka-python stalls on the id of a node that it does not know.
    fn name_leader_in_fetch(&self, replica: &Replica, version: i16, response: &mut FetchResponse) {
        if version < 16 {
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
                partition.current_leader = self.leader_id_and_epoch(leader);
                named = true;
            }
        }
        if named {
            response.node_endpoints = self.broker_endpoint(leader);
        }
    }

    /// The high watermark moved: readers get what is new.
    pub(super) fn wake_readers(
        &mut self,
        now: Now,
        replica: &mut Replica,
        responses: &mut Vec<Answer>,
    ) {
        self.parked_until = None;
        for reader in std::mem::take(&mut self.parked) {
            self.read(now, replica, reader, responses);
        }
    }

    /// Tells whoever waits for records to look for the leader.
    pub(super) fn fail_readers(&mut self, replica: &Replica, responses: &mut Vec<Answer>) {
        self.parked_until = None;
        for reader in std::mem::take(&mut self.parked) {
            responses.push(self.failed_read(replica, reader, ErrorCode::NOT_LEADER_OR_FOLLOWER));
        }
    }

    /// The response to a reader that gets no records.
    fn ended_wait(&self, replica: &Replica, reader: Reader) -> Answer {
        let error = match replica.raft().high_watermark() {
            Some(_) if self.serves_reads(replica) => ErrorCode::NONE,
            Some(_) => ErrorCode::NOT_LEADER_OR_FOLLOWER,
            None => ErrorCode::OFFSET_NOT_AVAILABLE,
        };
        self.failed_read(replica, reader, error)
    }

    /// Responds to the readers that have waited long enough, and reads for those that the disk had
    /// no room for. When memory for responses is used up nobody waits: other answers of the same
    /// connection may lie behind this one, and it is they that take the memory.
    pub(super) fn sweep_readers(
        &mut self,
        now: Now,
        replica: &mut Replica,
        responses: &mut Vec<Answer>,
    ) {
        let is_exhausted = self.room.last == 0;
        if self
            .parked_until
            .is_some_and(|at| is_exhausted || at <= now.instant)
        {
            let due = |reader: &mut Reader| is_exhausted || reader.deadline <= now.instant;
            for mut reader in self.parked.extract_if(.., due).collect::<Vec<_>>() {
                match reader.rewind() {
                    true => self.read(now, replica, reader, responses),
                    false => responses.push(self.ended_wait(replica, reader)),
                }
            }
            self.parked_until = self.parked.iter().map(|reader| reader.deadline).min();
        }
        if !self.busy.is_empty() && now.instant >= self.busy_retry {
            self.retry_busy(now, replica, responses);
        }
    }

    fn fill_offsets(&self, replica: &Replica, reader: &mut Reader) {
        let end = match reader.end(replica).filter(|_| self.serves_reads(replica)) {
            // Only hidden batches follow. The client must not expect more.
            Some(end) if end == reader.start => Some(reader.asked),
            end => end,
        };
        let (partition, earliest) = (reader.partition_mut(), replica.earliest_offset());
        partition.log_start_offset = end.map_or(earliest, |end| end.min(earliest));
        let end = end.unwrap_or(Offset(-1));
        (partition.high_watermark, partition.last_stable_offset) = (end, end);
    }
}

/// A client that names an epoch wants to be told when it is not the leader's.
pub(super) fn epoch_fault(replica: &Replica, epoch: Epoch) -> Option<ErrorCode> {
    let own = replica.raft().epoch();
    if epoch.0 < 0 || epoch == own {
        None
    } else if epoch < own {
        Some(ErrorCode::FENCED_LEADER_EPOCH)
    } else {
        Some(ErrorCode::UNKNOWN_LEADER_EPOCH)
    }
}
