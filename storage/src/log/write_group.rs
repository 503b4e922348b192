//! The I/O request for one write group, and the contract for executing it.

use crate::disk::{Disk, DiskFile, is_retriable};
use quorate_raft::{Epoch, Generation, Offset};
use quorate_ring::AlignedBuf;
use std::io;
use std::sync::Arc;

/// A group of batches to be written and flushed.
///
/// The driver must:
/// 1. Write all of `data` at `data_position` and all of `mark` at `mark_position`, in any order.
///    After an interrupted or short write, repeat both.
/// 2. Call fdatasync once both writes are complete. A failed flush must not be retried.
/// 3. Return the value to `LogWriter::on_group_done`, with the buffers untouched.
///
/// A driver that calls `LogWriter::on_group_written` may receive the next group during the flush.
/// Flushes must be submitted in group order.
#[derive(Debug)]
pub struct GroupIo<D: Disk> {
    /// The active segment, opened for direct I/O.
    pub file: Arc<D::File>,
    /// The block-aligned file position for `data`.
    pub data_position: u64,
    /// The blocks to write: the existing bytes of the last partial block, the new batches, and zero
    /// padding.
    pub data: AlignedBuf,
    /// The block-aligned file position for the recovery metadata in `mark`.
    pub mark_position: u64,
    /// One block of metadata that lets recovery distinguish a torn write of `data` from corruption.
    pub mark: AlignedBuf,
    pub(crate) summary: WriteGroupSummary,
}

/// The log state to report once a write group is flushed.
#[derive(Clone, Debug)]
pub(crate) struct WriteGroupSummary {
    pub sequence: u64,
    pub generation: Generation,
    pub end_offset: Offset,
    pub end_epoch: Epoch,
    pub batch_count: u64,
    pub location: GroupLocation,
}

/// The location of a write group on disk, used to update the in-memory index.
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

/// The maximum number of attempts when writes are interrupted or short.
const WRITE_ATTEMPTS_MAX: usize = 16;

impl<D: Disk> GroupIo<D> {
    /// Writes and flushes the group on the calling thread. Used by tests, the simulator and nodes
    /// without io_uring.
    ///
    /// # Errors
    /// Returns the write or flush error, which is fatal.
    pub fn run_blocking(&self) -> io::Result<()> {
        for _ in 0..WRITE_ATTEMPTS_MAX {
            if self.attempt_write()? {
                return self.file.sync_data();
            }
        }
        Err(io::Error::from(io::ErrorKind::WriteZero))
    }

    /// Makes one attempt to write the batches and their recovery metadata. Returns whether both
    /// were written in full.
    fn attempt_write(&self) -> io::Result<bool> {
        let writes = [
            (&self.data, self.data_position),
            (&self.mark, self.mark_position),
        ];
        for (buf, position) in writes {
            match self.file.write_at(buf, position) {
                Ok(written) if written == buf.len() => {}
                Ok(_) => return Ok(false),
                Err(error) if is_retriable(&error) => return Ok(false),
                Err(error) => return Err(error),
            }
        }
        Ok(true)
    }
}
