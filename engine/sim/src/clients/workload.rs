//! The state of producers and consumers, and the generator of their batches.
//!
//! A plain producer has one batch in flight, sends it once, and waits for the response or a
//! timeout. It aims for a fixed average rate, and catches up after a delay. A consumer reads
//! sequentially and occasionally seeks to a random offset.

use crate::checkers::{KeyAt, OpId, ReaderMap, content_of};
use crate::rng::Rng;
use crate::world::queue::{MS, Nanos, US};
use bytes::Bytes;
use quorate_format::{BatchBuilder, BatchHeader, Condition, NewRecord};
use quorate_raft::{NodeId, Offset};
use std::collections::VecDeque;

/// A generated client batch and the metadata that the checkers need.
#[derive(Clone, Debug)]
pub struct Produced {
    /// The index of the producer that created the batch.
    pub client: usize,
    /// The unique id of the batch.
    pub op: OpId,
    /// The encoded batch.
    pub batch: Bytes,
    /// The number of records in the batch.
    pub records: u32,
    /// The content hash of the batch, as computed by [`content_of`].
    pub content: u64,
}

/// The outcome of a Produce request, as the producer sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ProduceOutcome {
    Committed,
    /// Nothing was appended because the node is not the leader. Holds the leader's id, if known.
    NotLeader(Option<NodeId>),
    /// Nothing was appended, but a retry on the same node may succeed.
    Again,
    /// The batch may or may not be committed, because the leader changed or the request timed out.
    Unknown,
}

/// The outcome of a Fetch request, as the reader sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FetchOutcome {
    /// The offset to read next, and an optional override of the delay before the next request.
    Records(Offset, Option<Nanos>),
    /// No records are available yet.
    Nothing,
    /// The reader should try another node. Holds the leader's id, if known.
    NotLeader(Option<NodeId>),
}

/// An idempotent producer.
#[derive(Debug)]
pub(crate) struct IdempotentProducer {
    /// The index of the node that the producer believes to be the leader.
    pub(crate) target_node: usize,
    pub(crate) producer_id: i64,
    pub(crate) producer_epoch: i16,
    pub(crate) next_sequence: i32,
    /// The unacknowledged batches in sequence order, at most [`BATCHES_KEPT`].
    pub(crate) in_flight: VecDeque<Produced>,
    /// The time at which the producer last sent its batches.
    pub(crate) sent_at: Nanos,
    /// Whether the producer's next send is already scheduled.
    pub(crate) is_send_scheduled: bool,
    pub(crate) send_schedule: SendSchedule,
    pub(crate) is_done: bool,
}

impl IdempotentProducer {
    /// Returns whether all of the producer's batches are acknowledged.
    pub(crate) fn is_idle(&self) -> bool {
        self.in_flight.is_empty()
    }

    /// Stops creating batches. Unacknowledged batches are still retried.
    pub(crate) fn stop(&mut self) {
        self.is_done = true;
    }
}

/// A non-idempotent producer with at most one batch in flight.
#[derive(Debug)]
pub(crate) struct NonIdempotentProducer {
    /// The index of the node that the producer believes to be the leader.
    pub(crate) target_node: usize,
    /// The batch in flight, if any.
    pub(crate) in_flight: Option<OpId>,
    /// The time at which the latest batch was sent.
    pub(crate) sent_at: Nanos,
    pub(crate) send_schedule: SendSchedule,
    /// Whether the producer has stopped creating batches.
    pub(crate) is_done: bool,
}

/// A producer's send schedule.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SendSchedule {
    interval: Nanos,
    /// The time at which the next batch is due.
    next_send_at: Nanos,
}

impl SendSchedule {
    /// Creates a schedule with one batch per `interval` on average, starting at `next_send_at`.
    pub(crate) fn new(interval: Nanos, next_send_at: Nanos) -> Self {
        Self {
            interval,
            next_send_at,
        }
    }

    /// Advances the schedule and returns the delay until the next batch, which is at most 1 ms if
    /// the producer is behind.
    pub(crate) fn next_delay(&mut self, now: Nanos, rng: &mut Rng) -> Nanos {
        self.next_send_at += rng.between(0, 2 * self.interval);
        self.next_send_at
            .saturating_sub(now)
            .max(rng.between(US, MS))
    }
}

/// A consumer.
#[derive(Debug)]
pub(crate) struct Reader {
    pub(crate) target_node: usize,
    /// The next offset to fetch.
    pub(crate) position: Offset,
    /// The number of the latest request. Responses to earlier requests are ignored.
    pub(crate) request_id: u64,
    /// The time at which the pending request was sent, if there is one.
    pub(crate) sent_at: Option<Nanos>,
}

/// One pass of the slow reader through the log.
#[derive(Debug, Default)]
pub(crate) struct SlowReaderScan {
    pub(crate) key_value_view: ReaderMap,
    /// The number of non-empty responses left until the reader stalls.
    pub(crate) responses_until_stall: u64,
    /// The offset that the reader must reach before its map is checked, because records that
    /// compaction removed may have their replacements anywhere below it.
    pub(crate) required_end_offset: Offset,
}

/// The number of keys that are overwritten repeatedly.
const HOT_KEY_COUNT: u64 = 60;
/// The maximum number of live short-lived keys. Such a key is written once and later deleted for
/// good.
const SHORT_LIVED_KEYS_MAX: usize = 16;

/// A generator of batches with unique contents.
#[derive(Debug)]
pub struct Batches {
    rng: Rng,
    generated_count: u64,
    /// The short-lived keys that have been written but not yet deleted.
    short_lived_keys: Vec<u64>,
}

impl Batches {
    /// Creates a generator that draws from `rng`.
    #[must_use]
    pub fn new(rng: Rng) -> Self {
        Self {
            rng,
            generated_count: 0,
            short_lived_keys: Vec::new(),
        }
    }

    /// Returns the id that the next batch will get.
    pub(crate) fn next_batch_id(&self) -> OpId {
        OpId(self.generated_count)
    }

    /// Chooses the key for record `index` of a batch, and whether the record is a tombstone.
    fn choose_record_key(&mut self, op: OpId, index: u64) -> (u64, bool) {
        // The first record always has a value, because the value makes the batch unique.
        if index != 1 || !self.rng.chance(250) {
            return (
                self.rng.below(HOT_KEY_COUNT),
                index > 0 && self.rng.chance(200),
            );
        }
        if self.short_lived_keys.len() < SHORT_LIVED_KEYS_MAX {
            self.short_lived_keys.push(HOT_KEY_COUNT + op.0);
            return (HOT_KEY_COUNT + op.0, false);
        }
        (
            self.short_lived_keys
                .swap_remove(self.rng.index(SHORT_LIVED_KEYS_MAX)),
            true,
        )
    }

    /// Generates a batch for the producer `client`. `timestamp` is in ms.
    pub fn next(&mut self, client: usize, timestamp: i64) -> Produced {
        // Occasionally make the batch span several disk blocks.
        let padding_max = if self.rng.chance(10) { 4_000 } else { 60 };
        self.fill_with_random_records(client, timestamp, padding_max, BatchBuilder::produced())
    }

    /// Generates a batch that is typically several KiB in size.
    pub(crate) fn next_large(&mut self, client: usize, timestamp: i64) -> Produced {
        self.fill_with_random_records(client, timestamp, 4_000, BatchBuilder::produced())
    }

    /// Generates an idempotent batch with the given producer id, epoch and base sequence number.
    pub fn next_numbered(
        &mut self,
        client: usize,
        timestamp: i64,
        (id, epoch, sequence): (i64, i16, i32),
    ) -> Produced {
        let builder = BatchBuilder::produced().idempotent(id, epoch, sequence);
        self.fill_with_random_records(client, timestamp, 60, builder)
    }

    /// Picks a key to read: a frequently written key, a short-lived key, or a key that only
    /// conditional writes use.
    pub(crate) fn random_key(&mut self) -> [u8; 8] {
        let short_lived = self
            .short_lived_keys
            .get(self.rng.index(4 * SHORT_LIVED_KEYS_MAX));
        let others = [self.rng.below(HOT_KEY_COUNT), u64::MAX - self.rng.below(2)];
        short_lived
            .copied()
            .unwrap_or(self.rng.pick(&others))
            .to_be_bytes()
    }

    /// Generates a batch that sets or deletes a key on condition that the key has the expected
    /// state. The batch is the first of its producer epoch.
    pub(crate) fn next_conditional(
        &mut self,
        client: usize,
        timestamp: i64,
        (id, epoch): (i64, i16),
        (key, expected): KeyAt,
        has_header: bool,
    ) -> Produced {
        let condition = expected.map_or(Condition::<&[u8]>::Absent, Condition::Offset);
        let op = self.next_batch_id();
        let text = condition.value();
        self.generated_count += 1;
        let mut builder = BatchBuilder::produced().idempotent(id, epoch, 0);
        builder.push(NewRecord {
            timestamp,
            key: Some(&key),
            value: self.rng.chance(600).then_some(&op.0.to_be_bytes()),
            headers: has_header
                .then_some((condition.name(), Some(&*text)))
                .as_slice(),
        });
        Self::finish_batch(client, op, builder)
    }

    /// Makes the next batch from records that the caller has made unique.
    pub(crate) fn next_from(&mut self, client: usize, builder: BatchBuilder) -> Produced {
        let op = self.next_batch_id();
        self.generated_count += 1;
        Self::finish_batch(client, op, builder)
    }

    fn fill_with_random_records(
        &mut self,
        client: usize,
        timestamp: i64,
        padding_max: u64,
        mut builder: BatchBuilder,
    ) -> Produced {
        let op = OpId(self.generated_count);
        self.generated_count += 1;
        let records = self.rng.between(1, 5);
        let mut value = op.0.to_be_bytes().to_vec();
        for index in 0..records {
            let padding = usize::try_from(self.rng.below(padding_max)).expect("small");
            value.resize(8 + padding, b'x');
            let (key, deletes) = self.choose_record_key(op, index);
            let key = key.to_be_bytes();
            builder.push(NewRecord {
                key: Some(&key),
                value: (!deletes).then_some(&value),
                ..NewRecord::value(timestamp, &value)
            });
        }
        Self::finish_batch(client, op, builder)
    }

    fn finish_batch(client: usize, op: OpId, builder: BatchBuilder) -> Produced {
        let batch = Bytes::from(builder.build());
        let header = BatchHeader::parse(&batch).expect("a batch was made");
        let content = content_of(&header);
        let records = header.count.unsigned_abs();
        Produced {
            client,
            op,
            batch,
            records,
            content,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_format::check_produced;

    #[test]
    fn generated_batches_are_valid_and_unique() {
        let mut batches = Batches::new(Rng::new(3));
        let made: Vec<Produced> = (0..50).map(|_| batches.next(1, 5)).collect();
        for produced in &made {
            assert!(check_produced(&produced.batch).is_ok());
        }
        let mut contents: Vec<u64> = made.iter().map(|produced| produced.content).collect();
        contents.sort_unstable();
        contents.dedup();
        assert_eq!(contents.len(), 50);
    }
}
