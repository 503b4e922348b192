//! The implementation of `quorate dev`, which runs a quorum on one machine with one process per
//! voter.
//!
//! [`run_quorum`] creates the directories on first use, starts the voters, and displays their state
//! until it receives a stop signal. It never restarts a voter that has exited, because a user who
//! kills a voter wants to see how the quorum behaves without it.
//!
//! Another process can add or remove voters through [`RunningQuorum`]. It communicates with the
//! supervisor only through files in the quorum's directory.
//!
//! Internally, `layout` manages the files, `voter` wraps one child process, `status` polls the
//! quorum, `screen` draws the output, and `supervisor` is the event loop.

mod access_files;
pub mod certs;
mod default_servers;
mod layout;
mod plan;
mod screen;
mod secure;
mod settings;
mod status;
mod supervisor;
mod table;
mod topic;
mod voter;

use crate::cli::shell_word;
pub use default_servers::default_servers;
use layout::{QuorumLayout, VoterSpec};
use quorate_config::format::FormatError;
use quorate_config::{ConfigError, ServerConfig};
use quorate_raft::{Endpoint, NodeId};
use quorate_storage::{DataDirError, check_trial_dir};
use std::io;
use std::path::PathBuf;
use supervisor::Supervisor;
use thiserror::Error;

pub use topic::stored_topic;
pub use voter::keep_to_one_cpu;

/// The options of `quorate dev`.
#[derive(Clone, Debug)]
pub struct DevOptions {
    /// The number of voters. `None` keeps the existing number, or creates 3 on first use.
    pub voters: Option<u8>,
    /// The directory that holds the data and configuration of all voters.
    pub dir: PathBuf,
    /// The client port of voter 1. `None` keeps the existing port, or selects 9092 on first use.
    pub base_port: Option<u16>,
    /// Whether to print one line of JSON instead of the status table.
    pub json: bool,
    /// The logging options passed to the voters.
    pub logging: VoterLogging,
    /// The current time, in seconds since the Unix epoch.
    pub now_s: u64,
}

/// The logging options passed to each voter process.
#[derive(Clone, Copy, Debug, Default)]
pub struct VoterLogging {
    /// The value of `--log-level`. `None` defers to `RUST_LOG`.
    pub level: Option<&'static str>,
    /// The value of `--log-format`. `None` selects the default format.
    pub format: Option<&'static str>,
}

/// An error while creating, running or changing a development quorum.
#[derive(Debug, Error)]
pub enum DevError {
    /// The existing quorum has a different number of voters than requested.
    #[error(
        "{} has {found} voters, but --voters is {asked}. Use another --dir, or delete this one to \
         start again",
        dir.display()
    )]
    OtherVoters {
        /// The quorum's directory.
        dir: PathBuf,
        /// The number of existing voters.
        found: usize,
        /// The number of voters requested with `--voters`.
        asked: usize,
    },
    /// `--secure` was given, but the existing quorum was created without it.
    #[error(
        "{} has a quorum without encryption. Use another --dir for a secured one", dir.display()
    )]
    NotSecured {
        /// The quorum's directory.
        dir: PathBuf,
    },
    /// A voter's configuration or data is missing.
    #[error(
        "{} is incomplete: {} is missing. A voter must not start again without its data. To keep \
         the records, run each other voter with `quorate server -c` and the server.properties \
         in its directory. For a new quorum, delete the directories of all voters there",
        dir.display(), missing.display()
    )]
    Incomplete {
        /// The quorum's directory.
        dir: PathBuf,
        /// The missing file or directory.
        missing: PathBuf,
    },
    /// A configuration file needs to be regenerated, but the user has edited it.
    #[error(
        "{} was edited, so `quorate dev` does not adapt it to {reason}. Edit the files of all \
         voters by hand",
        path.display()
    )]
    Edited {
        /// The edited configuration file.
        path: PathBuf,
        /// The change that requires regenerating the file.
        reason: &'static str,
    },
    /// The command needs an existing quorum, but the directory contains none.
    #[error(
        "{0} contains no quorum yet. To create one, run: quorate dev --dir {0}",
        shell_word(dir)
    )]
    NothingThere {
        /// The directory given with `--dir`.
        dir: PathBuf,
    },
    /// `--only` names a voter that does not exist.
    #[error("{} has no voter {id}. It contains the directories of {voters} voters", dir.display())]
    NoSuchVoter {
        /// The quorum's directory.
        dir: PathBuf,
        /// The requested voter ID.
        id: NodeId,
        /// The number of existing voters.
        voters: usize,
    },
    /// The voters cannot be changed because the quorum is not running.
    #[error(
        "the voters in {0} are not running. Start them first: quorate dev --dir {0}",
        shell_word(dir)
    )]
    NotRunning {
        /// The quorum's directory.
        dir: PathBuf,
    },
    /// No voter can be added, because all IDs that have ports assigned have been used.
    #[error(
        "{} has had voters up to id {last}, and there are no ports for more. Use another --dir",
        dir.display()
    )]
    NoIdLeft {
        /// The quorum's directory.
        dir: PathBuf,
        /// The highest supported voter ID.
        last: NodeId,
    },
    /// A voter in this directory is already running, and would be mistaken for a newly started one.
    #[error(
        "{} is in use: its voter {id} is running. Use that quorum, or stop it first. A second \
         quorum needs its own --dir and --base-port", dir.display()
    )]
    InUse {
        /// The quorum's directory.
        dir: PathBuf,
        /// The ID of the running voter.
        id: NodeId,
    },
    /// The base port is so high that a voter would need a port above 65535.
    #[error(
        "--base-port {base_port} is too high: the voters need ports up to {last}, but 65535 is the \
         highest"
    )]
    PortsTooHigh {
        /// The requested base port.
        base_port: u16,
        /// The highest port that the voters would need.
        last: u32,
    },
    /// The directory's path cannot be represented in a configuration file.
    #[error(
        "the path {} cannot be written in a configuration file. Use a --dir in UTF-8 and without \
         commas",
        dir.display()
    )]
    UnusablePath {
        /// The unusable path.
        dir: PathBuf,
    },
    /// The directory's file system is unsuitable for a log.
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    /// A voter's configuration is unreadable or invalid.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// A voter's data directory could not be formatted or validated.
    #[error(transparent)]
    Format(#[from] FormatError),
    /// A voter exited before the first leader was elected.
    #[error("voter {id} did not start: {reason} (its log: {})", log.display())]
    DidNotStart {
        /// The ID of the voter that exited.
        id: NodeId,
        /// The voter's error message, or else a description of its exit status.
        reason: String,
        /// The path of the voter's `log.txt`.
        log: PathBuf,
    },
    /// No leader was elected before the timeout.
    #[error("no leader was elected within {seconds} s. See {}/voter-*/log.txt", dir.display())]
    NoLeader {
        /// The timeout in seconds.
        seconds: u64,
        /// The quorum's directory.
        dir: PathBuf,
    },
    /// All voters exited without the supervisor stopping them.
    #[error("all voters have stopped. See {}/voter-*/log.txt", dir.display())]
    AllGone {
        /// The quorum's directory.
        dir: PathBuf,
    },
    /// A file or process operation failed.
    #[error("cannot {operation} {}: {source}", path.display())]
    Io {
        /// The operation that failed, as a verb phrase for the error message.
        operation: &'static str,
        /// The path that the operation was applied to.
        path: PathBuf,
        /// The underlying error.
        source: io::Error,
    },
    /// Writing to standard output failed.
    #[error("cannot write to standard output: {0}")]
    Output(io::Error),
}

impl DevError {
    fn io(operation: &'static str, path: impl Into<PathBuf>) -> impl FnOnce(io::Error) -> Self {
        let path = path.into();
        move |source| Self::Io {
            operation,
            path,
            source,
        }
    }
}

/// Runs a quorum until a stop signal, after storing `settings` in each voter's configuration.
///
/// # Errors
/// Fails if a setting is invalid, or if the quorum cannot be created or started.
pub fn run_quorum(
    options: &DevOptions,
    is_secure: bool,
    settings: &[(String, String)],
) -> Result<(), DevError> {
    let layout = QuorumLayout::load_or_create(options, is_secure, settings)?;
    let (_, only_for_trials) = check_trial_dir(&layout.voters[0].config.log_dir)?;
    Supervisor::start(&layout, options)?.run(only_for_trials)
}

/// A handle for adding voters to and removing voters from a running `quorate dev` quorum.
#[derive(Clone, Debug)]
pub struct RunningQuorum {
    layout: QuorumLayout,
}

impl RunningQuorum {
    /// Opens the running quorum in `options.dir`.
    ///
    /// # Errors
    /// Fails if the directory has no quorum, or if none of its voters is running.
    pub fn find(options: &DevOptions) -> Result<Self, DevError> {
        let layout = QuorumLayout::load_existing(options)?;
        match layout.find_running_voter() {
            Some(_) => Ok(Self { layout }),
            None => Err(DevError::NotRunning { dir: layout.dir }),
        }
    }

    /// Returns the client addresses of the voters.
    #[must_use]
    pub fn addresses(&self) -> Vec<Endpoint> {
        let voters = self.layout.voters.iter();
        voters
            .filter_map(VoterSpec::client_address)
            .cloned()
            .collect()
    }

    /// Returns whether `quorate dev` manages a voter with this ID.
    #[must_use]
    pub fn has(&self, id: NodeId) -> bool {
        self.layout.voters.iter().any(|voter| voter.id == id)
    }

    /// Returns the topic name of the quorum's log.
    #[must_use]
    pub fn topic(&self) -> &str {
        &self.layout.voters[0].config.topic_name
    }

    /// Returns the path of the client settings file, if the quorum is secured.
    #[must_use]
    pub fn client_file(&self) -> Option<PathBuf> {
        Some(secure::client_config_path(&self.layout.dir)).filter(|path| path.exists())
    }

    /// Returns the ID that [`Self::make_voter`] will assign.
    ///
    /// # Errors
    /// Fails if all IDs have been used.
    pub fn next_id(&self) -> Result<NodeId, DevError> {
        self.layout.next_voter_id()
    }

    /// Creates the directory of an additional node and returns its ID. The running supervisor
    /// starts the node, but the caller must still add it to the voter set.
    ///
    /// # Errors
    /// Fails if the node's files cannot be written.
    pub fn make_voter(&self, now_s: u64) -> Result<NodeId, DevError> {
        self.layout
            .create_additional_node(now_s)
            .map(|voter| voter.id)
    }

    /// Checks that all nodes have the same users and ACL rules.
    ///
    /// # Errors
    /// Fails if the files differ or cannot be read.
    pub fn check_users_and_acls_match(&self) -> Result<(), DevError> {
        let first = &self.layout.voters[0].config;
        self.layout.user_and_acl_files(first).map(drop)
    }

    /// Records that voter `id` was removed, so that the running supervisor stops it. The voter's
    /// data is kept.
    ///
    /// # Errors
    /// Fails if the list of removed voters cannot be written.
    pub fn note_removed(&self, id: NodeId) -> Result<(), DevError> {
        layout::mark_voter_removed(&self.layout.dir, id)
    }
}

/// Returns the configuration for running voter `id` in this process, and applies
/// [`keep_to_one_cpu`].
///
/// # Errors
/// Fails if the quorum cannot be loaded or has no such voter.
pub fn only(options: &DevOptions, id: NodeId) -> Result<ServerConfig, DevError> {
    let layout = QuorumLayout::load_existing(options)?;
    let voters = layout.voters.len();
    let dir = layout.dir;
    keep_to_one_cpu(None, id);
    let found = layout.voters.into_iter().find(|voter| voter.id == id);
    found
        .map(|voter| voter.config)
        .ok_or(DevError::NoSuchVoter { dir, id, voters })
}
