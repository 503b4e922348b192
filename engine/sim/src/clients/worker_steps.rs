//! Drives the workers of `fleet.rs`, and reports their requests to `checkers/expiry.rs`.
//!
//! A few workers compete for a few keys. They write them with and without a TTL, renew them,
//! overwrite and delete them, and fall silent. They also take over keys as a client without expiry
//! does, which reads a value's age and then writes with a condition on its offset. The TTLs are
//! about as long as the time between two renewals, so renewals often race with expiries.
//!
//! A worker does not wait for its responses, and prefers a deposed leader for as long as that
//! claims to lead. Expiry is turned on during the run. Before that, TTL headers are refused, or are
//! stored unchecked like those in a log of release 0.7.0.

use crate::checkers::expiry::{Cause, EXPIRY_DELAY_MAX, KeyChange, Lifetime, Value, WorkerKey};
use crate::checkers::{Entry, Violation};
use crate::clients::change::OperatorChange;
use crate::clients::fleet::{WORKER_CLIENT_LOOP, Worker, WorkerRequest};
use crate::clients::produce_request::{PRODUCE_VERSION, produce_request};
use crate::clients::workload::Produced;
use crate::faults::plan::Phase;
use crate::mutant::Mutant;
use crate::world::node::{Input, RunningNode};
use crate::world::queue::{MS, Nanos, S};
use crate::world::service::{FETCH_VERSION, fetch_request};
use crate::world::setup::{TOPIC, TOPIC_ID, client_request_origin, node_index_to_id};
use crate::world::{Event, World};
use bytes::Bytes;
use quorate_format::{BatchBuilder, Condition, NewRecord, TTL_HEADER, WRITER_CHECKS_HEADER};
use quorate_raft::{ErrorCode, Offset, Role};
use quorate_wire::fetch::{FetchPartitionResponse, ReadOptions};
use quorate_wire::renewal::{RenewalBatch, RenewalRequest, RenewalResponse, RenewedKey};
use quorate_wire::{ApiRequest, ApiResponse, Uuid};

const WORKER_COUNT: usize = 4;
/// The number of keys with each prefix.
const KEY_COUNT: u8 = 5;
/// The prefix of the keys for which the workers compete.
const CONTENDED: &[u8; 7] = b"worker-";
/// The prefix of the keys that are written as the second record of a batch.
const SECOND: &[u8; 7] = b"second-";
/// The prefix of the keys that get a TTL header before the switch, and are never written after it.
const EARLIER: &[u8; 7] = b"before-";

const TTL_MS_MAX: u64 = 3_000;
/// The time that the last keys of a run may need to expire, even if the leader changes once.
pub(crate) const LAST_EXPIRY_DURATION_MAX: Nanos = 2 * (TTL_MS_MAX * MS + EXPIRY_DELAY_MAX);

impl World {
    /// Starts the workers in three quarters of the runs with Kafka clients.
    pub(crate) fn start_workers(&mut self) {
        // Only one planted bug concerns the workers.
        let mutant = self.scenario.mutant;
        let is_usual =
            self.holds_write_groups() && matches!(mutant, None | Some(Mutant::DeposedLeaderRenews));
        let rng = &mut self.fleet.rng;
        if !is_usual || self.application.is_some() || rng.chance(250) {
            return;
        }
        self.fleet.switch_at = rng.pick(&[0, 5, 15, 30]) * S;
        for worker in 0..WORKER_COUNT {
            self.fleet.workers.push(Worker::default());
            self.event_queue.push(rng.below(S), Event::Worker(worker));
        }
    }

    pub(crate) fn on_worker_timer(&mut self, worker: usize) {
        if self.are_clients_done() {
            return;
        }
        self.maybe_switch_expiry_on();
        if let Some(value) = self.fleet.workers[worker].abandoned.take() {
            let records = vec![(value.key, Some(self.random_lifetime()))];
            self.send_write(worker, Cause::Takeover, records, Some(Some(value.offset)));
        }
        let mut pause = self.fleet.rng.between(10 * MS, 250 * MS);
        match self.fleet.rng.below(100) {
            0..55 => self.send_renewal(worker),
            55..75 => self.send_ordinary_write(worker),
            75..97 => self.ask_for_age(worker),
            97 => self.store_unchecked_header(),
            // The worker dies, or it hangs and later tries to renew what it had.
            kind => {
                pause = self.fleet.rng.between(500 * MS, 5 * S);
                if kind == 98 {
                    self.fleet.workers[worker].owned.clear();
                }
            }
        }
        self.event_queue
            .push(self.now + pause, Event::Worker(worker));
    }

    fn maybe_switch_expiry_on(&mut self) {
        let is_due = self.now >= self.fleet.switch_at && !self.checkers.expiries.is_switched_on();
        let leader = self.leader().filter(|_| is_due);
        let running = leader.and_then(|leader| self.nodes[leader].running_state.as_ref());
        let may_ask = running.is_some_and(|running| {
            running.pending_operator_changes.is_empty()
                && running.member.replica.key_index_stats().is_some()
        });
        if may_ask && self.fleet.rng.chance(200) {
            let saves_ages = self.fleet.rng.chance(750);
            self.send_operator_request(OperatorChange::Expiry { saves_ages });
        }
    }

    fn random_worker_key(&mut self, prefix: &[u8; 7]) -> WorkerKey {
        let mut key = [b'0' + self.fleet.rng.below(KEY_COUNT.into()) as u8; 8];
        key[..7].copy_from_slice(prefix);
        key
    }

    fn random_lifetime(&mut self) -> Lifetime {
        let rng = &mut self.fleet.rng;
        let is_switched_on = self.checkers.expiries.is_switched_on();
        Lifetime {
            ttl_ms: rng.pick(&[100, 200, 400, 1_000, TTL_MS_MAX]),
            has_header: rng.chance(if is_switched_on { 850 } else { 200 }),
        }
    }

    /// Usually returns the running node that has claimed to lead for the longest time.
    fn choose_worker_target(&mut self) -> Option<usize> {
        let raft = |node: usize| {
            Some(
                self.nodes[node]
                    .running_state
                    .as_ref()?
                    .member
                    .replica
                    .raft(),
            )
        };
        let leaders = (0..self.scenario.nodes()).filter_map(|node| {
            let raft = raft(node).filter(|raft| raft.role() == Role::Leader)?;
            Some((raft.epoch(), node))
        });
        match self.fleet.rng.below(20) {
            0 => {
                Some(self.fleet.rng.index(self.scenario.nodes())).filter(|any| raft(*any).is_some())
            }
            1..5 => leaders.max().map(|(_, node)| node),
            _ => leaders.min().map(|(_, node)| node),
        }
    }

    fn send_worker_request(
        &mut self,
        node: usize,
        pending: (usize, WorkerRequest),
        (request, version): (ApiRequest, i16),
    ) {
        self.last_request_id += 1;
        let number = self.last_request_id;
        self.fleet.pending_requests.insert(number, pending);
        self.deliver_input(node, Input::Worker(Box::new((number, version, request))));
        if self.fleet.rng.chance(30) {
            let lane = WORKER_CLIENT_LOOP;
            self.deliver_input(node, Input::HangUp { lane, number });
        }
    }

    pub(crate) fn deliver_worker_request(
        &self,
        node: usize,
        running: &mut RunningNode,
        (number, version, request): (u64, i16, ApiRequest),
    ) {
        let now = self.nodes[node].clocks(self.now);
        let origin = client_request_origin(number, request.api(), version, now);
        let member = &mut running.member;
        member.on_client_request(now, WORKER_CLIENT_LOOP, origin, request);
    }

    /// Reports an appended batch to the expiry checker. If it is an expiry, the other checkers
    /// learn of it here, because no client has sent it.
    pub(crate) fn report_append_to_expiry_checker(&mut self, entry: Entry, batch: &[u8]) {
        let checkers = &mut self.checkers;
        let is_sent = checkers.acknowledgements.is_sent(entry.content);
        if !self.fleet.workers.is_empty()
            && checkers.expiries.on_append(self.now, entry, batch, is_sent)
        {
            checkers.acknowledgements.on_expiry(entry.content);
            checkers.key_values.on_sent(entry.content, batch);
        }
    }

    /// Claims a free key, or changes an own one. A few writes have no condition.
    fn send_ordinary_write(&mut self, worker: usize) {
        let key = self.random_worker_key(CONTENDED);
        let owned = self.fleet.workers[worker].owned.get(&key).copied();
        let condition = self.fleet.rng.chance(850).then_some(owned);
        let deletes = owned.is_some() && self.fleet.rng.chance(200);
        let lifetime = (!deletes).then(|| self.random_lifetime());
        let mut records = vec![(key, lifetime)];
        if self.fleet.rng.chance(400) {
            records.push((self.random_worker_key(SECOND), lifetime));
        }
        self.send_write(worker, Cause::Write, records, condition);
    }

    /// Sends a batch whose first key must have the offset in `condition`, if there is one.
    fn send_write(
        &mut self,
        worker: usize,
        cause: Cause,
        records: Vec<(WorkerKey, Option<Lifetime>)>,
        condition: Option<Option<Offset>>,
    ) {
        let Some(node) = self.choose_worker_target() else {
            return;
        };
        let keys = records.iter().map(|(key, value)| (*key, value.is_some()));
        let keys = keys.collect();
        let produced = self.make_worker_batch(cause, records, condition);
        let request = (produce_request(produced.batch.clone()), PRODUCE_VERSION);
        let pending = WorkerRequest::Write { produced, keys };
        self.send_worker_request(node, (worker, pending), request);
    }

    fn store_unchecked_header(&mut self) {
        let is_switched_on = self.checkers.expiries.is_switched_on();
        let Some(leader) = self.leader().filter(|_| !is_switched_on) else {
            return;
        };
        let lifetime = Some(Lifetime {
            has_header: true,
            ..self.random_lifetime()
        });
        let records = [EARLIER, CONTENDED].map(|prefix| (self.random_worker_key(prefix), lifetime));
        let produced = self.make_worker_batch(Cause::Write, records.into(), None);
        self.deliver_input(leader, Input::UncheckedBatch(produced));
    }

    /// Builds a batch and reports it to the checkers.
    fn make_worker_batch(
        &mut self,
        cause: Cause,
        records: Vec<(WorkerKey, Option<Lifetime>)>,
        condition: Option<Option<Offset>>,
    ) -> Produced {
        let id = self.batch_generator.next_batch_id().0.to_be_bytes();
        let mut builder = BatchBuilder::produced();
        for (index, (key, lifetime)) in records.iter().enumerate() {
            let condition = condition.filter(|_| index == 0);
            let condition =
                condition.map(|at| at.map_or(Condition::<&[u8]>::Absent, Condition::Offset));
            let condition = condition.as_ref().map(|one| (one.name(), one.value()));
            let ttl = lifetime.filter(|lifetime| lifetime.has_header);
            let ttl = ttl.map(|lifetime| lifetime.ttl_ms.to_string());
            // The id makes even a tombstone unique.
            let mut headers = vec![("id", Some(&id[..])), (WRITER_CHECKS_HEADER, None)];
            headers.extend(condition.iter().map(|(name, text)| (*name, Some(&**text))));
            headers.extend(ttl.iter().map(|text| (TTL_HEADER, Some(text.as_bytes()))));
            builder.push(NewRecord {
                timestamp: self.wall_ms(),
                key: Some(key),
                value: lifetime.map(|_| &id[..]),
                headers: &headers,
            });
        }
        let client = self.placeholder_client_index();
        let produced = self.batch_generator.next_from(client, builder);
        self.record_sent_batch(&produced);
        if let Some(expected) = condition {
            let conditions = &mut self.checkers.conditional_writes;
            conditions.on_sent(produced.content, (records[0].0, expected));
        }
        let change = KeyChange {
            cause,
            records,
            sent_at: self.now,
        };
        self.checkers.expiries.on_sent(produced.content, change);
        produced
    }

    /// Renews all keys of a worker, and sometimes a key that it does not own.
    fn send_renewal(&mut self, worker: usize) {
        let prefix = self.fleet.rng.pick(&[CONTENDED, SECOND, EARLIER]);
        let other = self.random_worker_key(prefix);
        let other = self.checkers.expiries.live_value(other);
        let owned = self.fleet.workers[worker].owned.values();
        let values: Vec<Value> = owned
            .filter_map(|offset| self.checkers.expiries.value_at(*offset))
            .chain(other.filter(|_| self.fleet.rng.chance(100)))
            .collect();
        let Some(node) = self.choose_worker_target().filter(|_| !values.is_empty()) else {
            return;
        };
        let keys = values.iter().map(|value| RenewedKey {
            key: Bytes::copy_from_slice(&value.key),
            offset: value.offset,
        });
        let batch = RenewalBatch {
            linger_ms: self.fleet.rng.pick(&[0, 0, 20, 200, 1_000]),
            keys: keys.collect(),
        };
        let request = ApiRequest::Renewal(RenewalRequest {
            topic: TOPIC.into(),
            topic_id: Uuid(TOPIC_ID),
            partition: 0,
            batch: Some(batch),
        });
        let node_log = self.checkers.durability_by_node[node].appended();
        let expiries = &mut self.checkers.expiries;
        let values = values.into_iter().map(|value| {
            expiries.on_renewal_sent(self.now, value.offset);
            (value, expiries.is_replaced(&value, node_log))
        });
        let running = self.nodes[node].running_state.as_ref().expect("it runs");
        let newest = self.checkers.committed_log.log().entries().last();
        let pending = WorkerRequest::Renewal {
            sent_at: self.now,
            epoch: running.member.replica.raft().epoch(),
            committed_epoch: newest.map(|batch| batch.epoch).unwrap_or_default(),
            values: values.collect(),
        };
        self.send_worker_request(node, (worker, pending), (request, PRODUCE_VERSION));
    }

    fn ask_for_age(&mut self, worker: usize) {
        let key = self.random_worker_key(CONTENDED);
        let value = self.checkers.expiries.live_value(key);
        let Some((value, node)) = value.zip(self.choose_worker_target()) else {
            return;
        };
        let mut request = fetch_request(self.checkers.committed_log.log().end(), 1, false);
        if let ApiRequest::Fetch(fetch) = &mut request {
            fetch.max_wait_ms = self.fleet.rng.pick(&[0, 0, 200]);
            fetch.topics[0].partitions[0].options.read = age_question(&value);
        }
        let pending = (worker, WorkerRequest::Age(value));
        self.send_worker_request(node, pending, (request, FETCH_VERSION));
    }

    pub(crate) fn on_worker_response(
        &mut self,
        node: usize,
        number: u64,
        response: &ApiResponse,
    ) -> Result<(), Violation> {
        let pending = self.fleet.pending_requests.remove(&number);
        let (worker, request) = pending.expect("a request has one response");
        let error_code = match (&request, response) {
            (WorkerRequest::Age(value), ApiResponse::Fetch(response)) => {
                return self.on_age(worker, value, &response.responses[0].partitions[0]);
            }
            (_, ApiResponse::Renewal(response)) if response.error_code.is_none() => {
                return self.on_renewal_response(node, worker, request, response);
            }
            (_, ApiResponse::Renewal(response)) => response.error_code,
            (_, ApiResponse::Produce(response)) => {
                let partition = &response.responses[0].partition_responses[0];
                if partition.error_code.is_none()
                    && let WorkerRequest::Write { produced, keys } = request
                {
                    return self.on_worker_write(worker, &produced, keys, partition.base_offset);
                }
                partition.error_code
            }
            _ => unreachable!("never asked for: {response:?}"),
        };
        match (error_code, request) {
            // The condition has failed, or conditions or expiry are off.
            (
                ErrorCode::OFFSET_OUT_OF_RANGE | ErrorCode::POLICY_VIOLATION,
                WorkerRequest::Write { produced, .. },
            ) => {
                let acknowledgements = &mut self.checkers.acknowledgements;
                acknowledgements.on_refused(produced.op, produced.content);
                Ok(())
            }
            (
                ErrorCode::POLICY_VIOLATION
                | ErrorCode::NOT_LEADER_OR_FOLLOWER
                | ErrorCode::REQUEST_TIMED_OUT
                | ErrorCode::NOT_ENOUGH_REPLICAS
                | ErrorCode::KAFKA_STORAGE_ERROR,
                _,
            ) => Ok(()),
            (error, _) => Err(Violation::WronglyRefused {
                node: node_index_to_id(node),
                error,
            }),
        }
    }

    fn on_worker_write(
        &mut self,
        worker: usize,
        produced: &Produced,
        keys: Vec<(WorkerKey, bool)>,
        base: Offset,
    ) -> Result<(), Violation> {
        let committed = self.checkers.committed_log.log();
        let acknowledgements = &mut self.checkers.acknowledgements;
        acknowledgements.on_acknowledged(produced.op, produced.content, base, committed)?;
        let value = self.checkers.expiries.value_at(base);
        if value.is_some_and(|value| value.lifetime.has_header && !value.expires) {
            let what = format!("the TTL at offset {base} was accepted before the switch");
            return Err(Violation::State(what));
        }
        let owned = &mut self.fleet.workers[worker].owned;
        for (offset, (key, has_value)) in (base.0..).map(Offset).zip(keys) {
            if has_value {
                owned.insert(key, offset);
            } else {
                owned.remove(&key);
            }
        }
        Ok(())
    }

    fn on_renewal_response(
        &mut self,
        node: usize,
        worker: usize,
        request: WorkerRequest,
        response: &RenewalResponse,
    ) -> Result<(), Violation> {
        let WorkerRequest::Renewal {
            sent_at,
            epoch,
            committed_epoch,
            values,
        } = request
        else {
            unreachable!("the request is a renewal");
        };
        for (index, (value, was_replaced)) in (0..).zip(values) {
            let mut refusals = response.refused_keys.iter();
            let is_refused = refusals.any(|(refused, _)| *refused == index);
            let what = if is_refused {
                "refuses the renewal of {a} that was sent at {b} ms"
            } else {
                "acknowledges the renewal of {a} that was sent at {b} ms"
            };
            let offset = value.offset.0.unsigned_abs();
            self.trace
                .record_event(self.now, node, what, offset, sent_at / MS);
            let expiries = &mut self.checkers.expiries;
            if !is_refused {
                if epoch < committed_epoch {
                    return Err(Violation::State(format!(
                        "the leader of epoch {epoch} acknowledged a renewal that was sent after a \
                         commit in epoch {committed_epoch}"
                    )));
                }
                self.stats.renewals += 1;
                self.stats.renewals_under_later_leader += u64::from(epoch > value.epoch);
                expiries.on_renewed(value.offset, sent_at, was_replaced)?;
                continue;
            }
            self.stats.refused_renewals += 1;
            let owned = &mut self.fleet.workers[worker].owned;
            owned.retain(|_, offset| *offset != value.offset);
            if value.offset >= self.checkers.retention_checker.removable() {
                expiries.check_refusal(self.now, &value)?;
            }
        }
        Ok(())
    }

    fn on_age(
        &mut self,
        worker: usize,
        value: &Value,
        response: &FetchPartitionResponse,
    ) -> Result<(), Violation> {
        let age_ms = response.consumer_report(&age_question(value)).record_age_ms;
        let is_kept = value.offset >= self.checkers.retention_checker.removable();
        let Some(age_ms) = age_ms.filter(|_| response.error_code.is_none() && is_kept) else {
            return Ok(());
        };
        self.checkers.expiries.check_age(value.offset, age_ms)?;
        if age_ms >= value.lifetime.ttl_ms {
            self.fleet.workers[worker].abandoned = Some(*value);
        }
        Ok(())
    }

    /// Returns the leader if it has an index of the keys, without which it expires none.
    fn leader_with_key_index(&self) -> Option<usize> {
        self.leader().filter(|leader| {
            let running = self.nodes[*leader]
                .running_state
                .as_ref()
                .expect("it leads");
            running.member.replica.key_index_stats().is_some() && !self.nodes[*leader].is_damaged()
        })
    }

    /// Returns whether the leader still has keys to expire.
    pub(crate) fn has_expiring_keys(&self) -> bool {
        let removable = self.checkers.retention_checker.removable();
        let mut values = self.checkers.expiries.expiring_values(removable);
        values.next().is_some() && self.leader_with_key_index().is_some()
    }

    /// Checks that, once the quorum is healthy, each key goes soon after its TTL has passed.
    pub(crate) fn check_dead_keys_expire(&mut self) -> Result<(), Violation> {
        let is_calm = matches!(self.phase, Phase::Calm { .. } | Phase::Settling { .. });
        let leader = self.leader_with_key_index().filter(|_| is_calm);
        let Some(epoch) = leader.and(self.leader_raft()).map(|raft| raft.epoch()) else {
            self.fleet.healthy_leader = None;
            return Ok(());
        };
        let healthy = &mut self.fleet.healthy_leader;
        healthy.take_if(|(known, _)| *known != epoch);
        let since = healthy.get_or_insert((epoch, self.now)).1;
        let removable = self.checkers.retention_checker.removable();
        match self
            .checkers
            .expiries
            .overdue_value(self.now, since, removable)
        {
            Some(value) => {
                let what = format!("the value at offset {} did not expire", value.offset);
                Err(self.liveness_violation(since, &what))
            }
            None => Ok(()),
        }
    }
}

/// Returns the options of a Fetch that asks for the age of `value`.
fn age_question(value: &Value) -> ReadOptions {
    ReadOptions {
        age_of: Some(value.offset),
        ..Default::default()
    }
}
