//! Idempotent producers that retry aggressively.
//!
//! Each producer has up to five batches in flight, which the network may reorder. After a rejection
//! or a timeout it resends all of them, possibly to another node. Each batch must appear in the log
//! exactly once, in the order of creation.

use crate::checkers::OpId;
use crate::clients::workload::Idempotent;
use crate::clients::workload::{Pace, ProduceOutcome};
use crate::mutant::Mutant;
use crate::world::node::Input;
use crate::world::queue::{MS, Nanos};
use crate::world::{Event, World};
use quorate_storage::{BATCHES_KEPT, sequence_after};
use std::collections::VecDeque;

/// The timeout after which a producer resends all unacknowledged batches.
const REQUEST_TIMEOUT: Nanos = 300 * MS;
/// The probability, per mille, that batches sent together are reordered.
const SHUFFLED_PER_MILLE: u64 = 50;
/// The minimum and maximum backoff before rejected batches are resent.
const RETRY_BACKOFF: (Nanos, Nanos) = (2 * MS, 100 * MS);

impl World {
    pub(crate) fn begin_idempotent(&mut self) {
        for index in 0..self.scenario.idempotent_clients {
            let wakes_at = self.rng.between(MS, 500 * MS);
            let target = self.rng.index(self.scenario.nodes());
            self.idempotent.push(Idempotent {
                target,
                producer_id: 7_000 + i64::try_from(index).unwrap_or(0),
                producer_epoch: 0,
                next_sequence: 0,
                in_flight: VecDeque::new(),
                sent_at: 0,
                is_send_scheduled: true,
                pace: Pace::new(self.mean_batch_interval(), wakes_at),
                is_done: false,
            });
            let client = self.clients.len() + index;
            self.queue.push(wakes_at, Event::Client(client));
        }
    }

    fn wake_idempotent(&mut self, index: usize, after: Nanos) {
        if !std::mem::replace(&mut self.idempotent[index].is_send_scheduled, true) {
            let client = self.clients.len() + index;
            self.queue.push(self.now + after, Event::Client(client));
        }
    }

    pub(crate) fn sweep_idempotent(&mut self) {
        for index in 0..self.idempotent.len() {
            let producer = &self.idempotent[index];
            if !producer.is_idle() && self.now >= producer.sent_at + REQUEST_TIMEOUT {
                self.wake_idempotent(index, 0);
            }
        }
    }

    pub(crate) fn on_idempotent_timer(&mut self, index: usize) {
        self.idempotent[index].is_send_scheduled = false;
        self.idempotent[index].sent_at = self.now;
        let begins_anew = self.rng.chance(20);
        let fresh = self.rng.index(BATCHES_KEPT) + 1;
        let producer = &mut self.idempotent[index];
        if begins_anew && producer.in_flight.is_empty() {
            producer.producer_epoch += 1;
            producer.next_sequence = 0;
        }
        if !producer.is_done {
            for _ in producer.in_flight.len()..fresh {
                self.make_numbered(index);
            }
        }
        let mut batches: Vec<_> = self.idempotent[index].in_flight.iter().cloned().collect();
        if self.rng.chance(SHUFFLED_PER_MILLE) && !batches.is_empty() {
            let first = self.rng.index(batches.len());
            batches.rotate_left(first);
        }
        let node = self.idempotent[index].target;
        for produced in batches {
            if self.nodes[node].running.is_some() {
                self.deliver(node, Input::Produce(produced));
            } else {
                self.notify_idempotent(index, produced.op, ProduceOutcome::NotLeader(None));
            }
        }
    }

    fn make_numbered(&mut self, index: usize) {
        let client = self.clients.len() + index;
        let timestamp = self.wall_ms();
        let producer = &mut self.idempotent[index];
        let numbers = (
            producer.producer_id,
            producer.producer_epoch,
            producer.next_sequence,
        );
        let produced = match self.scenario.mutant {
            // Omitting the sequence numbers has the same effect as a leader that ignores them.
            Some(Mutant::SequencesIgnored) => self.batches.next(client, timestamp),
            _ => self.batches.next_numbered(client, timestamp, numbers),
        };
        let count = i32::try_from(produced.records).expect("few records");
        producer.next_sequence = sequence_after(producer.next_sequence, count);
        let acknowledged = &mut self.checkers.acknowledged;
        acknowledged.on_sent_in_order(produced.op, produced.content, client);
        let states = &mut self.checkers.states;
        states.on_sent(produced.content, &produced.batch);
        self.checkers.history.on_sent(self.now, produced.content);
        producer.in_flight.push_back(produced);
    }

    pub(crate) fn notify_idempotent(&mut self, index: usize, op: OpId, outcome: ProduceOutcome) {
        let in_flight = &mut self.idempotent[index].in_flight;
        let Some(place) = in_flight.iter().position(|produced| produced.op == op) else {
            return;
        };
        match outcome {
            ProduceOutcome::Committed => {
                in_flight.remove(place);
                if self.idempotent[index].is_idle() {
                    let pause = self.idempotent[index].pace.next(self.now, &mut self.rng);
                    self.wake_idempotent(index, pause);
                }
                return;
            }
            ProduceOutcome::Again => {}
            ProduceOutcome::Unknown => self.idempotent[index].target = self.next_target(None),
            ProduceOutcome::NotLeader(leader) => {
                self.idempotent[index].target = self.next_target(leader)
            }
        }
        let pause = self.rng.between(RETRY_BACKOFF.0, RETRY_BACKOFF.1);
        self.wake_idempotent(index, pause);
    }
}
