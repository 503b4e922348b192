//! Why an embedded node could not start.
//!
//! The engine's messages advise the author of an application, and name methods of `Config`. A
//! server with its own flags, such as `quorate-etcd`, words its advice from the typed cause.
#![cfg_attr(not(feature = "internal"), expect(dead_code))]

use quorate_config::format::FormatError;
use quorate_raft::{Endpoint, NodeId, Offset};
use quorate_runtime::start::error::ServerError;
use quorate_storage::{LockError, RecoveryError, StateFileError};
use std::fmt::Display;
use std::path::PathBuf;

/// The message of [`Error::Setup`](crate::Error::Setup), together with its cause.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{message}")]
#[non_exhaustive]
pub struct StartError {
    /// What was wrong and what to do, in the terms of the engine's API.
    pub message: String,
    /// The cause, with the details that another wording needs.
    pub cause: StartErrorCause,
}

/// The causes of a [`StartError`] whose remedy depends on how the node is configured.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum StartErrorCause {
    /// This data directory has no log, and the node may not create one.
    Unformatted(PathBuf),
    /// The data directory is formatted, but this file of its log does not exist.
    LogMissing(PathBuf),
    /// Another process has locked this data directory.
    DirectoryInUse(PathBuf),
    /// This `meta.properties` file names another node.
    DirectoryOfOtherNode(PathBuf),
    /// A recovery was requested, but this voter still accepts connections at this address.
    VoterRunning(NodeId, Endpoint),
    /// The files of the log are damaged, or do not fit together.
    DamagedLog,
    /// The log is damaged in the way that a copy of a running node is.
    LiveCopy {
        /// A description of the damage.
        damage: String,
        /// The end of the records that a recovery would keep.
        recoverable_end: Offset,
    },
    /// Any other cause.
    Other,
}

impl StartError {
    /// Creates an error with the cause [`StartErrorCause::Other`].
    pub(super) fn other(message: impl Display) -> Self {
        Self {
            message: message.to_string(),
            cause: StartErrorCause::Other,
        }
    }
}

impl<E: Into<ServerError>> From<E> for StartError {
    fn from(error: E) -> Self {
        let error = error.into();
        Self {
            message: error.to_string(),
            cause: classify_server_error(error),
        }
    }
}

fn classify_server_error(error: ServerError) -> StartErrorCause {
    match error {
        ServerError::Lock(LockError::InUse { dir }) => StartErrorCause::DirectoryInUse(dir),
        ServerError::Format(FormatError::LogMissing { missing, .. }) => {
            StartErrorCause::LogMissing(missing)
        }
        ServerError::Format(FormatError::OtherNode { path, .. }) => {
            StartErrorCause::DirectoryOfOtherNode(path)
        }
        ServerError::Recovery(RecoveryError::StateFile(error)) => {
            classify_server_error(error.into())
        }
        ServerError::Recovery(
            RecoveryError::Corrupt { .. }
            | RecoveryError::MissingSegment { .. }
            | RecoveryError::MissingSnapshot { .. }
            | RecoveryError::NoSegments { .. }
            | RecoveryError::EndLost { .. }
            | RecoveryError::EndMismatch { .. }
            | RecoveryError::EpochAhead { .. }
            | RecoveryError::EpochLeap { .. },
        )
        | ServerError::StateFile(
            StateFileError::Missing { .. } | StateFileError::Malformed { .. },
        ) => StartErrorCause::DamagedLog,
        ServerError::LiveCopy {
            damage,
            recoverable_end,
        } => StartErrorCause::LiveCopy {
            damage: damage.to_string(),
            recoverable_end,
        },
        _ => StartErrorCause::Other,
    }
}
