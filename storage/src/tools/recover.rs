//! Reads a stopped node's log after its quorum has permanently lost its majority.

use crate::disk::Disk;
use crate::error::{Context, Operation, RecoveryError, StateFileError};
use crate::log::log_start::{LOG_START_FILE_NAME, LogStart};
use crate::log::producers::ProducerLimits;
use crate::log::state_file::{read_quorum_state, read_quorum_voters};
use crate::log::voter_sets::LoggedSet;
use crate::recovery::found::{InspectedLog, InspectionParams};
use crate::recovery::inspect::{inspect_log, read_directory};
use crate::recovery::resume::newest_voters;
use crate::recovery::trust::inspect_cleanly_closed_log;
use quorate_raft::{Epoch, NodeId, Offset};
use std::path::{Path, PathBuf};

/// A summary of a stopped node's log, for disaster recovery.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Survivor {
    /// Directory of the node's log.
    pub dir: PathBuf,
    /// The latest epoch that the node has seen.
    pub quorum_epoch: Epoch,
    /// Epoch of the node's last record.
    pub last_epoch: Epoch,
    /// End of the node's log (exclusive).
    pub log_end: Offset,
    /// The latest voter set in the log.
    pub voters: Option<LoggedSet>,
    /// The static voter list, if the log has no voter set.
    pub configured: Vec<NodeId>,
}

/// The faults that [`read_survivor`] tolerates.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Tolerance {
    /// What a start tolerates, and a missing epoch checkpoint or log identity.
    Salvage,
    /// Also marks and a vote that were copied at another time than the records.
    LiveCopy,
}

/// Reads the log in `dir` and changes nothing.
pub(crate) fn read_survivor<D: Disk>(
    disk: &D,
    dir: &Path,
    tolerance: Tolerance,
) -> Result<(Survivor, InspectedLog), RecoveryError> {
    std::fs::read_dir(dir).during(Operation::List, dir)?;
    let election = read_quorum_state(disk, dir)?;
    let is_live_copy = tolerance == Tolerance::LiveCopy;
    let epoch_bound = election.filter(|_| !is_live_copy);
    let inspection = InspectionParams {
        dir,
        mmap_below_offset: None,
        may_rebuild_missing_metadata: true,
        ignores_recovery_marks: is_live_copy,
        topic_id: None,
        index_interval_bytes: 4096,
        quorum_epoch: epoch_bound.map_or(Epoch(i32::MAX), |election| election.epoch),
        producer_limits: ProducerLimits::default(),
    };
    let directory = read_directory(disk, &inspection)?;
    let newest = directory
        .snapshots
        .last()
        .map(|snapshot| snapshot.id.offset);
    let knows_start = LogStart::read(disk, dir)?.is_some() || !directory.segments.is_empty();
    if let Some(log_start) = newest.filter(|end| *end > Offset(0) && !knows_start) {
        // Only the file of the log's start says that the snapshot is the whole log.
        let path = dir.join(LOG_START_FILE_NAME);
        let reason = format!(
            "the log begins at offset {log_start}, but the file that records this offset is missing"
        );
        return Err(StateFileError::Malformed { path, reason }.into());
    }
    let found: InspectedLog = match inspect_cleanly_closed_log(disk, &inspection, &directory) {
        Some(found) => found,
        None => inspect_log(disk, &inspection, directory, None, &mut |_, _| {})?,
    };
    let survivor = Survivor {
        dir: dir.to_path_buf(),
        quorum_epoch: election.map_or(found.end_epoch, |election| election.epoch),
        last_epoch: found.end_epoch,
        log_end: found.log_end,
        voters: newest_voters(&found).pop(),
        configured: read_quorum_voters(disk, dir)?,
    };
    Ok((survivor, found))
}
