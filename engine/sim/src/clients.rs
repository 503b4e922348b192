//! Lets producers act: they ask whom they believe to lead, over links that are never cut, and look
//! elsewhere when they are refused or not answered.
//!
//! What they send arrives at once, and so does the response: the way there and back is part of the
//! pause before they send again.

pub(crate) mod administrator;
pub(crate) mod calls;
pub(crate) mod change;
pub(crate) mod door;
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
pub(crate) mod rights;
pub(crate) mod slow_reader;
pub(crate) mod two_versions;
pub(crate) mod workload;

use crate::checkers::OpId;
use crate::clients::workload::{Client, Idempotent, Pace, Produced, Told};
use crate::rng::Rng;
use crate::world::clocks::true_wall_ms;
use crate::world::node::Input;
use crate::world::queue::{MS, Nanos, S};
use crate::world::service::PRODUCERS;
use crate::world::{Event, World};
use quorate_raft::NodeId;
use quorate_storage::BATCHES_KEPT;

/// A client that hears nothing for so long gives up.
const PATIENCE: Nanos = 800 * MS;
/// Before a refused client tries again.
const RETRY: (Nanos, Nanos) = (5 * MS, 100 * MS);
/// How often somebody looks for clients that were not answered.
const SWEEP_INTERVAL: Nanos = 100 * MS;

impl World {
    pub(crate) fn begin_workload(&mut self) {
        for client in 0..self.scenario.clients {
            let wakes_at = self.rng.between(MS, 500 * MS);
            let pace = Pace::new(self.pace_of_all(), wakes_at);
            let target = self.rng.index(self.scenario.nodes());
            self.clients.push(Client {
                target,
                waits_for: None,
                asked_at: 0,
                pace,
                is_done: false,
            });
            self.queue.push(wakes_at, Event::Client(client));
        }
        self.begin_idempotent();
        self.begin_readers();
        self.queue.push(SWEEP_INTERVAL, Event::Sweep);
    }

    /// Time from one batch of a producer to its next, if all together are to reach what is asked of
    /// them. An idempotent one counts as several: it sends up to [`BATCHES_KEPT`] at once.
    pub(crate) fn pace_of_all(&self) -> Nanos {
        let at_once = BATCHES_KEPT.div_ceil(2);
        let producers = self.scenario.clients + at_once * self.scenario.idempotent_clients;
        S * producers as u64 / self.scenario.commits_per_s
    }

    /// Clients send many large batches within a moment and wait for none of them.
    pub(crate) fn overload(&mut self, leader: usize, rng: &mut Rng) {
        const MOMENT: Nanos = 50 * MS;
        if self.nodes[leader].running.is_none() {
            return;
        }
        if self.program.is_some() {
            let node = rng.index(self.scenario.nodes());
            return (0..rng.between(50, 200)).for_each(|_| self.propose(node));
        }
        let life = Some(self.nodes[leader].life);
        for _ in 0..rng.between(20, 60) {
            let produced = self.batches.next_large(self.nobody(), self.wall_ms());
            self.on_sent(&produced);
            let (node, input) = (leader, Input::Produce(produced));
            let at = self.now + rng.below(MOMENT);
            self.queue.push(at, Event::Arrives { node, life, input });
        }
    }

    /// A client sends one batch to `node`, and never sends it again.
    pub(crate) fn send_one_batch(&mut self, node: usize) {
        if self.program.is_some() {
            return self.propose(node);
        }
        let produced = self.batches.next(self.nobody(), self.wall_ms());
        self.on_sent(&produced);
        self.give(node, Input::Produce(produced));
    }

    /// Stands for a client that does not listen.
    pub(crate) fn nobody(&self) -> usize {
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

    /// No new batches from now on.
    pub(crate) fn stop_clients(&mut self) {
        self.clients
            .iter_mut()
            .for_each(|client| client.is_done = true);
        self.idempotent.iter_mut().for_each(Idempotent::stop);
    }

    /// Clients whose response got lost on the way do something else.
    pub(crate) fn sweep(&mut self) {
        for client in 0..self.clients.len() {
            let Client {
                target,
                waits_for,
                asked_at,
                ..
            } = self.clients[client];
            if let Some(op) = waits_for
                && self.now >= asked_at + PATIENCE
            {
                let (lane, number) = (PRODUCERS, op.0);
                self.give(target, Input::HangUp { lane, number });
                self.tell_client(client, op, Told::Unknown);
            }
        }
        self.sweep_idempotent();
        self.sweep_readers();
        self.ask_for_latest();
        self.ask_for_conditions();
        self.sweep_rights();
        if let Some(leader) = self.leader() {
            self.follow_policy(leader);
        }
        self.queue.push(self.now + SWEEP_INTERVAL, Event::Sweep);
    }

    /// A producer sends its next batch.
    pub(crate) fn on_client_timer(&mut self, client: usize) {
        if let Some(index) = client.checked_sub(self.clients.len()) {
            return self.on_idempotent_timer(index);
        }
        if self.clients[client].is_done {
            return;
        }
        let produced = self.batches.next(client, self.wall_ms());
        self.on_sent(&produced);
        self.clients[client].waits_for = Some(produced.op);
        self.clients[client].asked_at = self.now;
        let node = self.clients[client].target;
        if self.nodes[node].running.is_some() {
            self.give(node, Input::Produce(produced));
        } else {
            // Nobody took it.
            let acknowledged = &mut self.checkers.acknowledged;
            acknowledged.on_refused(produced.op, produced.content);
            self.tell_client(client, produced.op, Told::NotLeader(None));
        }
    }

    /// A producer gets a response, and decides when to send again.
    pub(crate) fn tell_client(&mut self, client: usize, op: OpId, told: Told) {
        if client == self.nobody() {
            return;
        }
        if let Some(index) = client.checked_sub(self.clients.len()) {
            return self.tell_idempotent(index, op, told);
        }
        if self.clients[client].waits_for != Some(op) {
            return;
        }
        self.clients[client].waits_for = None;
        let pause = match told {
            Told::Committed => self.clients[client].pace.next(self.now, &mut self.rng),
            Told::Unknown => {
                self.stats.unknown += 1;
                self.clients[client].target = self.rng.index(self.scenario.nodes());
                self.rng.between(RETRY.0, RETRY.1)
            }
            Told::Again => self.rng.between(RETRY.0, RETRY.1),
            Told::NotLeader(leader) => {
                self.clients[client].target = self.next_target(leader);
                self.rng.between(RETRY.0, RETRY.1)
            }
        };
        self.queue.push(self.now + pause, Event::Client(client));
    }

    pub(crate) fn next_target(&mut self, leader: Option<NodeId>) -> usize {
        let named = leader.and_then(|id| usize::try_from(id - 1).ok());
        named.unwrap_or_else(|| self.rng.index(self.scenario.nodes()))
    }
}
