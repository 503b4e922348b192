//! `quorate dev`: a quorum on this machine, each voter a process of its own.
//!
//! The supervisor sets the directories up on first use, starts the voters, watches them and tells
//! how they are, and follows changes of the voters. It restarts none that ended: somebody who kills
//! a voter wants to see what a quorum does without it. Parts: [`layout`] (what is on disk),
//! [`voter`] (one process), [`status`] (asking the quorum), [`screen`] (showing it), [`supervisor`]
//! (the loop).
#![forbid(unsafe_code)]

mod access_files;
pub mod certs;
mod default_servers;
mod layout;
mod plan;
mod released;
mod screen;
mod secure;
mod status;
mod supervisor;
mod table;
mod voter;

pub use default_servers::default_servers;
use layout::{Layout, VoterPlan};
use quorate_config::format::FormatError;
use quorate_config::{ConfigError, ServerConfig};
use quorate_raft::{Endpoint, NodeId};
use quorate_storage::{DataDirError, check_trial_dir};
pub use released::*;
use std::io;
use std::path::PathBuf;
use supervisor::Supervisor;
use thiserror::Error;

pub use voter::keep_to_one_cpu;

/// What `quorate dev` is told.
#[derive(Clone, Debug)]
pub struct DevOptions {
    /// How many voters; `None`: as many as there are, 3 on first use.
    pub voters: Option<u8>,
    /// Where everything is kept.
    pub dir: PathBuf,
    /// Client port of voter 1; `None`: as it is, 9092 on first use.
    pub base_port: Option<u16>,
    /// One line of JSON instead of the table.
    pub json: bool,
    /// `--log-level` and `--log-format` for the voters.
    pub logging: VoterLogging,
    /// The time, in seconds since 1970.
    pub now_s: u64,
}

/// How voters log.
#[derive(Clone, Copy, Debug, Default)]
pub struct VoterLogging {
    /// `--log-level`; `None`: as RUST_LOG says.
    pub level: Option<&'static str>,
    /// `--log-format`; `None`: as it is by default.
    pub format: Option<&'static str>,
}

/// Why the quorum does not run, or not any more.
#[derive(Debug, Error)]
pub enum DevError {
    /// Other voters than asked for are there.
    #[error(
        "{} has {found} voters, but --voters is {asked}. Use another --dir, or delete this one to \
         start again",
        dir.display()
    )]
    OtherVoters {
        /// `--dir`.
        dir: PathBuf,
        /// What is there.
        found: usize,
        /// What is asked for.
        asked: usize,
    },
    /// A quorum is secured when it is made.
    #[error(
        "{} has a quorum without encryption. Use another --dir for a secured one", dir.display()
    )]
    NotSecured {
        /// `--dir`.
        dir: PathBuf,
    },
    /// A part of what was set up is gone.
    #[error(
        "{} is incomplete: {} is missing. A voter must not start again without its data. For a new \
         quorum, delete the directories of all voters there",
        dir.display(), missing.display()
    )]
    Incomplete {
        /// `--dir`.
        dir: PathBuf,
        /// What is not there.
        missing: PathBuf,
    },
    /// Somebody changed a file that would have to change.
    #[error(
        "{} was edited, so `quorate dev` does not adapt it to {reason}. Edit the files of all \
         voters by hand",
        path.display()
    )]
    Edited {
        /// The file.
        path: PathBuf,
        /// Why it must change.
        reason: &'static str,
    },
    /// `--only` without a quorum.
    #[error("{0} contains no quorum yet. To create one, run: quorate dev --dir {0}", dir.display())]
    NothingThere {
        /// `--dir`.
        dir: PathBuf,
    },
    /// `--only` with an id that no voter has.
    #[error("{} has no voter {id}. Its {voters} voters have folders there", dir.display())]
    NoSuchVoter {
        /// `--dir`.
        dir: PathBuf,
        /// The id.
        id: NodeId,
        /// How many there are.
        voters: usize,
    },
    /// Voters can only be changed while the quorum runs.
    #[error(
        "the voters in {0} are not running. Start them first: quorate dev --dir {0}",
        dir.display()
    )]
    NotRunning {
        /// `--dir`.
        dir: PathBuf,
    },
    /// Voters were added and removed too often.
    #[error(
        "{} has had voters up to id {last}, and there are no ports for more. Use another --dir",
        dir.display()
    )]
    NoIdLeft {
        /// `--dir`.
        dir: PathBuf,
        /// The highest id.
        last: NodeId,
    },
    /// A voter runs already. Its quorum would be taken for the one that is to be started.
    #[error(
        "{} is in use: its voter {id} is running. Use that quorum, or stop it first. A second \
         quorum needs its own --dir and --base-port", dir.display()
    )]
    InUse {
        /// `--dir`.
        dir: PathBuf,
        /// The voter.
        id: NodeId,
    },
    /// The ports do not fit below 65536, or those of clients reach those of peers.
    #[error(
        "--base-port {base_port} is too high: the voters need ports up to {last}, but 65535 is the \
         highest"
    )]
    PortsTooHigh {
        /// `--base-port`.
        base_port: u16,
        /// The highest one needed.
        last: u32,
    },
    /// The path cannot stand in a configuration file.
    #[error(
        "the path {} cannot be written in a configuration file. Use a --dir in UTF-8 and without \
         commas",
        dir.display()
    )]
    UnusablePath {
        /// The path.
        dir: PathBuf,
    },
    /// The file system cannot hold a log.
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    /// A voter's configuration.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// A voter's directory.
    #[error(transparent)]
    Format(#[from] FormatError),
    /// A voter ended before there was a leader.
    #[error("voter {id} did not start: {reason} (its log: {})", log.display())]
    DidNotStart {
        /// Which.
        id: NodeId,
        /// The voter's own words, or how it ended.
        reason: String,
        /// Its log.
        log: PathBuf,
    },
    /// No leader in time.
    #[error("no leader was elected within {seconds} s. See {}/voter-*/log.txt", dir.display())]
    NoLeader {
        /// How long was waited.
        seconds: u64,
        /// `--dir`.
        dir: PathBuf,
    },
    /// All voters ended by themselves.
    #[error("all voters have stopped. See {}/voter-*/log.txt", dir.display())]
    AllGone {
        /// `--dir`.
        dir: PathBuf,
    },
    /// The system refused.
    #[error("cannot {operation} {}: {source}", path.display())]
    Io {
        /// What was tried.
        operation: &'static str,
        /// On what.
        path: PathBuf,
        /// Why not.
        source: io::Error,
    },
    /// Standard output is closed.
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

/// Sets the voters up if need be and runs them until SIGINT or SIGTERM. `is_secure`: with encrypted
/// listeners, certificates and a user.
///
/// # Errors
/// They cannot be set up or started, no leader appears (with `json`), or all of them ended. Or the
/// quorum exists and is not secured.
pub fn run_quorum(options: &DevOptions, is_secure: bool) -> Result<(), DevError> {
    let layout = Layout::prepare(options, is_secure)?;
    layout.check_unused()?;
    let (_, only_for_trials) = check_trial_dir(&layout.voters[0].config.log_dir)?;
    Supervisor::start(&layout, options)?.run(only_for_trials)
}

/// A quorum of `quorate dev` that runs, for those who change its voters.
#[derive(Clone, Debug)]
pub struct RunningQuorum {
    layout: Layout,
}

impl RunningQuorum {
    /// The one in `options.dir`.
    ///
    /// # Errors
    /// There is none, or it does not run.
    pub fn find(options: &DevOptions) -> Result<Self, DevError> {
        let layout = Layout::existing(options)?;
        match layout.running() {
            Some(_) => Ok(Self { layout }),
            None => Err(DevError::NotRunning { dir: layout.dir }),
        }
    }

    /// Where clients reach its voters.
    #[must_use]
    pub fn addresses(&self) -> Vec<Endpoint> {
        let voters = self.layout.voters.iter();
        voters.filter_map(VoterPlan::address).cloned().collect()
    }

    /// Whether `quorate dev` runs a voter with this id.
    #[must_use]
    pub fn has(&self, id: NodeId) -> bool {
        self.layout.voters.iter().any(|voter| voter.id == id)
    }

    /// Name of its log's topic.
    #[must_use]
    pub fn topic(&self) -> &str {
        &self.layout.voters[0].config.topic_name
    }

    /// The settings that its clients need, if its listeners are secured.
    #[must_use]
    pub fn client_file(&self) -> Option<PathBuf> {
        Some(secure::client_file(&self.layout.dir)).filter(|path| path.exists())
    }

    /// The id that [`Self::make_voter`] gives.
    ///
    /// # Errors
    /// All ids are used up.
    pub fn next_id(&self) -> Result<NodeId, DevError> {
        self.layout.next_id()
    }

    /// Makes the directory of one more node. A running `quorate dev` starts it. The quorum still
    /// has to add it as a voter.
    ///
    /// # Errors
    /// Its files cannot be written.
    pub fn make_voter(&self, now_s: u64) -> Result<NodeId, DevError> {
        self.layout.make_next(now_s).map(|voter| voter.id)
    }

    /// Checks that all nodes have the same users and rules.
    ///
    /// # Errors
    /// They differ, or cannot be read.
    #[doc(hidden)]
    pub fn check_access(&self) -> Result<(), DevError> {
        let first = &self.layout.voters[0].config;
        self.layout.access_files(first).map(drop)
    }

    /// Notes that the quorum has removed a voter. A running `quorate dev` stops it. Its data stays.
    ///
    /// # Errors
    /// The note cannot be written.
    pub fn note_removed(&self, id: NodeId) -> Result<(), DevError> {
        layout::note_removed(&self.layout.dir, id)
    }
}

/// The configuration of voter `id`, to run it alone.
///
/// # Errors
/// There is no such voter.
pub fn only(options: &DevOptions, id: NodeId) -> Result<ServerConfig, DevError> {
    let layout = Layout::existing(options)?;
    let voters = layout.voters.len();
    let dir = layout.dir;
    keep_to_one_cpu(None, id);
    let found = layout.voters.into_iter().find(|voter| voter.id == id);
    found
        .map(|voter| voter.config)
        .ok_or(DevError::NoSuchVoter { dir, id, voters })
}
