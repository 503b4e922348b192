//! Stores a snapshot received in chunks from another node.
//!
//! Batches are validated as they arrive, so no long check is needed at the end. The file is renamed
//! into place once it is complete and durable. Only one download runs at a time.

use crate::disk::{Disk, DiskFile, OpenMode, none_if_not_found, write_all};
use crate::error::{Context, Fault, Operation, RecoveryError, StorageError};
use crate::snapshot::check::StreamCheck;
use crate::snapshot::info::{SnapshotInfo, open_snapshot, path_of};
use crate::snapshot::room::create_from_reserve;
use bytes::Bytes;
use quorate_raft::OffsetAndEpoch;
use std::path::{Path, PathBuf};

/// The number of bytes written between flushes.
const FLUSH_BYTES: u64 = 8 * 1024 * 1024;

/// The suffix of an incomplete download, distinct from that of a snapshot being built locally.
const LOADING_SUFFIX: &str = "-loading.checkpoint.part";

/// A snapshot that is being received.
#[derive(Clone, Debug)]
pub struct Download {
    dir: PathBuf,
    id: OffsetAndEpoch,
    stored: u64,
    flushed: u64,
    check: StreamCheck,
}

/// An error from storing a snapshot chunk.
#[derive(Debug, thiserror::Error)]
pub enum DownloadError {
    /// The disk failed, or is full.
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// The received data is not a valid snapshot.
    #[error("the snapshot that the leader sends is damaged: {0}")]
    Damaged(String),
}

impl From<RecoveryError> for DownloadError {
    fn from(error: RecoveryError) -> Self {
        match error {
            RecoveryError::Storage(error) => Self::Storage(error),
            other => Self::Damaged(other.to_string()),
        }
    }
}

impl Download {
    /// Starts a download of snapshot `id` into `dir`.
    #[must_use]
    pub fn new(dir: &Path, id: OffsetAndEpoch) -> Self {
        Self {
            dir: dir.to_path_buf(),
            id,
            stored: 0,
            flushed: 0,
            check: StreamCheck::default(),
        }
    }

    /// Returns the ID of the snapshot being downloaded.
    #[must_use]
    pub fn id(&self) -> OffsetAndEpoch {
        self.id
    }

    /// Returns the number of bytes stored so far.
    #[must_use]
    pub fn stored(&self) -> u64 {
        self.stored
    }

    /// Removes what unfinished downloads have left in `dir`.
    ///
    /// # Errors
    /// Returns any I/O error.
    #[doc(hidden)]
    pub fn remove_unfinished<D: Disk>(disk: &D, dir: &Path) -> Result<(), StorageError> {
        let names = disk.list(dir).during(Operation::List, dir)?;
        for name in names.iter().filter(|name| name.ends_with(LOADING_SUFFIX)) {
            let path = dir.join(name);
            none_if_not_found(disk.remove(&path)).during(Operation::Remove, &path)?;
        }
        Ok(())
    }

    fn damaged(fault: Fault) -> DownloadError {
        DownloadError::Damaged(format!(
            "expected {} at byte {}, found {}",
            fault.expected, fault.position, fault.found
        ))
    }

    /// Appends a chunk of a snapshot of `size` bytes. Returns the snapshot once it is complete.
    ///
    /// # Errors
    /// See [`DownloadError`]. The download must then be restarted.
    pub fn store<D: Disk>(
        &mut self,
        disk: &D,
        bytes: &Bytes,
        size: u64,
    ) -> Result<Option<SnapshotInfo>, DownloadError> {
        let path = path_of(&self.dir, self.id);
        let mut part = path.with_extension("").into_os_string();
        part.push(LOADING_SUFFIX);
        let part = PathBuf::from(part);
        let checked = self.check.see(bytes);
        checked.map_err(Self::damaged)?;
        let file = match self.stored {
            0 => {
                Self::remove_unfinished(disk, &self.dir)?;
                create_from_reserve(disk, &part)
            }
            _ => disk.open(&part, OpenMode::Update),
        };
        let file = file.during(Operation::Open, &part)?;
        write_all(&file, bytes, self.stored).during(Operation::Write, &part)?;
        self.stored += bytes.len() as u64;
        if self.stored < size {
            if self.stored - self.flushed >= FLUSH_BYTES {
                self.flushed = self.stored;
                file.sync_data().during(Operation::Flush, &part)?;
            }
            return Ok(None);
        }
        self.check.end().map_err(Self::damaged)?;
        file.set_len(self.stored).during(Operation::SetLen, &part)?;
        file.sync_all().during(Operation::Flush, &part)?;
        disk.rename(&part, &path).during(Operation::Rename, &path)?;
        let synced = disk.sync_dir(&self.dir);
        synced.during(Operation::FlushDir, &self.dir)?;
        Ok(Some(open_snapshot(disk, &path)?))
    }
}
