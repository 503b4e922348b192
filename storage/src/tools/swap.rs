//! Replaces the files of a log's folder, and keeps the old ones in a folder inside it. The log's
//! folder itself stays, because a disk may be mounted there.
//!
//! `partition.metadata` leaves first and arrives last. No release starts without it, so no node
//! sees a mixture. An interruption before it has left changes nothing. After that, [`finish_swap`]
//! completes the swap.

use crate::disk::file_disk::FileDisk;
use crate::disk::{Disk, none_if_not_found};
use crate::error::{Context, Operation, StorageError};
use crate::log::state_file::PARTITION_METADATA_FILE_NAME;
use crate::segment::SPARE_SEGMENT_FILE_NAME;
use std::fs;
use std::path::{Path, PathBuf};

/// The staging directory for the new files.
const NEW_LOG_STAGING_DIR: &str = "recover-new";
/// The directory that collects the old log's files while `quorate recover` replaces them.
const OLD_LOG_STAGING_DIR: &str = "recover-old";

/// The file that records which access control the records need. It stays in place during a swap,
/// because the new log has the same records.
pub const ENFORCED_ACCESS_FILE_NAME: &str = "quorate-enforced";

fn has_log(dir: &Path) -> bool {
    dir.join(PARTITION_METADATA_FILE_NAME).exists()
}

/// Returns whether `quorate recover` was interrupted while it moved the files of the log in `dir`.
#[must_use]
pub fn is_swap_interrupted(dir: &Path) -> bool {
    let old = dir.join(OLD_LOG_STAGING_DIR);
    !has_log(dir) && has_log(&dir.join(NEW_LOG_STAGING_DIR)) && (has_log(&old) || !old.exists())
}

/// Creates an empty staging directory for a replacement log and returns its path. The files that
/// the caller puts there must include `partition.metadata`.
pub(super) fn prepare_swap(dir: &Path) -> Result<PathBuf, StorageError> {
    abort_swap(dir)?;
    // In this order, files that were only prepared never look like an interrupted swap.
    for name in [OLD_LOG_STAGING_DIR, NEW_LOG_STAGING_DIR] {
        let path = dir.join(name);
        fs::create_dir(&path).during(Operation::CreateDir, &path)?;
        sync_dir(dir)?;
    }
    Ok(dir.join(NEW_LOG_STAGING_DIR))
}

/// Removes the staging directories of a log replacement that has not started moving files.
pub(super) fn abort_swap(dir: &Path) -> Result<(), StorageError> {
    assert!(!is_swap_interrupted(dir), "{}", dir.display());
    let new = dir.join(NEW_LOG_STAGING_DIR);
    let old = dir.join(OLD_LOG_STAGING_DIR);
    none_if_not_found(fs::remove_dir_all(&new)).during(Operation::Remove, &new)?;
    sync_dir(dir)?;
    none_if_not_found(fs::remove_dir(&old)).during(Operation::Remove, &old)?;
    Ok(())
}

/// Returns the name of the subdirectory of `dir` in which the next `quorate recover` will keep the
/// old log.
pub(super) fn next_archive_dir_name(dir: &Path) -> String {
    let mut names = (1_u32..).map(|number| format!("before-recover-{number}"));
    let free = names.find(|name| !dir.join(name).exists());
    free.expect("a free number")
}

/// Replaces the log files in `dir` with those in the staging directory.
pub(super) fn swap_log_files(dir: &Path) -> Result<(), StorageError> {
    if !has_log(dir) {
        // Its move marks the beginning of the swap. No node starts with an empty one.
        let path = dir.join(PARTITION_METADATA_FILE_NAME);
        fs::write(&path, "").during(Operation::Write, &path)?;
    }
    move_files(
        dir,
        &dir.join(OLD_LOG_STAGING_DIR),
        &[PARTITION_METADATA_FILE_NAME.to_owned()],
    )?;
    finish_swap(dir)
}

/// Finishes replacing the log files in `dir`, if `quorate recover` was interrupted while moving
/// them.
///
/// # Errors
/// Returns any I/O error. The call can be repeated.
pub fn finish_swap(dir: &Path) -> Result<(), StorageError> {
    if !is_swap_interrupted(dir) {
        return Ok(());
    }
    let new = dir.join(NEW_LOG_STAGING_DIR);
    let old = dir.join(OLD_LOG_STAGING_DIR);
    if old.exists() {
        // It holds only zeros, and the next start needs its room.
        let spare = dir.join(SPARE_SEGMENT_FILE_NAME);
        none_if_not_found(FileDisk.remove(&spare)).during(Operation::Remove, &spare)?;
        let mut names = list_files(dir)?;
        names.retain(|name| name != ENFORCED_ACCESS_FILE_NAME);
        move_files(dir, &old, &names)?;
        let kept = dir.join(next_archive_dir_name(dir));
        fs::rename(&old, &kept).during(Operation::Rename, &old)?;
        sync_dir(dir)?;
    }
    let names = list_files(&new)?.into_iter();
    let (last, first): (Vec<_>, Vec<_>) =
        names.partition(|name| name == PARTITION_METADATA_FILE_NAME);
    move_files(&new, dir, &first)?;
    move_files(&new, dir, &last)?;
    fs::remove_dir(&new).during(Operation::Remove, &new)
}

fn list_files(dir: &Path) -> Result<Vec<String>, StorageError> {
    FileDisk.list(dir).during(Operation::List, dir)
}

fn sync_dir(dir: &Path) -> Result<(), StorageError> {
    FileDisk.sync_dir(dir).during(Operation::FlushDir, dir)
}

fn move_files(from: &Path, to: &Path, names: &[String]) -> Result<(), StorageError> {
    for name in names {
        let path = from.join(name);
        fs::rename(&path, to.join(name)).during(Operation::Rename, &path)?;
    }
    sync_dir(to)?;
    sync_dir(from)
}

#[cfg(test)]
mod tests {
    use super::*;

    const NAMES: [&str; 3] = ["a", PARTITION_METADATA_FILE_NAME, "z"];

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
        let meta = PARTITION_METADATA_FILE_NAME;
        let out =
            [meta, "z", "a"].map(|name| (name.to_owned(), format!("{OLD_LOG_STAGING_DIR}/{name}")));
        let kept = [(
            OLD_LOG_STAGING_DIR.to_owned(),
            "before-recover-1".to_owned(),
        )];
        let into =
            ["z", "a", meta].map(|name| (format!("{NEW_LOG_STAGING_DIR}/{name}"), name.to_owned()));
        let renames = [&out[..], &kept, &into].concat();
        for count in 0..=renames.len() {
            let scratch = tempfile::tempdir().unwrap();
            let dir = scratch.path();
            fill(dir, "old");
            fs::write(dir.join(ENFORCED_ACCESS_FILE_NAME), "").unwrap();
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
                swap_log_files(dir).unwrap();
            }
            assert_eq!(contents(dir), ["new"; 3], "{count}");
            assert!(dir.join(ENFORCED_ACCESS_FILE_NAME).exists(), "{count}");
            assert_eq!(contents(&dir.join("before-recover-1")), ["old"; 3]);
        }
    }
}
