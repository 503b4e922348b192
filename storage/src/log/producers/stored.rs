//! Producer states as they are stored at a clean stop, in the file `quorate-producers`, so that the
//! next start need not read the whole log for them. A pure codec.
//!
//! Kafka's own `.snapshot` holds a producer's last batch only; from it, an earlier one that comes
//! again would not be known. `format/stored_states.rs` joins two parts. The first one, big-endian:
//!
//! ```text
//! uint32 CRC-32C of the rest
//! int16  version, 0
//! int64  end offset of the log (exclusive)
//! int8   1 if any producer was forgotten
//! int32  producers, the one whose last batch is oldest first; of each:
//!        int64 id, int16 epoch, int64 numbers known, int8 batches, oldest first; of each:
//!              int32 first sequence number, int32 last, int64 base offset
//! the committed offset of each consumer group, as in `format/group_offset.rs`, up to the end
//! ```
//!
//! The second part:
//!
//! ```text
//! int64  end of the last data record (exclusive)
//! uint64 bytes of all records of groups
//! uint16 marks; of each: int64 offset of such a record, uint64 bytes of those before it
//! the members of each consumer group, as in `format/group_members.rs`, up to the end
//! ```
//!
//! Release 0.2.0 ignores a file with both parts, and reads the log instead.

use super::{
    BATCHES_KEPT, KNOWN_MAX, Kept, Producer, ProducerLimits, ProducerStates, data_end_before,
};
use crate::log::consumer_groups::bytes::GroupBytes;
use crate::log::consumer_groups::members::GroupMembers;
use crate::log::consumer_groups::offsets::GroupOffsets;
use bytes::{Buf, BufMut};
use quorate_format::{crc32c, join_states, split_states};
use quorate_raft::{Instant, Offset};
use std::sync::Arc;

const VERSION: i16 = 0;

/// Longest file that is read. The largest `producer.ids.max` needs 1.7 GB.
pub(crate) const PRODUCERS_FILE_BYTES_MAX: usize = 1 << 31;

/// Producers in a snapshot of the log, at most. They take 99 bytes each, and a batch holds 8 MiB.
const IN_SNAPSHOT_MAX: usize = 65_536;

/// What the log knows of idempotent producers at one offset, to be stored. The thread that writes
/// the file encodes it, because that takes long for many producers.
#[derive(Clone, Debug)]
pub struct ProducerSnapshot {
    /// End of the log that it was taken at (exclusive).
    pub(crate) end: Offset,
    states: Arc<ProducerStates>,
}

impl ProducerSnapshot {
    /// As [`ProducerStates::snapshot`], without a copy.
    #[doc(hidden)]
    #[must_use]
    pub fn shared(states: Arc<ProducerStates>, end: Offset) -> Self {
        Self { end, states }
    }

    /// The file's content.
    pub(crate) fn encode(&self) -> Vec<u8> {
        self.states.encode(self.end)
    }
}

impl PartialEq for ProducerSnapshot {
    fn eq(&self, other: &Self) -> bool {
        self.end == other.end && self.states.is_same(&other.states)
    }
}

impl Eq for ProducerSnapshot {}

impl ProducerStates {
    /// The states for a file, taken when the log ended at `end` (exclusive). Ages are not kept.
    #[must_use]
    pub fn snapshot(&self, end: Offset) -> ProducerSnapshot {
        ProducerSnapshot::shared(Arc::new(self.clone()), end)
    }

    fn encode(&self, end: Offset) -> Vec<u8> {
        self.encode_newest(end, self.len())
    }

    /// The same with the `count` producers that wrote last.
    fn encode_newest(&self, end: Offset, count: usize) -> Vec<u8> {
        let mut content = vec![0; 4];
        content.put_i16(VERSION);
        content.put_i64(end.0);
        content.put_u8((self.has_forgotten || count < self.len()).into());
        // Below `NIL`, as `new` checks.
        content.put_u32(count as u32);
        for producer in self.producers().skip(self.len() - count) {
            put_producer(&mut content, producer);
        }
        self.groups.encode(&mut content);
        let sum = crc32c(&content[4..]);
        content[..4].copy_from_slice(&sum.to_be_bytes());
        let mut second = self.data_end.0.to_be_bytes().to_vec();
        self.group_bytes.encode(&mut second);
        self.members.encode(&mut second);
        join_states(&content, &second)
    }

    /// The same, with no more producers than a snapshot of the log has room for: those that wrote
    /// last.
    pub(crate) fn snapshot_newest(&self, end: Offset) -> Vec<u8> {
        self.encode_newest(end, self.len().min(IN_SNAPSHOT_MAX))
    }

    /// As [`Self::restore`], but `None` for a file of release 0.2.0. That lacks the members of
    /// groups, which the log has.
    pub(crate) fn restore_whole(
        limits: ProducerLimits,
        end: Offset,
        content: &[u8],
    ) -> Option<Self> {
        split_states(content)
            .1
            .and(Self::restore(limits, end, content))
    }

    /// The states in a file's content; `None` unless it is whole and was taken at `end`.
    pub(crate) fn restore(limits: ProducerLimits, end: Offset, content: &[u8]) -> Option<Self> {
        let (mut rest, second) = split_states(content);
        if rest.try_get_u32().ok()? != crc32c(rest)
            || rest.try_get_i16().ok()? != VERSION
            || rest.try_get_i64().ok()? != end.0
        {
            return None;
        }
        let mut states = Self::new(limits, Offset(0));
        states.has_forgotten = rest.try_get_u8().ok()? != 0;
        for _ in 0..rest.try_get_u32().ok()? {
            let producer = get_producer(&mut rest)?;
            if states.knows(producer.id) {
                return None;
            }
            let index = states.insert(producer);
            states.slots[index as usize].seen = Instant(0);
            states.link_newest(index);
        }
        states.groups = GroupOffsets::decode(rest)?;
        states.data_end = data_end_before(end);
        if let Some(mut rest) = second {
            states.data_end = Offset(rest.try_get_i64().ok()?);
            states.group_bytes = GroupBytes::decode(&mut rest)?;
            states.members = GroupMembers::decode(rest)?;
        }
        Some(states)
    }
}

fn put_producer(content: &mut Vec<u8>, producer: &Producer) {
    content.put_i64(producer.id);
    content.put_i16(producer.epoch);
    content.put_i64(producer.known);
    // At most `BATCHES_KEPT`.
    content.put_u8(producer.kept_count as u8);
    for kept in producer.kept() {
        content.put_i32(kept.first);
        content.put_i32(kept.last);
        content.put_i64(kept.base.0);
    }
}

fn get_producer(rest: &mut &[u8]) -> Option<Producer> {
    let mut producer = Producer {
        id: rest.try_get_i64().ok()?,
        epoch: rest.try_get_i16().ok()?,
        kept: [Kept::default(); BATCHES_KEPT],
        known: rest.try_get_i64().ok()?,
        kept_count: usize::from(rest.try_get_u8().ok()?),
    };
    let is_sane = producer.id >= 0
        && producer.epoch >= 0
        && (1..=KNOWN_MAX).contains(&producer.known)
        && (1..=BATCHES_KEPT).contains(&producer.kept_count);
    if !is_sane {
        return None;
    }
    for kept in &mut producer.kept[..producer.kept_count] {
        kept.first = rest.try_get_i32().ok().filter(|first| *first >= 0)?;
        kept.last = rest.try_get_i32().ok().filter(|last| *last >= 0)?;
        kept.base = Offset(rest.try_get_i64().ok().filter(|base| *base >= 0)?);
    }
    Some(producer)
}
