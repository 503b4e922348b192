//! Detects foreign snapshots copied into a log directory. Startup would otherwise adopt them and
//! remove the records before their end.

use crate::disk::Disk;
use crate::error::{Operation, StorageError};
use crate::log::history_file::read_history;
use crate::log::state_file::{PARTITION_METADATA_FILE_NAME, QUORUM_STATE_NAME};
use crate::segment::{is_bootstrap_snapshot, parse_segment_name, parse_snapshot_id};
use crate::snapshot::info::{open_snapshot, read_header};
use quorate_raft::{HistoryId, Offset};
use std::io;
use std::path::Path;

/// Returns whether `dir` is a node's log directory.
#[must_use]
pub fn is_log_dir(dir: &Path) -> bool {
    let names = [PARTITION_METADATA_FILE_NAME, QUORUM_STATE_NAME];
    names.iter().any(|name| dir.join(name).exists())
}

fn read_snapshot_history_id<D: Disk>(disk: &D, snapshot: &Path) -> Option<HistoryId> {
    read_header(disk, snapshot).ok()?.0.history_id
}

/// Returns the history ID (which distinguishes unrelated logs) from the newest snapshot in `dir`
/// that has one. A log that lost its `quorate-history` file must reuse this ID, or it would reject
/// its own snapshots.
pub fn newest_snapshot_history_id<D: Disk>(disk: &D, dir: &Path) -> Option<HistoryId> {
    let names = disk.list(dir).ok()?;
    let snapshots = names
        .iter()
        .filter(|name| parse_snapshot_id(name).is_some());
    snapshots
        .rev()
        .find_map(|name| read_snapshot_history_id(disk, &dir.join(name)))
}

/// Fails if `dir` contains a snapshot that does not belong to this log.
///
/// Three kinds of file are rejected:
/// - A snapshot from another cluster.
/// - A snapshot with another history ID, such as one from before a restore.
/// - An export written by `quorate checkpoint`.
///
/// An export has the same format as a snapshot written by Kafka, which the log may need. So a file
/// in that format is accepted if the log is incomplete without it. It is also accepted if the log
/// has no history ID, as is the case for Kafka's logs.
///
/// # Errors
/// Reports the first rejected file. Corruption is left to [`crate::open_log`].
pub fn reject_foreign_snapshots<D: Disk>(
    disk: &D,
    dir: &Path,
    cluster_id: Option<&str>,
) -> Result<(), StorageError> {
    let Ok(names) = disk.list(dir) else {
        return Ok(());
    };
    let bases = names.iter().filter_map(|name| parse_segment_name(name));
    let first_base = bases.map(|(base, _)| base).min();
    let history = read_history(disk, dir).unwrap_or_default().history_id;
    let has_id = history.id != 0;
    let mut is_whole = first_base == Some(Offset(0));
    let is_snapshot =
        |name: &&String| !is_bootstrap_snapshot(name) && parse_snapshot_id(name).is_some();
    // The names are sorted.
    for path in names.iter().filter(is_snapshot).map(|name| dir.join(name)) {
        let Ok(snapshot) = open_snapshot(disk, &path) else {
            continue;
        };
        let why = match (cluster_id, snapshot.cluster_id.as_deref()) {
            (Some(own), Some(other)) if own != other => {
                format!("it is a snapshot of cluster {other}, and this node belongs to {own}")
            }
            _ if has_id
                && read_snapshot_history_id(disk, &path).is_some_and(|its| its != history) =>
            {
                "it is a snapshot of another history, such as one before a restore".to_owned()
            }
            _ if snapshot.readable_from.is_none() && has_id && is_whole => {
                "it is an export for Kafka's tools, and the log does not need it".to_owned()
            }
            _ => {
                is_whole |= snapshot.readable_from.is_some()
                    && first_base.is_some_and(|base| base <= snapshot.id.offset);
                continue;
            }
        };
        let source = io::Error::other(format!("{why}. Move the file out of this directory"));
        return Err(StorageError::new(Operation::Open, &path, 0, source));
    }
    Ok(())
}
