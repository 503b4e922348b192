//! A backup is a snapshot file with every committed record of a quorum. A new quorum can begin with
//! it: the directory of each of its first voters gets a copy that names the new voters.
//!
//! The file gets its name when all of it is durable, and was read again from its first to its last
//! byte.

use crate::disk::Disk;
use crate::disk::file_disk::FileDisk;
use crate::error::{RecoveryError, StorageError};
use crate::log::derived::DerivedState;
use crate::log::producers::ProducerLimits;
use crate::snapshot::check::check_batches_via_mmap;
use crate::snapshot::info::{SnapshotInfo, open_snapshot, read_header};
use crate::snapshot::write::SnapshotWriter;
use quorate_format::{
    BatchHeader, LoggedVoters, SnapshotHeader, SnapshotLogRange, StateImageMetadata,
};
use quorate_raft::{Epoch, NodeId, Offset, OffsetAndEpoch};
use std::path::{Path, PathBuf};

/// A progress callback that receives the header of each batch that has been read.
type ProgressCallback<'a> = &'a mut dyn FnMut(BatchHeader);

/// Why a backup cannot be written or used.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    /// The disk failed, or is full.
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// The backup file is corrupt or incomplete.
    #[error(
        "{} is not a complete snapshot: expected {expected} at byte {position}, found {found}. Use \
         another backup",
        path.display()
    )]
    Damaged {
        /// The file.
        path: PathBuf,
        /// The byte position of the corruption.
        position: u64,
        /// A description of the expected content.
        expected: String,
        /// A description of the actual content.
        found: String,
    },
    /// The file is a Kafka-style snapshot, whose records have lost their log offsets.
    #[error(
        "{} was written by Kafka or by `quorate checkpoint`: its records do not have the offsets \
         of the log. To restore a quorum, use a backup written by `quorate snapshot save`",
        path.display()
    )]
    Renumbered {
        /// The file.
        path: PathBuf,
    },
}

/// Returns a function that converts a recovery error about `path` into a `BackupError`.
pub(super) fn to_backup_error(path: &Path) -> impl FnOnce(RecoveryError) -> BackupError {
    let path = path.to_path_buf();
    move |error| match error {
        RecoveryError::Storage(error) => error.into(),
        RecoveryError::Corrupt {
            position,
            expected,
            found,
            ..
        } => BackupError::Damaged {
            path,
            position,
            expected,
            found,
        },
        other => BackupError::Damaged {
            path,
            position: 0,
            expected: "a snapshot".into(),
            found: other.to_string(),
        },
    }
}

/// A backup being written. The file has a temporary name until it is finished.
pub struct Backup<'a, D: Disk = FileDisk> {
    writer: SnapshotWriter<'a, D>,
    path: &'a Path,
    created_at_ms: i64,
    /// Epoch and timestamp of the last batch.
    last_epoch_and_timestamp: (Epoch, i64),
    /// The derived state to store, which excludes producers.
    derived_state: DerivedState,
}

impl<D: Disk> std::fmt::Debug for Backup<'_, D> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Backup").field("path", &self.path).finish()
    }
}

impl<'a, D: Disk> Backup<'a, D> {
    /// Creates a backup that stores the given [`DerivedState`]. If it also holds a serialized state
    /// machine, the caller must add those chunks before any other batch. `access_control_flags` is
    /// stored as [`SnapshotHeader::access_control_flags`].
    ///
    /// # Errors
    /// Fails if the file cannot be created.
    pub fn begin_with_state(
        disk: &'a D,
        path: &'a Path,
        start: Offset,
        cluster_id: &str,
        voters: LoggedVoters,
        (mut derived_state, saved): (DerivedState, Option<StateImageMetadata>),
        access_control_flags: u8,
        created_at_ms: i64,
    ) -> Result<Self, StorageError> {
        derived_state.data_end = start;
        let header = SnapshotHeader {
            log_range: Some(SnapshotLogRange {
                snapshot_id: OffsetAndEpoch::new(Offset(i64::MAX), Epoch(0)),
                first_readable_offset: start,
            }),
            cluster_id: Some(cluster_id.to_owned()),
            earlier_snapshots: vec![(Offset(0), created_at_ms)],
            voters: Some(voters),
            state_image: saved,
            access_control_flags,
            encoded_derived_state: Some(derived_state.encode_for_snapshot(start)),
            ..SnapshotHeader::default()
        };
        Ok(Self {
            writer: SnapshotWriter::create(disk, parent_dir(path), path.to_path_buf(), header)?,
            path,
            created_at_ms,
            last_epoch_and_timestamp: (Epoch(0), 0),
            derived_state,
        })
    }

    /// Adds the next batch, skipping the log's control batches.
    ///
    /// # Errors
    /// Returns any I/O error.
    ///
    /// # Panics
    /// Panics if the batch is malformed or out of order.
    pub fn add(&mut self, batch: &[u8]) -> Result<(), StorageError> {
        let header = BatchHeader::parse(batch).expect("a batch that was checked");
        self.last_epoch_and_timestamp = (
            header.epoch.max(self.last_epoch_and_timestamp.0),
            header.max_timestamp,
        );
        if !header.is_control() {
            self.derived_state.data_end = header.end_offset();
        }
        self.writer.copy_batch(&header, batch)
    }

    /// Sets the backup's epoch to one that the quorum has reached. This can be higher than the
    /// epoch of any data batch.
    pub fn set_quorum_epoch(&mut self, epoch: Epoch) {
        self.last_epoch_and_timestamp.0 = epoch;
    }

    /// Completes the backup, which covers all records before `end`.
    ///
    /// # Errors
    /// Returns any I/O error.
    pub fn finish(mut self, end: Offset) -> Result<SnapshotInfo, StorageError> {
        let (epoch, last_timestamp) = self.last_epoch_and_timestamp;
        let id = OffsetAndEpoch { offset: end, epoch };
        let states = self.derived_state.encode_for_snapshot(end);
        let settled = self
            .writer
            .finalize_header(id, last_timestamp, self.created_at_ms, states);
        settled.inspect_err(|_| self.writer.abort())?;
        self.writer.finish()
    }

    /// Deletes the partial backup.
    pub fn give_up(self) {
        self.writer.abort();
    }
}

fn parent_dir(path: &Path) -> &Path {
    let parent = path.parent().filter(|parent| *parent != Path::new(""));
    parent.unwrap_or(Path::new("."))
}

/// The metadata and record counts of a snapshot file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotContents {
    /// The snapshot's metadata.
    pub info: SnapshotInfo,
    /// The number of data batches.
    pub batches: u64,
    /// The number of data records.
    pub records: u64,
}

/// Reads the metadata of a backup, which checks only its first and its last batch.
///
/// # Errors
/// Fails if the file is unreadable or incomplete.
pub fn open_backup(path: &Path) -> Result<SnapshotInfo, BackupError> {
    open_snapshot(&FileDisk, path).map_err(to_backup_error(path))
}

/// Validates an entire Quorate or Kafka snapshot and counts its contents.
///
/// # Errors
/// Fails if the file is unreadable, corrupt or incomplete.
pub fn inspect_snapshot(
    path: &Path,
    progress: ProgressCallback<'_>,
) -> Result<SnapshotContents, BackupError> {
    let info = open_backup(path)?;
    let mut batches = 0;
    let mut records = 0;
    let see = |header: &BatchHeader, _: &[u8]| {
        progress(*header);
        if !header.is_control() {
            batches += 1;
            records += u64::from(header.count.unsigned_abs());
        }
        Ok(())
    };
    check_batches_via_mmap(&FileDisk, path, see).map_err(to_backup_error(path))?;
    Ok(SnapshotContents {
        info,
        batches,
        records,
    })
}

/// Returns the derived state in a snapshot file that ends at `end`. Kafka's files have none.
///
/// # Errors
/// Fails if its first batch cannot be read.
pub fn derived_state_in_snapshot(
    path: &Path,
    end: Offset,
) -> Result<Option<DerivedState>, BackupError> {
    let (header, _) = read_header(&FileDisk, path).map_err(to_backup_error(path))?;
    Ok(derived_state_in_header(&header, end))
}

/// Returns [`SnapshotHeader::access_control_flags`] of a backup.
///
/// # Errors
/// Fails if its first batch cannot be read.
pub fn read_backup_access_flags(path: &Path) -> Result<u8, BackupError> {
    let (header, _) = read_header(&FileDisk, path).map_err(to_backup_error(path))?;
    Ok(header.access_control_flags)
}

/// Returns the derived state in the header of a snapshot that ends at `end`. Kafka's files have
/// none.
pub(super) fn derived_state_in_header(
    header: &SnapshotHeader,
    end: Offset,
) -> Option<DerivedState> {
    DerivedState::decode(
        ProducerLimits::default(),
        end,
        header.encoded_derived_state.as_ref()?,
    )
}

/// The voters that a new quorum begins with.
#[derive(Clone, Debug)]
pub enum NewVoters<'a> {
    /// A dynamic voter set, stored in the log.
    Logged(LoggedVoters),
    /// A static voter list from the configuration.
    Configured(&'a [NodeId]),
}
