//! The I/O request for one write group, and the contract for executing it.

use crate::disk::{Disk, DiskFile, write_blocks};
use quorate_raft::Offset;
use quorate_ring::AlignedBuf;
use std::io;
use std::sync::Arc;

/// The most small groups that can be in flight together.
pub const JOURNAL_DEPTH_MAX: usize = 4;

/// The most requests that can be in flight together: the groups, one entry without batches, and
/// one write that puts batches in their place.
pub const GROUP_IOS_MAX: usize = JOURNAL_DEPTH_MAX + 2;

/// A write of whole blocks.
#[derive(Debug)]
pub struct BlockWrite {
    /// The block-aligned file position.
    pub position: u64,
    /// The blocks to write.
    pub blocks: AlignedBuf,
}

/// One or two writes to the active segment, which must become durable.
///
/// | request | `entry` | `data` |
/// |---|---|---|
/// | a small group | the batches | |
/// | a small group with a placement | the batches | all batches that are not in place |
/// | a large group | checksums | the batches, after any earlier ones that are not in place |
/// | a placement | | the batches of earlier small groups |
/// | a record of a placement | no batches | |
///
/// The driver must:
/// 1. Write all of `data` and `entry`, in any order. Repeat an interrupted or short write.
/// 2. Make both durable, by synchronous writes or by an fdatasync that starts after they complete.
///    A failed flush must not be retried, and must be reported before any later success.
/// 3. Return the value to `LogWriter::on_group_done`, with the buffers untouched.
///
/// The requests in flight are independent, and may be executed and returned in any order.
#[derive(Debug)]
pub struct GroupIo<D: Disk> {
    /// The active segment, opened for direct I/O.
    pub file: Arc<D::File>,
    /// Batches in their place, between the earlier bytes of their first block and zero padding.
    pub data: Option<BlockWrite>,
    /// An entry of the journal.
    pub entry: Option<BlockWrite>,
    /// The entry's sequence number, if there is an entry.
    pub(crate) sequence: Option<u64>,
    pub(crate) batch_bytes: usize,
}

/// The location of write groups in their segment, used to update the in-memory index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GroupLocation {
    /// Base offset of the segment.
    pub segment_base: Offset,
    /// Offset of the group's first record.
    pub base_offset: Offset,
    /// The file position where the group's first batch starts.
    pub position: u64,
    /// The file position where the group's last batch ends.
    pub end_position: u64,
}

impl<D: Disk> GroupIo<D> {
    /// Returns the size of the batches that this request commits. It is 0 for a placement and for
    /// its record.
    #[must_use]
    pub fn batch_bytes(&self) -> usize {
        self.batch_bytes
    }

    /// Returns the writes of this request.
    pub fn writes(&self) -> impl Iterator<Item = &BlockWrite> {
        self.data.iter().chain(&self.entry)
    }

    /// Writes and flushes on the calling thread. Used by tests, the simulator and nodes without
    /// io_uring.
    ///
    /// # Errors
    /// Returns the write or flush error, which is fatal.
    pub fn run_blocking(&self) -> io::Result<()> {
        for write in self.writes() {
            write_blocks(&*self.file, &write.blocks, write.position)?;
        }
        self.file.sync_data()
    }
}
