//! Why a node could not start, or had to stop.

use crate::loops::raft_loop::LoopError;
use crate::machine::io_engine::NoUring;
use quorate_config::format::FormatError;
use quorate_raft::Offset;
use quorate_ring::RingError;
use quorate_security::SecurityError;
use quorate_storage::{
    DataDirError, LockError, RecoveryError, StateFileError, live_copy_recoverable_end,
};
use std::io;
use std::path::{Path, PathBuf};

/// An error that prevented a node from starting or forced it to stop.
#[derive(Debug, thiserror::Error)]
pub enum ServerError {
    /// io_uring is required but unavailable.
    #[error(transparent)]
    NoUring(#[from] NoUring),
    /// A ring can't be opened.
    #[error(transparent)]
    Ring(#[from] RingError),
    /// The data directory is not formatted, or belongs to another node.
    #[error(transparent)]
    Format(#[from] FormatError),
    /// The directory's file system can't hold a log.
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    /// The process's file size limit is smaller than a segment.
    #[error(
        "the file size limit of this process (RLIMIT_FSIZE) is {limit} bytes, but a log segment \
         needs {needed}. Raise the limit (`ulimit -f`, systemd's LimitFSIZE=) or reduce \
         metadata.log.segment.bytes"
    )]
    FileSizeLimit {
        /// The value of `RLIMIT_FSIZE`, in bytes.
        limit: u64,
        /// Length of a segment's file.
        needed: u64,
    },
    /// Another process uses the directory.
    #[error(transparent)]
    Lock(#[from] LockError),
    /// The log can't be opened.
    #[error(transparent)]
    Recovery(#[from] RecoveryError),
    /// The log is damaged in the way that a copy of a running node is.
    #[error(
        "cannot open the log: {damage}. If this is a file backup of a running node, and no quorum \
         is left, use `quorate recover` or Config::recover_alone. That keeps the records before \
         offset {recoverable_end}"
    )]
    LiveCopy {
        /// The damage that an ordinary start refuses.
        damage: RecoveryError,
        /// The end of the records that a recovery would keep.
        recoverable_end: Offset,
    },
    /// The quorum-state file can't be used.
    #[error(transparent)]
    StateFile(#[from] StateFileError),
    /// A listener can't be bound.
    #[error(
        "cannot listen on {name}://{address}: {source}. Correct listeners, or stop the process \
         that uses the port"
    )]
    Listen {
        /// The listener's name.
        name: String,
        /// The bind address.
        address: String,
        /// The underlying error.
        source: io::Error,
    },
    /// A certificate, a user or a rule can't be used.
    #[error("{}: {source}", config.display())]
    Security {
        /// The configuration file.
        config: PathBuf,
        /// The underlying error.
        source: SecurityError,
    },
    /// The admin listener can't be bound.
    #[error(
        "cannot listen on {address}, the admin.listener: {source}. Nodes on one machine need \
         different values of admin.listener; `none` disables it"
    )]
    ListenAdmin {
        /// The bind address.
        address: String,
        /// The underlying error.
        source: io::Error,
    },
    /// A thread or a signal handler can't be set up.
    #[error("cannot {what}: {source}")]
    Os {
        /// The operation that failed.
        what: &'static str,
        /// The underlying error.
        source: io::Error,
    },
    /// The node would bootstrap a quorum with a name that was probably not meant.
    #[error(
        "a new quorum cannot have the name {name:?}. {cause}. If a quorum with this name exists, \
         start its other voters before this one"
    )]
    MistypedName {
        /// The configured name.
        name: String,
        /// What is wrong with the name, and how to correct it.
        cause: &'static str,
    },
    /// A voter set in the log has a missing address or a duplicate id.
    #[error(
        "the log has a voter set at offset {offset} that this release cannot read. Start the node \
         with the release that wrote the log"
    )]
    BadVoters {
        /// Offset of the record.
        offset: Offset,
    },
    /// A loop failed while running.
    #[error(transparent)]
    Loop(#[from] LoopError),
    /// A second signal cut the graceful stop short.
    #[error(
        "a second signal interrupted the graceful stop: the log was closed cleanly, but \
         leadership was not transferred"
    )]
    Hurried {
        /// The signal number.
        signal: i32,
    },
    /// A bug: a thread panicked. Its message is in the log.
    #[error(
        "the {0} thread panicked. This is a bug: please report it with the panic message in the \
         log above"
    )]
    Panicked(&'static str),
}

impl ServerError {
    /// Returns a `map_err` adapter that wraps an I/O error from the operation `what`.
    pub(crate) fn wrap_io_error(what: &'static str) -> impl Fn(io::Error) -> Self + Copy {
        move |source| Self::Os { what, source }
    }

    /// Returns the process exit code. It is 3 for a disk or ring failure at runtime, so that a
    /// supervisor can tell that a restart may help. It is 128 plus the signal number for an
    /// interrupted shutdown, and 1 otherwise.
    #[must_use]
    pub fn exit_code(&self) -> u8 {
        match self {
            Self::Loop(error) if error.is_hardware() => 3,
            Self::Hurried { signal } => u8::try_from(128 + *signal).unwrap_or(1),
            _ => 1,
        }
    }
}

/// Converts the `fault` of the log in `dir`, and names the way out if a recovery would accept it.
pub fn log_open_error(dir: &Path, fault: RecoveryError) -> ServerError {
    match live_copy_recoverable_end(dir, &fault) {
        Some(recoverable_end) => ServerError::LiveCopy {
            damage: fault,
            recoverable_end,
        },
        None => fault.into(),
    }
}
