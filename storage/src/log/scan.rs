//! Reads a segment file batch by batch, each checked by its CRC. Serves recovery, reads,
//! truncation, verify and dump; decides nothing about what it finds.

use crate::disk::{DiskFile, is_retriable};
use crate::segment::{BLOCK_BYTES, block_floor};
use quorate_format::{BATCH_HEADER_BYTES, BatchError, BatchHeader};
use quorate_ring::{AlignedBuf, Mapped};
use std::io;
use std::ops::Deref;

/// Bytes read at once: enough for most reads, and fast to begin with.
pub(crate) const WINDOW_BYTES: usize = 256 * 1024;

/// How often a read that was interrupted or cut short is done again.
const ATTEMPTS_MAX: usize = 64;

/// Bytes of a finished file that are mapped at once.
const MAP_BYTES: u64 = 64 << 20;

/// Why a scan stopped.
#[derive(Debug)]
pub(crate) enum ScanError {
    /// The disk failed.
    Io(io::Error),
    /// What stands at the scanner's position is not a whole batch.
    Fault(BatchError),
}

/// One batch and where it stands.
#[derive(Debug)]
pub(crate) struct Scanned<'a> {
    pub position: u64,
    pub header: BatchHeader,
    pub bytes: &'a [u8],
}

/// Walks over the batches of a file. Reads whole aligned blocks, so direct files serve as well.
#[derive(Debug)]
pub(crate) struct Scanner<R> {
    file: R,
    /// Batches end here at the latest.
    limit: u64,
    position: u64,
    window: AlignedBuf,
    window_start: u64,
    window_filled: usize,
    /// Bytes of one read from the file, at most.
    step: usize,
    /// Stands in for the window.
    map: Option<Mapped>,
    maps: bool,
}

impl<R: Deref<Target: DiskFile + Sized>> Scanner<R> {
    /// A scanner of the bytes from `position` to `limit`, or to the end of the file if that is
    /// first.
    pub(crate) fn new(file: R, position: u64, limit: u64) -> io::Result<Self> {
        Self::of_some(file, position, limit, WINDOW_BYTES)
    }

    /// The same for who wants about `bytes` of them only, and reads no more than that at once.
    pub(crate) fn of_some(file: R, position: u64, limit: u64, bytes: usize) -> io::Result<Self> {
        Self::reusing(AlignedBuf::zeroed(0), file, position, limit, bytes)
    }

    /// The same with the window of an earlier scanner.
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
            step: usize::MAX,
            map: None,
            maps: false,
        })
    }

    /// Reads about `bytes` at once, however large the window or a batch is.
    pub(crate) fn set_step(&mut self, bytes: usize) {
        self.step = bytes.max(1).next_multiple_of(BLOCK_BYTES);
    }

    /// Continues with the batch at `position`.
    pub(crate) fn seek(&mut self, position: u64) {
        self.position = position;
    }

    /// The window, for the next scanner.
    pub(crate) fn into_window(self) -> AlignedBuf {
        self.window
    }

    /// The file that is read.
    pub(crate) fn file(&self) -> &R::Target {
        &self.file
    }

    /// Where the next batch begins, or the one that is faulty.
    pub(crate) fn position(&self) -> u64 {
        self.position
    }

    /// Reads the bytes up to `end` at once, as far as the window holds them.
    pub(crate) fn read_ahead_to(&mut self, end: u64) -> Result<(), ScanError> {
        let room = self.window.len().saturating_sub(BLOCK_BYTES) as u64;
        match end.min(self.limit).saturating_sub(self.position).min(room) {
            0 => Ok(()),
            count => self.load(count as usize).map(|_| ()),
        }
    }

    /// The header of the next batch, whose CRC is not checked yet.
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

    /// The next batch; `None` exactly at the limit.
    ///
    /// # Errors
    /// `Fault` if there is no whole batch; the position stays.
    pub(crate) fn next(&mut self) -> Result<Option<Scanned<'_>>, ScanError> {
        let Some(header) = self.peek()? else {
            return Ok(None);
        };
        let size = header.size;
        let at = self.load(size)?;
        let bytes = &self.map.as_deref().unwrap_or(&self.window)[at..at + size];
        header.check_whole(bytes).map_err(ScanError::Fault)?;
        let position = self.position;
        self.position += size as u64;
        Ok(Some(Scanned {
            position,
            header,
            bytes,
        }))
    }

    /// Makes `count` bytes from the position on available and returns where in the window they are.
    fn load(&mut self, count: usize) -> Result<usize, ScanError> {
        let window_end = self.window_start + self.window_filled as u64;
        if self.position < self.window_start || self.position + count as u64 > window_end {
            self.refill(count).map_err(ScanError::Io)?;
        }
        Ok((self.position - self.window_start) as usize)
    }

    /// Reads through a memory map if `maps`. That is only for finished files, and never for a node.
    pub(crate) fn mapping(self, maps: bool) -> Self {
        Self { maps, ..self }
    }

    /// Keeps the blocks from the position on, so that none is read twice.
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
        let kept = match loaded.contains(&start) {
            true => (start - loaded.start) as usize..self.window_filled,
            false => 0..0,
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
            let step = free.len().min(self.step);
            // Not up to the end of the file: a segment that is sealed meanwhile ends at the limit.
            let wanted = (self.limit - at).min(step as u64) as usize;
            read_blocks(&*self.file, &mut free[..step], at, wanted)?;
            self.window_filled += wanted;
        }
        Ok(())
    }
}

/// Fills the first `wanted` bytes of `buf` from `start` on, which must be there. A short read is
/// done again from the start, as a direct file can't be read from the middle of a block.
///
/// # Errors
/// `UnexpectedEof` if the file is shorter; else what the file system says.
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
        let (disk, path) = (SimDisk::new(), Path::new("/log/segment"));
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
