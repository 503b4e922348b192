//! The file that a `floor` member writes. It is zero-filled like a log segment, so that flushes
//! allocate no blocks.

use crate::measure::Outcome;
use quorate_ring::AlignedBuf;
use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::Path;

/// The number of bytes that each member writes per commit.
pub(super) const BLOCK_BYTES: usize = 4096;

/// The size of the file in blocks. Writes wrap around at the end.
const BLOCKS: u64 = 4096;
pub(super) const FILE_BYTES: u64 = BLOCKS * BLOCK_BYTES as u64;

/// Opens an unnamed file in `dir` for direct I/O, filled with zeros and flushed.
pub(crate) fn prepare(dir: &Path) -> Outcome<File> {
    let file = fill(dir).map_err(|error| format!("{}: {error}", dir.display()))?;
    Ok(file)
}

fn fill(dir: &Path) -> io::Result<File> {
    let path = dir.join(format!("quorate-floor-{}.tmp", std::process::id()));
    let mut options = OpenOptions::new();
    options
        .read(true)
        .write(true)
        .create_new(true)
        .custom_flags(libc::O_DIRECT);
    let file = options.open(&path)?;
    std::fs::remove_file(&path)?;
    let zeros = AlignedBuf::zeroed(1 << 20);
    for position in (0..FILE_BYTES).step_by(zeros.len()) {
        file.write_all_at(&zeros, position)?;
    }
    file.sync_all()?;
    Ok(file)
}

/// Returns the disk block to write for frame `number`.
pub(crate) fn block(number: u64) -> AlignedBuf {
    let mut block = AlignedBuf::zeroed(BLOCK_BYTES);
    block[..8].copy_from_slice(&number.to_le_bytes());
    block
}

/// Returns the file position of the block for frame `number`.
pub(crate) fn position(number: u64) -> u64 {
    number % BLOCKS * BLOCK_BYTES as u64
}
