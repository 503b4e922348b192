//! Deletes obsolete segments and snapshots durably, and leaves their blocks to be freed in steps.
//!
//! A file reaches the queue of `disk/deleted_files.rs` only after its directory was flushed. If it
//! were truncated earlier, a power cut could bring its name back with only part of its content.

#[cfg(test)]
mod tests;

use crate::disk::deleted_files::DeletedFiles;
use crate::disk::{Disk, none_if_not_found};
use crate::error::{Context, Operation, StorageError};
use std::path::{Path, PathBuf};

/// Durably deletes `paths`, which are in `dir`. Missing files are skipped.
pub(crate) fn delete_files<D: Disk>(
    disk: &D,
    dir: &Path,
    paths: impl IntoIterator<Item = PathBuf>,
) -> Result<(), StorageError> {
    // Only a running node on a real disk has a queue.
    let queue = DeletedFiles::find_for_dir(dir);
    let mut held = Vec::new();
    for path in paths {
        if let Some(queue) = &queue {
            held.extend(queue.open_before_unlink(&path, held.len()));
        }
        none_if_not_found(disk.remove(&path)).during(Operation::Remove, &path)?;
    }
    disk.sync_dir(dir).during(Operation::FlushDir, dir)?;
    if let Some(queue) = queue {
        queue.add(held);
    }
    Ok(())
}
