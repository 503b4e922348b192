//! How a log is kept.

use crate::log::producers::ProducerLimits;
use crate::segment::Layout;
use std::path::PathBuf;

/// How the log is kept.
#[derive(Clone, Debug)]
pub struct LogConfig {
    /// Directory of the log: `<log.dir>/<topic>-0`.
    pub dir: PathBuf,
    /// Topic id, kept in `partition.metadata`.
    pub topic_id: [u8; 16],
    /// Bytes of batches in a segment, at most; rounded down to blocks, at most 1 GiB. A single
    /// batch that is larger gets a segment of its own.
    pub segment_bytes: u64,
    /// Bytes of batches in a group, at most. A single batch that is larger is a group of its own.
    pub group_bytes_max: usize,
    /// Bytes of log between two entries of `.index` (Kafka's `index.interval.bytes`).
    pub index_interval_bytes: u64,
    /// How much is remembered of idempotent producers.
    pub producers: ProducerLimits,
}

/// Kafka's indexes hold positions of 31 bits; half of it leaves room for the largest batch.
pub(crate) const SEGMENT_BYTES_MAX: u64 = 1 << 30;

impl LogConfig {
    /// The largest `segment_bytes` that has an effect.
    #[doc(hidden)]
    pub const SEGMENT_BYTES_MAX: u64 = SEGMENT_BYTES_MAX;

    /// Length of a segment's file while it is active.
    #[must_use]
    pub fn segment_file_bytes(&self) -> u64 {
        Layout::for_data(self.segment_bytes.min(SEGMENT_BYTES_MAX)).file_bytes()
    }

    /// The usual configuration: 64 MiB segments, 1 MiB groups, an index entry per 4 KiB.
    #[must_use]
    pub fn new(dir: PathBuf, topic_id: [u8; 16]) -> Self {
        Self {
            dir,
            topic_id,
            segment_bytes: 64 * 1024 * 1024,
            group_bytes_max: 1024 * 1024,
            index_interval_bytes: 4096,
            producers: ProducerLimits::default(),
        }
    }
}
