//! What can go wrong in a command. Each message is one line that says what to do or where to look.

use quorate_client::{ClientError, KeyError};
use quorate_config::ConfigError;
use quorate_config::format::FormatError;
use quorate_config::meta_properties::FILE_NAME;
use quorate_dev::DevError;
use quorate_engine::start::flush_probe::ProbeError;
use quorate_engine::start::server::ServerError;
use quorate_format::{BATCH_BYTES_MAX, BatchError};
use quorate_raft::{Endpoint, NodeId, Offset};
use quorate_security::SecurityError;
use quorate_storage::{
    BackupError, DataDirError, DumpError, LockError, RecoveryError, StorageError, VerifyFault,
};
use std::io;
use std::path::PathBuf;
use thiserror::Error;

/// Why a command failed.
#[derive(Debug, Error)]
pub enum CliError {
    /// The configuration file.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// The data directory's identity.
    #[error(transparent)]
    Format(#[from] FormatError),
    /// The flush methods can't be tried out, or the result not stored.
    #[error(transparent)]
    FlushProbe(#[from] ProbeError),
    /// The data directory's file system.
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    /// The node.
    #[error(transparent)]
    Server(#[from] ServerError),
    /// The quorum of `dev`.
    #[error(transparent)]
    Dev(#[from] DevError),
    /// A certificate, a login, a user or a rule.
    #[error(transparent)]
    Security(#[from] SecurityError),
    /// The files of some nodes are as they were.
    #[error("not all nodes have the change: {nodes}. Repeat the command when the cause is gone")]
    NotOnAllNodes {
        /// Which, and why.
        nodes: String,
    },
    /// No password.
    #[error("standard input has no password. Write it there, in one line")]
    NoPassword,
    /// The quorum, as a client meets it.
    #[error(transparent)]
    Client(#[from] ClientError),
    /// No leader did what was asked, for as long as it was tried.
    #[error("gave up after {seconds} s: {answers}")]
    NoAnswer {
        /// How long.
        seconds: f64,
        /// The last response of each address.
        answers: String,
    },
    /// The leader's response has no quorum in it.
    #[error("the leader's response does not describe this quorum. Check --topic")]
    NoQuorum,
    /// A hand-over to a node that cannot lead.
    #[error("node {id} is not a voter of this quorum. `quorate quorum describe` lists the voters")]
    NotAVoter {
        /// Its id.
        id: NodeId,
    },
    /// A hand-over to a voter that has not got everything.
    #[error(
        "voter {id} does not respond or does not catch up in time, is locked, or has a damaged \
         log or a full disk. So the leader stays. Check /readyz there and on the leader, \
         then try again"
    )]
    NotCaughtUp {
        /// Its id.
        id: NodeId,
    },
    /// The leader handed over, and another voter was elected.
    #[error("the leader resigned in favour of voter {wanted}, but voter {leader} was elected")]
    OtherLeader {
        /// Who was to lead.
        wanted: NodeId,
        /// Who leads.
        leader: NodeId,
    },
    /// A line of the input that no batch can hold.
    #[error("line {number} is too long: a batch can have at most {BATCH_BYTES_MAX} bytes")]
    LineTooLong {
        /// Which, from 1.
        number: usize,
    },
    /// All lines together for one batch.
    #[error(
        "the lines do not fit into one batch of {BATCH_BYTES_MAX} bytes, so nothing was appended. \
         Split the input, or omit --atomic"
    )]
    BatchTooLarge,
    /// A start behind the end.
    #[error("offset {from} is after the end of the committed log ({end}). Use a smaller --from")]
    BeyondEnd {
        /// Asked for.
        from: Offset,
        /// Exclusive.
        end: Offset,
    },
    /// A log without its beginning.
    #[error(
        "the log begins at offset {start}, so a checkpoint cannot contain the records before it"
    )]
    Trimmed {
        /// Its first offset.
        start: Offset,
    },
    /// A log without records.
    #[error("the log has no committed records yet")]
    NothingCommitted,
    /// The checkpoint's file can't be made.
    #[error("cannot write a checkpoint in {}: {source}", dir.display())]
    Checkpoint {
        /// Where.
        dir: PathBuf,
        /// Why.
        source: io::Error,
    },
    /// A backup cannot be written or read.
    #[error(transparent)]
    Backup(#[from] BackupError),
    /// Keys that were deleted meanwhile may be in the backup.
    #[error(
        "the copy took longer than delete.retention.ms ({ms} ms), so it may contain deleted keys. \
         It was removed. Raise the setting with `quorate quorum policy`, then save again"
    )]
    SavedTooSlowly {
        /// How long deletions are kept.
        ms: u64,
    },
    /// A batch that cannot be printed.
    #[error("the batch at offset {offset} cannot be read: {source}")]
    Batch {
        /// About where.
        offset: Offset,
        /// Why.
        source: BatchError,
    },
    /// A directory that is not a log's.
    #[error(
        "{} contains no segments (*.log). A node's log is in the folder <topic>-0 of its data \
         directory",
        dir.display()
    )]
    NoLog {
        /// The directory.
        dir: PathBuf,
    },
    /// A log file that cannot be listed to its end.
    #[error(transparent)]
    Dump(#[from] DumpError),
    /// A log with a fault.
    #[error(transparent)]
    Verify(#[from] Box<VerifyFault>),
    /// No directory can be made the only voter.
    #[error(transparent)]
    Recover(#[from] RecoverError),
    /// A log that cannot be opened.
    #[error(transparent)]
    Recovery(#[from] RecoveryError),
    /// A directory that another process uses.
    #[error(transparent)]
    Lock(#[from] LockError),
    /// The supervisor ended before this voter began.
    #[error("process {parent}, which started this one, has ended")]
    ParentGone {
        /// Its id.
        parent: i32,
    },
    /// A new voter of `dev` that nobody starts.
    #[error(
        "voter {id} was created but does not run: no `quorate dev` started it. Run: quorate dev \
         --dir {0} --only {id}, and add it with `quorate quorum add-voter --id {id}`",
        dir.display()
    )]
    DevNodeMissing {
        /// Its id.
        id: NodeId,
        /// `--dir`.
        dir: PathBuf,
    },
    /// Input or output of the command itself.
    #[error("input or output failed: {0}")]
    Io(#[from] io::Error),
}

/// Why no directory was made the only voter. Nothing was changed.
#[derive(Debug, Error)]
pub enum RecoverError {
    /// No data directory.
    #[error("{} has no {FILE_NAME}. Name the data directory of a node (log.dirs)", dir.display())]
    NoNode {
        /// The directory.
        dir: PathBuf,
    },
    /// Directories of different clusters.
    #[error(
        "{} belongs to cluster {found}, but {} to cluster {first_id}",
        dir.display(),
        first.display()
    )]
    OtherCluster {
        /// The directory.
        dir: PathBuf,
        /// Its cluster.
        found: String,
        /// The first directory.
        first: PathBuf,
        /// Its cluster.
        first_id: String,
    },
    /// Another voter runs.
    #[error(
        "voter {id} accepts connections at {endpoint}. This command is for a quorum that has lost \
         its majority for good. Stop that voter first, and give its data directory with --dir \
         as well"
    )]
    VoterRuns {
        /// Its id.
        id: NodeId,
        /// Where.
        endpoint: Endpoint,
    },
    /// Fixed voters, and nothing says where they are.
    #[error(
        "the log of node {id} does not name the voters, so this command cannot check that they are \
         stopped. Give the node's configuration file with --config"
    )]
    NoAddresses {
        /// The node.
        id: NodeId,
    },
    /// The configuration of another node.
    #[error(
        "{} is the configuration of node {found}, but {} belongs to node {id}",
        config.display(),
        dir.display()
    )]
    OtherConfig {
        /// The configuration file.
        config: PathBuf,
        /// Its node.
        found: NodeId,
        /// The data directory.
        dir: PathBuf,
        /// Its node.
        id: NodeId,
    },
}

/// Why a command failed. Programs match [`CliError`] as a whole, so it gets no more variants.
#[derive(Debug)]
pub(super) enum Failure {
    Known(CliError),
    /// The whole message.
    Refused(String),
    Key(KeyError),
    /// This key has no value.
    Absent(String),
    /// A write is committed at this offset, and the output has failed.
    Unprinted(i64, io::Error),
}

impl Failure {
    /// The exit code and the message.
    pub(super) fn ending(&self) -> (u8, String) {
        match self {
            // A wrong setting is no failure of the input.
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
            Self::Key(error) => (1, error.to_string()),
        }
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
    /// Adds `advice` if the command gave up, because a leader may have taken its request.
    pub(super) fn if_unknown(mut self, advice: &str) -> Self {
        if let Self::NoAnswer { answers, .. } = &mut self {
            *answers = format!("{}. {advice}", answers.trim_end_matches('.'));
        }
        self
    }

    /// With what the process ends: see [`ServerError::exit_code`]; 1 for all other failures.
    #[must_use]
    pub fn exit_code(&self) -> u8 {
        match self {
            Self::Server(error) => error.exit_code(),
            _ => 1,
        }
    }

    /// Whether our reader went away before the end.
    pub(super) fn is_broken_pipe(&self) -> bool {
        let source = match self {
            Self::Io(source) | Self::Dev(DevError::Output(source)) => source,
            _ => return false,
        };
        source.kind() == io::ErrorKind::BrokenPipe
    }
}
