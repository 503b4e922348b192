//! Sends the requests of the clients in `key_clients.rs` and checks the responses.

use crate::checkers::{KeyAt, Keys, Violation};
use crate::clients::change::OperatorChange;
use crate::clients::key_clients::{ConditionalWrite, KEY_WRITER_COUNT, KeyRequest};
use crate::clients::produce_request::{PRODUCE_VERSION, produce_request};
use crate::mutant::Mutant;
use crate::world::World;
use crate::world::node::RunningNode;
use crate::world::queue::S;
use crate::world::setup::{TOPIC, client_request_origin, node_index_to_id};
use bytes::Bytes;
use quorate_format::{Cleanup, FailedCondition};
use quorate_raft::{ErrorCode, Offset};
use quorate_replica::client_service::Lane;
use quorate_wire::get_key::{GetKeyRequest, GetKeyResponse};
use quorate_wire::produce::ProducePartitionResponse;
use quorate_wire::{ApiRequest, ApiResponse};

/// The client loop that serves key reads and conditional writes, with one connection per request.
pub(crate) const KEY_CLIENT_LOOP: Lane = Lane::Loop(2);

/// The first producer id of the conditional writers. All other producers have lower ids.
const FIRST_PRODUCER_ID: i64 = 1 << 30;

impl World {
    /// Occasionally asks the leader to enable conditional writes if they are off, as they are after
    /// the `delete` policy. Depending on the seed, the first request is delayed by up to 40 s.
    pub(crate) fn maybe_enable_conditional_writes(&mut self) {
        let Some(leader) = self.leader().map(|leader| &self.nodes[leader]) else {
            return;
        };
        let running = leader.running_state.as_ref().expect("it leads");
        let replica = &running.member.replica;
        let deletes = replica.cleanup_policy().cleanup == Cleanup::Delete;
        let is_due =
            self.now >= self.scenario.seed % 5 * 10 * S && replica.key_index_stats().is_none();
        let may_ask = leader.emulated_log_version.is_none()
            && running.pending_operator_changes.is_empty()
            && !self.are_clients_done();
        if is_due && may_ask && self.rng.chance(if deletes { 8 } else { 200 }) {
            self.send_operator_request(OperatorChange::Conditions { compacts: deletes });
        }
    }

    pub(crate) fn are_clients_done(&self) -> bool {
        self.non_idempotent_producers
            .iter()
            .all(|client| client.is_done)
    }

    /// Sends a key read or a conditional write to `node`.
    pub(crate) fn send_key_request(&mut self, node: usize, running: &mut RunningNode) {
        if self.are_clients_done() || running.member.replica.key_index_stats().is_none() {
            return;
        }
        let (request, version, awaited): (ApiRequest, _, _) = match self
            .key_clients
            .last_seen_key_version
            .filter(|_| self.rng.chance(600))
        {
            Some(seen) => {
                let (batch, awaited) = self.next_key_write(seen);
                (produce_request(batch), PRODUCE_VERSION, awaited)
            }
            None => {
                let key = self.batch_generator.random_key();
                let request = GetKeyRequest {
                    topic: TOPIC.to_owned(),
                    key: Some(key.to_vec().into()),
                };
                (
                    request.into(),
                    0,
                    Some(KeyRequest::Get(
                        key,
                        self.checkers.committed_log.log().end(),
                    )),
                )
            }
        };
        self.last_request_id += 1;
        self.key_clients
            .pending_requests
            .extend(awaited.map(|awaited| (self.last_request_id, awaited)));
        let now = self.nodes[node].clocks(self.now);
        let origin = client_request_origin(self.last_request_id, request.api(), version, now);
        running
            .member
            .on_client_request(now, KEY_CLIENT_LOOP, origin, request);
    }

    fn next_key_write(&mut self, expected_version: KeyAt) -> (Bytes, Option<KeyRequest>) {
        let number = self.rng.index(KEY_WRITER_COUNT);
        let writer = &mut self.key_clients.writers[number];
        if let Some(late) = writer
            .last_finished_write
            .as_ref()
            .filter(|_| self.rng.chance(250))
        {
            return (late.batch.batch.clone(), None);
        }
        if writer.pending_write.is_none() {
            writer.producer_epoch += 1;
            let producer = (FIRST_PRODUCER_ID + number as i64, writer.producer_epoch);
            let is_checked = !self.scenario.has_planted_bug(Mutant::ConditionsIgnored);
            let produced = self.batch_generator.next_conditional(
                self.placeholder_client_index(),
                self.wall_ms(),
                producer,
                expected_version,
                is_checked,
            );
            self.record_sent_batch(&produced);
            self.checkers
                .conditional_writes
                .on_sent(produced.content, expected_version);
            let committed_end_when_sent = self.checkers.committed_log.log().end();
            self.key_clients.writers[number].pending_write = Some(ConditionalWrite {
                batch: produced,
                expected_version,
                committed_end_when_sent,
            });
        }
        let writer = &self.key_clients.writers[number];
        let batch = writer
            .pending_write
            .as_ref()
            .expect("it was made")
            .batch
            .batch
            .clone();
        (
            batch,
            self.rng
                .chance(700)
                .then_some(KeyRequest::Write(number, writer.producer_epoch)),
        )
    }

    pub(crate) fn on_key_response(
        &mut self,
        node: usize,
        number: u64,
        response: ApiResponse,
    ) -> Result<(), Violation> {
        self.checkers
            .key_values
            .follow(self.checkers.committed_log.log());
        match (self.key_clients.pending_requests.remove(&number), response) {
            (Some(KeyRequest::Get(key, since)), ApiResponse::GetKey(found))
                if found.error_code.is_none() =>
            {
                self.on_key_read(key, since, &found)
            }
            (Some(KeyRequest::Write(writer, epoch)), ApiResponse::Produce(response))
                if self.key_clients.writers[writer].producer_epoch == epoch =>
            {
                self.on_key_written(node, writer, &response.responses[0].partition_responses[0])
            }
            _ => Ok(()),
        }
    }

    fn on_key_read(
        &mut self,
        key: [u8; 8],
        since: Offset,
        response: &GetKeyResponse,
    ) -> Result<(), Violation> {
        self.stats.key_reads += 1;
        let found = response.value.as_ref().map(|_| response.offset);
        // The range is empty unless `response.end` was the committed end at some point during the
        // request.
        let from = since.max(response.end);
        let to = response.end.min(self.checkers.committed_log.log().end());
        if !self
            .checkers
            .key_values
            .has_value(response.offset, response.value.as_deref())
        {
            return Err(Violation::WrongKey { found, from, to });
        }
        self.observe_key_version((key, found), from, to)
    }

    fn on_key_written(
        &mut self,
        node: usize,
        number: usize,
        response: &ProducePartitionResponse,
    ) -> Result<(), Violation> {
        let Some(ConditionalWrite {
            batch,
            expected_version,
            committed_end_when_sent,
        }) = self.key_clients.writers[number].pending_write.clone()
        else {
            return Ok(());
        };
        let committed = self.checkers.committed_log.log();
        let acknowledged = &mut self.checkers.acknowledgements;
        let failed = response
            .error_message
            .as_deref()
            .and_then(FailedCondition::from_message);
        match (response.error_code, failed) {
            (ErrorCode::NONE, _) => {
                self.stats.conditions_met += 1;
                acknowledged.on_acknowledged(
                    batch.op,
                    batch.content,
                    response.base_offset,
                    committed,
                )?;
            }
            (ErrorCode::OFFSET_OUT_OF_RANGE, Some(failed))
                if failed.actual != expected_version.1 =>
            {
                self.stats.conditions_failed += 1;
                acknowledged.on_refused(batch.op, batch.content);
                self.observe_key_version(
                    (expected_version.0, failed.actual),
                    committed_end_when_sent,
                    committed.end(),
                )?;
            }
            // Conditional writes were disabled. An earlier attempt may be in the log.
            (ErrorCode::POLICY_VIOLATION, _) => {}
            (
                ErrorCode::NOT_LEADER_OR_FOLLOWER
                | ErrorCode::REQUEST_TIMED_OUT
                | ErrorCode::NOT_ENOUGH_REPLICAS
                | ErrorCode::KAFKA_STORAGE_ERROR,
                _,
            ) => return Ok(()),
            (error, _) => {
                return Err(Violation::WronglyRefused {
                    node: node_index_to_id(node),
                    error,
                });
            }
        }
        let writer = &mut self.key_clients.writers[number];
        writer.last_finished_write = writer.pending_write.take();
        Ok(())
    }

    fn observe_key_version(
        &mut self,
        state: KeyAt,
        from: Offset,
        to: Offset,
    ) -> Result<(), Violation> {
        self.key_clients.last_seen_key_version = Some(state);
        Keys::check(
            state,
            from..=to,
            &self.checkers.key_values,
            self.checkers.retention_checker.removable(),
        )
    }
}
