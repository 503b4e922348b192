//! The errors of the commands. Each message is one line that says what to do or where to look.

use crate::dev::DevError;
use quorate_archive::ArchiveError;
use quorate_client::internal::BatchStreamError;
use quorate_client::{ClientError, KeyError};
use quorate_config::ConfigError;
use quorate_config::format::FormatError;
use quorate_config::meta_properties::FILE_NAME;
use quorate_format::{BATCH_BYTES_MAX, BatchError};
use quorate_raft::{Endpoint, NodeId, Offset};
use quorate_runtime::start::server::ServerError;
use quorate_security::SecurityError;
use quorate_storage::{
    BackupError, DataDirError, DumpError, LockError, RecoveryError, StorageError, VerifyFault,
};
use std::io;
use std::path::PathBuf;
use thiserror::Error;

/// An error that makes a command fail.
#[derive(Debug, Error)]
pub enum CliError {
    /// The configuration is unreadable or invalid.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// The data directory could not be formatted, or its identity is invalid.
    #[error(transparent)]
    Format(#[from] FormatError),
    /// The data directory's file system is unsuitable for a log.
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    /// The node failed to start or stopped with an error.
    #[error(transparent)]
    Server(#[from] ServerError),
    /// A `quorate dev` or `quorate certs` operation failed.
    #[error(transparent)]
    Dev(#[from] DevError),
    /// An operation on certificates, credentials, users or ACL rules failed.
    #[error(transparent)]
    Security(#[from] SecurityError),
    /// The node would be open to other machines.
    #[error("{}. {}. See docs/security.md", .0, exposure_advice(.0))]
    Exposed(#[from] quorate_config::Exposure),
    /// Standard input contained no password.
    #[error("standard input has no password. Pass the password as one line on standard input")]
    NoPassword,
    /// The password has whitespace at one end, which is nearly always an accident.
    #[error("the password begins or ends with a space, which is easy to miss. Remove the space")]
    PaddedPassword,
    /// The password on standard input could not be decoded.
    #[error("cannot read the password from standard input: {0}")]
    PasswordEncoding(#[from] quorate_properties::EncodingError),
    /// A request to the quorum failed.
    #[error(transparent)]
    Client(#[from] ClientError),
    /// A reader cannot continue, because the records at its position are gone.
    #[error(transparent)]
    Gap(BatchStreamError),
    /// The log was restored or recovered while a reader was at this offset.
    #[error(
        "the log was restored or recovered, so printed records before offset {0} may be gone. \
         Read the log again from its start, or accept that with --allow-skips"
    )]
    Restored(Offset),
    /// The command gave up waiting for the quorum to complete the request.
    #[error("gave up after {seconds} s: {answers}")]
    NoAnswer {
        /// The time spent trying, in seconds.
        seconds: f64,
        /// The last response from each server, or another explanation of the failure.
        answers: String,
    },
    /// The leader's DescribeQuorum response does not contain the log's partition.
    #[error("the leader's response does not describe this quorum. Check --topic")]
    NoQuorum,
    /// The leader runs a release without the requested log version.
    #[error("the leader does not support this log version. Upgrade all nodes, and try again")]
    LeaderLacksLogVersion,
    /// The target of a leadership transfer is not a voter.
    #[error("node {id} is not a voter of this quorum. `quorate quorum describe` lists the voters")]
    NotAVoter {
        /// The ID of the requested successor.
        id: NodeId,
    },
    /// The target of a leadership transfer did not catch up in time or is unfit to lead.
    #[error(
        "voter {id} does not respond or does not catch up in time, is locked, or has a damaged log \
         or a full disk, or is still building its key index. Leadership was not transferred. Check \
         /readyz on that voter and on the leader, then try again"
    )]
    NotCaughtUp {
        /// The ID of the requested successor.
        id: NodeId,
    },
    /// The leader resigned, but a voter other than the requested successor was elected.
    #[error("the leader resigned in favour of voter {wanted}, but voter {leader} was elected")]
    OtherLeader {
        /// The ID of the requested successor.
        wanted: NodeId,
        /// The ID of the elected leader.
        leader: NodeId,
    },
    /// An input line exceeds the maximum batch size.
    #[error("line {number} is too long: a batch can have at most {BATCH_BYTES_MAX} bytes")]
    LineTooLong {
        /// The line number, starting at 1.
        number: usize,
    },
    /// An input line of `append` is not text, and `--raw` was not given.
    #[error(
        "line {number} is not a line of UTF-8 text, so the lines without a printed offset are not \
         committed. Save the input as UTF-8 with LF or CRLF line endings, or add --raw to store \
         its bytes unchanged"
    )]
    LineNotText {
        /// The line number, starting at 1.
        number: usize,
    },
    /// The input of `append --atomic` does not fit in one batch.
    #[error(
        "the lines do not fit into one batch of {BATCH_BYTES_MAX} bytes, so nothing was appended. \
         Split the input, or omit --atomic"
    )]
    BatchTooLarge,
    /// The requested start offset is beyond the end of the committed log.
    #[error("offset {from} is after the end of the committed log ({end}). Use a smaller --from")]
    BeyondEnd {
        /// The requested start offset.
        from: Offset,
        /// The exclusive end offset of the committed log.
        end: Offset,
    },
    /// A checkpoint cannot be written because the log no longer starts at offset 0.
    #[error(
        "the log begins at offset {start}, so a checkpoint cannot contain the records before it"
    )]
    Trimmed {
        /// The first offset of the log.
        start: Offset,
    },
    /// The log has no committed records to export.
    #[error("the log has no committed records yet")]
    NothingCommitted,
    /// The checkpoint file could not be created.
    #[error("cannot write a checkpoint in {}: {source}", dir.display())]
    Checkpoint {
        /// The destination directory.
        dir: PathBuf,
        /// The underlying error.
        source: io::Error,
    },
    /// A backup cannot be written or read.
    #[error(transparent)]
    Backup(#[from] BackupError),
    /// The copy outlasted the tombstone retention, so it might contain deleted keys.
    #[error(
        "the copy took longer than delete.retention.ms ({ms} ms), so it may contain deleted keys. \
         It was removed. Raise the setting with `quorate quorum policy`, then save again"
    )]
    SavedTooSlowly {
        /// The value of `delete.retention.ms`.
        ms: u64,
    },
    /// A fetched batch could not be decoded.
    #[error("the batch at offset {offset} cannot be read: {source}")]
    Batch {
        /// The approximate offset of the batch.
        offset: Offset,
        /// The decoding error.
        source: BatchError,
    },
    /// The directory contains no log segments.
    #[error(
        "{} contains no segments (*.log). A node's log is in the subdirectory <topic>-0 of its \
         data directory",
        dir.display()
    )]
    NoLog {
        /// The directory that was expected to hold a log.
        dir: PathBuf,
    },
    /// `quorate log dump` could not read a file to its end.
    #[error(transparent)]
    Dump(#[from] DumpError),
    /// `quorate log verify` found a problem in the log.
    #[error(transparent)]
    Verify(#[from] Box<VerifyFault>),
    /// `quorate recover` refused to proceed.
    #[error(transparent)]
    Recover(#[from] RecoverError),
    /// A log could not be opened or recovered.
    #[error(transparent)]
    Recovery(#[from] RecoveryError),
    /// A directory could not be locked, typically because another process is using it.
    #[error(transparent)]
    Lock(#[from] LockError),
    /// The `quorate dev` supervisor exited before this voter started.
    #[error("process {parent}, which started this one, has ended")]
    ParentGone {
        /// The supervisor's process ID.
        parent: i32,
    },
    /// `quorate dev --add-voter` created a node, but no supervisor started it.
    #[error(
        "voter {id} was created but does not run: no `quorate dev` started it. Run: quorate dev \
         --dir {0} --only {id}, and add it with `quorate quorum add-voter --id {id}`",
        super::shell_word(dir)
    )]
    DevNodeMissing {
        /// The ID of the new node.
        id: NodeId,
        /// The quorum's directory.
        dir: PathBuf,
    },
    /// The command's own input or output failed.
    #[error("input or output failed: {0}")]
    Io(#[from] io::Error),
}

/// The reason why `quorate recover` refused to proceed. No data was changed.
#[derive(Debug, Error)]
pub enum RecoverError {
    /// A given path is not a node's data directory.
    #[error("{} has no {FILE_NAME}. Name the data directory of a node (log.dirs)", dir.display())]
    NoNode {
        /// The path given with `--dir`.
        dir: PathBuf,
    },
    /// The given directories belong to different clusters.
    #[error(
        "{} belongs to cluster {found}, but {} to cluster {first_id}",
        dir.display(),
        first.display()
    )]
    OtherCluster {
        /// The directory whose cluster ID differs.
        dir: PathBuf,
        /// The cluster ID of the mismatching directory.
        found: String,
        /// The first given directory that has a cluster ID.
        first: PathBuf,
        /// The cluster ID of the first directory.
        first_id: String,
    },
    /// Another voter is still accepting connections.
    #[error(
        "voter {id} accepts connections at {endpoint}. If the quorum has permanently lost its \
         majority, stop that voter, and give its data directory with --dir as well. If you are \
         making a separate quorum from a copy, or another process uses that address, leave it \
         running and add --assume-stopped"
    )]
    VoterRuns {
        /// The ID of the running voter.
        id: NodeId,
        /// The address at which the voter accepted a connection.
        endpoint: Endpoint,
    },
    /// The voter set is static, and no configuration file was given to supply its addresses.
    #[error(
        "the log of node {id} does not name the voters, so this command cannot check that they are \
         stopped. Give the node's configuration file with --config"
    )]
    NoAddresses {
        /// The ID of the node being recovered.
        id: NodeId,
    },
    /// The configuration file belongs to a different node than the one being recovered.
    #[error(
        "{} is the configuration of node {found}, but {} belongs to node {id}",
        config.display(),
        dir.display()
    )]
    OtherConfig {
        /// The configuration file.
        config: PathBuf,
        /// The node ID in the configuration file.
        found: NodeId,
        /// The data directory being recovered.
        dir: PathBuf,
        /// The node ID of the data directory.
        id: NodeId,
    },
}

/// An internal superset of [`CliError`]. New failures go here, because applications may match the
/// public enum exhaustively.
#[derive(Debug)]
pub(super) enum Failure {
    Known(CliError),
    /// The command was rejected with this error message.
    Refused(String),
    Key(KeyError),
    /// The requested key does not exist.
    Absent(String),
    /// A write committed at this offset, but printing the result failed.
    Unprinted(i64, io::Error),
    /// A backup is stored, but without the quorum's users and ACLs.
    LacksUsers(String),
    /// An archive has the newest state, but has lost earlier moments.
    LostMoments(String),
    /// Only some of the command's writes are stored.
    Incomplete(String),
    /// The lock with this name was not acquired in time.
    LockTaken(String),
    /// The lock with this name was lost while its command ran.
    LockLost(String),
    /// The program with this name could not be started.
    NotExecuted(String, io::Error),
    /// A command that ran under a lock, or a signal, has decided the exit code.
    Exit(i32),
}

impl Failure {
    /// Returns the process exit code and the error message.
    pub(super) fn code_and_message(&self) -> (u8, String) {
        match self {
            // This is an invalid setting, so omit the "input or output failed" prefix.
            Self::Known(CliError::Io(error))
                if error.kind() == io::ErrorKind::InvalidInput && error.get_ref().is_some() =>
            {
                (1, error.to_string())
            }
            Self::Known(error) => (error.exit_code(), error.to_string()),
            Self::Refused(reason) => (1, reason.clone()),
            Self::Key(error @ KeyError::ConditionFailed(_)) => (4, error.to_string()),
            Self::Absent(key) => (5, format!("the key \"{key}\" is absent")),
            Self::Key(error @ KeyError::Unknown(_)) => (6, error.to_string()),
            Self::Unprinted(offset, error) => (
                6,
                format!(
                    "the write is committed at offset {offset}, but the output failed: {error}"
                ),
            ),
            Self::Key(error @ KeyError::ListAgain(_)) => (7, error.to_string()),
            Self::LacksUsers(reason) => (8, reason.clone()),
            Self::LostMoments(reason) => (9, reason.clone()),
            Self::Incomplete(reason) => (6, reason.clone()),
            Self::LockTaken(name) => (
                4,
                format!("the lock {name} was not free in time, so the command has not run"),
            ),
            Self::LockLost(name) => (
                10,
                format!(
                    "the lock {name} may have been lost, so the command was ended. Either a client \
                     has deleted or replaced its keys, or no heartbeat was committed in time. \
                     Check `quorate history` of its keys and the quorum, or raise --ttl"
                ),
            ),
            // These are the codes of a shell.
            Self::NotExecuted(name, error) => {
                let is_missing = error.kind() == io::ErrorKind::NotFound;
                let code = if is_missing { 127 } else { 126 };
                (code, format!("cannot run {name}: {error}"))
            }
            Self::Exit(code) => (*code as u8, format!("the command has exited with {code}")),
            Self::Key(error) => (1, error.to_string()),
        }
    }
}

/// Returns an error that is printed as `message` alone.
pub(super) fn invalid_request(message: impl Into<String>) -> CliError {
    io::Error::new(io::ErrorKind::InvalidInput, message.into()).into()
}

impl From<BatchStreamError> for CliError {
    fn from(error: BatchStreamError) -> Self {
        match error {
            BatchStreamError::Client(error) => Self::Client(error),
            BatchStreamError::Compacted(_) => Self::Gap(error),
            BatchStreamError::Corrupt { offset, source } => Self::Batch { offset, source },
            BatchStreamError::Stalled { waited, .. } => Self::NoAnswer {
                seconds: waited.as_secs_f64(),
                answers: error.to_string(),
            },
        }
    }
}

impl From<ArchiveError> for CliError {
    fn from(error: ArchiveError) -> Self {
        if error.is_full_disk() {
            return invalid_request(format!(
                "{error}. Enlarge the disk, or remove old chains with `quorate archive prune`. If \
                 the archive has only one chain, move it to another disk, so that a run starts a \
                 new archive"
            ));
        }
        invalid_request(error.to_string())
    }
}

impl From<KeyError> for Failure {
    fn from(error: KeyError) -> Self {
        Self::Key(error)
    }
}

impl<E: Into<CliError>> From<E> for Failure {
    fn from(error: E) -> Self {
        Self::Known(error.into())
    }
}

impl From<StorageError> for CliError {
    fn from(error: StorageError) -> Self {
        Self::Backup(error.into())
    }
}

impl CliError {
    /// Appends `advice` to a timeout error, where the request may or may not have taken effect.
    pub(super) fn with_timeout_advice(mut self, advice: &str) -> Self {
        if let Self::NoAnswer { answers, .. } = &mut self {
            *answers = format!("{}. {advice}", answers.trim_end_matches('.'));
        }
        self
    }

    /// Returns the process exit code: [`ServerError::exit_code`] for node errors, 7 for a gap in
    /// the log, and 1 otherwise.
    #[must_use]
    pub fn exit_code(&self) -> u8 {
        match self {
            Self::Server(error) => error.exit_code(),
            Self::Gap(_) | Self::Restored(_) => 7,
            _ => 1,
        }
    }

    /// Returns whether the reader of standard output closed the pipe early.
    pub(super) fn is_broken_pipe(&self) -> bool {
        let source = match self {
            Self::Io(source) | Self::Dev(DevError::Output(source)) => source,
            _ => return false,
        };
        source.kind() == io::ErrorKind::BrokenPipe
    }
}

fn exposure_advice(exposure: &quorate_config::Exposure) -> &'static str {
    match exposure {
        quorate_config::Exposure::ExemptFromSecret(_) => {
            "Remove that setting, or give --insecure while you secure a running quorum"
        }
        _ => {
            "Run `quorate secret new FILE` once, and give each node --secret FILE \
             (quorate.secret.file). On a trusted network, give --insecure (QUORATE_INSECURE=true) \
             instead"
        }
    }
}
