//! Fatal errors of the raft loop.

use quorate_raft::NodeId;
use quorate_storage::{DirGone, DirWatch, StorageError};
use std::collections::BTreeSet;
use std::io;

/// A fatal error that stopped the raft loop.
#[derive(Debug, thiserror::Error)]
pub enum LoopError {
    /// The log could not be written; the node must not go on.
    #[error("the disk failed, so the node stops: {0}. Check the disk, then restart the node")]
    Storage(#[from] StorageError),
    /// The quorum-state, voters or history file could not be written.
    #[error(
        "the disk failed, so the node stops: cannot write quorum-state, quorate-voters or \
         quorate-history: {0}. Check the disk, then restart the node"
    )]
    ElectionState(io::Error),
    /// The log's directory was removed, moved away or replaced.
    #[error(
        "{0}. The node stops, because new records would be lost. Restore the directory, then \
         restart the node"
    )]
    DirGone(DirGone),
    /// The ring failed.
    #[error("io_uring failed, so the node stops: {0}. Restart the node")]
    Ring(io::Error),
    /// A majority of the voters belongs to another cluster.
    #[error(
        "this node belongs to cluster {cluster_id:?}, but {} belong to another cluster. Correct \
         log.dirs (its meta.properties has the cluster id), controller.quorum.voters or \
         controller.quorum.bootstrap.servers",
        named(voters)
    )]
    WrongCluster {
        /// `cluster.id` of this node.
        cluster_id: String,
        /// The nodes that rejected the cluster id.
        voters: BTreeSet<NodeId>,
    },
}

/// Describes the rejecting nodes for an error message. Negative ids denote bootstrap servers.
fn named(voters: &BTreeSet<NodeId>) -> String {
    match voters.iter().any(|id| *id < 0) {
        true => "its bootstrap servers".to_owned(),
        false => format!("voters {voters:?}"),
    }
}

impl LoopError {
    /// Attributes a failed write to the removal of the log directory, if the directory is gone. A
    /// write can fail before the periodic check notices the removal.
    ///
    /// This blocks on the file system, so call it only after the loop has ended.
    pub(super) fn root_cause(self, dir: &DirWatch) -> Self {
        if !matches!(self, Self::Storage(_) | Self::ElectionState(_)) {
            return self;
        }
        // Any other error of the check is one more symptom of a failed disk.
        let is_missing = |error: &io::Error| error.kind() == io::ErrorKind::NotFound;
        match dir.check() {
            Err(gone) if gone.source.as_ref().is_none_or(is_missing) => Self::DirGone(gone),
            _ => self,
        }
    }

    /// Returns whether the cause is a machine failure, as opposed to a configuration error.
    #[must_use]
    pub fn is_hardware(&self) -> bool {
        !matches!(self, Self::WrongCluster { .. })
    }
}
