//! Finds snapshot files that somebody has put into the folder of a log. A start would take them for
//! the log's own, and remove the records before their end.

use crate::disk::Disk;
use crate::error::{Operation, StorageError};
use crate::log::history_file::read_history;
use crate::log::state_file::{PARTITION_METADATA_NAME, QUORUM_STATE_NAME};
use crate::segment::{is_first_snapshot, parse_segment_name, parse_snapshot_id};
use crate::snapshot::info::{open_snapshot, read_header};
use quorate_raft::{HistoryId, Offset};
use std::io;
use std::path::Path;

/// Whether a node keeps its log in this folder.
#[doc(hidden)]
#[must_use]
pub fn is_log_folder(dir: &Path) -> bool {
    let names = [PARTITION_METADATA_NAME, QUORUM_STATE_NAME];
    names.iter().any(|name| dir.join(name).exists())
}

fn history_of<D: Disk>(disk: &D, snapshot: &Path) -> Option<HistoryId> {
    read_header(disk, snapshot).ok()?.0.history
}

/// The history that the newest snapshot in `dir` names. A log that has lost the file of its history
/// must not draw another id, or its own snapshots would look like strays.
#[doc(hidden)]
pub fn history_of_snapshots<D: Disk>(disk: &D, dir: &Path) -> Option<HistoryId> {
    let names = disk.list(dir).ok()?;
    let snapshots = names
        .iter()
        .filter(|name| parse_snapshot_id(name).is_some());
    snapshots
        .rev()
        .find_map(|name| history_of(disk, &dir.join(name)))
}

/// Refuses a snapshot of another cluster than `cluster_id` or of another history, and a file of
/// `quorate checkpoint`.
///
/// Such a file looks like a snapshot of Kafka. So it is refused only if the log has a history id,
/// which Kafka's quorums lack, and has its records without the file.
///
/// # Errors
/// The first such file. Damage is left to [`crate::open_log`].
#[doc(hidden)]
pub fn refuse_stray_snapshots<D: Disk>(
    disk: &D,
    dir: &Path,
    cluster_id: Option<&str>,
) -> Result<(), StorageError> {
    let Ok(names) = disk.list(dir) else {
        return Ok(());
    };
    let bases = names.iter().filter_map(|name| parse_segment_name(name));
    let first_base = bases.map(|(base, _)| base).min();
    let history = read_history(disk, dir).unwrap_or_default().history;
    let has_id = history.id != 0;
    let mut is_whole = first_base == Some(Offset(0));
    let is_snapshot =
        |name: &&String| !is_first_snapshot(name) && parse_snapshot_id(name).is_some();
    // The names are sorted.
    for path in names.iter().filter(is_snapshot).map(|name| dir.join(name)) {
        let Ok(snapshot) = open_snapshot(disk, &path) else {
            continue;
        };
        let why = match (cluster_id, snapshot.cluster_id.as_deref()) {
            (Some(own), Some(other)) if own != other => {
                format!("it is a snapshot of cluster {other}, and this node belongs to {own}")
            }
            _ if has_id && history_of(disk, &path).is_some_and(|its| its != history) => {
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
        let source = io::Error::other(format!("{why}. Move the file out of this folder"));
        return Err(StorageError::new(Operation::Open, &path, 0, source));
    }
    Ok(())
}
