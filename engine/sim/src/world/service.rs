//! Connects the simulated clients to a node's real client service: builds their requests, and
//! checks and dispatches the responses.

use crate::checkers::{OpId, Violation};
use crate::clients::access_control::ACL_CLIENT_LOOP;
use crate::clients::fleet::WORKER_CLIENT_LOOP;
use crate::clients::key_steps::KEY_CLIENT_LOOP;
use crate::clients::member_steps::GROUP_CLIENT_LOOP;
use crate::clients::produce_request::{PRODUCE_VERSION, produce_request};
use crate::clients::slow_reader::SLOW_READER_INDEX;
use crate::clients::workload::{FetchOutcome, ProduceOutcome, Produced};
use crate::mutant::Mutant;
use crate::trace::EventSource;
use crate::world::World;
use crate::world::node::{PendingFetch, PendingProduce, RunningNode};
use crate::world::setup::{TOPIC_ID, client_request_origin, node_index_to_id};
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
pub(crate) const PRODUCER_CONNECTION_LANE: Lane = Lane::Clients;
/// The lane for consumer connections, with one connection per request.
pub(crate) const CONSUMER_CONNECTION_LANE: Lane = Lane::Loop(0);
/// The lane for the operator's connections, with one connection per request.
pub(crate) const OPERATOR_CONNECTION_LANE: Lane = Lane::Controllers;

/// The Fetch API version that consumers use, the first whose error responses identify the leader.
pub(crate) const FETCH_VERSION: i16 = 16;
/// The `max_wait_ms` of a consumer's Fetch requests.
const FETCH_WAIT_MS: i32 = 200;
const FETCH_BYTES: i32 = 4096;
/// The amount of unflushed data above which a node accepts no more batches.
const UNFLUSHED_BYTES_MAX: usize = 64 * 1024;

/// Builds a consumer's Fetch. With `accepts_replica` it names a rack, so any node may serve it.
pub(crate) fn fetch_request(from: Offset, bytes: i32, accepts_replica: bool) -> ApiRequest {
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
        rack_id: if accepts_replica { "rack" } else { "" }.to_owned(),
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
    pub(crate) fn deliver_produce_request(
        &mut self,
        node: usize,
        running: &mut RunningNode,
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
            producer_index: client,
            content_hash: content,
            record_count: records,
            is_appended: false,
        };
        // A real node would apply backpressure by leaving the request unread.
        if running.member.replica.unflushed_bytes() > UNFLUSHED_BYTES_MAX {
            self.stats.overloaded += 1;
            self.report_batch_rejected(op, asked, ProduceOutcome::Again);
            return Ok(());
        }
        running.pending_produces.insert(op, asked);
        if op.0 % 8 == 4 {
            self.send_key_request(node, running);
        }
        if op.0 % 16 == 8 {
            self.send_group_member_request(node, running);
        }
        let now = self.nodes[node].clocks(self.now);
        let member = &mut running.member;
        commit_group_offset(&mut member.replica, now, op);
        let end = member.replica.raft().log_end_offset();
        let waiting = member.service.waiting_appends();
        let mut origin = client_request_origin(op.0, ApiKey::Produce, PRODUCE_VERSION, now);
        origin.frame_bytes = batch.len();
        member.on_client_request(
            now,
            PRODUCER_CONNECTION_LANE,
            origin,
            produce_request(batch),
        );
        if member.service.waiting_appends() > waiting {
            return self.inject_premature_ack(node, running, op, end);
        }
        Ok(())
    }

    /// Implements the mutants that acknowledge a batch before it is committed. `end` is the log end
    /// offset before the request.
    fn inject_premature_ack(
        &mut self,
        node: usize,
        running: &mut RunningNode,
        op: OpId,
        end: Offset,
    ) -> Result<(), Violation> {
        let is_appended = running.member.replica.raft().log_end_offset() > end;
        let log = self.checkers.durability_by_node[node].appended();
        let Some(asked) = running.pending_produces.get(&op).copied() else {
            return Ok(());
        };
        let base = if self.scenario.has_planted_bug(Mutant::AcknowledgedTooEarly) && is_appended {
            Some(end)
        } else if self.scenario.has_planted_bug(Mutant::DuplicateBeforeCommit) && !is_appended {
            log.offset_of(asked.content_hash)
        } else {
            None
        };
        if base.is_none() {
            return Ok(());
        }
        running.pending_produces.remove(&op);
        self.report_batch_acknowledged(op, asked, base)
    }

    /// Delivers a consumer's Fetch at offset `fetch_offset` to a node's client service.
    pub(crate) fn deliver_consumer_fetch(
        &mut self,
        node: usize,
        running: &mut RunningNode,
        (reader_index, request_id): (usize, u64),
        fetch_offset: Offset,
    ) -> Result<(), Violation> {
        if self.scenario.has_planted_bug(Mutant::UncommittedShown)
            && running.member.replica.raft().role() == Role::Leader
            && let Some(last) = self.checkers.durability_by_node[node]
                .appended()
                .entries()
                .last()
        {
            self.checkers
                .committed_log
                .on_shown(node_index_to_id(node), *last)?;
        }
        let reading = PendingFetch {
            reader_index,
            fetch_offset,
            observed_commit_end: self.checkers.stale_reads.known(),
            arrived_at_leader: running.member.replica.raft().role() == Role::Leader,
        };
        running.pending_fetches.insert(request_id, reading);
        let now = self.nodes[node].clocks(self.now);
        let origin = client_request_origin(request_id, ApiKey::Fetch, FETCH_VERSION, now);
        let bytes = self
            .catch_up_fetch_bytes(reader_index)
            .unwrap_or(FETCH_BYTES);
        running.member.on_client_request(
            now,
            CONSUMER_CONNECTION_LANE,
            origin,
            fetch_request(fetch_offset, bytes, self.accepts_replicas(reader_index)),
        );
        Ok(())
    }

    /// Returns the memory budget for read responses in one iteration. It is occasionally zero, as
    /// if other clients had left their responses unread.
    pub(crate) fn random_response_memory_budget(&mut self) -> AnswerRoom {
        let bytes = if self.rng.chance(2) { 0 } else { usize::MAX };
        AnswerRoom {
            plenty: bytes,
            last: bytes,
        }
    }

    /// Drops the pending request of a client that has disconnected.
    pub(crate) fn disconnect_client(running: &mut RunningNode, lane: Lane, number: u64) {
        match lane {
            PRODUCER_CONNECTION_LANE => drop(running.pending_produces.remove(&OpId(number))),
            OPERATOR_CONNECTION_LANE => drop(running.pending_operator_changes.remove(&number)),
            _ => drop(running.pending_fetches.remove(&number)),
        }
        let gone = [ConnectionId::of_number(number)];
        running.member.service.forget(lane, &gone);
    }

    /// Dispatches a node's response to the client that sent the request.
    pub(crate) fn dispatch_client_response(
        &mut self,
        node: usize,
        running: &mut RunningNode,
        answer: Answer,
    ) -> Result<(), Violation> {
        let number = answer.origin.connection.number();
        if answer.lane == ACL_CLIENT_LOOP {
            return self.on_acl_response(node, running, number, answer.response());
        }
        match answer.reply {
            Reply::Response(response) if answer.lane == GROUP_CLIENT_LOOP => {
                self.on_group_member_response(node, running, (number, response))
            }
            Reply::Response(response) if answer.lane == KEY_CLIENT_LOOP => {
                self.on_key_response(node, number, response)
            }
            Reply::Response(response) if answer.lane == WORKER_CLIENT_LOOP => {
                self.on_worker_response(node, number, &response)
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
                self.on_operator_response(node, running, number, &response);
                Ok(())
            }
            reply => unreachable!("never asked for: {reply:?}"),
        }
    }

    fn on_produce_response(
        &mut self,
        node: usize,
        running: &mut RunningNode,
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
                return self.report_batch_acknowledged(op, asked, base);
            }
            // The batch was appended, so it may still be committed.
            ErrorCode::NOT_LEADER_OR_FOLLOWER | ErrorCode::REQUEST_TIMED_OUT
                if asked.is_appended =>
            {
                self.deliver_produce_outcome(asked.producer_index, op, ProduceOutcome::Unknown);
                return Ok(());
            }
            ErrorCode::NOT_LEADER_OR_FOLLOWER => {
                ProduceOutcome::NotLeader(node_id_if_valid(answer.current_leader.leader_id))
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
            ErrorCode::REQUEST_TIMED_OUT
                if asked.producer_index >= self.non_idempotent_producers.len() =>
            {
                ProduceOutcome::Again
            }
            ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER | ErrorCode::INVALID_PRODUCER_EPOCH
                if asked.producer_index >= self.non_idempotent_producers.len() =>
            {
                self.stats.out_of_order += 1;
                ProduceOutcome::Again
            }
            error => {
                let node = node_index_to_id(node);
                return Err(Violation::WronglyRefused { node, error });
            }
        };
        self.report_batch_rejected(op, asked, outcome);
        Ok(())
    }

    /// Reports a rejected batch to the checker and to its producer.
    pub(crate) fn report_batch_rejected(
        &mut self,
        op: OpId,
        asked: PendingProduce,
        outcome: ProduceOutcome,
    ) {
        let acknowledged = &mut self.checkers.acknowledgements;
        acknowledged.on_refused(op, asked.content_hash);
        self.deliver_produce_outcome(asked.producer_index, op, outcome);
    }

    /// Checks an acknowledgement and delivers it to the producer. `base` is the reported offset, if
    /// any.
    fn report_batch_acknowledged(
        &mut self,
        op: OpId,
        asked: PendingProduce,
        base: Option<Offset>,
    ) -> Result<(), Violation> {
        self.stats.acknowledged += 1;
        self.newest_acknowledged_batch = self.newest_acknowledged_batch.max(Some(op));
        let committed = self.checkers.committed_log.log();
        let offset = base.or_else(|| committed.offset_of(asked.content_hash));
        let offset = offset.ok_or(Violation::AcknowledgedNowhere { op })?;
        let what = "learns that its batch is committed at {a}";
        let who = EventSource::Client(asked.producer_index);
        let number = offset.0.unsigned_abs();
        self.trace.record_event(self.now, who, what, number, op.0);
        self.checkers.acknowledgements.on_acknowledged(
            op,
            asked.content_hash,
            offset,
            committed,
        )?;
        self.on_commit_observed(offset, Offset(offset.0 + i64::from(asked.record_count)));
        self.deliver_produce_outcome(asked.producer_index, op, ProduceOutcome::Committed);
        Ok(())
    }

    /// Records that a client has seen the committed batch at `base..end`.
    pub(crate) fn on_commit_observed(&mut self, base: Offset, end: Offset) {
        self.checkers.linearizability.on_known(self.now, base);
        self.checkers.stale_reads.on_known(end);
    }

    fn on_fetch_response(
        &mut self,
        node: usize,
        running: &mut RunningNode,
        request_id: u64,
        mut response: FetchResponse,
    ) -> Result<(), Violation> {
        let Some(reading) = running.pending_fetches.remove(&request_id) else {
            return Ok(());
        };
        let PendingFetch {
            reader_index,
            fetch_offset,
            ..
        } = reading;
        let answer = response.responses[0].partitions.swap_remove(0);
        let is_leader = running.member.replica.raft().role() == Role::Leader;
        let outcome = match answer.error_code {
            ErrorCode::NONE => {
                if is_leader || !self.accepts_replicas(reader_index) {
                    self.check_high_watermark_not_stale(node, reading, &answer)?;
                }
                let is_slow = reader_index == SLOW_READER_INDEX
                    && self.is_reader_awaiting_response(reader_index, request_id);
                let records = answer.records.concat().into();
                if answer.records.is_empty() {
                    self.deliver_fetch_outcome(reader_index, request_id, FetchOutcome::Nothing);
                } else {
                    self.deliver_records(node, (reader_index, request_id), fetch_offset, &records)?;
                }
                return if is_slow {
                    self.maybe_finish_slow_reader_scan(answer.high_watermark)
                } else {
                    Ok(())
                };
            }
            // Only a leader may decide that a reader has lost its position.
            ErrorCode::OFFSET_OUT_OF_RANGE if is_leader || reading.arrived_at_leader => {
                return self.on_offset_out_of_range(
                    node,
                    (reader_index, request_id),
                    fetch_offset,
                    answer.log_start_offset,
                );
            }
            ErrorCode::NOT_LEADER_OR_FOLLOWER => {
                FetchOutcome::NotLeader(node_id_if_valid(answer.current_leader.leader_id))
            }
            ErrorCode::OFFSET_NOT_AVAILABLE
            | ErrorCode::KAFKA_STORAGE_ERROR
            | ErrorCode::UNKNOWN_SERVER_ERROR => FetchOutcome::Nothing,
            ErrorCode::CORRUPT_MESSAGE if self.nodes[node].injected_corruption.is_some() => {
                FetchOutcome::Nothing
            }
            error => {
                let node = node_index_to_id(node);
                return Err(Violation::WronglyRefused { node, error });
            }
        };
        self.deliver_fetch_outcome(reader_index, request_id, outcome);
        Ok(())
    }

    /// Checks that a Fetch response's high watermark covers everything that clients had seen before
    /// the request. Skipped while leases are unreliable, because a leader cannot then know that it
    /// was deposed (see `leads_for_sure`).
    fn check_high_watermark_not_stale(
        &self,
        node: usize,
        reading: PendingFetch,
        response: &FetchPartitionResponse,
    ) -> Result<(), Violation> {
        let end = response.high_watermark;
        if end >= reading.observed_commit_end || !self.are_leases_reliable() {
            return Ok(());
        }
        Err(Violation::StaleEnd {
            node: node_index_to_id(node),
            end,
            known: reading.observed_commit_end,
        })
    }
}

fn node_id_if_valid(id: NodeId) -> Option<NodeId> {
    (id >= 0).then_some(id)
}
