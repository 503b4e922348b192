//! The errors of an archive. Each one names its file.

use quorate_storage::StorageError;
use std::io;
use std::path::{Path, PathBuf};

/// Why an archive cannot be read, written or restored.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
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

    /// Returns a function that adds the operation and the path to an I/O error.
    pub(crate) fn io(operation: &'static str, path: &Path) -> impl Fn(io::Error) -> Self {
        move |source| Self::Io {
            operation,
            path: path.to_owned(),
            source,
        }
    }
}
