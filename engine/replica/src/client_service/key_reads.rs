//! Serves GetKey, a linearizable read of one key.
//!
//! Requests arrive here after a majority has confirmed the leader (`confirmations.rs`). The key
//! index reflects the end of the log, including uncommitted records. A read looks the key up there
//! and waits until that state is committed. The result was therefore the committed state at some
//! point during the request.

use super::broker::Broker;
use super::context::{Context, PendingRequests, Requester};
use crate::key_index::batch_keys::KeyHash;
use crate::replica::{CommittedRead, KeyState, ReadId, Replica};
use crate::work::batch_check::{BatchCheck, BatchJobId, BatchJobKind};
use crate::work::confined::value_at_offset;
use crate::work::response::Answer;
use bytes::Bytes;
use quorate_format::{BatchHeader, Codec, ConditionSupport, Decompressor};
use quorate_net::connection_set::AnswerRoom;
use quorate_raft::{Epoch, ErrorCode, Instant, Offset, Role};
use quorate_wire::get_key::{GetKeyRequest, GetKeyResponse};
use std::collections::{HashMap, VecDeque};

/// Timeout for a key read, after which the client gets a retriable error.
const READ_TIMEOUT_MS: u64 = 2_000;

/// Interval at which blocked reads are retried.
const RETRY_INTERVAL_MS: u64 = 5;

/// Maximum number of queued reads. Further reads that would block get a retriable error.
const QUEUED_READS_MAX: usize = 16_384;

/// The largest value that is still sent while response memory is low.
const LOW_MEMORY_VALUE_BYTES_MAX: usize = 4 << 10;

/// The number of records that one loop iteration searches for values. Without it, many reads of
/// keys in a large batch would stall the loop.
const SEARCHED_RECORDS_PER_ITERATION: i64 = 1 << 19;

/// The most compressed batches that wait for a worker thread, which bounds their memory.
const VALUE_JOBS_MAX: usize = 16;

/// The size up to which a compressed batch is sent whole, which costs less than a worker's job.
const SMALL_BATCH_BYTES_MAX: usize = 8 << 10;

#[derive(Clone, Copy)]
struct KeyRead {
    requester: Requester,
    key: Option<KeyHash>,
    /// The epoch in which leadership was confirmed for this read.
    epoch: Epoch,
    key_state: Option<KeyState>,
    /// The value's TTL and its time left in ms, as of `key_state`. A later write removes them from
    /// the index.
    expiry: Option<(u64, u64)>,
    deadline: Instant,
}

impl KeyRead {
    /// Returns whether the client has the right to the other records of the key's batch.
    fn may_see_batch(&self) -> bool {
        !self.requester.origin.slot.access().is_confined_reader
    }
}

#[derive(Default)]
pub(super) struct KeyReads {
    /// Reads that are waiting for the key index, a commit, a free disk read slot or their turn.
    queued_reads: VecDeque<KeyRead>,
    disk_reads_in_flight: HashMap<ReadId, KeyRead>,
    /// The reads whose value a worker thread takes out of a compressed batch. A job keeps its place
    /// until it ends, even if its client has disconnected.
    value_jobs: HashMap<BatchJobId, Option<(KeyRead, Bytes)>>,
    ready_jobs: VecDeque<BatchCheck>,
    next_job_id: u64,
    retry_at: Instant,
    /// The number of records that this iteration has searched.
    searched_records: i64,
}

impl PendingRequests for KeyReads {
    fn needs_polling(&self) -> bool {
        !self.queued_reads.is_empty() || !self.ready_jobs.is_empty()
    }

    fn forget(&mut self, is_gone: &impl Fn(Requester) -> bool) {
        self.queued_reads.retain(|read| !is_gone(read.requester));
        self.disk_reads_in_flight
            .retain(|_, read| !is_gone(read.requester));
        for read in self.value_jobs.values_mut() {
            read.take_if(|(read, _)| is_gone(read.requester));
        }
    }

    fn deadline(&self) -> Option<Instant> {
        let has_job = (!self.ready_jobs.is_empty()).then_some(Instant(0));
        has_job.or((!self.queued_reads.is_empty()).then_some(self.retry_at))
    }

    fn on_leadership_lost(&mut self, _: &Broker, _: &Replica, responses: &mut Vec<Answer>) {
        let all = self.queued_reads.drain(..);
        responses.extend(all.map(|read| {
            read.requester
                .to_client_response(not_leader_response().into())
        }));
    }
}

impl KeyReads {
    #[inline]
    pub(super) fn end_iteration(&mut self) {
        self.searched_records = 0;
    }

    pub(super) fn handle_get_key(
        &mut self,
        cx: &mut Context,
        room: &mut AnswerRoom,
        requester: Requester,
        request: &GetKeyRequest,
    ) {
        if request.topic != cx.broker.identity.topic_name {
            let error = ErrorCode::UNKNOWN_TOPIC_OR_PARTITION;
            return cx.respond(
                requester,
                error_response(error, "the quorum has no such topic"),
            );
        }
        let wait_ms = if self.queued_reads.len() < QUEUED_READS_MAX {
            READ_TIMEOUT_MS
        } else {
            0
        };
        let hasher = cx.replica.key_validation_rules().hasher;
        let read = KeyRead {
            requester,
            key: request.key.as_deref().map(|key| hasher.hash(key)),
            epoch: cx.replica.raft().epoch(),
            key_state: None,
            expiry: None,
            deadline: cx.now.instant.plus_ms(wait_ms),
        };
        let waiting = self.advance_read(cx, room, read);
        self.queued_reads.extend(waiting);
    }

    /// Serves queued reads in order, stopping at the first one that is still blocked.
    pub(super) fn on_tick(&mut self, cx: &mut Context, room: &mut AnswerRoom) {
        while let Some(read) = self.queued_reads.pop_front() {
            if let Some(read) = self.advance_read(cx, room, read) {
                return self.queued_reads.push_front(read);
            }
        }
    }

    pub(super) fn awaits_disk_read(&self, id: ReadId) -> bool {
        self.disk_reads_in_flight.contains_key(&id)
    }

    pub(super) fn on_disk_read(
        &mut self,
        cx: &mut Context,
        room: &mut AnswerRoom,
        id: ReadId,
        batch: Result<Bytes, ErrorCode>,
    ) {
        let read = self
            .disk_reads_in_flight
            .remove(&id)
            .expect("it was awaited");
        let state = read.key_state.expect("only a known offset is read");
        let is_live = cx
            .replica
            .key_state(read.key)
            .is_some_and(|now| now.latest_record_offset == state.latest_record_offset);
        // Compaction may have removed a replaced record meanwhile.
        if !is_live {
            self.retry_at = cx.now.instant;
            return self.queued_reads.push_back(KeyRead {
                key_state: None,
                ..read
            });
        }
        match batch {
            Ok(batch) => {
                let waiting = self.respond_from_batch(cx, room, read, &batch);
                self.queued_reads.extend(waiting);
            }
            Err(error) => {
                let error = match error {
                    ErrorCode::CORRUPT_MESSAGE => error,
                    _ => ErrorCode::KAFKA_STORAGE_ERROR,
                };
                cx.respond(
                    read.requester,
                    error_response(error, UNREADABLE_RECORD_MESSAGE),
                );
            }
        }
        self.on_tick(cx, room);
    }

    /// Returns the next job for a worker thread.
    pub(super) fn next_value_job(&mut self) -> Option<BatchCheck> {
        self.ready_jobs.pop_front()
    }

    pub(super) fn on_value_job_done(
        &mut self,
        cx: &mut Context,
        room: &mut AnswerRoom,
        id: BatchJobId,
        value: Option<Bytes>,
    ) {
        if let Some((read, batch)) = self.value_jobs.remove(&id).flatten() {
            if read.may_see_batch() && value.as_ref().is_none_or(|it| it.len() > batch.len()) {
                respond_with_value(cx, room, read, Some(Bytes::copy_from_slice(&batch)), true);
            } else {
                respond_with_value(cx, room, read, value, false);
            }
        }
        self.on_tick(cx, room);
    }

    /// Advances a read as far as possible. Returns the read if it must be queued.
    fn advance_read(
        &mut self,
        cx: &mut Context,
        room: &mut AnswerRoom,
        mut read: KeyRead,
    ) -> Option<KeyRead> {
        if read.key_state.is_none() {
            read.key_state = cx.replica.key_state(read.key);
            let offset = read.key_state.and_then(|state| state.latest_record_offset);
            read.expiry = offset.and_then(|at| cx.replica.ttl_and_time_left_ms(cx.now.instant, at));
        }
        let raft = cx.replica.raft();
        let committed = raft.high_watermark();
        let response = match read
            .key_state
            .filter(|state| Some(state.as_of_offset) <= committed)
        {
            _ if raft.role() != Role::Leader || raft.epoch() != read.epoch => {
                Some(not_leader_response())
            }
            None => cx
                .replica
                .unsupported_conditions_message(ConditionSupport::On)
                .map(|text| error_response(ErrorCode::POLICY_VIOLATION, text)),
            Some(
                state @ KeyState {
                    latest_record_offset: None,
                    ..
                },
            ) => Some(response_without_value(cx.replica, state)),
            Some(_) if self.searched_records >= SEARCHED_RECORDS_PER_ITERATION => None,
            Some(KeyState {
                latest_record_offset: Some(offset),
                ..
            }) => match cx.replica.read_batch_at_offset(offset) {
                CommittedRead::Records(batches) => {
                    read = self.respond_from_batch(cx, room, read, &batches[0])?;
                    None
                }
                CommittedRead::Pending(id) => {
                    self.disk_reads_in_flight.insert(id, read);
                    return None;
                }
                _ => None,
            },
        };
        let text = "the leader is still building its key index, is waiting for its disk, or has \
                    too many reads. Try again";
        let late = || {
            (read.deadline <= cx.now.instant)
                .then(|| error_response(ErrorCode::OFFSET_NOT_AVAILABLE, text))
        };
        let Some(response) = response.or_else(late) else {
            self.retry_at = cx.now.instant.plus_ms(RETRY_INTERVAL_MS);
            return Some(read);
        };
        cx.respond(read.requester, response);
        None
    }

    /// Responds with the value in `batch`. Returns the read if it must wait for a worker thread.
    ///
    /// The event loop decompresses nothing. A client that may see a compressed batch gets it whole
    /// if it is small, has only this record, or finds the worker threads busy.
    fn respond_from_batch(
        &mut self,
        cx: &mut Context,
        room: &mut AnswerRoom,
        read: KeyRead,
        batch: &Bytes,
    ) -> Option<KeyRead> {
        let offset = read.key_state.and_then(|state| state.latest_record_offset);
        let offset = offset.expect("only a known offset is read");
        let Ok(header) = BatchHeader::parse(batch) else {
            respond_with_value(cx, room, read, None, false);
            return None;
        };
        let has_free_job = self.value_jobs.len() < VALUE_JOBS_MAX;
        let is_worth_job = header.size > SMALL_BATCH_BYTES_MAX && header.count > 1;
        if header.codec() == Codec::None {
            self.searched_records += offset.0 - header.base_offset.0;
            let value = value_at_offset(batch, offset, &mut Decompressor::new());
            respond_with_value(cx, room, read, value, false);
        } else if read.may_see_batch() && !(is_worth_job && has_free_job) {
            let whole = Bytes::copy_from_slice(&batch[..header.size]);
            respond_with_value(cx, room, read, Some(whole), true);
        } else if has_free_job {
            let id = BatchJobId(self.next_job_id);
            self.next_job_id += 1;
            let kind = BatchJobKind::Value(batch.clone(), offset);
            self.ready_jobs.push_back(BatchCheck { id, kind });
            self.value_jobs
                .insert(id, Some((read, batch.slice(..header.size))));
        } else {
            // Compaction may remove the record meanwhile, so the key is looked up again.
            self.retry_at = cx.now.instant.plus_ms(RETRY_INTERVAL_MS);
            let key_state = None;
            return Some(KeyRead { key_state, ..read });
        }
        None
    }
}

/// Responds with `value`, which is `None` if its record is unreadable. The value must be a copy, so
/// that it does not keep a large batch in memory.
fn respond_with_value(
    cx: &mut Context,
    room: &mut AnswerRoom,
    read: KeyRead,
    value: Option<Bytes>,
    is_batch: bool,
) {
    let state = read.key_state.expect("the key was looked up");
    let response = match value.as_ref().map(Bytes::len) {
        None => error_response(ErrorCode::KAFKA_STORAGE_ERROR, UNREADABLE_RECORD_MESSAGE),
        Some(bytes) if room.last == 0 || room.plenty == 0 && bytes > LOW_MEMORY_VALUE_BYTES_MAX => {
            let text = "the leader's memory for responses is full. Try again";
            error_response(ErrorCode::OFFSET_NOT_AVAILABLE, text)
        }
        Some(bytes) => {
            room.take(bytes);
            let (ttl_ms, time_left_ms) = read.expiry.unzip();
            GetKeyResponse {
                value,
                is_batch,
                ttl_ms: ttl_ms.map_or(-1, u64::cast_signed),
                time_left_ms: time_left_ms.map_or(-1, u64::cast_signed),
                ..response_without_value(cx.replica, state)
            }
        }
    };
    cx.respond(read.requester, response);
}

const UNREADABLE_RECORD_MESSAGE: &str =
    "the leader cannot read the record of this key. See the leader's log output for the cause";

fn error_response(error_code: ErrorCode, text: &str) -> GetKeyResponse {
    GetKeyResponse {
        error_code,
        error_message: Some(text.to_owned()),
        ..Default::default()
    }
}

fn not_leader_response() -> GetKeyResponse {
    error_response(
        ErrorCode::NOT_LEADER_OR_FOLLOWER,
        "this node is not the leader",
    )
}

/// Builds a GetKey response that has the offsets filled in but no value.
fn response_without_value(replica: &Replica, state: KeyState) -> GetKeyResponse {
    GetKeyResponse {
        offset: state.latest_record_offset.unwrap_or(Offset(-1)),
        end: state.as_of_offset,
        leader_epoch: replica.raft().epoch(),
        earliest: replica.earliest_offset(),
        latest: replica.consumer_high_watermark().unwrap_or_default(),
        snapshot_end: replica.snapshot().map_or(Offset(0), |info| info.id.offset),
        tombstones_from: replica.tombstones_needed_from(),
        ..Default::default()
    }
}
