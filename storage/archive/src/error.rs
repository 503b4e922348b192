//! The errors of an archive. Each one names its file.

use quorate_storage::StorageError;
use std::io;
use std::path::{Path, PathBuf};

/// The fault of a file that does not exist.
pub(crate) const MISSING: &str = "is missing";

/// Why an archive cannot be read, written or restored.
#[derive(Debug, thiserror::Error)]
pub enum ArchiveError {
    /// A file is missing, damaged, or in the wrong place.
    #[error("{} {fault}", path.display())]
    BadFile {
        /// The file.
        path: PathBuf,
        /// What is wrong with the file, as the rest of a sentence.
        fault: String,
    },
    /// The file system has failed.
    #[error("cannot {operation} {}: {source}", path.display())]
    Io {
        /// The verb of the failed operation.
        operation: &'static str,
        /// The file or directory.
        path: PathBuf,
        /// The underlying error.
        source: io::Error,
    },
    /// A request to a bucket has failed, which says nothing about its files.
    #[error("{0}")]
    Request(String),
    /// The restored backup cannot be written.
    #[error(transparent)]
    Backup(#[from] StorageError),
    /// The request cannot be met, for this reason.
    #[error("{0}")]
    Refused(String),
}

impl ArchiveError {
    pub(crate) fn bad_file(path: &Path, fault: impl Into<String>) -> Self {
        Self::BadFile {
            path: path.to_owned(),
            fault: fault.into(),
        }
    }

    /// Returns the refusal of a restore for which this fault hides the newest users.
    #[must_use]
    pub fn hides_newest_users(&self) -> Self {
        Self::Refused(format!(
            "{self}, so a login that was revoked could return. Get that file from another copy of \
             the archive, or run `quorate archive update`. --old-users accepts the users of the \
             moment"
        ))
    }

    /// Returns whether a file is proven to be bad, as opposed to unreadable for now.
    #[must_use]
    pub fn is_damage(&self) -> bool {
        matches!(self, Self::BadFile { .. })
    }

    /// Returns whether the disk or the quota is full.
    #[must_use]
    pub fn is_full_disk(&self) -> bool {
        use io::ErrorKind::{QuotaExceeded, StorageFull};
        let Self::Io { source, .. } = self else {
            return false;
        };
        matches!(source.kind(), StorageFull | QuotaExceeded)
    }

    /// Returns a function that adds the operation and the path to an I/O error.
    pub(crate) fn io(operation: &'static str, path: &Path) -> impl Fn(io::Error) -> Self {
        // The download of an object wraps its error, which is already complete.
        move |source| {
            source.downcast().unwrap_or_else(|source| Self::Io {
                operation,
                path: path.to_owned(),
                source,
            })
        }
    }
}
