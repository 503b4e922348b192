//! Restores a backup into an empty log. New records start after an offset gap, so that offsets lost
//! with the old quorum are never reused.

use crate::disk::file_disk::FileDisk;
use crate::disk::{Disk, none_if_not_found};
use crate::error::{Context, Operation, StorageError};
use crate::log::derived::DerivedState;
use crate::log::history_file::HISTORY_FILE_NAME;
use crate::log::log_start::LOG_START_FILE_NAME;
use crate::snapshot::check::{check_batches_via_mmap, scan_for_data_end_offset};
use crate::snapshot::info::{SnapshotInfo, open_snapshot, read_header};
use crate::snapshot::write::SnapshotWriter;
use crate::tools::backup::{
    BackupError, NewVoters, derived_state_in_header, derived_state_in_snapshot, open_backup,
    to_backup_error,
};
use crate::tools::fresh_start::{GapRule, NewLogParams, write_new_log_state_files};
use quorate_format::{
    BatchHeader, CleanupPolicy, LoggedVoters, SnapshotHeader, SnapshotLogRange, StateMachineBatch,
};
use quorate_raft::{
    Epoch, NodeId, Offset, OffsetAndEpoch, RestoreGapState, restore_position_from_clock,
};
use std::path::Path;
use std::{fs, io};

/// A constant that replaces the start offset when a restored log's origin ID is computed. It is
/// used if that offset will come from the clock, and so is not known yet.
const CLOCK_BASED_START_PLACEHOLDER: u64 = u64::MAX;

/// A restore into one directory.
#[derive(Clone, Debug)]
pub struct Restore<'a> {
    /// The path of the backup file.
    pub path: &'a Path,
    /// The target log directory, which must be unused.
    pub dir: &'a Path,
    /// The id of the cluster, if it is known.
    pub cluster_id: Option<&'a str>,
    /// The initial voters of the new quorum.
    pub voters: NewVoters<'a>,
    /// How many offsets to skip between the backup's end and the first new record. Skipping
    /// prevents reuse of offsets that the old quorum assigned after the backup was taken.
    pub gap: GapRule,
}

impl Restore<'_> {
    /// Creates a log from the backup and returns its initial snapshot. Restored records keep their
    /// offsets.
    ///
    /// With [`GapRule::Offsets`], new records start at the snapshot's end. With [`GapRule::Clock`],
    /// the voters agree on that offset at their first election.
    ///
    /// `progress` is called with the header of each batch that has been read.
    ///
    /// # Errors
    /// Fails if the backup is damaged, if too few offsets or epochs remain after it, or on an I/O
    /// error.
    pub fn run<D: Disk>(
        self,
        disk: &D,
        progress: &mut dyn FnMut(BatchHeader),
    ) -> Result<SnapshotInfo, BackupError> {
        let path = self.path;
        let dir = self.dir;
        let backup = open_snapshot(disk, path).map_err(to_backup_error(path))?;
        let Some(first_readable_offset) = backup.readable_from else {
            let path = path.to_path_buf();
            return Err(BackupError::Renumbered { path });
        };
        let (snapshot_id, offset_gap) = self.restored_log_start(backup.id)?;
        remove_leftovers(disk, dir)?;
        let policy = backup.voters.as_ref().and_then(|set| set.voters.policy);
        let (logged, static_voters) = match self.voters {
            NewVoters::Logged(voters) => (Some(LoggedVoters { policy, ..voters }), None),
            NewVoters::Configured(ids) => {
                let policy = policy.filter(|policy| *policy != CleanupPolicy::default());
                (
                    policy.map(LoggedVoters::with_only_cleanup_policy),
                    Some(ids),
                )
            }
        };
        let (stored, _) = read_header(disk, path).map_err(to_backup_error(path))?;
        let mut state = derived_state_in_header(&stored, backup.id.offset);
        // An end that is only assumed would lie in the gap, where readers would wait for a record.
        if let Some(state) = state.as_mut().filter(|one| one.data_end > backup.id.offset) {
            state.data_end = scan_for_data_end_offset(disk, path).map_err(to_backup_error(path))?;
        }
        let log_version = state.as_ref().map_or(0, DerivedState::required_log_version);
        let has_machine = state
            .as_ref()
            .is_some_and(|one| one.state_machine.is_some());
        let access_tables = state.as_ref().and_then(|one| one.access_tables.clone());
        // Without earlier snapshots, the time of the tombstones starts with the first compaction.
        let header = SnapshotHeader {
            last_timestamp: backup.last_timestamp_ms,
            log_range: Some(SnapshotLogRange {
                snapshot_id,
                first_readable_offset,
            }),
            cluster_id: self.cluster_id.map(str::to_owned),
            voters: logged,
            state_image: backup.state,
            encoded_derived_state: state.map(|state| state.encode_for_snapshot(snapshot_id.offset)),
            ..SnapshotHeader::default()
        };
        let to = SnapshotWriter::<D>::default_path(dir, snapshot_id);
        let mut writer = SnapshotWriter::create(disk, dir, to, header)?;
        // All voters that get this backup with this gap have the same log, and so the same origin.
        let mut origin_id = match self.gap {
            GapRule::Offsets(_) => snapshot_id.offset.0.cast_unsigned(),
            GapRule::Clock { .. } => mix_into_hash(
                CLOCK_BASED_START_PLACEHOLDER,
                backup.id.offset.0.cast_unsigned(),
            ),
        };
        // Two backups of one moment of an archive differ if the users have changed between them.
        for byte in access_tables.iter().flat_map(|tables| tables.encode()) {
            origin_id = mix_into_hash(origin_id, byte.into());
        }
        let copy = |header: &BatchHeader, batch: &[u8]| {
            origin_id = mix_into_hash(
                mix_into_hash(origin_id, header.base_offset.0.cast_unsigned()),
                header.crc.into(),
            );
            progress(*header);
            writer.copy_batch(header, batch)
        };
        if let Err(error) = check_batches_via_mmap(disk, path, copy) {
            writer.abort();
            return Err(to_backup_error(path)(error));
        }
        if has_machine && offset_gap == RestoreGapState::Settled {
            writer.add_state_machine_batch(StateMachineBatch::Restore(snapshot_id.offset))?;
        }
        let info = writer.finish()?;
        let beginning = NewLogParams {
            snapshot_id,
            origin_id,
            offset_gap,
            static_voters,
            log_version,
        };
        write_new_log_state_files(disk, dir, &beginning)?;
        Ok(info)
    }

    /// Returns where the restored log starts, given a backup that ends at `end`. The
    /// [`RestoreGapState`] says whether that start is final or the voters must still agree on a
    /// later one.
    fn restored_log_start(
        &self,
        end: OffsetAndEpoch,
    ) -> Result<(OffsetAndEpoch, RestoreGapState), BackupError> {
        let start = match self.gap {
            GapRule::Clock { wall_ms } => restore_position_from_clock(end, wall_ms).map(|_| {
                let next = OffsetAndEpoch::new(Offset(end.offset.0 + 1), Epoch(end.epoch.0 + 1));
                (next, RestoreGapState::Open)
            }),
            rule => rule
                .new_log_start(end)
                .map(|start| (start, RestoreGapState::Settled)),
        };
        start.ok_or_else(|| {
            let source = io::Error::other(format!(
                "too few offsets or epochs are left after offset {} and epoch {}, or the clock is \
                 after the year 2079. Correct the clock, or pass a small --offset-gap",
                end.offset, end.epoch
            ));
            StorageError::new(Operation::Read, self.path, 0, source).into()
        })
    }
}

/// Makes the backup at `path` the snapshot of the empty log in `dir`, by renaming it.
///
/// The log leaves no offset gap and keeps the backup's header. So this suits only a temporary,
/// read-only copy with the static `voters`, whose backup names no voters and no cluster.
///
/// # Errors
/// Fails if the backup is incomplete or on another file system, or on an I/O error.
pub fn turn_backup_into_log(path: &Path, dir: &Path, voters: &[NodeId]) -> Result<(), BackupError> {
    let backup = open_backup(path)?;
    let state = derived_state_in_snapshot(path, backup.id.offset)?;
    fs::rename(path, backup.path(dir)).during(Operation::Rename, path)?;
    let beginning = NewLogParams {
        snapshot_id: backup.id,
        origin_id: mix_into_hash(CLOCK_BASED_START_PLACEHOLDER, backup.bytes),
        offset_gap: RestoreGapState::Settled,
        static_voters: Some(voters),
        log_version: state.as_ref().map_or(0, DerivedState::required_log_version),
    };
    Ok(write_new_log_state_files(&FileDisk, dir, &beginning)?)
}

/// Adds a number to a hash that is the same in every release.
fn mix_into_hash(hash: u64, number: u64) -> u64 {
    (hash ^ number)
        .wrapping_mul(0x9E37_79B9_7F4A_7C15)
        .rotate_left(31)
}

/// Returns whether an interrupted [`Restore`] may have left a file of
/// this name.
#[must_use]
pub fn is_left_by_restore(name: &str) -> bool {
    name.starts_with(LOG_START_FILE_NAME)
        || name.starts_with(HISTORY_FILE_NAME)
        || name.contains(".checkpoint")
}

fn remove_leftovers<D: Disk>(disk: &D, dir: &Path) -> Result<(), StorageError> {
    for name in disk.list(dir).during(Operation::List, dir)? {
        if is_left_by_restore(&name) {
            let path = dir.join(name);
            none_if_not_found(disk.remove(&path)).during(Operation::Remove, &path)?;
        }
    }
    Ok(())
}
