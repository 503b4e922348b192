//! Formatting: giving a data directory its identity, and checking it before a node starts.
//!
//! Formatting is always an operator's explicit act. A node never creates a log that is missing: an
//! unmounted volume would turn a voter that promised votes and acknowledged records into one that
//! remembers nothing, and a majority of such voters elects a leader without the committed records.
//!
//! On disk a formatted directory has `meta.properties` and `<topic>-0/partition.metadata`; the
//! latter is written first, so a directory with the former but not the latter has lost its log.

pub use crate::meta_properties::Meta;

use crate::meta_properties::{self, FROM_QUORUM, MetaError};
#[doc(hidden)]
#[allow(deprecated)]
pub use crate::released::formats::*;
use crate::{ServerConfig, uuid};
use quorate_format::{
    FileFormatError, LoggedVoter, LoggedVoters, VoterListener, decode_partition_metadata,
    encode_partition_metadata,
};
use quorate_raft::{DirectoryId, Epoch, NodeId, Offset, ReplicaKey, Voter, VoterSet};
use quorate_storage::{
    BackupError, CheckpointWriter, FileDisk, GapRule, NewVoters, Restore, is_left_by_restore,
    is_swap_interrupted,
};
use quorate_wire::KRAFT_VERSIONS;
use std::path::{Path, PathBuf};
use std::{fs, io};
use thiserror::Error;

/// Names the topic id inside the log's directory, as Kafka does for every partition.
const PARTITION_METADATA: &str = "partition.metadata";
/// In the root of an ext4.
const LOST_AND_FOUND: &str = "lost+found";
/// All that `kafka-storage format` puts there: what a new cluster begins with.
const BOOTSTRAP_SNAPSHOT: &str = "00000000000000000000-0000000000.checkpoint";

/// What an operator asks for.
#[derive(Clone, Copy, Debug)]
pub struct FormatRequest<'a> {
    /// The cluster id; `None`: a random one, or that of a directory that is formatted already.
    pub cluster_id: Option<&'a str>,
    /// Whether a directory that is formatted already, for this node and cluster, is fine.
    pub ignore_formatted: bool,
    /// The time, in seconds since 1970.
    pub now_s: u64,
}

/// The voters that a new quorum begins with, or how this node learns them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FirstVoters {
    /// Those of `controller.quorum.voters`; without that key those that the quorum has.
    Configured,
    /// This node alone. They stand in the log, and can change.
    OnlyThis,
    /// These, each with its directory id. They stand in the log, and can change.
    These(VoterSet),
}

/// What formatting found or did.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Formatted {
    /// The directory got this identity.
    New(Meta),
    /// It had this one, and nothing was changed.
    Already(Meta),
}

/// Why a directory is not formatted, or not for this node.
#[derive(Debug, Error)]
pub enum FormatError {
    /// No meta.properties.
    #[error(
        "{} is not formatted: it has no meta.properties. If this node ran before, do not format \
         it: check that its volume is mounted. For a new node, run: quorate format --config {} \
         --cluster-id ID. All nodes need the same ID; quorate random-uuid prints one",
        dir.display(), config.display()
    )]
    NotFormatted {
        /// The data directory.
        dir: PathBuf,
        /// The configuration file.
        config: PathBuf,
    },
    /// It is formatted, and `--ignore-formatted` was not given.
    #[error(
        "{} is already formatted for node {node_id} of cluster {cluster_id}. Nothing was changed. \
         With --ignore-formatted the command succeeds in this case",
        dir.display()
    )]
    AlreadyFormatted {
        /// The data directory.
        dir: PathBuf,
        /// Its node.
        node_id: NodeId,
        /// Its cluster.
        cluster_id: String,
    },
    /// It belongs to another node.
    #[error(
        "{} has node.id={found}, but {} has node.id={configured}: the data directory belongs to \
         another node. Correct node.id or log.dirs in the configuration",
        path.display(), config.display()
    )]
    OtherNode {
        /// The meta.properties.
        path: PathBuf,
        /// Its node.
        found: NodeId,
        /// The configuration file.
        config: PathBuf,
        /// The node configured there.
        configured: NodeId,
    },
    /// It belongs to another cluster.
    #[error(
        "{} has cluster.id={found}, but --cluster-id is {given}: the data directory belongs to \
         another cluster. Correct --cluster-id or log.dirs",
        path.display()
    )]
    OtherCluster {
        /// The meta.properties.
        path: PathBuf,
        /// Its cluster.
        found: String,
        /// The one asked for.
        given: String,
    },
    /// It has a log of another topic id.
    #[error(
        "{} has topic_id {found}, but quorum.topic.id in {} is {configured}. Correct \
         quorum.topic.id or log.dirs",
        path.display(), config.display()
    )]
    OtherTopic {
        /// The partition.metadata.
        path: PathBuf,
        /// Its id.
        found: String,
        /// The configuration file.
        config: PathBuf,
        /// The id configured there.
        configured: String,
    },
    /// Identity without a log.
    #[error(
        "{} belongs to node {node_id}, but its log is missing: {} does not exist. Check the \
         volume, log.dirs and quorum.topic.name. Without its log, this node would forget its votes \
         and the records that it acknowledged",
        meta.display(), missing.display()
    )]
    LogMissing {
        /// The meta.properties.
        meta: PathBuf,
        /// Its node.
        node_id: NodeId,
        /// What was looked for.
        missing: PathBuf,
    },
    /// Two lists of voters.
    #[error(
        "{} sets controller.quorum.voters, and the command names the voters as well. For voters \
         that can change, replace the key by controller.quorum.bootstrap.servers",
        config.display()
    )]
    TwoVoterLists {
        /// The configuration file.
        config: PathBuf,
    },
    /// The first voters do not include this node.
    #[error(
        "--initial-controllers does not list node {node_id}. Format a node that joins later \
         without this option"
    )]
    NotAFirstVoter {
        /// This node.
        node_id: NodeId,
    },
    /// An observer that could ask nobody.
    #[error(
        "{} lists only this node in controller.quorum.bootstrap.servers. List other nodes too, or \
         begin a quorum of one with --standalone",
        config.display()
    )]
    OnlyItself {
        /// The configuration file.
        config: PathBuf,
    },
    /// A log without an identity.
    #[error(
        "{} contains a log, but {} has no meta.properties. The log may belong to another node, \
         or to a format that failed: restore its meta.properties, or move the log away before you \
         format. If no majority of the voters is left, `quorate recover` saves its records",
        log.display(), dir.display()
    )]
    LogWithoutMeta {
        /// The log's directory.
        log: PathBuf,
        /// The data directory.
        dir: PathBuf,
    },
    /// A cluster id with characters that cannot be one.
    #[error(
        "{given:?} is not a valid cluster id. It must have 1 to 255 visible characters without \
         spaces; quorate random-uuid prints one"
    )]
    BadClusterId {
        /// The one given.
        given: String,
    },
    /// meta.properties cannot be used.
    #[error(transparent)]
    Meta(#[from] MetaError),
    /// partition.metadata cannot be used.
    #[error("{} is damaged: {source}. Restore the file", path.display())]
    BadPartitionMetadata {
        /// The file.
        path: PathBuf,
        /// What is wrong.
        source: FileFormatError,
    },
    /// A backup without anybody who begins with it.
    #[error(
        "--from begins a new quorum, so it needs the first voters: give --standalone or \
         --initial-controllers. A node that joins copies the log from its quorum"
    )]
    BackupWithoutVoters,
    /// The backup cannot be used.
    #[error(transparent)]
    Backup(#[from] BackupError),
    /// The file system refused.
    #[error("cannot {operation} {}: {source}", path.display())]
    Io {
        /// What was tried.
        operation: &'static str,
        /// On what.
        path: PathBuf,
        /// Why not.
        source: io::Error,
    },
}

/// A backup that a new quorum begins with.
pub struct BackupSource<'a> {
    /// The file.
    pub path: &'a Path,
    /// Called with the bytes that were read since the last call.
    pub progress: &'a mut dyn FnMut(u64),
}

/// Formats the data directory of `config` for a quorum that begins with the `first` voters. It
/// creates the directory if need be. `from` is a backup, which each first voter needs, and the gap
/// between its offsets and those of new records.
///
/// Nothing is changed on an error other than [`FormatError::Io`]. After that one, formatting again
/// is safe.
///
/// # Errors
/// The directory is formatted already (for another node, or without `ignore_formatted`), holds data
/// of unknown origin, or cannot be written. Or the voters or the backup cannot be used.
pub fn format_directory(
    config: &ServerConfig,
    request: FormatRequest<'_>,
    first: &FirstVoters,
    from: Option<(BackupSource<'_>, i64)>,
) -> Result<Formatted, FormatError> {
    let from = from.map(|(source, offsets)| (source, GapRule::Offsets(offsets)));
    format_with_gap(config, request, first, from)
}

/// The same as [`format_directory`], with any rule for the gap.
///
/// # Errors
/// As there.
#[doc(hidden)]
pub fn format_with_gap(
    config: &ServerConfig,
    request: FormatRequest<'_>,
    first: &FirstVoters,
    from: Option<(BackupSource<'_>, GapRule)>,
) -> Result<Formatted, FormatError> {
    let own = check_first_voters(config, first)?;
    if from.is_some() && *first == FirstVoters::Configured && config.voters.is_empty() {
        return Err(FormatError::BackupWithoutVoters);
    }
    if let Some(given) = request.cluster_id {
        check_cluster_id(given)?;
    }
    if let Some(meta) = Meta::read(&config.log_dir)? {
        check_node(config, &meta)?;
        check_cluster(config, &meta, request.cluster_id)?;
        if !request.ignore_formatted {
            return Err(FormatError::AlreadyFormatted {
                dir: config.log_dir.clone(),
                node_id: meta.node_id,
                cluster_id: meta.cluster_id,
            });
        }
        return Ok(Formatted::Already(meta));
    }
    let is_written_again = |name: &str| match from {
        Some(_) => is_left_by_restore(name),
        None => *first != FirstVoters::Configured && name.starts_with(BOOTSTRAP_SNAPSHOT),
    };
    refuse_foreign_log(config, is_written_again)?;
    let mut meta = new_meta(config, request.cluster_id)?;
    if let Some(directory_id) = own {
        meta.directory_id = directory_id.0;
    }
    write_directory(config, &meta, first, from, request.now_s)?;
    Ok(Formatted::New(meta))
}

/// The identity of the data directory of `config`, if a node with this configuration may start on
/// it. Changes nothing.
///
/// # Errors
/// Not formatted, formatted for another node or topic, or its log is missing.
pub fn check_formatted(config: &ServerConfig) -> Result<Meta, FormatError> {
    let Some(meta) = Meta::read(&config.log_dir)? else {
        return Err(FormatError::NotFormatted {
            dir: config.log_dir.clone(),
            config: config.path.clone(),
        });
    };
    check_node(config, &meta)?;
    let missing = config.topic_dir().join(PARTITION_METADATA);
    let Some(topic_id) = read_topic_id(&missing)? else {
        if is_swap_interrupted(&config.topic_dir()) {
            let advice = io::Error::other("`quorate recover` was interrupted. Run it again");
            return Err(io_error("open", &config.topic_dir())(advice));
        }
        if has_nothing_but(BOOTSTRAP_SNAPSHOT, &config.topic_dir())? {
            return Ok(meta);
        }
        return Err(FormatError::LogMissing {
            meta: meta_path(config),
            node_id: meta.node_id,
            missing,
        });
    };
    if topic_id != config.topic_id {
        return Err(FormatError::OtherTopic {
            path: missing,
            found: uuid::encode(topic_id),
            config: config.path.clone(),
            configured: uuid::encode(config.topic_id),
        });
    }
    Ok(meta)
}

fn meta_path(config: &ServerConfig) -> PathBuf {
    config.log_dir.join(meta_properties::FILE_NAME)
}

fn io_error(operation: &'static str, path: &Path) -> impl FnOnce(io::Error) -> FormatError {
    let path = path.to_owned();
    move |source| FormatError::Io {
        operation,
        path,
        source,
    }
}

/// Kafka takes any text; what cannot stand in an argument or a line is refused.
fn check_cluster_id(given: &str) -> Result<(), FormatError> {
    if (1..=255).contains(&given.len()) && given.bytes().all(|b| b.is_ascii_graphic()) {
        return Ok(());
    }
    let given = given.to_owned();
    Err(FormatError::BadClusterId { given })
}

fn check_node(config: &ServerConfig, meta: &Meta) -> Result<(), FormatError> {
    if meta.node_id == config.node_id {
        return Ok(());
    }
    Err(FormatError::OtherNode {
        path: meta_path(config),
        found: meta.node_id,
        config: config.path.clone(),
        configured: config.node_id,
    })
}

fn check_cluster(
    config: &ServerConfig,
    meta: &Meta,
    given: Option<&str>,
) -> Result<(), FormatError> {
    match given {
        Some(given) if given != meta.cluster_id && given != FROM_QUORUM => {
            Err(FormatError::OtherCluster {
                path: meta_path(config),
                found: meta.cluster_id.clone(),
                given: given.to_owned(),
            })
        }
        _ => Ok(()),
    }
}

/// A log's directory may hold what a new file system has, and what an interrupted formatting has
/// left if this one writes it again. Anything else would become a part of the new log.
fn refuse_foreign_log(
    config: &ServerConfig,
    is_written_again: impl Fn(&str) -> bool,
) -> Result<(), FormatError> {
    let log = config.topic_dir();
    let names = names_in(&log)?;
    let is_harmless = |name: &String| {
        name.starts_with(PARTITION_METADATA) || is_written_again(name) || name == LOST_AND_FOUND
    };
    if names.iter().all(is_harmless) {
        return Ok(());
    }
    let dir = config.log_dir.clone();
    Err(FormatError::LogWithoutMeta { log, dir })
}

/// The names in a directory; none if it is not there.
fn names_in(dir: &Path) -> Result<Vec<String>, FormatError> {
    let failed = || io_error("read the directory", dir);
    let entries = match fs::read_dir(dir) {
        Ok(entries) => entries,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        Err(error) => return Err(failed()(error)),
    };
    let name = |entry: io::Result<fs::DirEntry>| {
        let name = entry.map_err(failed())?.file_name();
        Ok(name.to_string_lossy().into_owned())
    };
    entries.map(name).collect()
}

fn has_nothing_but(name: &str, dir: &Path) -> Result<bool, FormatError> {
    Ok(names_in(dir)? == [name])
}

fn new_meta(config: &ServerConfig, cluster_id: Option<&str>) -> Result<Meta, FormatError> {
    let random = || uuid::random().map_err(io_error("draw a random id for", &config.log_dir));
    let cluster_id = match cluster_id {
        Some(given) => given.to_owned(),
        None => uuid::encode(random()?),
    };
    Ok(Meta {
        cluster_id,
        node_id: config.node_id,
        directory_id: random()?,
    })
}

/// The data directory of this node, if the voters name one.
fn check_first_voters(
    config: &ServerConfig,
    first: &FirstVoters,
) -> Result<Option<DirectoryId>, FormatError> {
    let path = || config.path.clone();
    match first {
        FirstVoters::Configured if config.knows_only_itself() => {
            Err(FormatError::OnlyItself { config: path() })
        }
        FirstVoters::Configured => Ok(None),
        _ if !config.voters.is_empty() => Err(FormatError::TwoVoterLists { config: path() }),
        FirstVoters::OnlyThis => Ok(None),
        FirstVoters::These(voters) => {
            let node_id = config.node_id;
            let own = voters.get(node_id).map(|voter| voter.key.directory_id);
            own.map(Some).ok_or(FormatError::NotAFirstVoter { node_id })
        }
    }
}

/// The first voters as the log names them; `None` if the configuration does.
fn logged_voters(config: &ServerConfig, meta: &Meta, first: &FirstVoters) -> Option<LoggedVoters> {
    let own = || Voter {
        key: ReplicaKey::new(config.node_id, DirectoryId(meta.directory_id)),
        endpoint: config.raft_listener().advertised.clone(),
    };
    let voters = match first {
        FirstVoters::Configured => return None,
        FirstVoters::OnlyThis => vec![own()],
        FirstVoters::These(voters) => voters.voters().to_vec(),
    };
    let logged = |voter: &Voter| LoggedVoter {
        key: voter.key,
        listeners: vec![VoterListener {
            name: config.raft_listener().name.clone(),
            endpoint: voter.endpoint.clone(),
        }],
        versions: (*KRAFT_VERSIONS.start(), *KRAFT_VERSIONS.end()),
    };
    Some(LoggedVoters {
        voters: voters.iter().map(logged).collect(),
        ..Default::default()
    })
}

/// Writes what the log begins with: Kafka's snapshot of nothing, which names the voters.
fn write_first_voters(config: &ServerConfig, voters: &LoggedVoters, now_s: u64) -> io::Result<()> {
    let now_ms = i64::try_from(now_s).unwrap_or(0) * 1000;
    let mut snapshot = CheckpointWriter::create(&config.topic_dir(), Offset(0), Epoch(0), now_ms)?;
    snapshot.add_voters(voters)?;
    snapshot.finish().map(drop)
}

/// The log's directory first, the identity last: what is there without it is not formatted.
fn write_directory(
    config: &ServerConfig,
    meta: &Meta,
    first: &FirstVoters,
    from: Option<(BackupSource<'_>, GapRule)>,
    now_s: u64,
) -> Result<(), FormatError> {
    let log = config.topic_dir();
    fs::create_dir_all(&log).map_err(io_error("create the directory", &log))?;
    let content = encode_partition_metadata(config.topic_id);
    meta_properties::write_durably(&log, PARTITION_METADATA, &content)
        .map_err(io_error("write partition.metadata in", &log))?;
    let voters = logged_voters(config, meta, first);
    match (from, &voters) {
        (Some(from), _) => restore(config, meta, voters, from)?,
        (None, Some(voters)) => write_first_voters(config, voters, now_s)
            .map_err(io_error("write the first voters in", &log))?,
        (None, None) => {}
    }
    sync_with_parent(&config.log_dir)?;
    meta.write(&config.log_dir, now_s)
        .map_err(io_error("write meta.properties in", &config.log_dir))
}

fn restore(
    config: &ServerConfig,
    meta: &Meta,
    voters: Option<LoggedVoters>,
    (from, gap): (BackupSource<'_>, GapRule),
) -> Result<(), FormatError> {
    let ids: Vec<NodeId> = config
        .voters
        .voters()
        .iter()
        .map(|voter| voter.key.id)
        .collect();
    let restore = Restore {
        path: from.path,
        dir: &config.topic_dir(),
        cluster_id: Some(&*meta.cluster_id).filter(|id| *id != FROM_QUORUM),
        voters: voters.map_or(NewVoters::Configured(&ids), NewVoters::Logged),
        gap,
    };
    restore.run(&FileDisk, from.progress)?;
    Ok(())
}

/// Makes `dir` and its own entry durable. Directories further up are the operator's.
fn sync_with_parent(dir: &Path) -> Result<(), FormatError> {
    let parent = dir.parent().filter(|parent| *parent != Path::new(""));
    for dir in [dir, parent.unwrap_or(Path::new("."))] {
        meta_properties::sync_dir(dir).map_err(io_error("flush the directory", dir))?;
    }
    Ok(())
}

/// The topic id that `path` names; `None` if there is no such file.
fn read_topic_id(path: &Path) -> Result<Option<[u8; 16]>, FormatError> {
    let content = match fs::read(path) {
        Ok(content) => content,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(io_error("read", path)(error)),
    };
    let damaged = |source| FormatError::BadPartitionMetadata {
        path: path.to_owned(),
        source,
    };
    decode_partition_metadata(&content)
        .map(Some)
        .map_err(damaged)
}

#[cfg(test)]
mod tests;
