//! Connects the simulated clients to a node's real client service: builds their requests, and
//! checks and dispatches the responses.

use crate::checkers::{OpId, Violation};
use crate::clients::access_control::ACL_CLIENTS;
use crate::clients::key_steps::KEY_CLIENTS;
use crate::clients::member_steps::MEMBERS;
use crate::clients::produce_request::{PRODUCE_VERSION, produce_request};
use crate::clients::slow_reader::SLOW_READER;
use crate::clients::workload::{FetchOutcome, ProduceOutcome, Produced};
use crate::mutant::Mutant;
use crate::trace::EventSource;
use crate::world::World;
use crate::world::node::{PendingFetch, PendingProduce, Running};
use crate::world::setup::{TOPIC_ID, id_of, origin};
use quorate_format::CommittedOffset;
use quorate_net::connection_set::{AnswerRoom, ConnectionId};
use quorate_raft::{ErrorCode, NodeId, Offset, Role};
use quorate_replica::Now;
use quorate_replica::client_service::{Answer, Lane, Reply};
use quorate_replica::replica::Replica;
use quorate_wire::fetch::{
    FetchPartition, FetchPartitionResponse, FetchRequest, FetchResponse, FetchTopic,
};
use quorate_wire::produce::ProduceResponse;
use quorate_wire::{ApiKey, ApiRequest, ApiResponse, Uuid};

/// The lane for producer connections. Each batch uses its own connection, numbered by the batch id.
pub(crate) const PRODUCERS: Lane = Lane::Clients;
/// The lane for consumer connections, with one connection per request.
pub(crate) const CONSUMERS: Lane = Lane::Loop(0);
/// The lane for the operator's connections, with one connection per request.
pub(crate) const OPERATOR: Lane = Lane::Controllers;

/// The Fetch API version that consumers use, the first whose error responses identify the leader.
pub(crate) const FETCH_VERSION: i16 = 16;
/// The `max_wait_ms` of a consumer's Fetch requests.
const FETCH_WAIT_MS: i32 = 200;
const FETCH_BYTES: i32 = 4096;
/// The amount of unflushed data above which a node accepts no more batches.
const UNFLUSHED_BYTES_MAX: usize = 64 * 1024;

pub(crate) fn fetch_request(from: Offset, bytes: i32) -> ApiRequest {
    let partition = FetchPartition {
        fetch_offset: from,
        partition_max_bytes: bytes,
        ..Default::default()
    };
    let topic = FetchTopic {
        topic_id: Uuid(TOPIC_ID),
        partitions: vec![partition],
        ..Default::default()
    };
    let request = FetchRequest {
        max_wait_ms: FETCH_WAIT_MS,
        min_bytes: 1,
        max_bytes: bytes,
        topics: vec![topic],
        ..Default::default()
    };
    request.into()
}

/// Commits or deletes a consumer group offset for every 16th batch. The group name changes over
/// time, so that older groups survive only in snapshots.
fn commit_group_offset(replica: &mut Replica, now: Now, op: OpId) {
    if !op.0.is_multiple_of(16) {
        return;
    }
    let offset = (!op.0.is_multiple_of(5)).then(|| CommittedOffset {
        offset: replica.raft().log_end_offset(),
        epoch: replica.raft().epoch(),
        time_ms: now.wall_ms,
        metadata: String::new(),
    });
    // This fails unless the node is the leader.
    let _ = replica.append_group_offset(now, &(op.0 / 512).to_string(), offset.as_ref());
}

impl World {
    /// Delivers a producer's batch to a node's client service.
    pub(crate) fn produce(
        &mut self,
        node: usize,
        running: &mut Running,
        produced: Produced,
    ) -> Result<(), Violation> {
        let Produced {
            client,
            op,
            batch,
            records,
            content,
        } = produced;
        let asked = PendingProduce {
            client,
            content,
            records,
            is_appended: false,
        };
        // A real node would apply backpressure by leaving the request unread.
        if running.member.replica.unflushed_bytes() > UNFLUSHED_BYTES_MAX {
            self.stats.overloaded += 1;
            self.refuse(op, asked, ProduceOutcome::Again);
            return Ok(());
        }
        running.pending_produces.insert(op, asked);
        if op.0 % 8 == 4 {
            self.step_keys(node, running);
        }
        if op.0 % 16 == 8 {
            self.step_member(node, running);
        }
        let now = self.nodes[node].clocks(self.now);
        let member = &mut running.member;
        commit_group_offset(&mut member.replica, now, op);
        let end = member.replica.raft().log_end_offset();
        let waiting = member.service.waiting_appends();
        let origin = origin(op.0, ApiKey::Produce, PRODUCE_VERSION, now);
        member.on_client_request(now, PRODUCERS, origin, produce_request(batch));
        if member.service.waiting_appends() > waiting {
            return self.acknowledge_too_early(node, running, op, end);
        }
        Ok(())
    }

    /// Implements the mutants that acknowledge a batch before it is committed. `end` is the log end
    /// offset before the request.
    fn acknowledge_too_early(
        &mut self,
        node: usize,
        running: &mut Running,
        op: OpId,
        end: Offset,
    ) -> Result<(), Violation> {
        let is_appended = running.member.replica.raft().log_end_offset() > end;
        let log = self.checkers.logs[node].appended();
        let Some(asked) = running.pending_produces.get(&op).copied() else {
            return Ok(());
        };
        let base = match self.scenario.mutant {
            Some(Mutant::AcknowledgedTooEarly) if is_appended => Some(end),
            Some(Mutant::DuplicateBeforeCommit) if !is_appended => log.offset_of(asked.content),
            _ => None,
        };
        if base.is_none() {
            return Ok(());
        }
        running.pending_produces.remove(&op);
        self.acknowledge(op, asked, base)
    }

    /// Delivers a consumer's Fetch at offset `from` to a node's client service.
    pub(crate) fn consume(
        &mut self,
        node: usize,
        running: &mut Running,
        (reader, request_id): (usize, u64),
        from: Offset,
    ) -> Result<(), Violation> {
        if self.scenario.mutant == Some(Mutant::UncommittedShown)
            && running.member.replica.raft().role() == Role::Leader
            && let Some(last) = self.checkers.logs[node].appended().entries().last()
        {
            self.checkers.committed.on_shown(id_of(node), *last)?;
        }
        let reading = PendingFetch {
            reader,
            from,
            observed_commit_end: self.checkers.reads.known(),
        };
        running.reads.insert(request_id, reading);
        let now = self.nodes[node].clocks(self.now);
        let origin = origin(request_id, ApiKey::Fetch, FETCH_VERSION, now);
        let bytes = self.catch_up_bytes(reader).unwrap_or(FETCH_BYTES);
        running
            .member
            .on_client_request(now, CONSUMERS, origin, fetch_request(from, bytes));
        Ok(())
    }

    /// Returns the memory budget for read responses in one iteration. It is occasionally zero, as
    /// if other clients had left their responses unread.
    pub(crate) fn random_response_budget(&mut self) -> AnswerRoom {
        let bytes = if self.rng.chance(2) { 0 } else { usize::MAX };
        AnswerRoom {
            plenty: bytes,
            last: bytes,
        }
    }

    /// Drops the pending request of a client that has disconnected.
    pub(crate) fn hang_up(running: &mut Running, lane: Lane, number: u64) {
        match lane {
            PRODUCERS => drop(running.pending_produces.remove(&OpId(number))),
            OPERATOR => drop(running.changes.remove(&number)),
            _ => drop(running.reads.remove(&number)),
        }
        let gone = [ConnectionId::of_number(number)];
        running.member.service.forget(lane, &gone);
    }

    /// Dispatches a node's response to the client that sent the request.
    pub(crate) fn on_answer(
        &mut self,
        node: usize,
        running: &mut Running,
        answer: Answer,
    ) -> Result<(), Violation> {
        let number = answer.origin.connection.number();
        if answer.lane == ACL_CLIENTS {
            return self.on_acl_response(node, number, answer.response());
        }
        match answer.reply {
            Reply::Response(response) if answer.lane == MEMBERS => {
                self.on_member_response(node, running, (number, response))
            }
            Reply::Response(response) if answer.lane == KEY_CLIENTS => {
                self.on_key_response(node, number, response)
            }
            Reply::Response(ApiResponse::Produce(response)) => {
                self.on_produce_response(node, running, OpId(number), &response)
            }
            Reply::Response(ApiResponse::Fetch(response)) => {
                self.on_fetch_response(node, running, number, response)
            }
            Reply::Response(ApiResponse::ListOffsets(response)) => {
                self.on_latest_response(node, running, number, &response)
            }
            Reply::Response(response) => {
                self.on_change_response(node, running, number, &response);
                Ok(())
            }
            reply => unreachable!("never asked for: {reply:?}"),
        }
    }

    fn on_produce_response(
        &mut self,
        node: usize,
        running: &mut Running,
        op: OpId,
        response: &ProduceResponse,
    ) -> Result<(), Violation> {
        let Some(asked) = running.pending_produces.remove(&op) else {
            return Ok(());
        };
        let answer = &response.responses[0].partition_responses[0];
        let outcome = match answer.error_code {
            ErrorCode::NONE | ErrorCode::DUPLICATE_SEQUENCE_NUMBER => {
                self.stats.duplicates += u64::from(!asked.is_appended);
                let base = Some(answer.base_offset).filter(|base| *base >= Offset(0));
                return self.acknowledge(op, asked, base);
            }
            // The batch was appended, so it may still be committed.
            ErrorCode::NOT_LEADER_OR_FOLLOWER | ErrorCode::REQUEST_TIMED_OUT
                if asked.is_appended =>
            {
                self.notify_client(asked.client, op, ProduceOutcome::Unknown);
                return Ok(());
            }
            ErrorCode::NOT_LEADER_OR_FOLLOWER => {
                ProduceOutcome::NotLeader(known_id(answer.current_leader.leader_id))
            }
            ErrorCode::KAFKA_STORAGE_ERROR => {
                self.stats.disk_full += 1;
                ProduceOutcome::Again
            }
            ErrorCode::NOT_ENOUGH_REPLICAS => {
                self.stats.not_ready += 1;
                ProduceOutcome::Again
            }
            // These errors are expected only for producers that retry.
            ErrorCode::REQUEST_TIMED_OUT if asked.client >= self.clients.len() => {
                ProduceOutcome::Again
            }
            ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER | ErrorCode::INVALID_PRODUCER_EPOCH
                if asked.client >= self.clients.len() =>
            {
                self.stats.out_of_order += 1;
                ProduceOutcome::Again
            }
            error => {
                let node = id_of(node);
                return Err(Violation::WronglyRefused { node, error });
            }
        };
        self.refuse(op, asked, outcome);
        Ok(())
    }

    /// Reports a rejected batch to the checker and to its producer.
    pub(crate) fn refuse(&mut self, op: OpId, asked: PendingProduce, outcome: ProduceOutcome) {
        let acknowledged = &mut self.checkers.acknowledged;
        acknowledged.on_refused(op, asked.content);
        self.notify_client(asked.client, op, outcome);
    }

    /// Checks an acknowledgement and delivers it to the producer. `base` is the reported offset, if
    /// any.
    fn acknowledge(
        &mut self,
        op: OpId,
        asked: PendingProduce,
        base: Option<Offset>,
    ) -> Result<(), Violation> {
        self.stats.acknowledged += 1;
        self.newest_acknowledged = self.newest_acknowledged.max(Some(op));
        let committed = self.checkers.committed.log();
        let offset = base.or_else(|| committed.offset_of(asked.content));
        let offset = offset.ok_or(Violation::AcknowledgedNowhere { op })?;
        let what = "learns that its batch is committed at {a}";
        let who = EventSource::Client(asked.client);
        let number = offset.0.unsigned_abs();
        self.trace.note(self.now, who, what, number, op.0);
        self.checkers
            .acknowledged
            .on_acknowledged(op, asked.content, offset, committed)?;
        self.on_commit_observed(offset, Offset(offset.0 + i64::from(asked.records)));
        self.notify_client(asked.client, op, ProduceOutcome::Committed);
        Ok(())
    }

    /// Records that a client has seen the committed batch at `base..end`.
    pub(crate) fn on_commit_observed(&mut self, base: Offset, end: Offset) {
        self.checkers.history.on_known(self.now, base);
        self.checkers.reads.on_known(end);
    }

    fn on_fetch_response(
        &mut self,
        node: usize,
        running: &mut Running,
        request_id: u64,
        mut response: FetchResponse,
    ) -> Result<(), Violation> {
        let Some(reading) = running.reads.remove(&request_id) else {
            return Ok(());
        };
        let PendingFetch { reader, from, .. } = reading;
        let answer = response.responses[0].partitions.swap_remove(0);
        let outcome = match answer.error_code {
            ErrorCode::NONE => {
                self.check_end(node, reading, &answer)?;
                let is_slow = reader == SLOW_READER && self.is_waiting(reader, request_id);
                let records = answer.records.concat().into();
                if answer.records.is_empty() {
                    self.notify_reader(reader, request_id, FetchOutcome::Nothing);
                } else {
                    self.deliver_records(node, (reader, request_id), from, &records)?;
                }
                return if is_slow {
                    self.maybe_finish_pass(answer.high_watermark)
                } else {
                    Ok(())
                };
            }
            ErrorCode::OFFSET_OUT_OF_RANGE => {
                return self.on_offset_out_of_range(
                    node,
                    (reader, request_id),
                    from,
                    answer.log_start_offset,
                );
            }
            ErrorCode::NOT_LEADER_OR_FOLLOWER => {
                FetchOutcome::NotLeader(known_id(answer.current_leader.leader_id))
            }
            ErrorCode::OFFSET_NOT_AVAILABLE
            | ErrorCode::KAFKA_STORAGE_ERROR
            | ErrorCode::UNKNOWN_SERVER_ERROR => FetchOutcome::Nothing,
            ErrorCode::CORRUPT_MESSAGE if self.nodes[node].injected_corruption.is_some() => {
                FetchOutcome::Nothing
            }
            error => {
                let node = id_of(node);
                return Err(Violation::WronglyRefused { node, error });
            }
        };
        self.notify_reader(reader, request_id, outcome);
        Ok(())
    }

    /// Checks that a Fetch response's high watermark covers everything that clients had seen before
    /// the request. Skipped while leases are unreliable, because a leader cannot then know that it
    /// was deposed (see `leads_for_sure`).
    fn check_end(
        &self,
        node: usize,
        reading: PendingFetch,
        response: &FetchPartitionResponse,
    ) -> Result<(), Violation> {
        let end = response.high_watermark;
        if end >= reading.observed_commit_end || !self.do_leases_hold() {
            return Ok(());
        }
        Err(Violation::StaleEnd {
            node: id_of(node),
            end,
            known: reading.observed_commit_end,
        })
    }
}

fn known_id(id: NodeId) -> Option<NodeId> {
    (id >= 0).then_some(id)
}
