//! Stores a snapshot received in chunks from another node.
//!
//! Batches are validated as they arrive, so no long check is needed at the end. The file is renamed
//! into place once it is complete and durable. Only one download runs at a time.

use crate::disk::{Disk, DiskFile, OpenMode, none_if_not_found, write_all};
use crate::error::{Context, FileCorruption, Operation, RecoveryError, StorageError};
use crate::snapshot::check::StreamingValidator;
use crate::snapshot::info::{SnapshotInfo, open_snapshot, snapshot_path};
use crate::snapshot::room::create_file_in_reserved_space;
use bytes::Bytes;
use quorate_raft::OffsetAndEpoch;
use std::path::{Path, PathBuf};

/// The number of bytes written between flushes.
const FLUSH_INTERVAL_BYTES: u64 = 8 * 1024 * 1024;

/// The suffix of an incomplete download, distinct from that of a snapshot being built locally.
const PARTIAL_DOWNLOAD_SUFFIX: &str = "-loading.checkpoint.part";

/// A snapshot that is being received.
#[derive(Clone, Debug)]
pub struct Download {
    dir: PathBuf,
    id: OffsetAndEpoch,
    stored_bytes: u64,
    flushed_bytes: u64,
    validator: StreamingValidator,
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
            stored_bytes: 0,
            flushed_bytes: 0,
            validator: StreamingValidator::default(),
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
        self.stored_bytes
    }

    /// Removes what unfinished downloads have left in `dir`.
    ///
    /// # Errors
    /// Returns any I/O error.
    pub fn remove_unfinished<D: Disk>(disk: &D, dir: &Path) -> Result<(), StorageError> {
        let names = disk.list(dir).during(Operation::List, dir)?;
        for name in names
            .iter()
            .filter(|name| name.ends_with(PARTIAL_DOWNLOAD_SUFFIX))
        {
            let path = dir.join(name);
            none_if_not_found(disk.remove(&path)).during(Operation::Remove, &path)?;
        }
        Ok(())
    }

    fn corruption_error(fault: FileCorruption) -> DownloadError {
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
        let path = snapshot_path(&self.dir, self.id);
        let mut part = path.with_extension("").into_os_string();
        part.push(PARTIAL_DOWNLOAD_SUFFIX);
        let part = PathBuf::from(part);
        let checked = self.validator.validate_chunk(bytes);
        checked.map_err(Self::corruption_error)?;
        let file = match self.stored_bytes {
            0 => {
                Self::remove_unfinished(disk, &self.dir)?;
                create_file_in_reserved_space(disk, &part)
            }
            _ => disk.open(&part, OpenMode::Update),
        };
        let file = file.during(Operation::Open, &part)?;
        write_all(&file, bytes, self.stored_bytes).during(Operation::Write, &part)?;
        self.stored_bytes += bytes.len() as u64;
        if self.stored_bytes < size {
            if self.stored_bytes - self.flushed_bytes >= FLUSH_INTERVAL_BYTES {
                self.flushed_bytes = self.stored_bytes;
                file.sync_data().during(Operation::Flush, &part)?;
            }
            return Ok(None);
        }
        self.validator.finish().map_err(Self::corruption_error)?;
        file.set_len(self.stored_bytes)
            .during(Operation::SetLen, &part)?;
        file.sync_all().during(Operation::Flush, &part)?;
        disk.rename(&part, &path).during(Operation::Rename, &path)?;
        let synced = disk.sync_dir(&self.dir);
        synced.during(Operation::FlushDir, &self.dir)?;
        Ok(Some(open_snapshot(disk, &path)?))
    }
}
