//! The file that a `floor` member writes. It is zero-filled like a log segment, so that flushes
//! allocate no blocks.

use crate::measure::Outcome;
use crate::systems::bare_ring::create_zeroed_file;
use quorate_ring::AlignedBuf;
use std::fs::File;
use std::path::Path;

/// The number of bytes that each member writes per commit.
pub(super) const BLOCK_BYTES: usize = 4096;

/// The size of the file in blocks. Writes wrap around at the end.
const FILE_BLOCKS: u64 = 4096;
pub(super) const FILE_BYTES: u64 = FILE_BLOCKS * BLOCK_BYTES as u64;

/// Opens an unnamed file in `dir` for direct I/O, filled with zeros and flushed.
pub(crate) fn create_file(dir: &Path) -> Outcome<File> {
    let path = dir.join(format!("quorate-floor-{}.tmp", std::process::id()));
    let file = create_zeroed_file(&path, FILE_BYTES)
        .map_err(|error| format!("{}: {error}", dir.display()))?;
    Ok(file)
}

/// Returns the disk block to write for frame `number`.
pub(crate) fn build_block(number: u64) -> AlignedBuf {
    let mut block = AlignedBuf::zeroed(BLOCK_BYTES);
    block[..8].copy_from_slice(&number.to_le_bytes());
    block
}

/// Returns the file position of the block for frame `number`.
pub(crate) fn block_position(number: u64) -> u64 {
    number % FILE_BLOCKS * BLOCK_BYTES as u64
}
