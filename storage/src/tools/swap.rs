//! Replaces the files of a log's folder, and keeps the old ones in a folder inside it. The log's
//! folder itself stays, because a disk may be mounted there.
//!
//! `partition.metadata` leaves first and arrives last. No release starts without it, so no node
//! sees a mixture. An interruption before it has left changes nothing. After that, [`finish_swap`]
//! completes the swap.

use crate::disk::file_disk::FileDisk;
use crate::disk::{Disk, none_if_not_found};
use crate::error::{Context, Operation, StorageError};
use crate::log::state_file::PARTITION_METADATA_NAME;
use crate::segment::SPARE_NAME;
use std::fs;
use std::path::{Path, PathBuf};

/// The staging directory for the new files.
const NEW: &str = "recover-new";
/// The directory that collects the old log's files while `quorate recover` replaces them.
const OLD: &str = "recover-old";

/// The file that records which access control the records need. It stays in place during a swap,
/// because the new log has the same records.
#[doc(hidden)]
pub const ENFORCED_NAME: &str = "quorate-enforced";

fn has_log(dir: &Path) -> bool {
    dir.join(PARTITION_METADATA_NAME).exists()
}

/// Returns whether `quorate recover` was interrupted while it moved the files of the log in `dir`.
#[doc(hidden)]
#[must_use]
pub fn is_swap_interrupted(dir: &Path) -> bool {
    let old = dir.join(OLD);
    !has_log(dir) && has_log(&dir.join(NEW)) && (has_log(&old) || !old.exists())
}

/// Creates an empty staging directory for a replacement log and returns its path. The files that
/// the caller puts there must include `partition.metadata`.
pub(super) fn prepare_swap(dir: &Path) -> Result<PathBuf, StorageError> {
    abort_swap(dir)?;
    // In this order, files that were only prepared never look like an interrupted swap.
    for name in [OLD, NEW] {
        let path = dir.join(name);
        fs::create_dir(&path).during(Operation::CreateDir, &path)?;
        sync(dir)?;
    }
    Ok(dir.join(NEW))
}

/// Removes the staging directories of a log replacement that has not started moving files.
pub(super) fn abort_swap(dir: &Path) -> Result<(), StorageError> {
    assert!(!is_swap_interrupted(dir), "{}", dir.display());
    let new = dir.join(NEW);
    let old = dir.join(OLD);
    none_if_not_found(fs::remove_dir_all(&new)).during(Operation::Remove, &new)?;
    sync(dir)?;
    none_if_not_found(fs::remove_dir(&old)).during(Operation::Remove, &old)?;
    Ok(())
}

/// Returns the name of the subdirectory of `dir` in which the next `quorate recover` will keep the
/// old log.
pub(super) fn next_archive_name(dir: &Path) -> String {
    let mut names = (1_u32..).map(|number| format!("before-recover-{number}"));
    let free = names.find(|name| !dir.join(name).exists());
    free.expect("a free number")
}

/// Replaces the log files in `dir` with those in the staging directory.
pub(super) fn swap(dir: &Path) -> Result<(), StorageError> {
    if !has_log(dir) {
        // Its move marks the beginning of the swap. No node starts with an empty one.
        let path = dir.join(PARTITION_METADATA_NAME);
        fs::write(&path, "").during(Operation::Write, &path)?;
    }
    move_files(dir, &dir.join(OLD), &[PARTITION_METADATA_NAME.to_owned()])?;
    finish_swap(dir)
}

/// Finishes replacing the log files in `dir`, if `quorate recover` was interrupted while moving
/// them.
///
/// # Errors
/// Returns any I/O error. The call can be repeated.
#[doc(hidden)]
pub fn finish_swap(dir: &Path) -> Result<(), StorageError> {
    if !is_swap_interrupted(dir) {
        return Ok(());
    }
    let new = dir.join(NEW);
    let old = dir.join(OLD);
    if old.exists() {
        // It holds only zeros, and the next start needs its room.
        let spare = dir.join(SPARE_NAME);
        none_if_not_found(FileDisk.remove(&spare)).during(Operation::Remove, &spare)?;
        let mut names = files(dir)?;
        names.retain(|name| name != ENFORCED_NAME);
        move_files(dir, &old, &names)?;
        let kept = dir.join(next_archive_name(dir));
        fs::rename(&old, &kept).during(Operation::Rename, &old)?;
        sync(dir)?;
    }
    let names = files(&new)?.into_iter();
    let (last, first): (Vec<_>, Vec<_>) = names.partition(|name| name == PARTITION_METADATA_NAME);
    move_files(&new, dir, &first)?;
    move_files(&new, dir, &last)?;
    fs::remove_dir(&new).during(Operation::Remove, &new)
}

fn files(dir: &Path) -> Result<Vec<String>, StorageError> {
    FileDisk.list(dir).during(Operation::List, dir)
}

fn sync(dir: &Path) -> Result<(), StorageError> {
    FileDisk.sync_dir(dir).during(Operation::FlushDir, dir)
}

fn move_files(from: &Path, to: &Path, names: &[String]) -> Result<(), StorageError> {
    for name in names {
        let path = from.join(name);
        fs::rename(&path, to.join(name)).during(Operation::Rename, &path)?;
    }
    sync(to)?;
    sync(from)
}

#[cfg(test)]
mod tests {
    use super::*;

    const NAMES: [&str; 3] = ["a", PARTITION_METADATA_NAME, "z"];

    fn fill(dir: &Path, content: &str) {
        for name in NAMES {
            fs::write(dir.join(name), content).unwrap();
        }
    }

    fn contents(dir: &Path) -> [String; 3] {
        NAMES.map(|name| fs::read_to_string(dir.join(name)).unwrap())
    }

    #[test]
    fn log_swap_interrupted_after_any_rename_is_completed() {
        let meta = PARTITION_METADATA_NAME;
        let out = [meta, "z", "a"].map(|name| (name.to_owned(), format!("{OLD}/{name}")));
        let kept = [(OLD.to_owned(), "before-recover-1".to_owned())];
        let into = ["z", "a", meta].map(|name| (format!("{NEW}/{name}"), name.to_owned()));
        let renames = [&out[..], &kept, &into].concat();
        for count in 0..=renames.len() {
            let scratch = tempfile::tempdir().unwrap();
            let dir = scratch.path();
            fill(dir, "old");
            fs::write(dir.join(ENFORCED_NAME), "").unwrap();
            fill(&prepare_swap(dir).unwrap(), "new");
            for (from, to) in &renames[..count] {
                fs::rename(dir.join(from), dir.join(to)).unwrap();
            }
            let is_between = count > 0 && count < renames.len();
            assert_eq!(is_swap_interrupted(dir), is_between, "{count}");
            finish_swap(dir).unwrap();
            if count == 0 {
                assert_eq!(contents(dir), ["old"; 3]);
                fill(&prepare_swap(dir).unwrap(), "new");
                swap(dir).unwrap();
            }
            assert_eq!(contents(dir), ["new"; 3], "{count}");
            assert!(dir.join(ENFORCED_NAME).exists(), "{count}");
            assert_eq!(contents(&dir.join("before-recover-1")), ["old"; 3]);
        }
    }
}
