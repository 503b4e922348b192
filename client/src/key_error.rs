//! The error type of appends and the key-value API.

use crate::error::ClientError;
use crate::failed_condition::FailedCondition;
use crate::sentence::debug_as_display;
use bytes::Bytes;
use quorate_format::BatchError;
use quorate_types::{ErrorCode, Offset};
use std::sync::Arc;

/// An error from an append or a key-value call. Nothing was stored unless the error is
/// [`Self::Unknown`].
#[derive(Clone, thiserror::Error)]
#[non_exhaustive]
pub enum KeyError {
    /// A condition does not hold.
    #[error("nothing was stored, because {0}")]
    ConditionFailed(FailedCondition),
    /// The write was sent, but its outcome is unknown. It may have committed or may still commit.
    #[error("the write may or may not be committed, so read the key before a retry: {0}")]
    Unknown(Arc<ClientError>),
    /// The quorum refuses the call, or cannot be reached.
    #[error(transparent)]
    Failed(Arc<ClientError>),
    /// The log no longer has all changes since this offset, so the caller must list the keys again.
    #[error(
        "the log does not have all changes from offset {0} on: compaction has removed \
         some, cleanup.policy=delete has removed keys, the log was restored or recovered, the \
         offset belongs to another log, or conditions were turned off. List the keys again, and \
         watch from the end of that list. If the cause is a compaction, and the watch may miss \
         overwritten values, use --allow-skips or `allow_skips()`"
    )]
    ListAgain(Offset),
    /// An argument is invalid.
    #[error("{0}")]
    Invalid(&'static str),
    /// A lock and other data would share a key, so one of them would overwrite the other.
    #[error("{message}")]
    #[non_exhaustive]
    LockConflict {
        /// The key that both would use.
        key: Bytes,
        /// Which of the two has the key, and what to do.
        message: String,
    },
    /// The leader has sent damaged records.
    #[error("the leader sent a damaged batch: {0}")]
    Damaged(#[from] BatchError),
    /// The log was restored or recovered while a stream of records was at this offset.
    #[error(
        "the log was restored or recovered, so records that were read before offset {0} may be \
         gone. Read the log again from its start"
    )]
    Restored(Offset),
    /// A stream of records is at this offset, and compaction may have removed its next records. Or
    /// the stream has begun at an offset that a restore has undone.
    #[error(
        "the log has a gap at offset {0}, from a compaction or a restore, so records may be gone. \
         Read the log again from its start, or accept the gap with --allow-skips or `allow_skips()`"
    )]
    Compacted(Offset),
}

debug_as_display!(KeyError);

impl KeyError {
    /// Returns whether the same call is safe to repeat and may then succeed, because it has stored
    /// nothing and no leader was available. This is `false` for [`Self::Unknown`].
    #[must_use]
    pub fn is_retriable(&self) -> bool {
        match self {
            Self::Failed(error) => {
                error.is_retriable() || matches!(**error, ClientError::GaveUp { .. })
            }
            _ => false,
        }
    }

    /// Returns whether a quota or a setting of the log has refused the call.
    pub(crate) fn is_policy_violation(&self) -> bool {
        let code = Some(ErrorCode::POLICY_VIOLATION);
        matches!(self, Self::Failed(error) if error.error_code() == code)
    }
}

impl From<ClientError> for KeyError {
    fn from(error: ClientError) -> Self {
        Self::Failed(Arc::new(error))
    }
}
