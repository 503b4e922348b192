//! Why a raft loop had to end.

use quorate_raft::NodeId;
use quorate_storage::{DirGone, StorageError};
use std::collections::BTreeSet;
use std::io;

/// How a raft loop ends badly.
#[derive(Debug, thiserror::Error)]
pub enum LoopError {
    /// The log could not be written; the node must not go on.
    #[error("the disk failed, so the node stops: {0}. Check the disk, then restart the node")]
    Storage(#[from] StorageError),
    /// The quorum-state file could not be written.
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
        /// Who refused it.
        voters: BTreeSet<NodeId>,
    },
}

/// A bootstrap server has a negative id until it has told its own.
fn named(voters: &BTreeSet<NodeId>) -> String {
    match voters.iter().any(|id| *id < 0) {
        true => "its bootstrap servers".to_owned(),
        false => format!("voters {voters:?}"),
    }
}

impl LoopError {
    /// Whether the machine failed, and not what the operator wrote.
    #[must_use]
    pub fn is_hardware(&self) -> bool {
        !matches!(self, Self::WrongCluster { .. })
    }
}
