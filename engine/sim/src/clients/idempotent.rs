//! Idempotent producers that retry aggressively.
//!
//! Each producer has up to five batches in flight, which the network may reorder. After a rejection
//! or a timeout it resends all of them, possibly to another node. Each batch must appear in the log
//! exactly once, in the order of creation.

use crate::checkers::OpId;
use crate::clients::workload::IdempotentProducer;
use crate::clients::workload::{ProduceOutcome, SendSchedule};
use crate::mutant::Mutant;
use crate::world::node::Input;
use crate::world::queue::{MS, Nanos};
use crate::world::{Event, World};
use quorate_storage::{BATCHES_KEPT, sequence_after};
use std::collections::VecDeque;

/// The timeout after which a producer resends all unacknowledged batches.
const REQUEST_TIMEOUT: Nanos = 300 * MS;
/// The probability, per mille, that batches sent together are reordered.
const REORDERED_SENDS_PER_MILLE: u64 = 50;
/// The minimum and maximum backoff before rejected batches are resent.
const RETRY_BACKOFF: (Nanos, Nanos) = (2 * MS, 100 * MS);

impl World {
    pub(crate) fn start_idempotent_producers(&mut self) {
        for index in 0..self.scenario.idempotent_clients {
            let wakes_at = self.rng.between(MS, 500 * MS);
            let target_node = self.rng.index(self.scenario.nodes());
            self.idempotent_producers.push(IdempotentProducer {
                target_node,
                producer_id: 7_000 + i64::try_from(index).unwrap_or(0),
                producer_epoch: 0,
                next_sequence: 0,
                in_flight: VecDeque::new(),
                sent_at: 0,
                is_send_scheduled: true,
                send_schedule: SendSchedule::new(self.mean_batch_interval(), wakes_at),
                is_done: false,
            });
            let client = self.non_idempotent_producers.len() + index;
            self.event_queue.push(wakes_at, Event::Client(client));
        }
    }

    fn schedule_idempotent_send(&mut self, index: usize, after: Nanos) {
        if !std::mem::replace(
            &mut self.idempotent_producers[index].is_send_scheduled,
            true,
        ) {
            let client = self.non_idempotent_producers.len() + index;
            self.event_queue
                .push(self.now + after, Event::Client(client));
        }
    }

    pub(crate) fn time_out_idempotent_requests(&mut self) {
        for index in 0..self.idempotent_producers.len() {
            let producer = &self.idempotent_producers[index];
            if !producer.is_idle() && self.now >= producer.sent_at + REQUEST_TIMEOUT {
                self.schedule_idempotent_send(index, 0);
            }
        }
    }

    pub(crate) fn on_idempotent_producer_timer(&mut self, index: usize) {
        self.idempotent_producers[index].is_send_scheduled = false;
        self.idempotent_producers[index].sent_at = self.now;
        let begins_anew = self.rng.chance(20);
        let fresh = self.rng.index(BATCHES_KEPT) + 1;
        let producer = &mut self.idempotent_producers[index];
        if begins_anew && producer.in_flight.is_empty() {
            producer.producer_epoch += 1;
            producer.next_sequence = 0;
        }
        if !producer.is_done {
            for _ in producer.in_flight.len()..fresh {
                self.generate_idempotent_batch(index);
            }
        }
        let mut batches: Vec<_> = self.idempotent_producers[index]
            .in_flight
            .iter()
            .cloned()
            .collect();
        if self.rng.chance(REORDERED_SENDS_PER_MILLE) && !batches.is_empty() {
            let first = self.rng.index(batches.len());
            batches.rotate_left(first);
        }
        let node = self.idempotent_producers[index].target_node;
        for produced in batches {
            if self.nodes[node].running_state.is_some() {
                self.deliver_input(node, Input::Produce(produced));
            } else {
                self.deliver_idempotent_outcome(
                    index,
                    produced.op,
                    ProduceOutcome::NotLeader(None),
                );
            }
        }
    }

    fn generate_idempotent_batch(&mut self, index: usize) {
        let client = self.non_idempotent_producers.len() + index;
        let timestamp = self.wall_ms();
        let producer = &mut self.idempotent_producers[index];
        let numbers = (
            producer.producer_id,
            producer.producer_epoch,
            producer.next_sequence,
        );
        let produced = if self.scenario.has_planted_bug(Mutant::SequencesIgnored) {
            // Omitting the sequence numbers has the same effect as a leader that ignores them.
            self.batch_generator.next(client, timestamp)
        } else {
            self.batch_generator
                .next_numbered(client, timestamp, numbers)
        };
        let count = i32::try_from(produced.records).expect("few records");
        producer.next_sequence = sequence_after(producer.next_sequence, count);
        let acknowledged = &mut self.checkers.acknowledgements;
        acknowledged.on_sent_in_order(produced.op, produced.content, client);
        let states = &mut self.checkers.key_values;
        states.on_sent(produced.content, &produced.batch);
        self.checkers
            .linearizability
            .on_sent(self.now, produced.content);
        producer.in_flight.push_back(produced);
    }

    pub(crate) fn deliver_idempotent_outcome(
        &mut self,
        index: usize,
        op: OpId,
        outcome: ProduceOutcome,
    ) {
        let in_flight = &mut self.idempotent_producers[index].in_flight;
        let Some(place) = in_flight.iter().position(|produced| produced.op == op) else {
            return;
        };
        match outcome {
            ProduceOutcome::Committed => {
                in_flight.remove(place);
                if self.idempotent_producers[index].is_idle() {
                    let pause = self.idempotent_producers[index]
                        .send_schedule
                        .next_delay(self.now, &mut self.rng);
                    self.schedule_idempotent_send(index, pause);
                }
                return;
            }
            ProduceOutcome::Again => {}
            ProduceOutcome::Unknown => {
                self.idempotent_producers[index].target_node = self.choose_target_node(None)
            }
            ProduceOutcome::NotLeader(leader) => {
                self.idempotent_producers[index].target_node = self.choose_target_node(leader)
            }
        }
        let pause = self.rng.between(RETRY_BACKOFF.0, RETRY_BACKOFF.1);
        self.schedule_idempotent_send(index, pause);
    }
}
