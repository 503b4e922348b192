//! Parts of finished files as memory, for commands that read them offline.
//!
//! A page that cannot be read ends the process with SIGBUS. So all pages are read before their
//! use, which reports an error instead. That pins no page, so a running node maps nothing.

use memmap2::{Advice, Mmap, MmapOptions};
use std::io;
use std::ops::Deref;
use std::os::fd::OwnedFd;

/// Bytes of a file that nobody changes any more.
#[derive(Debug)]
pub struct Mapped(Mmap);

impl Mapped {
    /// Maps `bytes` from `start` on, and reads them.
    ///
    /// # Errors
    /// If a block is bad, the file is shorter, or Linux is older than 5.14. A read tells more.
    pub fn of_finished(file: &OwnedFd, start: u64, bytes: usize) -> io::Result<Self> {
        // SAFETY: a finished file keeps its length and its bytes. A repair puts right bytes in
        // place of wrong ones, and readers check all bytes with bounds and a CRC.
        let map = unsafe { MmapOptions::new().offset(start).len(bytes).map(file) }?;
        let _ = map.advise(Advice::HugePage);
        map.advise(Advice::PopulateRead)?;
        Ok(Self(map))
    }
}

impl Deref for Mapped {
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
        assert_eq!(&*Mapped::of_finished(&file, 3, 5).unwrap(), b"ished");
        assert!(Mapped::of_finished(&file, 0, 1 << 20).is_err());
    }

    pub(crate) fn all() -> Vec<crate::harness::Trial> {
        tests![NOTHING:
            page_that_cannot_be_read_is_an_error_and_no_signal,
        ]
    }
}
