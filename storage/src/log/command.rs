//! Commands accepted by the log writer.

use crate::log::derived::StateAt;
use bytes::Bytes;
use quorate_raft::{Epoch, Generation, Offset, OffsetAndEpoch};

/// A command for the log writer.
#[derive(Debug)]
#[repr(u8)] // a plain tag is quicker to test
pub enum LogCommand {
    /// Append a batch.
    Append(StampedBatch),
    /// Truncate the log.
    Truncate {
        /// The new log end offset (exclusive).
        end_offset: Offset,
        /// The new log generation, a counter that identifies results from before this truncation as
        /// stale.
        generation: Generation,
    },
    /// Persist this state as a recovery checkpoint, so that crash recovery can skip the segments
    /// before its offset.
    Prove(StateAt),
    /// Remove the segments before `start`, which a snapshot must cover. `start` is a segment's base
    /// offset or the log end.
    Trim {
        /// The new log start offset, and the epoch of the preceding record.
        start: OffsetAndEpoch,
    },
    /// Replace the whole log with a snapshot that is already on disk.
    Replace {
        /// The end of the snapshot, and its epoch.
        at: OffsetAndEpoch,
        /// The new log generation, a counter that identifies results from before this replacement
        /// as stale.
        generation: Generation,
        /// Whether the snapshot contains a voter set.
        names_voters: bool,
    },
    /// Flush and seal the log, store the derived state if given, and write the clean-shutdown
    /// marker.
    Close(Option<StateAt>),
}

/// A batch whose header has been assigned a base offset and leader epoch.
#[derive(Clone, Debug)]
pub struct StampedBatch {
    /// The whole batch.
    pub bytes: Bytes,
    /// Offset of the batch's first record.
    pub base_offset: Offset,
    /// Offset after the batch's last record (exclusive).
    pub end_offset: Offset,
    /// The epoch of the leader that appended the batch.
    pub epoch: Epoch,
}
