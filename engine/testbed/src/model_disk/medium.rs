//! The contents of a modelled disk, with an undo log of the writes that a power cut can lose.

use super::sparse_bytes::SparseBytes;
use std::collections::{BTreeSet, VecDeque};

/// The size of a sector, which is the unit of atomic writes.
const SECTOR_BYTES: usize = 512;

/// Counters of the I/O requests that a modelled disk has completed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DiskIoCounts {
    /// The number of read requests.
    pub reads: u64,
    /// The total number of bytes read.
    pub read_bytes: u64,
    /// The number of write requests.
    pub writes: u64,
    /// The total number of bytes written.
    pub written_bytes: u64,
    /// The number of write cache flushes.
    pub flushes: u64,
}

/// The undo record of a write that has not been flushed yet.
struct UnflushedWrite {
    /// The zero-based sequence number of the write.
    sequence_number: u64,
    position: usize,
    overwritten_bytes: Vec<u8>,
}

pub(super) struct DiskContents {
    /// The disk contents visible to reads, including unflushed writes.
    pub(super) bytes: SparseBytes,
    has_write_cache: bool,
    /// The unflushed writes, oldest first.
    unflushed_writes: VecDeque<UnflushedWrite>,
    pub(super) ignores_flushes: bool,
    /// The number of power cuts so far.
    pub(super) power_cut_count: u64,
    pub(super) io_counts: DiskIoCounts,
}

impl DiskContents {
    pub(super) fn new(bytes: usize, has_write_cache: bool) -> Self {
        Self {
            bytes: SparseBytes::new(bytes),
            has_write_cache,
            unflushed_writes: VecDeque::new(),
            ignores_flushes: false,
            power_cut_count: 0,
            io_counts: DiskIoCounts::default(),
        }
    }

    pub(super) fn read(&mut self, position: usize, length: usize) -> Vec<u8> {
        let read = self.bytes.read(position, length);
        self.io_counts.reads += 1;
        self.io_counts.read_bytes += read.len() as u64;
        read
    }

    pub(super) fn write(&mut self, position: usize, data: &[u8]) {
        assert!((position | data.len()).is_multiple_of(SECTOR_BYTES));
        if self.has_write_cache {
            self.unflushed_writes.push_back(UnflushedWrite {
                sequence_number: self.io_counts.writes,
                position,
                overwritten_bytes: self.bytes.read(position, data.len()),
            });
        }
        self.bytes.write(position, data);
        self.io_counts.writes += 1;
        self.io_counts.written_bytes += data.len() as u64;
    }

    /// Completes a flush. It covers only the first `writes` writes, which are those that had
    /// completed when the flush was submitted.
    pub(super) fn flush(&mut self, writes: u64) {
        self.io_counts.flushes += 1;
        if !self.ignores_flushes {
            self.unflushed_writes
                .retain(|write| write.sequence_number >= writes);
        }
    }

    /// Rolls each sector back to its newest write that was flushed or that `is_lost` spares.
    /// Returns the number of sector writes undone.
    pub(super) fn cut_power(&mut self, mut is_lost: impl FnMut() -> bool) -> u64 {
        let mut kept = BTreeSet::new();
        let mut lost = 0;
        while let Some(write) = self.unflushed_writes.pop_back() {
            let positions = (write.position..).step_by(SECTOR_BYTES);
            for (at, old) in positions.zip(write.overwritten_bytes.chunks(SECTOR_BYTES)) {
                if !kept.contains(&at) && is_lost() {
                    self.bytes.write(at, old);
                    lost += 1;
                } else {
                    kept.insert(at);
                }
            }
        }
        self.ignores_flushes = false;
        self.power_cut_count += 1;
        lost
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BYTES: usize = 3 * SECTOR_BYTES;

    /// Creates three sectors that were filled with 1, then 2, then 3. Only the first write is
    /// flushed.
    fn written(has_cache: bool) -> DiskContents {
        let mut medium = DiskContents::new(BYTES, has_cache);
        (1..=3).for_each(|value| medium.write(0, &[value; BYTES]));
        medium.flush(1);
        medium
    }

    fn sectors(medium: &DiskContents) -> Vec<u8> {
        let bytes = medium.bytes.read(0, BYTES);
        bytes.into_iter().step_by(SECTOR_BYTES).collect()
    }

    #[test]
    fn power_cut_leaves_each_sector_with_its_flushed_write_or_a_later_one() {
        let mut medium = written(true);
        let mut losses = [false, true, true, false, true].into_iter();
        assert_eq!(medium.cut_power(|| losses.next().unwrap()), 3);
        assert_eq!(sectors(&medium), [3, 2, 1]);
    }

    #[test]
    fn a_disk_without_a_cache_loses_no_finished_write() {
        let mut medium = written(false);
        assert_eq!(medium.cut_power(|| true), 0);
        assert_eq!(sectors(&medium), [3; 3]);
    }
}
