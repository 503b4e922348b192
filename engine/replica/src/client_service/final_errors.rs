//! Final errors for idempotent producers: no record is stored twice, and later appends work.
//!
//! Clients differ after a final error. Some raise their epoch and send all unfinished batches again
//! with new numbers. Others skip the refused sequence numbers, or use them for the next batch.
//! Three rules serve all of them:
//!
//! 1. A retry of a refused batch gets the same refusal (`refused.rs`).
//! 2. Later batches of that epoch get NOT_ENOUGH_REPLICAS. The next batch is accepted at its second
//!    arrival on one connection: its producer has then skipped the refused numbers (`refused.rs`).
//! 3. No final error overtakes an earlier batch that the producer must send again (`open.rs`).
//!
//! `admission.rs` and `produce.rs` apply them. Their state is bounded (`recent.rs`). A log that
//! serves conditions also stores the refusals, so rules 1 and 2 hold under the next leader.

mod open;
mod recent;
mod refused;

pub(super) use open::OpenBatches;
use quorate_format::{BATCH_HEADER_BYTES, BatchHeader};
use quorate_raft::ErrorCode;
use quorate_storage::ProducerBatch;
pub(super) use refused::{Judgement, RefusedBatches};

/// Where the length of a batch stands in its header.
const LENGTH_AT: std::ops::Range<usize> = 8..12;

/// A batch of an idempotent producer, as its header names it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Numbered {
    pub(super) numbers: ProducerBatch,
    crc: u32,
}

impl Numbered {
    /// Reads only the header, so the batch may be invalid or too large. `None` if its producer is
    /// not idempotent.
    pub(super) fn of(batch: &[u8]) -> Option<Self> {
        let mut header = *batch.first_chunk::<BATCH_HEADER_BYTES>()?;
        let length = (BATCH_HEADER_BYTES - LENGTH_AT.end) as u32;
        header[LENGTH_AT].copy_from_slice(&length.to_be_bytes());
        let header = BatchHeader::parse(&header).ok()?;
        Some(Self {
            numbers: ProducerBatch::of(&header)?,
            crc: header.crc,
        })
    }

    /// Records in the batch.
    pub(super) fn count(&self) -> i32 {
        steps(self.numbers.first_sequence, self.numbers.last_sequence).saturating_add(1)
    }
}

/// Whether a producer that gets this error believes its batch to be committed.
pub(super) fn is_promise(error: ErrorCode) -> bool {
    error.is_none() || error == ErrorCode::DUPLICATE_SEQUENCE_NUMBER
}

/// Whether all producers send the same batch again after this error.
pub(super) fn is_retriable(error: ErrorCode) -> bool {
    matches!(
        error,
        ErrorCode::NOT_LEADER_OR_FOLLOWER
            | ErrorCode::REQUEST_TIMED_OUT
            | ErrorCode::NOT_ENOUGH_REPLICAS
            | ErrorCode::KAFKA_STORAGE_ERROR
    )
}

/// The distance between two sequence numbers. They wrap after 2^31 - 1.
fn steps(from: i32, to: i32) -> i32 {
    to.wrapping_sub(from) & i32::MAX
}

fn is_before(sequence: i32, other: i32) -> bool {
    (1..1 << 30).contains(&steps(sequence, other))
}
