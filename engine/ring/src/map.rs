//! Memory-mapped reads of immutable files, for offline commands.
//!
//! Touching an unreadable page raises SIGBUS, so all pages are populated up front, which returns an
//! error instead. They can still be evicted later, so a running node never maps files.

use memmap2::{Advice, Mmap, MmapOptions};
use std::io;
use std::ops::Deref;
use std::os::fd::OwnedFd;

/// A read-only mapping of part of a file that is no longer written.
#[derive(Debug)]
pub struct ReadOnlyMmap(Mmap);

impl ReadOnlyMmap {
    /// Maps `bytes` bytes at position `start` and populates the pages.
    ///
    /// # Errors
    /// Fails on a bad block, a short file or Linux older than 5.14. An ordinary read gives a more
    /// specific error.
    pub fn map_immutable_range(file: &OwnedFd, start: u64, bytes: usize) -> io::Result<Self> {
        // SAFETY: a finished file keeps its length and its bytes. A repair puts right bytes in
        // place of wrong ones, and readers check all bytes with bounds and a CRC.
        let map = unsafe { MmapOptions::new().offset(start).len(bytes).map(file) }?;
        let _ = map.advise(Advice::HugePage);
        map.advise(Advice::PopulateRead)?;
        Ok(Self(map))
    }
}

impl Deref for ReadOnlyMmap {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.0
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use std::io::Write;

    fn page_that_cannot_be_read_is_an_error_and_no_signal() {
        let mut file = tempfile::tempfile().unwrap();
        file.write_all(b"finished").unwrap();
        let file = OwnedFd::from(file);
        assert_eq!(
            &*ReadOnlyMmap::map_immutable_range(&file, 3, 5).unwrap(),
            b"ished"
        );
        assert!(ReadOnlyMmap::map_immutable_range(&file, 0, 1 << 20).is_err());
    }

    pub(crate) fn all() -> Vec<crate::harness::Trial> {
        tests![NOTHING:
            page_that_cannot_be_read_is_an_error_and_no_signal,
        ]
    }
}
