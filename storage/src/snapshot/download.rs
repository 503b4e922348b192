//! Stores a snapshot that another node sends, piece by piece. Each batch is checked as it comes, so
//! that the end of a large snapshot costs no more than any other piece. The file gets its name when
//! all of it is there, sound and durable. There is one download at a time.

use crate::disk::{Disk, DiskFile, OpenMode, found, write_all};
use crate::error::{Context, Fault, Operation, RecoveryError, StorageError};
use crate::snapshot::check::StreamCheck;
use crate::snapshot::info::{SnapshotInfo, open_snapshot, path_of};
use crate::snapshot::room::create_in_room;
use bytes::Bytes;
use quorate_raft::OffsetAndEpoch;
use std::path::{Path, PathBuf};

/// Bytes after which what was stored is flushed.
const FLUSH_BYTES: u64 = 8 * 1024 * 1024;

/// End of the name of an unfinished download. The node may be making the same snapshot itself.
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

/// Why a piece was not taken.
#[derive(Debug, thiserror::Error)]
pub enum DownloadError {
    /// The disk failed, or is full.
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// It is no snapshot, or a damaged one.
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
    /// Nothing of the snapshot `id` is there yet.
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

    /// The snapshot that is received.
    #[must_use]
    pub fn id(&self) -> OffsetAndEpoch {
        self.id
    }

    /// Bytes that are stored.
    #[must_use]
    pub fn stored(&self) -> u64 {
        self.stored
    }

    /// Removes what unfinished downloads have left in `dir`.
    ///
    /// # Errors
    /// What the file system says.
    #[doc(hidden)]
    pub fn remove_unfinished<D: Disk>(disk: &D, dir: &Path) -> Result<(), StorageError> {
        let names = disk.list(dir).during(Operation::List, dir)?;
        for name in names.iter().filter(|name| name.ends_with(LOADING_SUFFIX)) {
            let path = dir.join(name);
            found(disk.remove(&path)).during(Operation::Remove, &path)?;
        }
        Ok(())
    }

    fn damaged(fault: Fault) -> DownloadError {
        DownloadError::Damaged(format!(
            "expected {} at byte {}, found {}",
            fault.expected, fault.position, fault.found
        ))
    }

    /// Stores the next piece of a snapshot of `size` bytes. The snapshot, once it is whole.
    ///
    /// # Errors
    /// See [`DownloadError`]. What was stored is of no use then.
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
                create_in_room(disk, &part)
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
