//! The failures of the calls that many tasks can share.

use crate::error::ClientError;
use quorate_format::{BatchError, FailedCondition};
use quorate_raft::Offset;
use std::sync::Arc;

/// The reason why a write or a read by key has failed. Only [`Self::Unknown`] may have stored
/// anything.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum KeyError {
    /// A condition does not hold.
    #[error("nothing was stored, because {0}")]
    ConditionFailed(FailedCondition),
    /// The write was sent, and its result is not known. It may be committed, also later.
    #[error("the write may be committed or not, so read the key before a retry: {0}")]
    Unknown(Arc<ClientError>),
    /// The quorum refuses the call, or cannot be reached.
    #[error(transparent)]
    Failed(Arc<ClientError>),
    /// The log does not have all changes from this offset on.
    #[error(
        "the log does not have all changes from offset {0} on: tombstones have expired, the \
         offset is not of this log, or conditions=on has ended. List the keys again, and watch \
         from the end of that list"
    )]
    ListAgain(Offset),
    /// The arguments are not allowed.
    #[error("{0}")]
    Invalid(&'static str),
    /// The leader has sent damaged records.
    #[error("the leader sent a damaged batch: {0}")]
    Damaged(#[from] BatchError),
}

impl From<ClientError> for KeyError {
    fn from(error: ClientError) -> Self {
        Self::Failed(Arc::new(error))
    }
}
