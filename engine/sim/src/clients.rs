//! The simulated clients. This file drives the plain producers, and the submodules add idempotent
//! producers, consumers, key reads, administrative requests and state machine calls.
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
pub(crate) mod workload;

use crate::checkers::OpId;
use crate::clients::workload::{Client, Idempotent, Pace, ProduceOutcome, Produced};
use crate::rng::Rng;
use crate::world::clocks::true_wall_ms;
use crate::world::node::Input;
use crate::world::queue::{MS, Nanos, S};
use crate::world::service::PRODUCERS;
use crate::world::{Event, World};
use quorate_raft::NodeId;
use quorate_storage::BATCHES_KEPT;

/// The request timeout of a producer.
const REQUEST_TIMEOUT: Nanos = 800 * MS;
/// The minimum and maximum backoff after a failed request.
const RETRY_BACKOFF: (Nanos, Nanos) = (5 * MS, 100 * MS);
/// The interval between checks for timed-out client requests.
const SWEEP_INTERVAL: Nanos = 100 * MS;

impl World {
    pub(crate) fn begin_workload(&mut self) {
        for client in 0..self.scenario.clients {
            let wakes_at = self.rng.between(MS, 500 * MS);
            let pace = Pace::new(self.mean_batch_interval(), wakes_at);
            let target = self.rng.index(self.scenario.nodes());
            self.clients.push(Client {
                target,
                in_flight: None,
                sent_at: 0,
                pace,
                is_done: false,
            });
            self.queue.push(wakes_at, Event::Client(client));
        }
        self.begin_idempotent();
        self.begin_readers();
        self.queue.push(SWEEP_INTERVAL, Event::Sweep);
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
    pub(crate) fn overload(&mut self, leader: usize, rng: &mut Rng) {
        const MOMENT: Nanos = 50 * MS;
        if self.nodes[leader].running.is_none() {
            return;
        }
        if self.program.is_some() {
            let node = rng.index(self.scenario.nodes());
            return (0..rng.between(50, 200)).for_each(|_| self.propose(node));
        }
        let incarnation = Some(self.nodes[leader].incarnation);
        for _ in 0..rng.between(20, 60) {
            let produced = self
                .batches
                .next_large(self.placeholder_client(), self.wall_ms());
            self.on_sent(&produced);
            let node = leader;
            let input = Input::Produce(produced);
            let at = self.now + rng.below(MOMENT);
            self.queue.push(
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
        if self.program.is_some() {
            return self.propose(node);
        }
        let produced = self.batches.next(self.placeholder_client(), self.wall_ms());
        self.on_sent(&produced);
        self.deliver(node, Input::Produce(produced));
    }

    /// Returns a placeholder client index for requests whose responses no producer waits for.
    pub(crate) fn placeholder_client(&self) -> usize {
        self.clients.len() + self.idempotent.len()
    }

    pub(crate) fn wall_ms(&self) -> i64 {
        true_wall_ms(self.now)
    }

    pub(crate) fn on_sent(&mut self, produced: &Produced) {
        let acknowledged = &mut self.checkers.acknowledged;
        acknowledged.on_sent(produced.op, produced.content);
        let states = &mut self.checkers.states;
        states.on_sent(produced.content, &produced.batch);
        self.checkers.history.on_sent(self.now, produced.content);
    }

    /// Stops the producers from creating new batches.
    pub(crate) fn stop_clients(&mut self) {
        self.clients
            .iter_mut()
            .for_each(|client| client.is_done = true);
        self.idempotent.iter_mut().for_each(Idempotent::stop);
    }

    /// Times out unanswered requests, runs the periodic clients, and schedules the next sweep.
    pub(crate) fn sweep(&mut self) {
        for client in 0..self.clients.len() {
            let Client {
                target,
                in_flight,
                sent_at,
                ..
            } = self.clients[client];
            if let Some(op) = in_flight
                && self.now >= sent_at + REQUEST_TIMEOUT
            {
                let lane = PRODUCERS;
                let number = op.0;
                self.deliver(target, Input::HangUp { lane, number });
                self.notify_client(client, op, ProduceOutcome::Unknown);
            }
        }
        self.sweep_idempotent();
        self.sweep_readers();
        self.ask_for_latest();
        self.ask_for_conditions();
        self.sweep_acl_clients();
        if let Some(leader) = self.leader() {
            self.advance_retention_checker(leader);
        }
        self.queue.push(self.now + SWEEP_INTERVAL, Event::Sweep);
    }

    /// Sends the next batch of the producer whose timer has fired.
    pub(crate) fn on_client_timer(&mut self, client: usize) {
        if let Some(index) = client.checked_sub(self.clients.len()) {
            return self.on_idempotent_timer(index);
        }
        if self.clients[client].is_done {
            return;
        }
        let produced = self.batches.next(client, self.wall_ms());
        self.on_sent(&produced);
        self.clients[client].in_flight = Some(produced.op);
        self.clients[client].sent_at = self.now;
        let node = self.clients[client].target;
        if self.nodes[node].running.is_some() {
            self.deliver(node, Input::Produce(produced));
        } else {
            // The node is down, so the batch was definitely not appended.
            let acknowledged = &mut self.checkers.acknowledged;
            acknowledged.on_refused(produced.op, produced.content);
            self.notify_client(client, produced.op, ProduceOutcome::NotLeader(None));
        }
    }

    /// Delivers a response to a producer and schedules its next request.
    pub(crate) fn notify_client(&mut self, client: usize, op: OpId, outcome: ProduceOutcome) {
        if client == self.placeholder_client() {
            return;
        }
        if let Some(index) = client.checked_sub(self.clients.len()) {
            return self.notify_idempotent(index, op, outcome);
        }
        if self.clients[client].in_flight != Some(op) {
            return;
        }
        self.clients[client].in_flight = None;
        let pause = match outcome {
            ProduceOutcome::Committed => self.clients[client].pace.next(self.now, &mut self.rng),
            ProduceOutcome::Unknown => {
                self.stats.unknown += 1;
                self.clients[client].target = self.rng.index(self.scenario.nodes());
                self.rng.between(RETRY_BACKOFF.0, RETRY_BACKOFF.1)
            }
            ProduceOutcome::Again => self.rng.between(RETRY_BACKOFF.0, RETRY_BACKOFF.1),
            ProduceOutcome::NotLeader(leader) => {
                self.clients[client].target = self.next_target(leader);
                self.rng.between(RETRY_BACKOFF.0, RETRY_BACKOFF.1)
            }
        };
        self.queue.push(self.now + pause, Event::Client(client));
    }

    pub(crate) fn next_target(&mut self, leader: Option<NodeId>) -> usize {
        let named = leader.and_then(|id| usize::try_from(id - 1).ok());
        named.unwrap_or_else(|| self.rng.index(self.scenario.nodes()))
    }
}
