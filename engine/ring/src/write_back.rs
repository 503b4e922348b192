//! Sends a part of a buffered file to the disk, without the cost of an fsync.

use std::io;
use std::os::fd::{AsRawFd, OwnedFd};

/// Writes a range of the page cache to the device and waits, without making it durable. Does
/// nothing if `sync_file_range` is unavailable.
///
/// # Errors
/// Returns write errors, which a later fsync may not report again.
pub fn write_back_page_cache(file: &OwnedFd, start: u64, bytes: u64) -> io::Result<()> {
    let flags = libc::SYNC_FILE_RANGE_WRITE | libc::SYNC_FILE_RANGE_WAIT_AFTER;
    let start = start.cast_signed();
    let bytes = bytes.cast_signed();
    // SAFETY: the descriptor is open, and the call takes no memory.
    if unsafe { libc::sync_file_range(file.as_raw_fd(), start, bytes, flags) } == 0 {
        return Ok(());
    }
    let error = io::Error::last_os_error();
    match error.raw_os_error() {
        Some(libc::ENOSYS | libc::EPERM | libc::EINVAL | libc::EOPNOTSUPP) => Ok(()),
        _ => Err(error),
    }
}
