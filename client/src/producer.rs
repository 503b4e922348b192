//! Assigns producer ids and sequence numbers, so that the log can deduplicate retries.
//!
//! Each call bumps the producer epoch. It is therefore independent of the previous call's outcome,
//! and delayed batches from that call are fenced.

use bytes::Bytes;
use quorate_format::{BATCH_BYTES_MAX, BatchHeader, with_producer};

/// Number of recent batches per producer that the log remembers for deduplication.
const BATCHES_KEPT: usize = 5;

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

    pub(crate) fn in_next_epoch(self) -> Self {
        let next = |epoch| Self {
            epoch,
            sequence: 0,
            ..self
        };
        self.epoch.checked_add(1).map_or_else(Self::new, next)
    }

    /// Returns `batch` stamped with this producer's id, epoch and sequence number. A batch that is
    /// already stamped, corrupt or too large is returned unchanged.
    pub(crate) fn number(self, batch: &Bytes) -> Bytes {
        let is_whole = |header: BatchHeader| header.producer_id < 0 && header.size == batch.len();
        match batch.len() <= BATCH_BYTES_MAX && BatchHeader::parse_whole(batch).is_ok_and(is_whole)
        {
            true => with_producer(batch, self.id, self.epoch, self.sequence).into(),
            false => batch.clone(),
        }
    }
}

/// Assigns a producer and sequence number to each batch. Uses enough producers that the log can
/// deduplicate `in_flight_max` consecutive batches.
pub(crate) fn numbers_for(
    producers: &mut Vec<Producer>,
    batches: &[Bytes],
    in_flight_max: usize,
) -> Vec<Producer> {
    let count = in_flight_max.min(batches.len()).div_ceil(BATCHES_KEPT);
    producers.resize_with(count.max(producers.len()), Producer::new);
    for producer in &mut producers[..count] {
        *producer = producer.in_next_epoch();
    }
    let number = |(index, batch): (usize, &Bytes)| {
        let producer = &mut producers[index % count];
        let numbers = *producer;
        if let Ok(header) = BatchHeader::parse(batch)
            && header.producer_id < 0
        {
            producer.sequence = producer.sequence.wrapping_add(header.count) & i32::MAX;
        }
        numbers
    };
    batches.iter().enumerate().map(number).collect()
}
