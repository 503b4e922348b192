//! Reads a log while ignoring corrupt state files, which disaster recovery rewrites anyway.

use crate::disk::file_disk::{FileDisk, LogFile};
use crate::disk::{Disk, OpenMode};
use crate::error::{RecoveryError, StateFileError};
use std::io;
use std::path::{Path, PathBuf};

/// A view of the real disk that hides the listed files.
#[derive(Clone, Debug, Default)]
pub(crate) struct FileHidingDisk(pub Vec<PathBuf>);

impl FileHidingDisk {
    /// Retries `read`, hiding each corrupt state file that it reports.
    pub(crate) fn read_hiding_corrupt_files<T>(
        &mut self,
        read: impl Fn(&Self) -> Result<T, RecoveryError>,
    ) -> Result<T, RecoveryError> {
        loop {
            match read(self) {
                Err(RecoveryError::StateFile(StateFileError::Malformed { path, .. }))
                    if !self.0.contains(&path) =>
                {
                    self.0.push(path);
                }
                result => return result,
            }
        }
    }

    fn is_hidden(&self, path: &Path) -> bool {
        self.0.iter().any(|damaged| damaged == path)
    }
}

impl Disk for FileHidingDisk {
    type File = LogFile;

    fn create_dir_all(&self, dir: &Path) -> io::Result<()> {
        FileDisk.create_dir_all(dir)
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        let mut names = FileDisk.list(dir)?;
        names.retain(|name| !self.is_hidden(&dir.join(name)));
        Ok(names)
    }

    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<LogFile> {
        if self.is_hidden(path) {
            Err(io::ErrorKind::NotFound.into())
        } else {
            FileDisk.open(path, mode)
        }
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        FileDisk.rename(from, to)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        FileDisk.remove(path)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        FileDisk.sync_dir(dir)
    }

    fn unique_id(&self) -> io::Result<[u8; 16]> {
        FileDisk.unique_id()
    }
}
