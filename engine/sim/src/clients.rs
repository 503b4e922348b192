//! The simulated clients. This file drives the plain producers, and the submodules add idempotent
//! producers, consumers, key reads, workers, administrative requests and state machine calls.
//!
//! A client sends to the node that it believes to be the leader, and tries another node after a
//! rejection or a timeout. A periodic sweep detects the timeouts. Requests and responses are
//! reported to the checkers.
//!
//! Client links are never partitioned and deliver instantly. The round-trip time is modelled as
//! part of the delay before the client's next request.

pub(crate) mod access_control;
pub(crate) mod acl_changes;
pub(crate) mod administrator;
pub(crate) mod calls;
pub(crate) mod change;
pub(crate) mod fleet;
pub(crate) mod idempotent;
pub(crate) mod key_clients;
pub(crate) mod key_steps;
pub(crate) mod latest;
pub(crate) mod member;
pub(crate) mod member_steps;
pub(crate) mod operator;
pub(crate) mod produce_request;
pub(crate) mod program;
pub(crate) mod readers;
pub(crate) mod slow_reader;
pub(crate) mod two_versions;
pub(crate) mod worker_steps;
pub(crate) mod workload;

use crate::checkers::OpId;
use crate::clients::workload::{
    IdempotentProducer, NonIdempotentProducer, ProduceOutcome, Produced, SendSchedule,
};
use crate::rng::Rng;
use crate::world::clocks::true_wall_ms;
use crate::world::node::Input;
use crate::world::queue::{MS, Nanos, S};
use crate::world::service::PRODUCER_CONNECTION_LANE;
use crate::world::{Event, World};
use quorate_raft::NodeId;
use quorate_storage::BATCHES_KEPT;

/// The request timeout of a producer.
const REQUEST_TIMEOUT: Nanos = 800 * MS;
/// The minimum and maximum backoff after a failed request.
const RETRY_BACKOFF: (Nanos, Nanos) = (5 * MS, 100 * MS);
/// The interval between checks for timed-out client requests.
const TIMEOUT_CHECK_INTERVAL: Nanos = 100 * MS;

impl World {
    pub(crate) fn begin_workload(&mut self) {
        for client in 0..self.scenario.clients {
            let wakes_at = self.rng.between(MS, 500 * MS);
            let send_schedule = SendSchedule::new(self.mean_batch_interval(), wakes_at);
            let target_node = self.rng.index(self.scenario.nodes());
            self.non_idempotent_producers.push(NonIdempotentProducer {
                target_node,
                in_flight: None,
                sent_at: 0,
                send_schedule,
                is_done: false,
            });
            self.event_queue.push(wakes_at, Event::Client(client));
        }
        self.start_idempotent_producers();
        self.start_readers();
        self.event_queue.push(TIMEOUT_CHECK_INTERVAL, Event::Sweep);
    }

    /// Returns the mean interval between one producer's batches that yields the scenario's total
    /// commit rate. An idempotent producer counts as several, because it sends up to
    /// [`BATCHES_KEPT`] batches at once.
    pub(crate) fn mean_batch_interval(&self) -> Nanos {
        let at_once = BATCHES_KEPT.div_ceil(2);
        let producers = self.scenario.clients + at_once * self.scenario.idempotent_clients;
        S * producers as u64 / self.scenario.commits_per_s
    }

    /// Sends a burst of large batches, or of state machine proposals, without waiting for
    /// responses.
    pub(crate) fn send_overload_burst(&mut self, leader: usize, rng: &mut Rng) {
        const MOMENT: Nanos = 50 * MS;
        if self.nodes[leader].running_state.is_none() {
            return;
        }
        if self.application.is_some() {
            let node = rng.index(self.scenario.nodes());
            return (0..rng.between(50, 200)).for_each(|_| self.propose(node));
        }
        let incarnation = Some(self.nodes[leader].incarnation);
        for _ in 0..rng.between(20, 60) {
            let produced = self
                .batch_generator
                .next_large(self.placeholder_client_index(), self.wall_ms());
            self.record_sent_batch(&produced);
            let node = leader;
            let input = Input::Produce(produced);
            let at = self.now + rng.below(MOMENT);
            self.event_queue.push(
                at,
                Event::Arrives {
                    node,
                    incarnation,
                    input,
                },
            );
        }
    }

    /// Sends one batch to `node`, without retries.
    pub(crate) fn send_one_batch(&mut self, node: usize) {
        if self.application.is_some() {
            return self.propose(node);
        }
        let produced = self
            .batch_generator
            .next(self.placeholder_client_index(), self.wall_ms());
        self.record_sent_batch(&produced);
        self.deliver_input(node, Input::Produce(produced));
    }

    /// Returns a placeholder client index for requests whose responses no producer waits for.
    pub(crate) fn placeholder_client_index(&self) -> usize {
        self.non_idempotent_producers.len() + self.idempotent_producers.len()
    }

    pub(crate) fn wall_ms(&self) -> i64 {
        true_wall_ms(self.now)
    }

    pub(crate) fn record_sent_batch(&mut self, produced: &Produced) {
        let acknowledged = &mut self.checkers.acknowledgements;
        acknowledged.on_sent(produced.op, produced.content);
        let states = &mut self.checkers.key_values;
        states.on_sent(produced.content, &produced.batch);
        self.checkers
            .linearizability
            .on_sent(self.now, produced.content);
    }

    /// Stops the producers from creating new batches.
    pub(crate) fn stop_clients(&mut self) {
        self.non_idempotent_producers
            .iter_mut()
            .for_each(|client| client.is_done = true);
        self.idempotent_producers
            .iter_mut()
            .for_each(IdempotentProducer::stop);
    }

    /// Times out unanswered requests, runs the periodic clients, and schedules the next sweep.
    pub(crate) fn run_periodic_client_tasks(&mut self) {
        for client in 0..self.non_idempotent_producers.len() {
            let NonIdempotentProducer {
                target_node,
                in_flight,
                sent_at,
                ..
            } = self.non_idempotent_producers[client];
            if let Some(op) = in_flight
                && self.now >= sent_at + REQUEST_TIMEOUT
            {
                let lane = PRODUCER_CONNECTION_LANE;
                let number = op.0;
                self.deliver_input(target_node, Input::HangUp { lane, number });
                self.deliver_produce_outcome(client, op, ProduceOutcome::Unknown);
            }
        }
        self.time_out_idempotent_requests();
        self.time_out_reader_requests();
        self.ask_for_latest();
        self.maybe_enable_conditional_writes();
        self.schedule_acl_client_requests();
        if let Some(leader) = self.leader() {
            self.advance_retention_checker(leader);
        }
        self.event_queue
            .push(self.now + TIMEOUT_CHECK_INTERVAL, Event::Sweep);
    }

    /// Sends the next batch of the producer whose timer has fired.
    pub(crate) fn on_client_timer(&mut self, client: usize) {
        if let Some(index) = client.checked_sub(self.non_idempotent_producers.len()) {
            return self.on_idempotent_producer_timer(index);
        }
        if self.non_idempotent_producers[client].is_done {
            return;
        }
        let produced = self.batch_generator.next(client, self.wall_ms());
        self.record_sent_batch(&produced);
        self.non_idempotent_producers[client].in_flight = Some(produced.op);
        self.non_idempotent_producers[client].sent_at = self.now;
        let node = self.non_idempotent_producers[client].target_node;
        if self.nodes[node].running_state.is_some() {
            self.deliver_input(node, Input::Produce(produced));
        } else {
            // The node is down, so the batch was definitely not appended.
            let acknowledged = &mut self.checkers.acknowledgements;
            acknowledged.on_refused(produced.op, produced.content);
            self.deliver_produce_outcome(client, produced.op, ProduceOutcome::NotLeader(None));
        }
    }

    /// Delivers a response to a producer and schedules its next request.
    pub(crate) fn deliver_produce_outcome(
        &mut self,
        client: usize,
        op: OpId,
        outcome: ProduceOutcome,
    ) {
        if client == self.placeholder_client_index() {
            return;
        }
        if let Some(index) = client.checked_sub(self.non_idempotent_producers.len()) {
            return self.deliver_idempotent_outcome(index, op, outcome);
        }
        if self.non_idempotent_producers[client].in_flight != Some(op) {
            return;
        }
        self.non_idempotent_producers[client].in_flight = None;
        let pause = match outcome {
            ProduceOutcome::Committed => self.non_idempotent_producers[client]
                .send_schedule
                .next_delay(self.now, &mut self.rng),
            ProduceOutcome::Unknown => {
                self.stats.unknown += 1;
                self.non_idempotent_producers[client].target_node =
                    self.rng.index(self.scenario.nodes());
                self.rng.between(RETRY_BACKOFF.0, RETRY_BACKOFF.1)
            }
            ProduceOutcome::Again => self.rng.between(RETRY_BACKOFF.0, RETRY_BACKOFF.1),
            ProduceOutcome::NotLeader(leader) => {
                self.non_idempotent_producers[client].target_node = self.choose_target_node(leader);
                self.rng.between(RETRY_BACKOFF.0, RETRY_BACKOFF.1)
            }
        };
        self.event_queue
            .push(self.now + pause, Event::Client(client));
    }

    pub(crate) fn choose_target_node(&mut self, leader: Option<NodeId>) -> usize {
        let named = leader.and_then(|id| usize::try_from(id - 1).ok());
        named.unwrap_or_else(|| self.rng.index(self.scenario.nodes()))
    }
}
