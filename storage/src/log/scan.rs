//! A sequential, CRC-checking batch reader, shared by recovery, reads, truncation and the tools.

use crate::disk::{DiskFile, is_retriable};
use crate::log::unplaced::UnplacedBatches;
use crate::segment::{BLOCK_BYTES, round_down_to_block};
use quorate_format::{BATCH_HEADER_BYTES, BatchError, BatchHeader};
use quorate_ring::{AlignedBuf, ReadOnlyMmap};
use std::io;
use std::ops::Deref;

/// The default read buffer size: large enough for most reads, yet quick to fill.
pub(crate) const READ_BUFFER_BYTES: usize = 256 * 1024;

/// The maximum number of attempts when a read is interrupted or short.
const READ_ATTEMPTS_MAX: usize = 64;

/// The number of bytes of an immutable file that are memory-mapped at a time.
const MMAP_WINDOW_BYTES: u64 = 64 << 20;

/// Why a scan stopped.
#[derive(Debug)]
pub(crate) enum ScanError {
    /// The disk failed.
    Io(io::Error),
    /// The bytes at the scanner's position are not a valid batch.
    Fault(BatchError),
}

/// A validated batch and its file position.
#[derive(Debug)]
pub(crate) struct ScannedBatch<'a> {
    pub position: u64,
    pub header: BatchHeader,
    pub bytes: &'a [u8],
}

/// A sequential reader of a file's batches. It reads aligned blocks, so it supports direct I/O.
#[derive(Debug)]
pub(crate) struct BatchScanner<R> {
    file: R,
    /// The file position at which the scan ends.
    end_position: u64,
    position: u64,
    buffer: AlignedBuf,
    buffer_file_position: u64,
    buffered_bytes: usize,
    /// The maximum size of a single read.
    read_bytes_max: usize,
    /// The size up to which one read may fetch the rest of a batch, even above that maximum.
    batch_read_bytes_max: usize,
    /// The file position past which a read fetches only what is needed.
    read_ahead_end: u64,
    /// A memory map that, if present, is used instead of `buffer`.
    mmap: Option<ReadOnlyMmap>,
    should_mmap: bool,
    unplaced: UnplacedBatches,
}

impl<R: Deref<Target: DiskFile + Sized>> BatchScanner<R> {
    /// Creates a scanner from `position` to `limit` or the end of the file, whichever comes first.
    pub(crate) fn new(file: R, position: u64, limit: u64) -> io::Result<Self> {
        Self::with_size_hint(file, position, limit, READ_BUFFER_BYTES)
    }

    /// Creates a scanner whose buffer is sized for reading about `bytes`.
    pub(crate) fn with_size_hint(
        file: R,
        position: u64,
        limit: u64,
        bytes: usize,
    ) -> io::Result<Self> {
        Self::with_buffer(AlignedBuf::zeroed(0), file, position, limit, bytes)
    }

    /// Creates a scanner that reuses `buffer`.
    pub(crate) fn with_buffer(
        mut buffer: AlignedBuf,
        file: R,
        position: u64,
        limit: u64,
        bytes: usize,
    ) -> io::Result<Self> {
        let end_position = limit.min(file.len()?);
        let there = usize::try_from(end_position.saturating_sub(round_down_to_block(position)));
        let wanted = there
            .unwrap_or(READ_BUFFER_BYTES)
            .min(bytes)
            .min(READ_BUFFER_BYTES);
        if buffer.len() < wanted {
            buffer = AlignedBuf::zeroed(wanted);
        }
        Ok(Self {
            file,
            end_position,
            position,
            buffer,
            buffer_file_position: 0,
            buffered_bytes: 0,
            read_bytes_max: usize::MAX,
            batch_read_bytes_max: 0,
            read_ahead_end: u64::MAX,
            mmap: None,
            should_mmap: false,
            unplaced: UnplacedBatches::default(),
        })
    }

    /// Limits each disk read to `bytes`, rounded up to whole blocks.
    pub(crate) fn set_read_size(&mut self, bytes: usize) {
        self.read_bytes_max = bytes.max(1).next_multiple_of(BLOCK_BYTES);
        self.batch_read_bytes_max = 0;
    }

    /// Lets one read fetch up to `bytes` of a batch whose size is known, until the next call of
    /// [`Self::set_read_size`].
    pub(crate) fn set_batch_read_size(&mut self, bytes: usize) {
        self.batch_read_bytes_max = bytes.next_multiple_of(BLOCK_BYTES);
    }

    /// Keeps reads from fetching bytes past `position` before they are needed.
    pub(crate) fn set_read_ahead_end(&mut self, position: u64) {
        self.read_ahead_end = position;
    }

    /// Reads the file anew from now on, as if `unplaced` were in their place, and not past `limit`.
    pub(crate) fn overlay(&mut self, unplaced: UnplacedBatches, limit: u64) {
        (self.mmap, self.should_mmap, self.buffered_bytes) = (None, false, 0);
        self.end_position = self.end_position.min(limit);
        self.unplaced = unplaced;
    }

    /// Returns the file position at which the scan ends.
    pub(crate) fn end_position(&self) -> u64 {
        self.end_position
    }

    /// Continues with the batch at `position`.
    pub(crate) fn seek(&mut self, position: u64) {
        self.position = position;
    }

    /// Returns the read buffer for reuse.
    pub(crate) fn into_buffer(self) -> AlignedBuf {
        self.buffer
    }

    /// Returns the file that is read.
    pub(crate) fn file(&self) -> &R::Target {
        &self.file
    }

    /// Returns the position of the next batch, or of the invalid batch after an error.
    pub(crate) fn position(&self) -> u64 {
        self.position
    }

    /// Prefetches the file up to position `end`, or as much of that as fits in the buffer.
    pub(crate) fn read_ahead_to_position(&mut self, end: u64) -> Result<(), ScanError> {
        let room = self.buffer.len().saturating_sub(BLOCK_BYTES) as u64;
        match end
            .min(self.end_position)
            .saturating_sub(self.position)
            .min(room)
        {
            0 => Ok(()),
            count => self.ensure_buffered(count as usize).map(|_| ()),
        }
    }

    /// Returns the next batch's header without advancing or checking its CRC.
    pub(crate) fn peek(&mut self) -> Result<Option<BatchHeader>, ScanError> {
        let left = self.end_position.saturating_sub(self.position);
        if left == 0 {
            return Ok(None);
        }
        let left = usize::try_from(left).unwrap_or(usize::MAX);
        let at = self.ensure_buffered(left.min(BATCH_HEADER_BYTES))?;
        let header = BatchHeader::parse(
            &self.mmap.as_deref().unwrap_or(&self.buffer)[at..at + left.min(BATCH_HEADER_BYTES)],
        )
        .map_err(ScanError::Fault)?;
        let size = header.size;
        if size > left {
            return Err(ScanError::Fault(BatchError::Cut {
                needed: size,
                found: left,
            }));
        }
        Ok(Some(header))
    }

    /// Reads and validates the next batch. Returns `None` at the limit.
    ///
    /// # Errors
    /// Returns `Fault`, without advancing, if the batch is incomplete or corrupt.
    pub(crate) fn next(&mut self) -> Result<Option<ScannedBatch<'_>>, ScanError> {
        let Some(header) = self.peek()? else {
            return Ok(None);
        };
        let size = header.size;
        let at = self.ensure_buffered(size)?;
        let bytes = &self.mmap.as_deref().unwrap_or(&self.buffer)[at..at + size];
        header.check_whole(bytes).map_err(ScanError::Fault)?;
        let position = self.position;
        self.position += size as u64;
        Ok(Some(ScannedBatch {
            position,
            header,
            bytes,
        }))
    }

    /// Buffers the next `count` bytes and returns their index in the buffer.
    fn ensure_buffered(&mut self, count: usize) -> Result<usize, ScanError> {
        let window_end = self.buffer_file_position + self.buffered_bytes as u64;
        if self.position < self.buffer_file_position || self.position + count as u64 > window_end {
            self.refill_buffer(count).map_err(ScanError::Io)?;
        }
        Ok((self.position - self.buffer_file_position) as usize)
    }

    /// Enables memory-mapped reads if `should_mmap` is set. Only tools may use this, on files that
    /// no longer change.
    pub(crate) fn with_mmap(self, should_mmap: bool) -> Self {
        Self {
            should_mmap,
            ..self
        }
    }

    /// Refills the buffer to cover `count` bytes, keeping blocks that were already read.
    fn refill_buffer(&mut self, count: usize) -> io::Result<()> {
        let start = round_down_to_block(self.position);
        if self.should_mmap {
            self.mmap = self.file.map(
                start,
                (self.end_position - start).min(MMAP_WINDOW_BYTES + count as u64) as usize,
            );
            (self.buffer_file_position, self.buffered_bytes) =
                (start, self.mmap.as_ref().map_or(0, |map| map.len()));
            self.should_mmap = self.mmap.is_some();
            if self.should_mmap {
                return Ok(());
            }
        }
        let loaded =
            self.buffer_file_position..self.buffer_file_position + self.buffered_bytes as u64;
        let kept = if loaded.contains(&start) {
            (start - loaded.start) as usize..self.buffered_bytes
        } else {
            0..0
        };
        (self.buffer_file_position, self.buffered_bytes) = (start, kept.len());
        if count + BLOCK_BYTES > self.buffer.len() {
            let mut larger = AlignedBuf::contiguous(count + BLOCK_BYTES);
            larger[..kept.len()].copy_from_slice(&self.buffer[kept]);
            self.buffer = larger;
        } else {
            self.buffer.copy_within(kept, 0);
        }
        let needed = (self.position - start) as usize + count;
        while self.buffered_bytes < needed {
            let missing = (needed - self.buffered_bytes).next_multiple_of(BLOCK_BYTES);
            let at = start + self.buffered_bytes as u64;
            let ahead = self.read_ahead_end.saturating_sub(at);
            let ahead =
                (ahead.min(self.buffer.len() as u64) as usize).next_multiple_of(BLOCK_BYTES);
            let step = missing
                .min(self.batch_read_bytes_max)
                .max(self.read_bytes_max)
                .min(missing.max(ahead));
            let free = &mut self.buffer[self.buffered_bytes..];
            let step = free.len().min(step);
            // Not up to the end of the file: a segment that is sealed meanwhile ends at the limit.
            let wanted = (self.end_position - at).min(step as u64) as usize;
            read_blocks(&*self.file, &mut free[..step], at, wanted)?;
            self.unplaced.copy_into(&mut free[..wanted], at);
            self.buffered_bytes += wanted;
        }
        Ok(())
    }
}

/// Reads at least `wanted` bytes at `start`. A short read restarts from the beginning, because
/// direct I/O cannot resume mid-block.
///
/// # Errors
/// Returns `UnexpectedEof` if the file is too short, or any other I/O error.
pub(crate) fn read_blocks(
    file: &impl DiskFile,
    buf: &mut [u8],
    start: u64,
    wanted: usize,
) -> io::Result<()> {
    for _ in 0..READ_ATTEMPTS_MAX {
        match file.read_at(buf, start) {
            Ok(count) if count >= wanted => return Ok(()),
            Ok(_) => {}
            Err(error) if is_retriable(&error) => {}
            Err(error) => return Err(error),
        }
    }
    Err(io::Error::from(io::ErrorKind::UnexpectedEof))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::{Disk, OpenMode};
    use crate::sim_disk::SimDisk;
    use quorate_format::snapshot_header_batch;
    use std::path::Path;

    #[test]
    fn segment_that_is_sealed_during_a_scan_is_read_to_its_end() {
        let disk = SimDisk::new();
        let path = Path::new("/log/segment");
        disk.create_dir_all(Path::new("/log")).unwrap();
        let mut content = snapshot_header_batch(1);
        let end = content.len() as u64;
        content.resize(4 * BLOCK_BYTES, 0);
        disk.put(path, &content);
        let file = disk.open(path, OpenMode::Update).unwrap();
        let mut scanner = BatchScanner::new(&file, 0, end).unwrap();
        file.set_len(end).unwrap();
        assert!(scanner.next().unwrap().is_some());
        assert!(scanner.next().unwrap().is_none());
    }
}
