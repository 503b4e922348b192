//! Finds snapshots at startup and checks that one covers the records before the log start.
//!
//! Quorate renames a snapshot into place only once it is durable, so just its first and last
//! batches are checked here. The rest is checked when read. Kafka's snapshots are checked in full.

use crate::disk::Disk;
use crate::error::RecoveryError;
use crate::log::log_start::LogStart;
use crate::log::state_file::{declare_voter_set_in_log, log_stores_voter_set};
use crate::recovery::found::InspectedLog;
use crate::segment::{is_bootstrap_snapshot, parse_snapshot_id};
use crate::snapshot::check::check_snapshot;
use crate::snapshot::info::{SnapshotInfo, open_snapshot};
use quorate_format::LogIdentity;
use quorate_raft::Offset;
use std::path::Path;

/// Returns the valid snapshots that end at or after `log_start`, oldest first.
///
/// Corrupt snapshots are skipped. If no valid one remains and the log does not start at offset 0,
/// this fails (as in `KafkaRaftLog.recoverAndLoadSnapshots`).
pub(crate) fn valid_snapshots<D: Disk>(
    disk: &D,
    dir: &Path,
    names: &[String],
    log_start: Offset,
) -> Result<Vec<SnapshotInfo>, RecoveryError> {
    let is_later = |name: &&String| {
        let id = parse_snapshot_id(name);
        !is_bootstrap_snapshot(name) && id.is_some_and(|id| id.offset >= log_start)
    };
    let mut sound = Vec::new();
    let mut fault = None;
    // The names are sorted.
    for name in names.iter().filter(is_later) {
        match open_and_validate_snapshot(disk, &dir.join(name)) {
            Ok(snapshot) => sound.push(snapshot),
            Err(RecoveryError::Storage(error)) if !error.is_corruption() => {
                return Err(error.into());
            }
            Err(error) => fault = Some(error),
        }
    }
    match (log_start, fault) {
        _ if !sound.is_empty() => Ok(sound),
        (Offset(0), _) => Ok(sound),
        (_, Some(fault)) => Err(fault),
        (_, None) => Err(RecoveryError::MissingSnapshot {
            dir: dir.to_path_buf(),
            log_start,
        }),
    }
}

/// Returns the newest snapshot ending at or before `log_end`. Any later one was downloaded before a
/// crash and never installed.
pub(crate) fn newest_snapshot_within_log(
    snapshots: &[SnapshotInfo],
    log_end: Offset,
) -> Option<SnapshotInfo> {
    let within = |snapshot: &&SnapshotInfo| snapshot.id.offset <= log_end;
    snapshots.iter().rfind(within).cloned()
}

/// Returns whether the file `name` is a corrupt snapshot: one that ends at or after `log_start` but
/// is missing from the valid snapshots in `sound`.
pub(crate) fn is_damaged_snapshot(name: &str, sound: &[SnapshotInfo], log_start: Offset) -> bool {
    let id = parse_snapshot_id(name).filter(|_| !is_bootstrap_snapshot(name));
    id.is_some_and(|id| id.offset >= log_start && sound.iter().all(|sound| sound.id != id))
}

/// Returns the newest snapshot if it must replace the whole log.
///
/// A log that starts after offset 0 must contain the end of some snapshot, with a matching epoch.
/// That can fail after a repair has downloaded a snapshot. The log is then shorter or has diverged,
/// so replacing it loses nothing that could be committed.
pub(crate) fn snapshot_that_replaces_log<'a>(
    snapshots: &'a [SnapshotInfo],
    found: &InspectedLog,
) -> Option<&'a SnapshotInfo> {
    let start = found.log_start.offset;
    let is_continued = |snapshot: &SnapshotInfo| {
        let id = snapshot.id;
        let last = found
            .epochs
            .iter()
            .rfind(|one| one.start_offset < id.offset);
        let has_epoch = last.is_some_and(|last| last.epoch == id.epoch);
        id.offset == start || id.offset <= found.log_end && has_epoch
    };
    let is_needed = start > Offset(0) && !snapshots.iter().any(is_continued);
    snapshots.last().filter(|_| is_needed)
}

/// Durably records that `snapshot` replaces the whole log. Recovery then removes the segments.
pub(crate) fn begin_replace_with_snapshot<D: Disk>(
    disk: &D,
    dir: &Path,
    identity: LogIdentity,
    snapshot: &SnapshotInfo,
) -> Result<(), RecoveryError> {
    let set = snapshot.voters.as_ref();
    if set.is_some_and(|set| !set.voters.has_only_cleanup_policy())
        && !log_stores_voter_set(disk, dir)?
    {
        declare_voter_set_in_log(disk, dir, identity)?;
    }
    let start = LogStart {
        offset_and_epoch: snapshot.id,
        is_snapshot_replacing_log: true,
    };
    Ok(start.write(disk, dir)?)
}

fn open_and_validate_snapshot<D: Disk>(
    disk: &D,
    path: &Path,
) -> Result<SnapshotInfo, RecoveryError> {
    let snapshot = open_snapshot(disk, path)?;
    if snapshot.readable_from.is_none() {
        check_snapshot(disk, path)?;
    }
    Ok(snapshot)
}
