//! Checks, while a log is open, the files that only a start reads.
//!
//! A running node keeps its vote, epochs and history in memory, so it works on after their files
//! are removed, damaged or made unreadable. Without this check, the operator would learn of that at
//! the next reboot, perhaps from all voters at once. The scrubber covers segments and snapshots.

use crate::disk::Disk;
use crate::disk::file_disk::FileDisk;
use crate::error::{Context, Operation, RecoveryError, StateFileError, StorageError};
use crate::log::history_file::read_history;
use crate::log::log_start::LogStart;
use crate::log::state_file::{
    EPOCH_CHECKPOINT_FILE_NAME, LOG_IDENTITY_FILE_NAME, QUORUM_STATE_NAME, read_epoch_checkpoint,
    read_log_identity, read_quorum_state,
};
use crate::recovery::strays::reject_foreign_snapshots;
use crate::segment::parse_snapshot_id;
use std::io;
use std::path::Path;

/// The number of files that a start may have to create.
const FREE_INODES_MIN: u64 = 4;

/// A repeatable check of whether an open log could be opened again.
#[derive(Debug, Default)]
pub struct RestartabilityCheck {
    /// The names and lengths of the snapshots that have passed. Their headers can be large, so they
    /// are read again only after a change.
    validated_snapshots: Option<Vec<(String, Option<u64>)>>,
    examined_entries: usize,
}

impl RestartabilityCheck {
    /// Returns the number of files and epochs that the last check has gone through.
    #[must_use]
    pub fn examined_entries(&self) -> usize {
        self.examined_entries
    }

    /// Reads the small files of the open log in `dir`, and changes nothing.
    ///
    /// # Errors
    /// Returns the error that a start would report. A concurrent write can cause a transient one.
    pub fn check(&mut self, dir: &Path, cluster_id: Option<&str>) -> Result<(), RecoveryError> {
        let disk = &FileDisk;
        let missing = |name| StateFileError::Malformed {
            path: dir.join(name),
            reason: "the file is missing".into(),
        };
        read_quorum_state(disk, dir)?.ok_or_else(|| missing(QUORUM_STATE_NAME))?;
        read_log_identity(disk, dir)?.ok_or_else(|| missing(LOG_IDENTITY_FILE_NAME))?;
        let epochs =
            read_epoch_checkpoint(disk, dir)?.ok_or_else(|| missing(EPOCH_CHECKPOINT_FILE_NAME))?;
        read_history(disk, dir)?;
        LogStart::read(disk, dir)?;
        let mut snapshots = Vec::new();
        let names = disk.list(dir).during(Operation::List, dir)?;
        self.examined_entries = epochs.len() + names.len();
        for name in names {
            if parse_snapshot_id(&name).is_some() {
                let bytes = disk.file_bytes(&dir.join(&name)).ok();
                snapshots.push((name, bytes));
            }
        }
        // The first call follows the start, which has checked them.
        if self
            .validated_snapshots
            .as_ref()
            .is_some_and(|passed| *passed != snapshots)
        {
            reject_foreign_snapshots(disk, dir, cluster_id)?;
        }
        self.validated_snapshots = Some(snapshots);
        Ok(check_free_inodes(dir)?)
    }
}

/// Fails if the file system of `dir` has run out of inodes, which Linux reports like a full disk.
pub(super) fn check_free_inodes(dir: &Path) -> Result<(), StorageError> {
    // A file system that allocates inodes on demand reports a total of 0.
    if rustix::fs::statvfs(dir)
        .is_ok_and(|found| found.f_files > 0 && found.f_favail < FREE_INODES_MIN)
    {
        let text = "its file system has too few free inodes (see `df -i`). Remove unneeded files";
        let source = io::Error::new(io::ErrorKind::StorageFull, text);
        return Err(StorageError::new(Operation::Open, dir, 0, source));
    }
    Ok(())
}
