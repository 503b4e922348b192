//! Detects removal or replacement of the log directory at run time.
//!
//! Writes to open files still succeed after the directory is deleted. Without a periodic check, a
//! node would keep acknowledging records that a restart cannot find.

use crate::log::state_file::PARTITION_METADATA_FILE_NAME;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// A watcher that identifies a log directory by the inode of a file that is never replaced.
#[derive(Debug)]
pub struct DirWatch {
    watched_file: PathBuf,
    /// The device and inode numbers of the watched file.
    device_and_inode: (u64, u64),
}

/// The error returned when an open log's directory has been removed or replaced.
#[derive(Debug, thiserror::Error)]
#[error(
    "the log directory was removed or replaced while the node was running ({} {})",
    witness.display(),
    match source { Some(error) => error.to_string(), None => "is a different file now".into() }
)]
pub struct DirGone {
    /// The file that was looked for.
    pub witness: PathBuf,
    /// The error from `stat`, or `None` if the file exists but was replaced.
    pub source: Option<io::Error>,
}

impl DirWatch {
    /// Starts watching the directory of an open log.
    ///
    /// # Errors
    /// Returns any I/O error, including `NotFound` if `dir` has no log.
    pub fn new(dir: &Path) -> io::Result<Self> {
        let watched_file = dir.join(PARTITION_METADATA_FILE_NAME);
        let identity = device_and_inode(&watched_file)?;
        Ok(Self {
            watched_file,
            device_and_inode: identity,
        })
    }

    /// Checks, with blocking I/O, that the directory is still the same.
    ///
    /// # Errors
    /// Fails if it was removed or replaced.
    pub fn check(&self) -> Result<(), DirGone> {
        let gone = |source| DirGone {
            witness: self.watched_file.clone(),
            source,
        };
        match device_and_inode(&self.watched_file) {
            Ok(found) if found == self.device_and_inode => Ok(()),
            Ok(_) => Err(gone(None)),
            Err(error) => Err(gone(Some(error))),
        }
    }
}

fn device_and_inode(path: &Path) -> io::Result<(u64, u64)> {
    let found = std::fs::metadata(path)?;
    Ok((found.dev(), found.ino()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    #[test]
    fn removed_moved_or_replaced_directory_is_detected() {
        let parent = tempfile::tempdir().unwrap();
        let dir = parent.path().join("log");
        let make = || {
            fs::create_dir(&dir).unwrap();
            fs::write(dir.join(PARTITION_METADATA_FILE_NAME), "x").unwrap();
        };
        assert!(DirWatch::new(&dir).is_err());
        make();
        let watch = DirWatch::new(&dir).unwrap();
        watch.check().unwrap();
        let elsewhere = parent.path().join("elsewhere");
        fs::rename(&dir, &elsewhere).unwrap();
        let told = watch.check().unwrap_err().to_string();
        assert!(told.contains("partition.metadata No such file"), "{told}");
        make();
        let told = watch.check().unwrap_err().to_string();
        assert!(told.contains("is a different file now"), "{told}");
        fs::remove_dir_all(&dir).unwrap();
        fs::rename(&elsewhere, &dir).unwrap();
        watch.check().unwrap();
    }
}
