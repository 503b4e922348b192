//! What the log writer is told to do.

use crate::log::derived::StateAt;
use bytes::Bytes;
use quorate_raft::{Epoch, Generation, Offset, OffsetAndEpoch};

/// A command to the log writer. Its driver passes it on.
#[derive(Debug)]
#[repr(u8)] // a plain tag is quicker to test
pub enum LogCommand {
    /// Append a batch.
    Append(StampedBatch),
    /// Truncate the log.
    Truncate {
        /// New end.
        end_offset: Offset,
        /// The generation that begins.
        generation: Generation,
    },
    /// Note durably that a start after a kill need not read what is before the end of this.
    Prove(StateAt),
    /// Remove the segments before `start`, which is a segment's base or the end of the log. A
    /// snapshot holds what they have.
    Trim {
        /// The first offset that stays, and the epoch of the record before it.
        start: OffsetAndEpoch,
    },
    /// Replace the whole log by the snapshot that ends there. It is on the disk.
    Replace {
        /// The end of the snapshot, and its epoch.
        at: OffsetAndEpoch,
        /// The generation that begins.
        generation: Generation,
        /// Whether the snapshot names the voters.
        names_voters: bool,
    },
    /// Flush everything, seal, mark the clean stop; with what is known of producers, if it is.
    Close(Option<StateAt>),
}

/// A batch whose bytes have their base offset and epoch.
#[derive(Clone, Debug)]
pub struct StampedBatch {
    /// The whole batch.
    pub bytes: Bytes,
    /// Offset of its first record.
    pub base_offset: Offset,
    /// Offset after its last record (exclusive).
    pub end_offset: Offset,
    /// Its leader epoch.
    pub epoch: Epoch,
}
