//! Log configuration.

use crate::log::producers::ProducerLimits;
use crate::segment::{BLOCK_BYTES_U64, SegmentLayout, round_up_to_block};
use std::path::PathBuf;

/// The location and size limits of a log.
#[derive(Clone, Debug)]
pub struct LogConfig {
    /// Directory of the log: `<log.dir>/<topic>-0`.
    pub dir: PathBuf,
    /// Topic id, kept in `partition.metadata`.
    pub topic_id: [u8; 16],
    /// The maximum data size of a segment, rounded down to blocks and capped at 1 GiB. A larger
    /// batch gets its own segment.
    pub segment_bytes: u64,
    /// The size of the journal at the end of the active segment, from 16 KiB to 16 MiB. By default,
    /// it is 1/32 of the segment, up to 1 MiB.
    pub journal_bytes: Option<u64>,
    /// The maximum number of bytes that one group commit writes. A larger batch is written on its
    /// own.
    pub group_bytes_max: usize,
    /// Bytes of log between two entries of `.index` (Kafka's `index.interval.bytes`).
    pub index_interval_bytes: u64,
    /// Limits on the state kept for idempotent producers.
    pub producers: ProducerLimits,
}

/// The maximum segment size. Half the 31-bit range of Kafka's index positions leaves headroom for
/// the largest batch.
pub(crate) const SEGMENT_BYTES_MAX: u64 = 1 << 30;

impl LogConfig {
    /// The largest `segment_bytes` that has an effect.
    pub const SEGMENT_BYTES_MAX: u64 = SEGMENT_BYTES_MAX;

    /// Returns the file size of an active segment, including its journal.
    #[must_use]
    pub fn segment_file_bytes(&self) -> u64 {
        self.segment_layout(0).file_bytes()
    }

    /// Returns the layout of a new segment, enlarged if its first batch of `batch_bytes` needs it.
    pub(crate) fn segment_layout(&self, batch_bytes: usize) -> SegmentLayout {
        let usual = self.segment_bytes.min(SEGMENT_BYTES_MAX);
        let layout =
            SegmentLayout::with_data_capacity(usual.max(round_up_to_block(batch_bytes as u64)));
        self.journal_bytes.map_or(layout, |bytes| {
            layout.with_journal_blocks(bytes / BLOCK_BYTES_U64)
        })
    }

    /// Creates the default configuration: 64 MiB segments, 1 MiB write groups and an index entry
    /// per 4 KiB.
    #[must_use]
    pub fn new(dir: PathBuf, topic_id: [u8; 16]) -> Self {
        Self {
            dir,
            topic_id,
            segment_bytes: 64 * 1024 * 1024,
            journal_bytes: None,
            group_bytes_max: 1024 * 1024,
            index_interval_bytes: 4096,
            producers: ProducerLimits::default(),
        }
    }
}
