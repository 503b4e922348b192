//! Numbers batches, so that the log stores each of them once, however often it is sent.
//!
//! Each call takes a new epoch of its producer ids. So a call does not depend on the result of the
//! one before, and a delayed batch of that call is refused.

use bytes::Bytes;
use quorate_format::{BATCH_BYTES_MAX, BatchHeader, with_producer};

/// The log remembers so many batches of one producer.
const BATCHES_KEPT: usize = 5;

/// An idempotent producer, with the numbers of its next batch.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Producer {
    id: i64,
    epoch: i16,
    sequence: i32,
}

impl Producer {
    /// A node would hand out a random id too, so the client does not ask for one.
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

    /// `batch` with these numbers. A batch that has its own stays as it is, and so does one that
    /// the leader will refuse as damaged or too large.
    pub(crate) fn number(self, batch: &Bytes) -> Bytes {
        let is_whole = |header: BatchHeader| header.producer_id < 0 && header.size == batch.len();
        match batch.len() <= BATCH_BYTES_MAX && BatchHeader::parse_whole(batch).is_ok_and(is_whole)
        {
            true => with_producer(batch, self.id, self.epoch, self.sequence).into(),
            false => batch.clone(),
        }
    }
}

/// The numbers for each of `batches`, of which `in_flight_max` in a row may have to be sent again.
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
