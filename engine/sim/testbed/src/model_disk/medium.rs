//! The bytes of a modelled disk, and the part of them that a power cut can take back.

use std::collections::{BTreeSet, VecDeque};

/// The unit that is written whole or not at all.
const SECTOR_BYTES: usize = 512;

/// Finished requests of a modelled disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DiskCounts {
    /// Requests that read.
    pub reads: u64,
    /// Their bytes.
    pub read_bytes: u64,
    /// Requests that wrote.
    pub writes: u64,
    /// Their bytes.
    pub written_bytes: u64,
    /// Flushes of the write cache.
    pub flushes: u64,
}

/// A write that is only in the cache.
struct Cached {
    /// The count of writes before it.
    number: u64,
    position: usize,
    overwritten: Vec<u8>,
}

pub(super) struct Medium {
    /// As a read sees them.
    bytes: Vec<u8>,
    has_cache: bool,
    /// Oldest first.
    cache: VecDeque<Cached>,
    pub(super) ignores_flushes: bool,
    /// Power cuts so far.
    pub(super) cuts: u64,
    pub(super) counts: DiskCounts,
}

impl Medium {
    pub(super) fn new(bytes: usize, has_cache: bool) -> Self {
        Self {
            bytes: vec![0; bytes],
            has_cache,
            cache: VecDeque::new(),
            ignores_flushes: false,
            cuts: 0,
            counts: DiskCounts::default(),
        }
    }

    pub(super) fn read(&mut self, position: usize, length: usize) -> &[u8] {
        let rest = self.bytes.get(position..).unwrap_or_default();
        let read = &rest[..length.min(rest.len())];
        self.counts.reads += 1;
        self.counts.read_bytes += read.len() as u64;
        read
    }

    pub(super) fn write(&mut self, position: usize, data: &[u8]) {
        assert!((position | data.len()).is_multiple_of(SECTOR_BYTES));
        let place = &mut self.bytes[position..position + data.len()];
        if self.has_cache {
            self.cache.push_back(Cached {
                number: self.counts.writes,
                position,
                overwritten: place.to_vec(),
            });
        }
        place.copy_from_slice(data);
        self.counts.writes += 1;
        self.counts.written_bytes += data.len() as u64;
    }

    /// Ends a flush that began when `writes` writes had finished. It covers no later one.
    pub(super) fn flush(&mut self, writes: u64) {
        self.counts.flushes += 1;
        if !self.ignores_flushes {
            self.cache.retain(|write| write.number >= writes);
        }
    }

    /// Each sector keeps its newest write that is not lost. Returns the number of lost ones.
    pub(super) fn cut_power(&mut self, mut is_lost: impl FnMut() -> bool) -> u64 {
        let mut kept = BTreeSet::new();
        let mut lost = 0;
        while let Some(write) = self.cache.pop_back() {
            let positions = (write.position..).step_by(SECTOR_BYTES);
            for (at, old) in positions.zip(write.overwritten.chunks(SECTOR_BYTES)) {
                if !kept.contains(&at) && is_lost() {
                    self.bytes[at..at + SECTOR_BYTES].copy_from_slice(old);
                    lost += 1;
                } else {
                    kept.insert(at);
                }
            }
        }
        self.ignores_flushes = false;
        self.cuts += 1;
        lost
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BYTES: usize = 3 * SECTOR_BYTES;

    /// Three sectors, each written with 1, 2 and 3. A flush began after the first write.
    fn written(has_cache: bool) -> Medium {
        let mut medium = Medium::new(BYTES, has_cache);
        (1..=3).for_each(|value| medium.write(0, &[value; BYTES]));
        medium.flush(1);
        medium
    }

    fn sectors(medium: &Medium) -> Vec<u8> {
        medium.bytes.iter().copied().step_by(SECTOR_BYTES).collect()
    }

    #[test]
    fn a_cut_leaves_each_sector_with_its_flushed_write_or_a_later_one() {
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
