//! Helpers that inject power failures and I/O errors into a simulated disk, and inspect its files
//! independently of the storage code.

use crate::rng::Rng;
use crate::world::setup::log_dir;
use quorate_format::WholeEntry;
use quorate_raft::Offset;
use quorate_storage::sim_disk::SimDisk;
use quorate_storage::{BLOCK_BYTES, Disk};
use std::io;
use std::path::{Path, PathBuf};

/// Schedules a power failure that lets exactly `operations - 1` more disk operations complete.
pub(crate) fn schedule_power_failure(disk: &SimDisk, operations: u64) {
    disk.crash_after(disk.operations() + operations - 1);
}

/// Schedules an I/O error for the n-th write or the n-th flush from now, where n is `operations`.
pub(crate) fn schedule_io_error(disk: &SimDisk, operations: u64, rng: &mut Rng) {
    if rng.chance(500) {
        disk.fail_flush(operations);
    } else {
        disk.fail_write(operations, io::ErrorKind::Other);
    }
}

/// Cancels all scheduled disk faults and removes the space limit.
pub(crate) fn cancel_disk_faults(disk: &SimDisk) {
    const NEVER: u64 = u64::MAX / 2;
    if !disk.is_crashed() {
        disk.crash_after(NEVER);
    }
    // The count is relative to now, and too large to be reached.
    disk.fail_flush(NEVER);
    disk.fail_write(NEVER, io::ErrorKind::Other);
    disk.limit_room(None);
}

/// Power-cycles the disk, which randomly loses unflushed data.
pub(crate) fn cut_power(disk: &SimDisk, rng: &mut Rng) {
    disk.crash(&mut || rng.next_u64());
}

/// The magic bytes of each block of the journal, which occupies the last blocks of a segment.
const JOURNAL_MAGIC: &[u8] = b"QRJ1";

/// Returns the base offset and path of the newest segment.
pub(crate) fn newest_segment(disk: &SimDisk) -> Option<(Offset, PathBuf)> {
    let dir = log_dir();
    let names = disk.list(&dir).ok()?;
    let name = names.iter().rfind(|name| name.ends_with(".log"))?;
    let base = name.split('.').next()?.parse().ok()?;
    Some((Offset(base), dir.join(name)))
}

/// Returns whether a node owns the blocks that a vote needs on a full disk.
pub(crate) fn has_space_for_votes(disk: &SimDisk) -> bool {
    let standby = disk.content(&log_dir().join("quorum-state.spare"));
    standby.is_some_and(|content| !content.is_empty())
}

/// Returns whether a segment contains only zeros and its journal.
pub(crate) fn is_segment_blank(content: &[u8]) -> bool {
    let mut blocks = content.chunks(BLOCK_BYTES);
    blocks.all(|block| block.starts_with(JOURNAL_MAGIC) || block.iter().all(|byte| *byte == 0))
}

/// Returns whether a segment has `batch` in its place or in an entry of its journal.
pub(crate) fn segment_has_batch(content: &[u8], batch: &[u8]) -> bool {
    let has_batch = |bytes: &[u8]| bytes.windows(batch.len()).any(|one| one == batch);
    let blocks = (0..content.len()).step_by(BLOCK_BYTES);
    let mut journaled = blocks.filter_map(|at| WholeEntry::decode(&content[at..])?.batches());
    has_batch(content) || journaled.any(|batches| has_batch(&batches))
}

/// Fills `segment` with the data of the segment `before`, as if the file had been reused without
/// zero-filling.
pub(crate) fn fill_segment_with_stale_data(disk: &SimDisk, before: &Path, segment: &Path) {
    let old = disk.content(before).unwrap_or_default();
    disk.edit(segment, |content| {
        let blocks = content.chunks_mut(BLOCK_BYTES).zip(old.chunks(BLOCK_BYTES));
        for (block, old) in blocks.filter(|(block, _)| !block.starts_with(JOURNAL_MAGIC)) {
            let bytes = block.len().min(old.len());
            block[..bytes].copy_from_slice(&old[..bytes]);
        }
    });
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_storage::{DiskFile, OpenMode};

    #[test]
    fn scheduled_power_failure_fires_at_exactly_the_chosen_disk_operation() {
        let disk = SimDisk::new();
        let dir = Path::new("/d");
        disk.create_dir_all(dir).unwrap();
        let file = disk.open(&dir.join("f"), OpenMode::Create).unwrap();
        schedule_power_failure(&disk, 2);
        assert!(file.write_at(b"a", 0).is_ok());
        assert!(file.write_at(b"b", 1).is_err());
        assert!(disk.is_crashed());
        cut_power(&disk, &mut Rng::new(1));
        assert!(!disk.is_crashed());
    }

    #[test]
    fn disk_keeps_working_after_its_faults_are_cancelled() {
        let disk = SimDisk::new();
        let dir = Path::new("/d");
        disk.create_dir_all(dir).unwrap();
        let file = disk.open(&dir.join("f"), OpenMode::Create).unwrap();
        schedule_power_failure(&disk, 1);
        schedule_io_error(&disk, 1, &mut Rng::new(1));
        cancel_disk_faults(&disk);
        assert!(file.write_at(b"a", 0).is_ok());
        assert!(file.sync_data().is_ok());
    }
}
