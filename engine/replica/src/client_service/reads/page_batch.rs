//! Keeps the last batch that a paged list has read from the disk. If keys were written in order and
//! in large batches, the next few pages lie in that same batch.

use crate::work::prefix_filter::iter_batches;
use bytes::Bytes;
use quorate_raft::{Instant, Offset};
use std::ops::Range;

/// The time for which the batch is kept. It is committed, so only its memory matters.
const KEEP_MS: u64 = 500;

pub(super) struct PageBatch {
    offsets: Range<Offset>,
    bytes: Bytes,
    pub(super) expires_at: Instant,
}

impl PageBatch {
    pub(super) fn last_of(now: Instant, records: &Bytes) -> Option<Self> {
        let (header, batch) = iter_batches(std::slice::from_ref(records)).last()?;
        Some(Self {
            offsets: header.base_offset..header.end_offset(),
            bytes: records.slice_ref(batch),
            expires_at: now.plus_ms(KEEP_MS),
        })
    }

    /// Returns the batch if it has `offset`.
    pub(super) fn at(&self, offset: Offset) -> Option<Bytes> {
        self.offsets.contains(&offset).then(|| self.bytes.clone())
    }
}
