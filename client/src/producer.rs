//! Assigns producer ids and sequence numbers, so that the log can deduplicate retries.
//!
//! Each new sequence bumps the producer epoch. It is therefore independent of the previous one's
//! outcome, and delayed batches of that sequence are fenced.

use bytes::Bytes;
use quorate_format::{
    BATCH_BYTES_MAX, BatchBuilder, BatchHeader, Header, NewRecord, copy_with_producer_fields,
    set_dedup_floor_offset,
};
use quorate_types::Offset;

/// Number of recent batches per producer that the log remembers for deduplication.
pub(crate) const DEDUP_WINDOW_BATCHES: usize = 5;

/// The epoch from which a producer is replaced at the next safe moment.
const ID_RENEWAL_EPOCH_THRESHOLD: i16 = 1 << 14;

/// An idempotent producer's id, epoch and next sequence number.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Producer {
    id: i64,
    epoch: i16,
    sequence: i32,
}

impl Producer {
    /// Creates a producer with a random id. A server would also pick one at random, so no request
    /// is needed.
    pub(crate) fn new() -> Self {
        let id = i64::from_be_bytes(quorate_security::random()) & i64::MAX;
        Self {
            id,
            epoch: 0,
            sequence: 0,
        }
    }

    pub(crate) fn with_next_epoch(self) -> Self {
        let next = |epoch| Self {
            epoch,
            sequence: 0,
            ..self
        };
        self.epoch.checked_add(1).map_or_else(Self::new, next)
    }

    /// Takes a new id if the epochs are running out. A new id does not fence the batches of the old
    /// one, so call this only if the last batch was stored.
    pub(crate) fn renew_id_near_epoch_limit(&mut self) {
        if self.epoch >= ID_RENEWAL_EPOCH_THRESHOLD {
            *self = Self::new();
        }
    }

    /// Returns the numbers for a batch of `count` records, and moves past them.
    pub(crate) fn advance_sequence(&mut self, count: i32) -> Self {
        let first = *self;
        self.sequence = self.sequence.wrapping_add(count) & i32::MAX;
        first
    }

    /// Returns a copy of a valid batch with this producer's id, epoch and sequence number.
    pub(crate) fn stamp_batch(self, batch: &[u8]) -> Vec<u8> {
        copy_with_producer_fields(batch, self.id, self.epoch, self.sequence)
    }

    /// Returns one stamped batch with the records of several valid, uncompressed batches. The
    /// first record also gets `first_header`.
    pub(crate) fn merge_and_stamp_batches<'a>(
        self,
        batches: impl Iterator<Item = &'a [u8]> + Clone,
        mut first_header: Option<Header>,
    ) -> Vec<u8> {
        let header_bytes = first_header.map_or(0, |header| {
            let record = NewRecord {
                headers: &[header],
                ..NewRecord::default()
            };
            record.single_record_batch_bytes()
        });
        let capacity = batches.clone().map(<[u8]>::len).sum::<usize>() + header_bytes;
        let mut builder =
            BatchBuilder::with_capacity(capacity).idempotent(self.id, self.epoch, self.sequence);
        for batch in batches {
            match first_header.take() {
                Some(header) => builder.push_batch_with_header(batch, header),
                None => builder.push_batch(batch),
            }
        }
        builder.build()
    }

    /// Stamps an unchecked batch and sets its floor. A batch that is already stamped, corrupt or
    /// too large is returned unchanged.
    pub(crate) fn assign_sequence(self, batch: &Bytes, floor: Option<Offset>) -> Bytes {
        let is_whole = |header: BatchHeader| header.producer_id < 0 && header.size == batch.len();
        if batch.len() > BATCH_BYTES_MAX || !BatchHeader::parse_whole(batch).is_ok_and(is_whole) {
            return batch.clone();
        }
        let mut stamped = self.stamp_batch(batch);
        set_dedup_floor_offset(&mut stamped, floor);
        stamped.into()
    }
}

/// Assigns a producer and sequence number to each batch. Uses enough producers that the log can
/// deduplicate `in_flight_max` consecutive batches.
pub(crate) fn assign_producer_sequences<'a>(
    producers: &mut Vec<Producer>,
    batches: impl ExactSizeIterator<Item = &'a Bytes>,
    in_flight_max: usize,
) -> Vec<Producer> {
    let count = in_flight_max
        .min(batches.len())
        .div_ceil(DEDUP_WINDOW_BATCHES);
    producers.resize_with(count.max(producers.len()), Producer::new);
    for producer in &mut producers[..count] {
        *producer = producer.with_next_epoch();
    }
    let number = |(index, batch): (usize, &Bytes)| {
        let header = BatchHeader::parse(batch)
            .ok()
            .filter(|header| header.producer_id < 0);
        producers[index % count].advance_sequence(header.map_or(0, |header| header.count))
    };
    batches.enumerate().map(number).collect()
}
