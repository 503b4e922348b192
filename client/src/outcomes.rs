//! What the calls of a client take and return.

use bytes::Bytes;
use quorate_raft::Offset;

/// A batch is committed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProduceAck {
    /// Offset of its first record.
    pub base_offset: Offset,
}

/// Committed records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FetchResult {
    /// Whole batches; the first may begin below the offset asked for. Empty: nothing new.
    pub records: Bytes,
    /// First offset that is not committed.
    pub high_watermark: Offset,
    /// First offset of the log.
    pub log_start: Offset,
}

/// Which offset is meant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OffsetSpec {
    /// The log's first.
    Earliest,
    /// That of the first record that is not in a snapshot only.
    FirstSegment,
    /// That of the next record that will be committed.
    Latest,
}
