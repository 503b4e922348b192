//! Events and statistics that the log writer reports.

use crate::error::StorageError;
use crate::log::write_group::GroupLocation;
use quorate_raft::{Epoch, Generation, Instant, Offset, OffsetAndEpoch};

/// A completed operation or a change in disk space, reported by the log writer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogEvent {
    /// The log is durable up to an offset.
    Flushed(Flushed),
    /// The log was truncated. The truncation and all remaining records are durable.
    Truncated {
        /// The new log generation, a counter that identifies results from before this truncation as
        /// stale.
        generation: Generation,
        /// The log end (exclusive).
        end_offset: Offset,
    },
    /// A request to remove old segments has completed.
    Trimmed {
        /// The log start offset, and the epoch of the preceding record.
        start: OffsetAndEpoch,
    },
    /// A snapshot has replaced the log, which is empty now.
    Replaced {
        /// The new log generation, a counter that identifies results from before this replacement
        /// as stale.
        generation: Generation,
        /// The start offset of the empty log, and the epoch of the preceding record.
        at: OffsetAndEpoch,
    },
    /// The log is closed. The clean-shutdown marker was written unless the disk was full.
    Closed,
    /// The disk has no space for a new segment, an index or the epoch checkpoint. Batches that fit
    /// in the active segment are still written; the rest wait for
    /// [`LogWriter::try_again`](crate::LogWriter::try_again).
    DiskFull,
    /// The disk has free space again.
    DiskHasRoom,
}

/// A notification that a write group (the batches that share one fsync) has become durable.
///
/// Groups that had to wait for an earlier one are reported with it, as if they were one group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Flushed {
    /// The log generation (truncation count) when the write group was formed.
    pub generation: Generation,
    /// The end offset (exclusive) of the durable log.
    pub end_offset: Offset,
    /// The leader epoch of all batches in the write group.
    pub epoch: Epoch,
    /// The write group's location on disk.
    pub located: GroupLocation,
}

/// The log writer's counters since the log was opened.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WriterStats {
    /// The number of write groups flushed.
    pub groups: u64,
    /// The number of batches flushed.
    pub batches: u64,
    /// The total size of the flushed batches.
    pub bytes: u64,
    /// The number of flushes of the active segment, one per group commit.
    pub flushes: u64,
    /// The number of writes that only put small groups in their place.
    pub placements: u64,
    /// Segments that were sealed because they were full.
    pub rolls: u64,
    /// The number of completed truncations.
    pub truncations: u64,
}

/// Timestamps of a write group's I/O stages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GroupTimes {
    /// When the writes were submitted.
    pub started: Instant,
    /// When the writes completed and the flush was submitted.
    pub written: Instant,
    /// When the flush completed.
    pub flushed: Instant,
}

impl GroupTimes {
    /// Records that the write group became durable at `now`.
    ///
    /// If the writes were not seen to complete earlier, all of the time is attributed to the flush.
    /// This happens with synchronous writes, and when a worker thread reports the writes and the
    /// flush together.
    pub fn end(&mut self, now: Instant) {
        self.flushed = now;
        if self.written == now {
            self.written = self.started;
        }
    }

    /// Returns whether the measured flush time includes the writes.
    #[must_use]
    pub fn is_flush_all(&self) -> bool {
        self.written == self.started
    }
}

/// A log writer event with its timing.
#[derive(Clone, Copy, Debug)]
pub struct LogDone {
    /// The event that occurred.
    pub event: LogEvent,
    /// The I/O timestamps, if the event is a flushed write group.
    pub times: Option<GroupTimes>,
    /// Whether small groups may currently overlap, so that the writer gains from records that
    /// arrive during a flush.
    pub do_groups_overlap: bool,
}

/// An event or a fatal error from the log writer.
pub type LogReport = Result<LogDone, StorageError>;
