//! Argument and result types of produce, fetch and offset queries.

use bytes::Bytes;
use quorate_types::Offset;

/// The acknowledgement of a committed batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ProduceAck {
    /// The offset of the batch's first record.
    pub base_offset: Offset,
}

/// The committed records and log bounds returned by a fetch.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct FetchResult {
    /// Complete record batches, or empty if there is no new data. The first batch may start before
    /// the requested offset.
    pub records: Bytes,
    /// First offset that is not committed.
    pub high_watermark: Offset,
    /// First offset of the log.
    pub log_start: Offset,
}

/// The log position to look up with `Client::list_offsets`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum OffsetSpec {
    /// The log start offset.
    Earliest,
    /// The first offset stored in a log segment. Earlier records exist only in a snapshot.
    FirstSegment,
    /// The offset of the next record to be committed.
    Latest,
}
