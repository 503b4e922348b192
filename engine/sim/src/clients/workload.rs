//! Producers and consumers: what they ask, whom they believe to lead, what they were told.
//!
//! A producer has one batch under way, sends it once, and waits for the response or gives up. It
//! wants to send at a certain pace, and catches up with it when it was held up. A consumer reads on
//! from where it was, and starts again at a random place now and then.

use crate::checkers::{KeyAt, OpId, ReaderMap, content_of};
use crate::rng::Rng;
use crate::world::queue::{MS, Nanos, US};
use bytes::Bytes;
use quorate_format::{BatchBuilder, BatchHeader, Condition, NewRecord};
use quorate_raft::{NodeId, Offset};
use std::collections::VecDeque;

/// A batch on its way to a node.
#[derive(Clone, Debug)]
pub struct Produced {
    /// Index of who made it.
    pub client: usize,
    /// Its name.
    pub op: OpId,
    /// Its bytes.
    pub batch: Bytes,
    /// How many records it holds.
    pub records: u32,
    /// [`content_of`] it.
    pub content: u64,
}

/// What a producer is told.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Told {
    Committed,
    /// Nothing was appended; this is the leader as far as the node knows.
    NotLeader(Option<NodeId>),
    /// Nothing was appended, and the same node may take it later.
    Again,
    /// The leadership ended first: it may be committed or not.
    Unknown,
}

/// What a reader is told.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReaderTold {
    /// Records up to here (exclusive), and the pause after them if it is not the usual one.
    Records(Offset, Option<Nanos>),
    /// Nothing there (yet).
    Nothing,
    /// Ask another node, this one if known.
    NotLeader(Option<NodeId>),
}

/// An idempotent producer.
#[derive(Debug)]
pub(crate) struct Idempotent {
    /// Index of the node that it takes for the leader.
    pub(crate) target: usize,
    pub(crate) producer_id: i64,
    pub(crate) producer_epoch: i16,
    pub(crate) next_sequence: i32,
    /// Batches without a response that counts, in order; at most [`BATCHES_KEPT`].
    pub(crate) under_way: VecDeque<Produced>,
    /// When it sent them last.
    pub(crate) asked_at: Nanos,
    /// It is about to send them, or new ones.
    pub(crate) is_waking: bool,
    pub(crate) pace: Pace,
    pub(crate) is_done: bool,
}

impl Idempotent {
    /// Whether it waits for nothing.
    pub(crate) fn is_at_rest(&self) -> bool {
        self.under_way.is_empty()
    }

    /// It makes nothing new from now on, and goes on sending what is under way.
    pub(crate) fn stop(&mut self) {
        self.is_done = true;
    }
}

/// A producer.
#[derive(Debug)]
pub(crate) struct Client {
    /// Index of the node that it takes for the leader.
    pub(crate) target: usize,
    /// Its batch under way.
    pub(crate) waits_for: Option<OpId>,
    /// When it sent that.
    pub(crate) asked_at: Nanos,
    pub(crate) pace: Pace,
    /// It sends nothing new.
    pub(crate) is_done: bool,
}

/// When a producer wants to send.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Pace {
    interval: Nanos,
    /// Of its next batch.
    due: Nanos,
}

impl Pace {
    /// Batches every `interval` on average, the first at `due`.
    pub(crate) fn new(interval: Nanos, due: Nanos) -> Self {
        Self { interval, due }
    }

    /// What was due is committed: how long to wait for the next, hardly at all if that is overdue.
    pub(crate) fn next(&mut self, now: Nanos, rng: &mut Rng) -> Nanos {
        self.due += rng.between(0, 2 * self.interval);
        self.due.saturating_sub(now).max(rng.between(US, MS))
    }
}

/// A consumer.
#[derive(Debug)]
pub(crate) struct Reader {
    pub(crate) target: usize,
    /// The next offset that it wants.
    pub(crate) position: Offset,
    /// Its last question: a response to another one comes too late.
    pub(crate) question: u64,
    /// When it asked that, while it waits for a response.
    pub(crate) asked_at: Option<Nanos>,
}

/// One pass of the slow reader through the log.
#[derive(Debug, Default)]
pub(crate) struct Pass {
    pub(crate) map: ReaderMap,
    /// Responses with records that are left before the stall.
    pub(crate) before_stall: u64,
    /// Compaction may have removed records for the sake of later ones up to here.
    pub(crate) must_reach: Offset,
}

/// Keys that are written again and again.
const KEYS: u64 = 60;
/// Other keys get one value, and later a tombstone that nothing replaces. So many have a value.
const PASSING_KEYS: usize = 16;

/// Makes batches, no two with the same content.
#[derive(Debug)]
pub struct Batches {
    rng: Rng,
    made: u64,
    /// The passing keys that have a value.
    passing: Vec<u64>,
}

impl Batches {
    /// None yet.
    #[must_use]
    pub fn new(rng: Rng) -> Self {
        Self {
            rng,
            made: 0,
            passing: Vec::new(),
        }
    }

    /// The name of the next batch.
    pub(crate) fn next_op(&self) -> OpId {
        OpId(self.made)
    }

    /// The key of record `index` of a batch, and whether the record is a tombstone.
    fn key(&mut self, op: OpId, index: u64) -> (u64, bool) {
        // The first has a value in any case, or the batch might be like another.
        if index != 1 || !self.rng.chance(250) {
            return (self.rng.below(KEYS), index > 0 && self.rng.chance(200));
        }
        if self.passing.len() < PASSING_KEYS {
            self.passing.push(KEYS + op.0);
            return (KEYS + op.0, false);
        }
        (self.passing.swap_remove(self.rng.index(PASSING_KEYS)), true)
    }

    /// The next batch of a producer; `timestamp` in ms.
    pub fn next(&mut self, client: usize, timestamp: i64) -> Produced {
        // Now and then a batch of several blocks of the disk.
        let padding_max = if self.rng.chance(10) { 4_000 } else { 60 };
        self.fill(client, timestamp, padding_max, BatchBuilder::produced())
    }

    /// A batch of several kibibytes.
    pub(crate) fn next_large(&mut self, client: usize, timestamp: i64) -> Produced {
        self.fill(client, timestamp, 4_000, BatchBuilder::produced())
    }

    /// The next batch of an idempotent producer: id, epoch and first sequence number.
    pub fn next_numbered(
        &mut self,
        client: usize,
        timestamp: i64,
        (id, epoch, sequence): (i64, i16, i32),
    ) -> Produced {
        let builder = BatchBuilder::produced().idempotent(id, epoch, sequence);
        self.fill(client, timestamp, 60, builder)
    }

    /// A key to read: one that all write, one that is seldom written, or one only for conditions.
    pub(crate) fn some_key(&mut self) -> [u8; 8] {
        let passing = self.passing.get(self.rng.index(4 * PASSING_KEYS));
        let others = [self.rng.below(KEYS), u64::MAX - self.rng.below(2)];
        passing
            .copied()
            .unwrap_or(self.rng.pick(&others))
            .to_be_bytes()
    }

    /// The first batch of a producer's epoch. It sets or deletes a key that has the expected state.
    pub(crate) fn next_conditional(
        &mut self,
        client: usize,
        timestamp: i64,
        (id, epoch): (i64, i16),
        (key, expected): KeyAt,
        has_header: bool,
    ) -> Produced {
        let condition = expected.map_or(Condition::<&[u8]>::Absent, Condition::Offset);
        let (op, text) = (self.next_op(), condition.value());
        self.made += 1;
        let mut builder = BatchBuilder::produced().idempotent(id, epoch, 0);
        builder.push(NewRecord {
            timestamp,
            key: Some(&key),
            value: self.rng.chance(600).then_some(&op.0.to_be_bytes()),
            headers: has_header
                .then_some((condition.name(), Some(&*text)))
                .as_slice(),
        });
        Self::finish(client, op, builder)
    }

    fn fill(
        &mut self,
        client: usize,
        timestamp: i64,
        padding_max: u64,
        mut builder: BatchBuilder,
    ) -> Produced {
        let op = OpId(self.made);
        self.made += 1;
        let records = self.rng.between(1, 5);
        let mut value = op.0.to_be_bytes().to_vec();
        for index in 0..records {
            let padding = usize::try_from(self.rng.below(padding_max)).expect("small");
            value.resize(8 + padding, b'x');
            let (key, deletes) = self.key(op, index);
            let key = key.to_be_bytes();
            builder.push(NewRecord {
                key: Some(&key),
                value: (!deletes).then_some(&value),
                ..NewRecord::value(timestamp, &value)
            });
        }
        Self::finish(client, op, builder)
    }

    fn finish(client: usize, op: OpId, builder: BatchBuilder) -> Produced {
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
    fn batches_are_what_a_node_accepts_and_never_alike() {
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
