//! Makes final (non-retriable) errors safe for idempotent producers, so that no record is stored
//! twice and later appends still succeed.
//!
//! Clients react differently to a final error. Some bump their epoch and resend all unfinished
//! batches with new sequence numbers. Others skip the rejected sequence numbers, or reuse them for
//! the next batch. Three rules cover all of them:
//!
//! 1. A retry of a rejected batch gets the same error (`refused.rs`).
//! 2. Later batches of that epoch get `NOT_ENOUGH_REPLICAS`. The next batch is accepted when it
//!    arrives a second time on the same connection, which shows that the producer has skipped the
//!    rejected sequence numbers (`refused.rs`).
//! 3. A final error is withheld while an earlier batch still has to be retried (`open.rs`).
//!
//! A rejected batch must not simply consume its sequence numbers, because librdkafka would then
//! report the rejected records as delivered.
//!
//! `admission.rs` and `pending_append.rs` apply the rules, using bounded memory (`recent.rs`). A
//! log with conditions also stores the rejections, so rules 1 and 2 survive a leader change.

mod open;
mod recent;
mod refused;

pub(super) use open::UnresolvedBatches;
use quorate_format::{BATCH_HEADER_BYTES, BatchHeader, dedup_floor_offset};
use quorate_raft::{ErrorCode, Offset};
use quorate_storage::ProducerBatch;
pub(super) use refused::{RefusedBatches, SequenceDecision};

/// The position of the length field in a batch header.
const BATCH_LENGTH_FIELD_RANGE: std::ops::Range<usize> = 8..12;

/// The position of the producer id in a batch header.
const PRODUCER_ID_FIELD_POSITION: usize = 43;

/// The identity of an idempotent producer's batch: producer, sequence numbers and checksum.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct BatchIdentity {
    pub(super) producer_sequences: ProducerBatch,
    crc: u32,
    /// The offset below which the log has no copy of the batch. Only Quorate's client sends it.
    pub(super) lowest_possible_offset: Option<Offset>,
}

impl BatchIdentity {
    /// Reads a batch's identity from its header, even if the batch is invalid or too large. Returns
    /// `None` if the header is unreadable or the producer is not idempotent.
    pub(super) fn from_batch_header(batch: &[u8]) -> Option<Self> {
        let header = batch.first_chunk::<BATCH_HEADER_BYTES>()?;
        // A negative id means that the producer is not idempotent.
        if header[PRODUCER_ID_FIELD_POSITION].cast_signed() < 0 {
            return None;
        }
        let mut header = *header;
        let length = (BATCH_HEADER_BYTES - BATCH_LENGTH_FIELD_RANGE.end) as u32;
        header[BATCH_LENGTH_FIELD_RANGE].copy_from_slice(&length.to_be_bytes());
        let header = BatchHeader::parse(&header).ok()?;
        Some(Self {
            producer_sequences: ProducerBatch::of(&header)?,
            crc: header.crc,
            lowest_possible_offset: dedup_floor_offset(&header),
        })
    }

    /// Returns the number of records in the batch.
    pub(super) fn record_count(&self) -> i32 {
        sequence_distance(
            self.producer_sequences.first_sequence,
            self.producer_sequences.last_sequence,
        )
        .saturating_add(1)
    }
}

/// Returns whether a producer treats this result code as a successful commit.
pub(super) fn is_success_for_producer(error: ErrorCode) -> bool {
    error.is_none() || error == ErrorCode::DUPLICATE_SEQUENCE_NUMBER
}

/// Returns whether every producer implementation resends the same batch after this error.
pub(super) fn is_retriable(error: ErrorCode) -> bool {
    matches!(
        error,
        ErrorCode::NOT_LEADER_OR_FOLLOWER
            | ErrorCode::REQUEST_TIMED_OUT
            | ErrorCode::NOT_ENOUGH_REPLICAS
            | ErrorCode::KAFKA_STORAGE_ERROR
    )
}

/// Returns the distance between two sequence numbers, which wrap after 2^31 - 1.
fn sequence_distance(from: i32, to: i32) -> i32 {
    to.wrapping_sub(from) & i32::MAX
}

fn is_earlier_sequence(sequence: i32, other: i32) -> bool {
    (1..1 << 30).contains(&sequence_distance(sequence, other))
}
