//! Reads what a stopped node has, for a quorum that has lost its majority for good.

use crate::disk::file_disk::FileDisk;
use crate::error::{Context, Operation, RecoveryError};
use crate::log::producers::ProducerLimits;
use crate::log::state_file::{read_quorum_state, read_quorum_voters};
use crate::log::voter_sets::LoggedSet;
use crate::recovery::found::{Found, Inspection};
use crate::recovery::inspect::{inspect, read_directory};
use crate::recovery::resume::newest_voters;
use crate::recovery::trust::trust;
use quorate_raft::{Epoch, NodeId, Offset};
use std::path::{Path, PathBuf};

/// What a stopped node has.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Survivor {
    /// Directory of its log.
    pub dir: PathBuf,
    /// The newest epoch that it knows.
    pub quorum_epoch: Epoch,
    /// Epoch of its last record.
    pub last_epoch: Epoch,
    /// End of its log (exclusive).
    pub log_end: Offset,
    /// The voters that its log names.
    pub voters: Option<LoggedSet>,
    /// The voters that it was configured with, if the log names none.
    pub configured: Vec<NodeId>,
}

/// Reads the log in `dir` and changes nothing.
pub(crate) fn read_survivor(dir: &Path) -> Result<(Survivor, Found), RecoveryError> {
    std::fs::read_dir(dir).during(Operation::List, dir)?;
    let election = read_quorum_state(&FileDisk, dir)?.unwrap_or_default();
    let inspection = Inspection {
        dir,
        mapped_below: None,
        topic_id: None,
        index_interval_bytes: 4096,
        quorum_epoch: election.epoch,
        producers: ProducerLimits::default(),
    };
    let directory = read_directory(&FileDisk, &inspection)?;
    let found: Found = match trust(&FileDisk, &inspection, &directory) {
        Some(found) => found,
        None => inspect(&FileDisk, &inspection, directory, None, &mut |_, _| {})?,
    };
    let survivor = Survivor {
        dir: dir.to_path_buf(),
        quorum_epoch: election.epoch,
        last_epoch: found.end_epoch,
        log_end: found.log_end,
        voters: newest_voters(&found).pop(),
        configured: read_quorum_voters(&FileDisk, dir)?,
    };
    Ok((survivor, found))
}
