//! What clients ask of a node and hear from it. The service that responds to them is the one that a
//! node runs; here its requests are made, and its responses are taken apart and judged.

use crate::checkers::{OpId, Violation};
use crate::clients::door::GUARDED;
use crate::clients::key_steps::KEY_CLIENTS;
use crate::clients::member_steps::MEMBERS;
use crate::clients::produce_request::{PRODUCE_VERSION, produce_request};
use crate::clients::slow_reader::SLOW_READER;
use crate::clients::workload::{Produced, ReaderTold, Told};
use crate::mutant::Mutant;
use crate::trace::Who;
use crate::world::World;
use crate::world::node::{Asked, Reading, Running};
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

/// Producers' connections; each batch has one of its own, which is named after it.
pub(crate) const PRODUCERS: Lane = Lane::Clients;
/// Consumers' connections, one for each question.
pub(crate) const CONSUMERS: Lane = Lane::Loop(0);
/// The operator's connections, one for each request.
pub(crate) const OPERATOR: Lane = Lane::Controllers;

/// The first one whose refusal names the leader.
pub(crate) const FETCH_VERSION: i16 = 16;
/// How long a consumer lets it wait for records.
const FETCH_WAIT_MS: i32 = 200;
const FETCH_BYTES: i32 = 4096;
/// Bytes that are appended and not flushed above which a node takes nothing more.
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

/// Beside some appends, a consumer group commits or deletes its offset. Groups come and go, so
/// that only snapshots know the older ones.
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
    // Only a leader takes it.
    let _ = replica.append_group_offset(now, &(op.0 / 512).to_string(), offset.as_ref());
}

impl World {
    /// A node is asked to append a client's batch.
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
        let asked = Asked {
            client,
            content,
            records,
            is_appended: false,
        };
        // It would leave the batch unread, and the client would wait.
        if running.member.replica.unflushed_bytes() > UNFLUSHED_BYTES_MAX {
            self.stats.overloaded += 1;
            self.refuse(op, asked, Told::Again);
            return Ok(());
        }
        running.asked.insert(op, asked);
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

    /// What a service that makes this mistake would say at once. The log ended at `end` before.
    fn acknowledge_too_early(
        &mut self,
        node: usize,
        running: &mut Running,
        op: OpId,
        end: Offset,
    ) -> Result<(), Violation> {
        let is_appended = running.member.replica.raft().log_end_offset() > end;
        let log = self.checkers.logs[node].appended();
        let Some(asked) = running.asked.get(&op).copied() else {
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
        running.asked.remove(&op);
        self.acknowledge(op, asked, base)
    }

    /// A consumer asks a node for what follows `from`.
    pub(crate) fn consume(
        &mut self,
        node: usize,
        running: &mut Running,
        (reader, question): (usize, u64),
        from: Offset,
    ) -> Result<(), Violation> {
        if self.scenario.mutant == Some(Mutant::UncommittedShown)
            && running.member.replica.raft().role() == Role::Leader
            && let Some(last) = self.checkers.logs[node].appended().entries().last()
        {
            self.checkers.committed.on_shown(id_of(node), *last)?;
        }
        let reading = Reading {
            reader,
            from,
            known: self.checkers.reads.known(),
        };
        running.reads.insert(question, reading);
        let now = self.nodes[node].clocks(self.now);
        let origin = origin(question, ApiKey::Fetch, FETCH_VERSION, now);
        let bytes = self.hurried_bytes(reader).unwrap_or(FETCH_BYTES);
        running
            .member
            .on_client_request(now, CONSUMERS, origin, fetch_request(from, bytes));
        Ok(())
    }

    /// What readers may be given in a turn: now and then nothing, as if others left their responses
    /// unread.
    pub(crate) fn some_room(&mut self) -> AnswerRoom {
        let bytes = if self.rng.chance(2) { 0 } else { usize::MAX };
        AnswerRoom {
            plenty: bytes,
            last: bytes,
        }
    }

    /// A client has given up and hangs up.
    pub(crate) fn hang_up(running: &mut Running, lane: Lane, number: u64) {
        match lane {
            PRODUCERS => drop(running.asked.remove(&OpId(number))),
            OPERATOR => drop(running.changes.remove(&number)),
            _ => drop(running.reads.remove(&number)),
        }
        let gone = [ConnectionId::of_number(number)];
        running.member.service.forget(lane, &gone);
    }

    /// Gives a client the response of a node.
    pub(crate) fn on_answer(
        &mut self,
        node: usize,
        running: &mut Running,
        answer: Answer,
    ) -> Result<(), Violation> {
        let number = answer.origin.connection.number();
        if answer.lane == GUARDED {
            return self.on_guarded_response(node, number, answer.response());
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
        let Some(asked) = running.asked.remove(&op) else {
            return Ok(());
        };
        let answer = &response.responses[0].partition_responses[0];
        let told = match answer.error_code {
            ErrorCode::NONE | ErrorCode::DUPLICATE_SEQUENCE_NUMBER => {
                self.stats.duplicates += u64::from(!asked.is_appended);
                let base = Some(answer.base_offset).filter(|base| *base >= Offset(0));
                return self.acknowledge(op, asked, base);
            }
            // It may be committed all the same.
            ErrorCode::NOT_LEADER_OR_FOLLOWER | ErrorCode::REQUEST_TIMED_OUT
                if asked.is_appended =>
            {
                self.tell_client(asked.client, op, Told::Unknown);
                return Ok(());
            }
            ErrorCode::NOT_LEADER_OR_FOLLOWER => {
                Told::NotLeader(known_id(answer.current_leader.leader_id))
            }
            ErrorCode::KAFKA_STORAGE_ERROR => {
                self.stats.disk_full += 1;
                Told::Again
            }
            ErrorCode::NOT_ENOUGH_REPLICAS => {
                self.stats.not_ready += 1;
                Told::Again
            }
            // Only those that send again and again.
            ErrorCode::REQUEST_TIMED_OUT if asked.client >= self.clients.len() => Told::Again,
            ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER | ErrorCode::INVALID_PRODUCER_EPOCH
                if asked.client >= self.clients.len() =>
            {
                self.stats.out_of_order += 1;
                Told::Again
            }
            error => {
                let node = id_of(node);
                return Err(Violation::WronglyRefused { node, error });
            }
        };
        self.refuse(op, asked, told);
        Ok(())
    }

    /// A client's batch was not appended.
    pub(crate) fn refuse(&mut self, op: OpId, asked: Asked, told: Told) {
        let acknowledged = &mut self.checkers.acknowledged;
        acknowledged.on_refused(op, asked.content);
        self.tell_client(asked.client, op, told);
    }

    /// A client is told that its batch is committed, and mostly where.
    fn acknowledge(
        &mut self,
        op: OpId,
        asked: Asked,
        base: Option<Offset>,
    ) -> Result<(), Violation> {
        self.stats.acknowledged += 1;
        self.newest_acknowledged = self.newest_acknowledged.max(Some(op));
        let committed = self.checkers.committed.log();
        let offset = base.or_else(|| committed.offset_of(asked.content));
        let offset = offset.ok_or(Violation::AcknowledgedNowhere { op })?;
        let what = "learns that its batch is committed at {a}";
        let (who, number) = (Who::Client(asked.client), offset.0.unsigned_abs());
        self.trace.note(self.now, who, what, number, op.0);
        self.checkers
            .acknowledged
            .on_acknowledged(op, asked.content, offset, committed)?;
        self.on_known(offset, Offset(offset.0 + i64::from(asked.records)));
        self.tell_client(asked.client, op, Told::Committed);
        Ok(())
    }

    /// A client knows of a committed batch.
    pub(crate) fn on_known(&mut self, base: Offset, end: Offset) {
        self.checkers.history.on_known(self.now, base);
        self.checkers.reads.on_known(end);
    }

    fn on_fetch_response(
        &mut self,
        node: usize,
        running: &mut Running,
        question: u64,
        mut response: FetchResponse,
    ) -> Result<(), Violation> {
        let Some(reading) = running.reads.remove(&question) else {
            return Ok(());
        };
        let Reading { reader, from, .. } = reading;
        let answer = response.responses[0].partitions.swap_remove(0);
        let told = match answer.error_code {
            ErrorCode::NONE => {
                self.check_end(node, reading, &answer)?;
                let is_slow = reader == SLOW_READER && self.is_waiting(reader, question);
                let records = answer.records.concat().into();
                match answer.records.is_empty() {
                    true => self.tell_reader(reader, question, ReaderTold::Nothing),
                    false => self.show(node, (reader, question), from, &records)?,
                }
                return match is_slow {
                    true => self.maybe_finish_pass(answer.high_watermark),
                    false => Ok(()),
                };
            }
            ErrorCode::OFFSET_OUT_OF_RANGE => {
                return self.throw_out(node, (reader, question), from, answer.log_start_offset);
            }
            ErrorCode::NOT_LEADER_OR_FOLLOWER => {
                ReaderTold::NotLeader(known_id(answer.current_leader.leader_id))
            }
            ErrorCode::OFFSET_NOT_AVAILABLE
            | ErrorCode::KAFKA_STORAGE_ERROR
            | ErrorCode::UNKNOWN_SERVER_ERROR => ReaderTold::Nothing,
            ErrorCode::CORRUPT_MESSAGE if self.nodes[node].flipped.is_some() => ReaderTold::Nothing,
            error => {
                let node = id_of(node);
                return Err(Violation::WronglyRefused { node, error });
            }
        };
        self.tell_reader(reader, question, told);
        Ok(())
    }

    /// What a leader says to be the end must not be behind what somebody knew before it was asked.
    /// Whoever leads cannot know that another does in these cases: see `leads_for_sure`.
    fn check_end(
        &self,
        node: usize,
        reading: Reading,
        response: &FetchPartitionResponse,
    ) -> Result<(), Violation> {
        let end = response.high_watermark;
        if end >= reading.known || !self.do_leases_hold() {
            return Ok(());
        }
        Err(Violation::StaleEnd {
            node: id_of(node),
            end,
            known: reading.known,
        })
    }
}

fn known_id(id: NodeId) -> Option<NodeId> {
    (id >= 0).then_some(id)
}
