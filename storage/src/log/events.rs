//! What the log writer tells its owner: what is durable, and what it counts.

use crate::error::StorageError;
use crate::log::write_group::GroupLocation;
use quorate_raft::{Epoch, Generation, Instant, Offset, OffsetAndEpoch};

/// What the disk has done.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogEvent {
    /// The log is durable up to an offset.
    Flushed(Flushed),
    /// The log was cut, durably, and everything before the cut is durable.
    Truncated {
        /// The generation that began.
        generation: Generation,
        /// The log end (exclusive).
        end_offset: Offset,
    },
    /// The log begins later now.
    Trimmed {
        /// Its first offset, and the epoch of the record before it.
        start: OffsetAndEpoch,
    },
    /// A snapshot has replaced the log, which is empty now.
    Replaced {
        /// The generation that began.
        generation: Generation,
        /// Where the log begins and ends, and the epoch of the record before it.
        at: OffsetAndEpoch,
    },
    /// The log is closed, and the clean-shutdown marker written if there was room for it.
    Closed,
    /// There is no room for what comes next: a segment, its index, or the start of an epoch. The
    /// log takes what still finds room in the active segment, and the rest waits; see
    /// [`LogWriter::try_again`](crate::LogWriter::try_again).
    DiskFull,
    /// There is room again.
    DiskHasRoom,
}

/// A group is durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Flushed {
    /// Truncations that had been carried out when the group was formed.
    pub generation: Generation,
    /// Everything below is durable (exclusive).
    pub end_offset: Offset,
    /// Of all batches of the group.
    pub epoch: Epoch,
    /// Where the group stands.
    pub located: GroupLocation,
}

/// Counts since the log was opened.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WriterStats {
    /// Groups that were flushed.
    pub groups: u64,
    /// Batches in them.
    pub batches: u64,
    /// Bytes of these batches.
    pub bytes: u64,
    /// Flushes of the active segment: one per group.
    pub flushes: u64,
    /// Segments that were sealed because they were full.
    pub rolls: u64,
    /// Truncations.
    pub truncations: u64,
}

/// When a group of the log was where.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GroupTimes {
    /// Its writes were handed to the ring.
    pub started: Instant,
    /// They were complete, and the flush was handed to the ring.
    pub written: Instant,
    /// It was flushed.
    pub flushed: Instant,
}

impl GroupTimes {
    /// The group is durable. If nobody saw the end of its writes before, its flush counts for all
    /// of the time: forced writes are their own flush, and a thread reports a whole chain at once.
    pub fn end(&mut self, now: Instant) {
        self.flushed = now;
        if self.written == now {
            self.written = self.started;
        }
    }

    /// Whether the flush includes the writes.
    #[must_use]
    pub fn is_flush_all(&self) -> bool {
        self.written == self.started
    }
}

/// Something that the log writer has done.
#[derive(Clone, Copy, Debug)]
pub struct LogDone {
    /// What.
    pub event: LogEvent,
    /// When the group was where, if it was one.
    pub times: Option<GroupTimes>,
}

/// What the log writer reports.
pub type LogReport = Result<LogDone, StorageError>;
