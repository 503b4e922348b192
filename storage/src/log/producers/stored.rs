//! Serializes the producer table. See `derived/stored.rs` for the layout.

use super::{
    BATCHES_KEPT, DUPLICATE_SEQUENCE_WINDOW, Producer, ProducerLimits, Producers, RecentBatch,
};
use bytes::{Buf, BufMut};
use quorate_raft::Offset;

impl Producers {
    /// Encodes up to `count_max` of the most recently active producers. Their ages are not stored.
    pub(crate) fn encode(&self, content: &mut Vec<u8>, count_max: usize) {
        let left_out = self.count().saturating_sub(count_max);
        content.put_u8((self.has_evicted_any() || left_out > 0).into());
        // The cast is lossless, because `new` checks that the producer limit is below
        // `NULL_SLOT_INDEX`.
        content.put_u32((self.count() - left_out) as u32);
        for producer in self.iter().skip(left_out) {
            encode_producer(content, producer);
        }
    }

    /// Decodes the table of a log that ends at `end`.
    pub(crate) fn decode(limits: ProducerLimits, end: Offset, rest: &mut &[u8]) -> Option<Self> {
        let mut producers = Self::new(limits, Offset(0));
        let has_forgotten = rest.try_get_u8().ok()? != 0;
        for _ in 0..rest.try_get_u32().ok()? {
            let producer = decode_producer(rest)?;
            if producers.knows(producer.id) {
                return None;
            }
            let index = producers.insert(producer);
            producers.link_as_most_recent(index);
        }
        if has_forgotten {
            // Producers are evicted in log order, so all of those wrote before the oldest one here.
            producers.evicted_below_offset =
                producers.oldest_producer_offset().min(end).max(Offset(1));
        }
        Some(producers)
    }
}

fn encode_producer(content: &mut Vec<u8>, producer: &Producer) {
    content.put_i64(producer.id);
    content.put_i16(producer.epoch);
    content.put_i64(producer.contiguous_sequence_count);
    // The cast is lossless, because the count is at most `BATCHES_KEPT`.
    content.put_u8(producer.recent_batch_count as u8);
    for kept in producer.recent_batches() {
        content.put_i32(kept.first_sequence);
        content.put_i32(kept.last_sequence);
        content.put_i64(kept.base_offset.0);
    }
}
fn decode_producer(rest: &mut &[u8]) -> Option<Producer> {
    let mut producer = Producer {
        id: rest.try_get_i64().ok()?,
        epoch: rest.try_get_i16().ok()?,
        recent_batches: [RecentBatch::default(); BATCHES_KEPT],
        contiguous_sequence_count: rest.try_get_i64().ok()?,
        recent_batch_count: usize::from(rest.try_get_u8().ok()?),
    };
    let is_sane = producer.id >= 0
        && producer.epoch >= 0
        && (1..=DUPLICATE_SEQUENCE_WINDOW).contains(&producer.contiguous_sequence_count)
        && (1..=BATCHES_KEPT).contains(&producer.recent_batch_count);
    if !is_sane {
        return None;
    }
    for kept in &mut producer.recent_batches[..producer.recent_batch_count] {
        kept.first_sequence = rest.try_get_i32().ok().filter(|first| *first >= 0)?;
        kept.last_sequence = rest.try_get_i32().ok().filter(|last| *last >= 0)?;
        kept.base_offset = Offset(rest.try_get_i64().ok().filter(|base| *base >= 0)?);
    }
    Some(producer)
}
