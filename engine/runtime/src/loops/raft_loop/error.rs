//! Fatal errors of the raft loop.

use quorate_raft::NodeId;
use quorate_storage::{DirGone, DirWatch, StorageError};
use rustix::io::Errno;
use std::collections::BTreeSet;
use std::path::Path;
use std::{fmt, io};

const STATE_FILE_ERROR_TEXT: &str = "cannot write quorum-state, quorate-voters or quorate-history";

/// A fatal error that stopped the raft loop.
#[derive(Debug, thiserror::Error)]
pub enum LoopError {
    /// The log could not be written; the node must not go on.
    #[error("{}", describe_write_failure(.0, &.0.source))]
    Storage(#[from] StorageError),
    /// The quorum-state, voters or history file could not be written.
    #[error("{}", describe_write_failure(&format!("{STATE_FILE_ERROR_TEXT}: {}", .0), .0))]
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
        describe_rejecting_nodes(voters)
    )]
    WrongCluster {
        /// `cluster.id` of this node.
        cluster_id: String,
        /// The nodes that rejected the cluster id.
        voters: BTreeSet<NodeId>,
    },
}

/// Returns whether the host lacked memory, threads or descriptors, or limits the size of a file.
/// That says nothing about a disk.
fn is_resource_limit_error(error: &io::Error) -> bool {
    matches!(
        Errno::from_io_error(error),
        Some(Errno::NOMEM | Errno::AGAIN | Errno::MFILE | Errno::NFILE | Errno::FBIG)
    )
}

fn describe_write_failure(what: &dyn fmt::Display, cause: &io::Error) -> String {
    if is_resource_limit_error(cause) {
        format!(
            "the host lacks a resource, so the node stops: {what}. Check the limits of memory, \
             threads, open files and file size, then restart the node"
        )
    } else {
        format!("the disk failed, so the node stops: {what}. Check the disk, then restart the node")
    }
}

/// Describes the rejecting nodes for an error message. Negative ids denote bootstrap servers.
fn describe_rejecting_nodes(voters: &BTreeSet<NodeId>) -> String {
    if voters.iter().any(|id| *id < 0) {
        "its bootstrap servers".to_owned()
    } else {
        format!("voters {voters:?}")
    }
}

impl LoopError {
    /// Creates the error for a state file in `dir`. A limit of the host keeps its error number.
    pub(super) fn from_state_file_error(dir: &Path, error: io::Error) -> Self {
        if is_resource_limit_error(&error) {
            return Self::ElectionState(error);
        }
        let text = format!("{}: {error}", dir.display());
        Self::ElectionState(io::Error::new(error.kind(), text))
    }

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

    /// Returns whether the cause is a machine failure, as opposed to a configuration error or a
    /// limit of the host.
    #[must_use]
    pub fn is_hardware(&self) -> bool {
        match self {
            Self::Storage(StorageError { source, .. }) | Self::ElectionState(source) => {
                !is_resource_limit_error(source)
            }
            // With EBADR, the kernel has dropped a completion for lack of memory.
            Self::Ring(error) => {
                !is_resource_limit_error(error) && Errno::from_io_error(error) != Some(Errno::BADR)
            }
            Self::DirGone(gone) => !gone.source.as_ref().is_some_and(is_resource_limit_error),
            Self::WrongCluster { .. } => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn host_resource_limit_is_not_reported_as_a_disk_failure() {
        for (errno, is_disk) in [
            (Errno::IO, true),
            (Errno::ROFS, true),
            (Errno::NOMEM, false),
            (Errno::NFILE, false),
        ] {
            let of_log = LoopError::Storage(StorageError {
                operation: quorate_storage::Operation::WriteGroup,
                path: "0.log".into(),
                position: 0,
                source: errno.into(),
            });
            for error in [
                of_log,
                LoopError::from_state_file_error(Path::new("log"), errno.into()),
            ] {
                assert_eq!(error.is_hardware(), is_disk, "{error}");
                assert_eq!(error.to_string().starts_with("the disk failed"), is_disk);
            }
        }
        assert!(!LoopError::Ring(Errno::BADR.into()).is_hardware());
    }
}
