//! A sequential, CRC-checking batch reader, shared by recovery, reads, truncation and the tools.

use crate::disk::{DiskFile, is_retriable};
use crate::segment::{BLOCK_BYTES, block_floor};
use quorate_format::{BATCH_HEADER_BYTES, BatchError, BatchHeader};
use quorate_ring::{AlignedBuf, Mapped};
use std::io;
use std::ops::Deref;

/// The default read buffer size: large enough for most reads, yet quick to fill.
pub(crate) const WINDOW_BYTES: usize = 256 * 1024;

/// The maximum number of attempts when a read is interrupted or short.
const ATTEMPTS_MAX: usize = 64;

/// The number of bytes of an immutable file that are memory-mapped at a time.
const MAP_BYTES: u64 = 64 << 20;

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
pub(crate) struct Scanner<R> {
    file: R,
    /// The file position at which the scan ends.
    limit: u64,
    position: u64,
    window: AlignedBuf,
    window_start: u64,
    window_filled: usize,
    /// The maximum size of a single read.
    read_bytes_max: usize,
    /// A memory map that, if present, is used instead of `window`.
    map: Option<Mapped>,
    maps: bool,
}

impl<R: Deref<Target: DiskFile + Sized>> Scanner<R> {
    /// Creates a scanner from `position` to `limit` or the end of the file, whichever comes first.
    pub(crate) fn new(file: R, position: u64, limit: u64) -> io::Result<Self> {
        Self::with_size_hint(file, position, limit, WINDOW_BYTES)
    }

    /// Creates a scanner whose buffer is sized for reading about `bytes`.
    pub(crate) fn with_size_hint(
        file: R,
        position: u64,
        limit: u64,
        bytes: usize,
    ) -> io::Result<Self> {
        Self::reusing(AlignedBuf::zeroed(0), file, position, limit, bytes)
    }

    /// Creates a scanner that reuses the buffer `window`.
    pub(crate) fn reusing(
        mut window: AlignedBuf,
        file: R,
        position: u64,
        limit: u64,
        bytes: usize,
    ) -> io::Result<Self> {
        let limit = limit.min(file.len()?);
        let there = usize::try_from(limit.saturating_sub(block_floor(position)));
        let wanted = there.unwrap_or(WINDOW_BYTES).min(bytes).min(WINDOW_BYTES);
        if window.len() < wanted {
            window = AlignedBuf::zeroed(wanted);
        }
        Ok(Self {
            file,
            limit,
            position,
            window,
            window_start: 0,
            window_filled: 0,
            read_bytes_max: usize::MAX,
            map: None,
            maps: false,
        })
    }

    /// Limits each disk read to `bytes`, rounded up to whole blocks.
    pub(crate) fn set_read_size(&mut self, bytes: usize) {
        self.read_bytes_max = bytes.max(1).next_multiple_of(BLOCK_BYTES);
    }

    /// Continues with the batch at `position`.
    pub(crate) fn seek(&mut self, position: u64) {
        self.position = position;
    }

    /// Returns the read buffer for reuse.
    pub(crate) fn into_buffer(self) -> AlignedBuf {
        self.window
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
    pub(crate) fn read_ahead_to(&mut self, end: u64) -> Result<(), ScanError> {
        let room = self.window.len().saturating_sub(BLOCK_BYTES) as u64;
        match end.min(self.limit).saturating_sub(self.position).min(room) {
            0 => Ok(()),
            count => self.load(count as usize).map(|_| ()),
        }
    }

    /// Returns the next batch's header without advancing or checking its CRC.
    pub(crate) fn peek(&mut self) -> Result<Option<BatchHeader>, ScanError> {
        let left = self.limit.saturating_sub(self.position);
        if left == 0 {
            return Ok(None);
        }
        let left = usize::try_from(left).unwrap_or(usize::MAX);
        let at = self.load(left.min(BATCH_HEADER_BYTES))?;
        let header = BatchHeader::parse(
            &self.map.as_deref().unwrap_or(&self.window)[at..at + left.min(BATCH_HEADER_BYTES)],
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
        let at = self.load(size)?;
        let bytes = &self.map.as_deref().unwrap_or(&self.window)[at..at + size];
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
    fn load(&mut self, count: usize) -> Result<usize, ScanError> {
        let window_end = self.window_start + self.window_filled as u64;
        if self.position < self.window_start || self.position + count as u64 > window_end {
            self.refill(count).map_err(ScanError::Io)?;
        }
        Ok((self.position - self.window_start) as usize)
    }

    /// Enables memory-mapped reads if `maps` is set. Only tools may use this, on files that no
    /// longer change.
    pub(crate) fn mapping(self, maps: bool) -> Self {
        Self { maps, ..self }
    }

    /// Refills the buffer to cover `count` bytes, keeping blocks that were already read.
    fn refill(&mut self, count: usize) -> io::Result<()> {
        let start = block_floor(self.position);
        if self.maps {
            self.map = self.file.map(
                start,
                (self.limit - start).min(MAP_BYTES + count as u64) as usize,
            );
            (self.window_start, self.window_filled) =
                (start, self.map.as_ref().map_or(0, |map| map.len()));
            self.maps = self.map.is_some();
            if self.maps {
                return Ok(());
            }
        }
        let loaded = self.window_start..self.window_start + self.window_filled as u64;
        let kept = if loaded.contains(&start) {
            (start - loaded.start) as usize..self.window_filled
        } else {
            0..0
        };
        (self.window_start, self.window_filled) = (start, kept.len());
        if count + BLOCK_BYTES > self.window.len() {
            let mut larger = AlignedBuf::contiguous(count + BLOCK_BYTES);
            larger[..kept.len()].copy_from_slice(&self.window[kept]);
            self.window = larger;
        } else {
            self.window.copy_within(kept, 0);
        }
        while self.window_filled < (self.position - start) as usize + count {
            let at = start + self.window_filled as u64;
            let free = &mut self.window[self.window_filled..];
            let step = free.len().min(self.read_bytes_max);
            // Not up to the end of the file: a segment that is sealed meanwhile ends at the limit.
            let wanted = (self.limit - at).min(step as u64) as usize;
            read_blocks(&*self.file, &mut free[..step], at, wanted)?;
            self.window_filled += wanted;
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
    for _ in 0..ATTEMPTS_MAX {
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
        let mut scanner = Scanner::new(&file, 0, end).unwrap();
        file.set_len(end).unwrap();
        assert!(scanner.next().unwrap().is_some());
        assert!(scanner.next().unwrap().is_none());
    }
}
