//! Formats a data directory, which assigns its identity, and verifies that identity before a node
//! starts.
//!
//! Formatting must be requested explicitly, and a node never recreates a missing log. Otherwise an
//! unmounted volume would make a voter forget its votes and acknowledged records, and a majority of
//! such voters could elect a leader that lacks committed records.
//!
//! A formatted directory contains `<topic>-0/partition.metadata` and `meta.properties`, written in
//! that order. A directory with only `meta.properties` has therefore lost its log.

pub use crate::meta_properties::Meta;

use crate::meta_properties::{self, FROM_QUORUM, MetaError};
use crate::{ServerConfig, uuid};
use quorate_format::{
    FileFormatError, LoggedVoter, LoggedVoters, VoterListener, decode_partition_metadata,
    encode_partition_metadata,
};
use quorate_raft::{DirectoryId, Epoch, NodeId, Offset, ReplicaKey, Voter, VoterSet};
use quorate_storage::{
    BackupError, CheckpointWriter, ENFORCED_ACCESS_FILE_NAME, FileDisk, GapRule, NewVoters,
    Restore, is_left_by_restore, is_swap_interrupted,
};
use quorate_wire::KRAFT_VERSIONS;
use std::path::{Path, PathBuf};
use std::{fs, io};
use thiserror::Error;

/// The file in the log directory that stores the topic ID, as in every Kafka partition.
const PARTITION_METADATA_FILE: &str = "partition.metadata";
/// The directory that a fresh ext4 file system has at its root.
const LOST_AND_FOUND: &str = "lost+found";
/// The initial snapshot of a new cluster, which is the only file that `kafka-storage format` puts
/// in the log directory.
const BOOTSTRAP_SNAPSHOT_FILE: &str = "00000000000000000000-0000000000.checkpoint";

/// The options for formatting a data directory.
#[derive(Clone, Copy, Debug)]
pub struct FormatRequest<'a> {
    /// The cluster ID to use. With `None`, a new directory gets a random ID and an already
    /// formatted one keeps its own.
    pub cluster_id: Option<&'a str>,
    /// Whether to succeed if the directory is already formatted for this node and cluster.
    pub ignore_formatted: bool,
    /// The current time, in seconds since the Unix epoch.
    pub now_s: u64,
}

/// The source of a new quorum's initial voter set.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FirstVoters {
    /// Use the voters in `controller.quorum.voters`, or learn them from an existing quorum if that
    /// key is unset.
    Configured,
    /// Start with this node as the only voter. The voter set is stored in the log and can change
    /// later.
    OnlyThis,
    /// Start with the given voters and directory IDs. The voter set is stored in the log and can
    /// change later.
    These(VoterSet),
}

/// The outcome of formatting a data directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Formatted {
    /// The directory was newly formatted with this identity.
    New(Meta),
    /// The directory was already formatted with this identity, and was left unchanged.
    Already(Meta),
}

/// An error in formatting a data directory, or in verifying that it belongs to this node.
#[derive(Debug, Error)]
pub enum FormatError {
    /// The data directory has no `meta.properties` file.
    #[error(
        "{} is not formatted: it has no meta.properties. If this node ran before, do not format \
         it: check that its volume is mounted. For a new node, run: quorate format --config {} \
         --cluster-id ID. All nodes need the same ID; quorate random-uuid prints one",
        dir.display(), config.display()
    )]
    NotFormatted {
        /// The path of the data directory.
        dir: PathBuf,
        /// The path of the configuration file.
        config: PathBuf,
    },
    /// The directory is already formatted, and `--ignore-formatted` was not given.
    #[error(
        "{} is already formatted for node {node_id} of cluster {cluster_id}. Nothing was changed. \
         With --ignore-formatted the command succeeds in this case",
        dir.display()
    )]
    AlreadyFormatted {
        /// The path of the data directory.
        dir: PathBuf,
        /// The node ID that the directory is formatted for.
        node_id: NodeId,
        /// The cluster ID that the directory is formatted for.
        cluster_id: String,
    },
    /// The data directory belongs to another node.
    #[error(
        "{} has node.id={found}, but {} has node.id={configured}: the data directory belongs to \
         another node. Correct node.id or log.dirs in the configuration",
        path.display(), config.display()
    )]
    OtherNode {
        /// The path of the `meta.properties` file.
        path: PathBuf,
        /// The node ID stored in the data directory.
        found: NodeId,
        /// The path of the configuration file.
        config: PathBuf,
        /// The node ID in the configuration.
        configured: NodeId,
    },
    /// The data directory belongs to another cluster.
    #[error(
        "{} has cluster.id={found}, but --cluster-id is {given}: the data directory belongs to \
         another cluster. Correct --cluster-id or log.dirs",
        path.display()
    )]
    OtherCluster {
        /// The path of the `meta.properties` file.
        path: PathBuf,
        /// The cluster ID stored in the data directory.
        found: String,
        /// The requested cluster ID.
        given: String,
    },
    /// The log's topic ID differs from the configured one.
    #[error(
        "{} has topic_id {found}, but quorum.topic.id in {} is {configured}. Correct \
         quorum.topic.id or log.dirs",
        path.display(), config.display()
    )]
    OtherTopic {
        /// The path of the `partition.metadata` file.
        path: PathBuf,
        /// The topic ID stored in the log directory.
        found: String,
        /// The path of the configuration file.
        config: PathBuf,
        /// The topic ID in the configuration.
        configured: String,
    },
    /// The data directory has a `meta.properties` file, but its log is missing.
    #[error(
        "{} belongs to node {node_id}, but its log is missing: {} does not exist. Check the \
         volume, log.dirs and quorum.topic.name. Without its log, this node would forget its votes \
         and the records that it acknowledged",
        meta.display(), missing.display()
    )]
    LogMissing {
        /// The path of the `meta.properties` file.
        meta: PathBuf,
        /// The node ID stored in the data directory.
        node_id: NodeId,
        /// The path of the file that was expected to exist.
        missing: PathBuf,
    },
    /// The voters are specified both in the configuration and in the format command.
    #[error(
        "{} sets controller.quorum.voters, and the command names the voters as well. For voters \
         that can change, replace the key with controller.quorum.bootstrap.servers",
        config.display()
    )]
    TwoVoterLists {
        /// The path of the configuration file.
        config: PathBuf,
    },
    /// The initial voters do not include this node.
    #[error(
        "--initial-controllers does not list node {node_id}. Format a node that joins later \
         without this option"
    )]
    NotAFirstVoter {
        /// The ID of the node being formatted.
        node_id: NodeId,
    },
    /// The node would start as an observer, but has no bootstrap server other than itself.
    #[error(
        "{} lists only this node in controller.quorum.bootstrap.servers. List other nodes too, or \
         bootstrap a quorum of one with --standalone",
        config.display()
    )]
    OnlyItself {
        /// The path of the configuration file.
        config: PathBuf,
    },
    /// The data directory contains a log but no `meta.properties` file.
    #[error(
        "{} contains a log, but {} has no meta.properties. The log may belong to another node, \
         or to a format that failed: restore its meta.properties, or move the log away before you \
         format. If no majority of the voters is left, `quorate recover` saves its records",
        log.display(), dir.display()
    )]
    LogWithoutMeta {
        /// The path of the log directory.
        log: PathBuf,
        /// The path of the data directory.
        dir: PathBuf,
    },
    /// The cluster ID is empty, too long, or contains invalid characters.
    #[error(
        "{given:?} is not a valid cluster id. It must have 1 to 255 visible characters without \
         spaces; quorate random-uuid prints one"
    )]
    BadClusterId {
        /// The rejected cluster ID.
        given: String,
    },
    /// The `meta.properties` file is unreadable or invalid.
    #[error(transparent)]
    Meta(#[from] MetaError),
    /// The `partition.metadata` file is corrupt.
    #[error("{} is damaged: {source}. Restore the file", path.display())]
    BadPartitionMetadata {
        /// The path of the `partition.metadata` file.
        path: PathBuf,
        /// The underlying decoding error.
        source: FileFormatError,
    },
    /// A backup was given without the initial voters of the new quorum.
    #[error(
        "--from bootstraps a new quorum, so it needs the initial voters: give --standalone or \
         --initial-controllers. A node that joins copies the log from its quorum"
    )]
    BackupWithoutVoters,
    /// The backup cannot be restored.
    #[error(transparent)]
    Backup(#[from] BackupError),
    /// A file system operation failed.
    #[error("cannot {operation} {}: {source}", path.display())]
    Io {
        /// A description of the failed operation.
        operation: &'static str,
        /// The path on which the operation failed.
        path: PathBuf,
        /// The underlying I/O error.
        source: io::Error,
    },
}

/// A backup to restore into a new quorum.
pub struct BackupSource<'a> {
    /// The path of the backup file.
    pub path: &'a Path,
    /// A progress callback, invoked with the header of each batch that has been read.
    pub progress: &'a mut dyn FnMut(quorate_format::BatchHeader),
}

/// Formats the data directory of `config` for a quorum with the initial voters `first`, creating
/// the directory if necessary.
///
/// `from` optionally gives a backup to restore, and the offset gap to leave between it and new
/// records. Every initial voter must restore the same backup.
///
/// A request that fails validation changes nothing. After [`FormatError::Io`], it is safe to format
/// again.
///
/// # Errors
/// Fails if the directory is already formatted (for another node, or without `ignore_formatted`),
/// holds data of unknown origin, or cannot be written, or if the voters or the backup are invalid.
pub fn format_directory(
    config: &ServerConfig,
    request: FormatRequest<'_>,
    first: &FirstVoters,
    from: Option<(BackupSource<'_>, i64)>,
) -> Result<Formatted, FormatError> {
    let from = from.map(|(source, offsets)| (source, GapRule::Offsets(offsets)));
    format_with_offset_gap(config, request, first, from)
}

/// Formats a data directory like [`format_directory`], but takes a rule for choosing the offset gap
/// after a restored backup.
///
/// # Errors
/// Fails like [`format_directory`].
pub fn format_with_offset_gap(
    config: &ServerConfig,
    request: FormatRequest<'_>,
    first: &FirstVoters,
    from: Option<(BackupSource<'_>, GapRule)>,
) -> Result<Formatted, FormatError> {
    let own = check_initial_voters(config, first)?;
    if from.is_some() && *first == FirstVoters::Configured && config.voters.is_empty() {
        return Err(FormatError::BackupWithoutVoters);
    }
    if let Some(given) = request.cluster_id {
        check_cluster_id(given)?;
    }
    if let Some(meta) = Meta::read(&config.log_dir)? {
        check_node_id_matches(config, &meta)?;
        check_cluster_id_matches(config, &meta, request.cluster_id)?;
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
        Some(_) => is_written_by_restore(name),
        None => *first != FirstVoters::Configured && name.starts_with(BOOTSTRAP_SNAPSHOT_FILE),
    };
    reject_existing_log_files(config, is_written_again)?;
    let mut meta = new_meta_properties(config, request.cluster_id)?;
    if let Some(directory_id) = own {
        meta.directory_id = directory_id.0;
    }
    write_data_directory(config, &meta, first, from, request.now_s)?;
    Ok(Formatted::New(meta))
}

/// Verifies that a node with this configuration may start on its data directory, and returns the
/// directory's identity. Modifies nothing.
///
/// # Errors
/// Fails if the directory is unformatted, belongs to another node or topic, or has lost its log.
pub fn check_formatted(config: &ServerConfig) -> Result<Meta, FormatError> {
    let Some(meta) = Meta::read(&config.log_dir)? else {
        return Err(FormatError::NotFormatted {
            dir: config.log_dir.clone(),
            config: config.path.clone(),
        });
    };
    check_node_id_matches(config, &meta)?;
    let missing = config.topic_dir().join(PARTITION_METADATA_FILE);
    let Some(topic_id) = read_topic_id(&missing)? else {
        if is_swap_interrupted(&config.topic_dir()) {
            let advice = io::Error::other("`quorate recover` was interrupted. Run it again");
            return Err(io_error("open", &config.topic_dir())(advice));
        }
        if dir_contains_only(BOOTSTRAP_SNAPSHOT_FILE, &config.topic_dir())? {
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

/// Checks that a cluster ID has 1 to 255 visible ASCII characters. Kafka accepts any text, but the
/// ID must be usable as a command-line argument and on one line of a file.
fn check_cluster_id(given: &str) -> Result<(), FormatError> {
    if (1..=255).contains(&given.len()) && given.bytes().all(|b| b.is_ascii_graphic()) {
        return Ok(());
    }
    let given = given.to_owned();
    Err(FormatError::BadClusterId { given })
}

fn check_node_id_matches(config: &ServerConfig, meta: &Meta) -> Result<(), FormatError> {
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

fn check_cluster_id_matches(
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

/// Fails if the log directory contains files that would wrongly become part of the new log. Only
/// `lost+found` and leftovers that this format will overwrite are allowed.
fn reject_existing_log_files(
    config: &ServerConfig,
    is_written_again: impl Fn(&str) -> bool,
) -> Result<(), FormatError> {
    let names = log_file_names(config)?;
    if names.iter().all(|name| is_written_again(name)) {
        return Ok(());
    }
    let log = config.topic_dir();
    let dir = config.log_dir.clone();
    Err(FormatError::LogWithoutMeta { log, dir })
}

/// Lists the entries of the log directory, except those that an empty log has too.
///
/// # Errors
/// Fails if the directory exists but cannot be read.
pub fn log_file_names(config: &ServerConfig) -> Result<Vec<String>, FormatError> {
    let mut names = list_file_names(&config.topic_dir())?;
    names.retain(|name| !name.starts_with(PARTITION_METADATA_FILE) && name != LOST_AND_FOUND);
    Ok(names)
}

/// Returns whether formatting from a backup replaces a file of this name in the log directory.
#[must_use]
pub fn is_written_by_restore(name: &str) -> bool {
    // A secured node records its protection before it restores any record.
    is_left_by_restore(name) || name == ENFORCED_ACCESS_FILE_NAME
}

/// Returns the file names in `dir`, or an empty list if it does not exist.
fn list_file_names(dir: &Path) -> Result<Vec<String>, FormatError> {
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

fn dir_contains_only(name: &str, dir: &Path) -> Result<bool, FormatError> {
    Ok(list_file_names(dir)? == [name])
}

fn new_meta_properties(
    config: &ServerConfig,
    cluster_id: Option<&str>,
) -> Result<Meta, FormatError> {
    let random = || uuid::random().map_err(io_error("generate a random id for", &config.log_dir));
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

/// Validates the initial voters against the configuration. Returns this node's directory ID if the
/// voter list specifies one.
fn check_initial_voters(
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

/// Returns the initial voter set to store in the log, or `None` if the voters come from the
/// configuration.
fn initial_voters_for_log(
    config: &ServerConfig,
    meta: &Meta,
    first: &FirstVoters,
) -> Option<LoggedVoters> {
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

/// Writes the bootstrap snapshot, which has Kafka's format and holds the initial voters but no
/// data.
fn write_bootstrap_snapshot(
    config: &ServerConfig,
    voters: &LoggedVoters,
    now_s: u64,
) -> io::Result<()> {
    let now_ms = i64::try_from(now_s).unwrap_or(0) * 1000;
    let mut snapshot = CheckpointWriter::create(&config.topic_dir(), Offset(0), Epoch(0), now_ms)?;
    snapshot.add_voters(voters)?;
    snapshot.finish().map(drop)
}

/// Writes the log directory and then `meta.properties`, so that an interrupted run leaves the
/// directory unformatted.
fn write_data_directory(
    config: &ServerConfig,
    meta: &Meta,
    first: &FirstVoters,
    from: Option<(BackupSource<'_>, GapRule)>,
    now_s: u64,
) -> Result<(), FormatError> {
    let log = config.topic_dir();
    fs::create_dir_all(&log).map_err(io_error("create the directory", &log))?;
    let content = encode_partition_metadata(config.topic_id);
    meta_properties::write_durably(&log, PARTITION_METADATA_FILE, &content)
        .map_err(io_error("write partition.metadata in", &log))?;
    let voters = initial_voters_for_log(config, meta, first);
    match (from, &voters) {
        (Some(from), _) => restore_backup(config, meta, voters, from)?,
        (None, Some(voters)) => write_bootstrap_snapshot(config, voters, now_s)
            .map_err(io_error("write the initial voters in", &log))?,
        (None, None) => {}
    }
    fsync_dir_and_parent(&config.log_dir)?;
    meta.write(&config.log_dir, now_s)
        .map_err(io_error("write meta.properties in", &config.log_dir))
}

fn restore_backup(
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

/// Fsyncs `dir` and its parent. The operator is responsible for directories further up.
fn fsync_dir_and_parent(dir: &Path) -> Result<(), FormatError> {
    let parent = dir.parent().filter(|parent| *parent != Path::new(""));
    for dir in [dir, parent.unwrap_or(Path::new("."))] {
        meta_properties::sync_dir(dir).map_err(io_error("flush the directory", dir))?;
    }
    Ok(())
}

/// Reads the topic ID from a `partition.metadata` file. Returns `None` if the file does not exist.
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
