//! Reads and writes state files such as `quorum-state` and the epoch checkpoint. Each is replaced
//! atomically (temporary file, fsync, rename, directory fsync), never on the Raft loop.

use crate::StorageError;
use crate::disk::dir_mutex::DirMutex;
use crate::disk::reserve::write_file_atomically;
use crate::disk::standby::VOTER_DIRECTORIES_FILE_NAME;
pub(crate) use crate::disk::standby::{EPOCH_CHECKPOINT_FILE_NAME, QUORUM_STATE_NAME};
use crate::disk::{Disk, none_if_not_found, read_file};
use crate::error::{Context, Operation, StateFileError};
use quorate_format::{
    FileFormatError, LogFormat, LogIdentity, add_quorum_state_checksum, crc32c,
    decode_epoch_checkpoint, decode_log_identity, decode_names_voters, decode_partition_metadata,
    decode_quorum_state, decode_quorum_state_voters, decode_voter_holders, encode_epoch_checkpoint,
    encode_quorum_state_v0, encode_quorum_state_v1, encode_voter_holders,
};
use quorate_raft::{DirectoryId, ElectionState, EpochStart, Holder, NodeId};
use std::io;
use std::path::Path;

pub(crate) const PARTITION_METADATA_FILE_NAME: &str = "partition.metadata";
pub(crate) const LOG_IDENTITY_FILE_NAME: &str = "quorate-log";
/// The supported `quorate-log` versions, for error messages.
const SUPPORTED_LOG_VERSIONS: &str = "0 to 5";
const _: () = assert!(quorate_raft::LOG_VERSION_MAX == 5, "correct LOG_VERSIONS");
pub(crate) const PRODUCERS_FILE_NAME: &str = "quorate-producers";

/// The maximum size of a state file, enough for 30 million epochs: an election every second for a
/// year.
const FILE_BYTES_MAX: usize = 1 << 30;

/// Serializes updates to the `quorate-log` file, which both the log writer and log version upgrades
/// modify.
static LOG_FORMAT_LOCK: DirMutex = DirMutex::new();

pub(super) fn read_state_file<D: Disk, T>(
    disk: &D,
    dir: &Path,
    name: &str,
    supported: &'static str,
    decode: impl FnOnce(&[u8]) -> Result<T, FileFormatError>,
) -> Result<Option<T>, StateFileError> {
    let path = dir.join(name);
    let content =
        none_if_not_found(read_file(disk, &path, FILE_BYTES_MAX)).during(Operation::Read, &path)?;
    let Some(content) = content else {
        return Ok(None);
    };
    match decode(&content) {
        Ok(value) => Ok(Some(value)),
        Err(FileFormatError::Version(found)) => Err(StateFileError::Version {
            path,
            found,
            supported,
        }),
        Err(FileFormatError::Malformed(reason)) => Err(StateFileError::Malformed { path, reason }),
    }
}

/// Reads `quorum-state` (version 0 or 1), if it exists.
///
/// # Errors
/// Fails if the file is corrupt, because a node that forgets its vote could vote twice.
pub fn read_quorum_state<D: Disk>(
    disk: &D,
    dir: &Path,
) -> Result<Option<ElectionState>, StateFileError> {
    read_state_file(disk, dir, QUORUM_STATE_NAME, "0 and 1", decode_quorum_state)
}

/// Loads the election state at startup, creating `quorum-state` for an unused log.
///
/// `own` is this node's ID, and `voters` is the configured voter list, which may be empty.
///
/// # Errors
/// Fails in these cases:
/// - The file is corrupt.
/// - The file is missing from a used log. It is made durable before the log is created, so it must
///   have been lost.
/// - `voters` differs from the stored list, because two voter sets could elect two leaders. An
///   empty list also counts as different, because it would turn a voter into an observer.
///
/// The voter list is not compared on observers, on nodes with no stored election, or when the log
/// stores the voter set.
pub fn open_quorum_state<D: Disk>(
    disk: &D,
    dir: &Path,
    own: NodeId,
    voters: &[NodeId],
) -> Result<ElectionState, StateFileError> {
    let path = dir.join(QUORUM_STATE_NAME);
    let stored = read_state_file(disk, dir, QUORUM_STATE_NAME, "0 and 1", |bytes| {
        Ok((
            decode_quorum_state(bytes)?,
            decode_quorum_state_voters(bytes)?,
        ))
    })?;
    if let Some((election, stored)) = stored {
        let configured = sorted_node_ids(voters.to_vec());
        let is_in_log = log_stores_voter_set(disk, dir)?;
        let binds = |stored: &[NodeId]| {
            let votes = stored.contains(&own) || configured.contains(&own);
            votes && election != ElectionState::default() && !is_in_log
        };
        return match stored.map(sorted_node_ids) {
            Some(stored) if stored != configured && binds(&stored) => {
                Err(StateFileError::OtherVoters {
                    path,
                    stored,
                    configured,
                })
            }
            _ => Ok(election),
        };
    }
    if read_log_identity(disk, dir)?.is_some() {
        return Err(StateFileError::Missing { path });
    }
    let election = ElectionState::default();
    let written = write_quorum_state(disk, dir, &election, voters);
    written.during(Operation::WriteStateFile, &path)?;
    Ok(election)
}

fn sorted_node_ids(mut ids: Vec<NodeId>) -> Vec<NodeId> {
    ids.sort_unstable();
    ids
}

/// Durably writes `quorum-state` in version 0. If `voters` is empty, as on a node with only
/// bootstrap servers, the stored list is kept.
///
/// # Errors
/// Fails on an I/O error or if the stored list is unreadable. The file may then hold either state.
pub fn write_quorum_state<D: Disk>(
    disk: &D,
    dir: &Path,
    election: &ElectionState,
    voters: &[NodeId],
) -> io::Result<()> {
    let kept = match voters {
        [] => read_quorum_voters(disk, dir).map_err(io::Error::other)?,
        _ => Vec::new(),
    };
    let voters = if voters.is_empty() { &kept } else { voters };
    let content = add_quorum_state_checksum(encode_quorum_state_v0(election, voters));
    write_file_atomically(disk, dir, QUORUM_STATE_NAME, &content)
}

/// Durably writes `quorum-state` in version 1, for a log that stores its voter set.
///
/// # Errors
/// See [`write_quorum_state`].
pub fn write_quorum_state_without_voters<D: Disk>(
    disk: &D,
    dir: &Path,
    election: &ElectionState,
) -> io::Result<()> {
    write_file_atomically(
        disk,
        dir,
        QUORUM_STATE_NAME,
        &add_quorum_state_checksum(encode_quorum_state_v1(election)),
    )
}

/// Reads the stored mapping of voter IDs to data directories. The result is empty if the file is
/// missing or was written by a directory other than `own`.
///
/// # Errors
/// Fails if the file is unreadable or corrupt.
pub fn read_voter_holders<D: Disk>(
    disk: &D,
    dir: &Path,
    own: DirectoryId,
) -> Result<Vec<Holder>, StateFileError> {
    let holders = read_state_file(disk, dir, VOTER_DIRECTORIES_FILE_NAME, "0", |bytes| {
        decode_voter_holders(own, bytes)
    })?;
    Ok(holders.unwrap_or_default())
}

/// Durably stores the mapping of voter IDs to data directories.
///
/// # Errors
/// Returns any I/O error. The file then has its old or its new content.
pub fn write_voter_holders<D: Disk>(
    disk: &D,
    dir: &Path,
    own: DirectoryId,
    holders: &[Holder],
) -> io::Result<()> {
    let content = encode_voter_holders(own, holders);
    write_file_atomically(disk, dir, VOTER_DIRECTORIES_FILE_NAME, &content)
}

/// Returns the static voter list in `quorum-state`, which is empty if the log stores the voter set.
pub(crate) fn read_quorum_voters<D: Disk>(
    disk: &D,
    dir: &Path,
) -> Result<Vec<NodeId>, StateFileError> {
    let decode = decode_quorum_state_voters;
    let stored = read_state_file(disk, dir, QUORUM_STATE_NAME, "0 and 1", decode)?;
    Ok(stored.flatten().unwrap_or_default())
}

pub(crate) fn read_epoch_checkpoint<D: Disk>(
    disk: &D,
    dir: &Path,
) -> Result<Option<Vec<EpochStart>>, StateFileError> {
    read_state_file(
        disk,
        dir,
        EPOCH_CHECKPOINT_FILE_NAME,
        "0",
        decode_epoch_checkpoint,
    )
}

/// Replaces the epoch checkpoint, durably.
pub(crate) fn write_epoch_checkpoint<D: Disk>(
    disk: &D,
    dir: &Path,
    epochs: &[EpochStart],
) -> Result<(), StorageError> {
    let content = encode_epoch_checkpoint(epochs);
    write_file_atomically(disk, dir, EPOCH_CHECKPOINT_FILE_NAME, &content).during(
        Operation::WriteStateFile,
        &dir.join(EPOCH_CHECKPOINT_FILE_NAME),
    )
}

pub(crate) fn read_partition_metadata<D: Disk>(
    disk: &D,
    dir: &Path,
) -> Result<Option<[u8; 16]>, StateFileError> {
    read_state_file(
        disk,
        dir,
        PARTITION_METADATA_FILE_NAME,
        "0",
        decode_partition_metadata,
    )
}

fn read_identity_file<D: Disk, T>(
    disk: &D,
    dir: &Path,
    decode: impl FnOnce(&[u8]) -> Result<T, FileFormatError>,
) -> Result<Option<T>, StateFileError> {
    read_state_file(
        disk,
        dir,
        LOG_IDENTITY_FILE_NAME,
        SUPPORTED_LOG_VERSIONS,
        decode,
    )
}

pub(crate) fn read_log_identity<D: Disk>(
    disk: &D,
    dir: &Path,
) -> Result<Option<LogIdentity>, StateFileError> {
    read_identity_file(disk, dir, decode_log_identity)
}

/// Returns whether `quorate-log` declares that the log stores its voter set.
pub(crate) fn log_stores_voter_set<D: Disk>(disk: &D, dir: &Path) -> Result<bool, StateFileError> {
    let names = read_identity_file(disk, dir, decode_names_voters)?;
    Ok(names.unwrap_or_default())
}

/// Durably declares that the log stores its voter set. This must precede the first voters batch.
pub(crate) fn declare_voter_set_in_log<D: Disk>(
    disk: &D,
    dir: &Path,
    identity: LogIdentity,
) -> Result<(), StorageError> {
    let name_voters = |format: LogFormat| LogFormat {
        identity,
        version: format.version.max(1),
        stores_voter_set: true,
    };
    update_log_format_file(disk, dir, name_voters)
        .during(Operation::WriteStateFile, &dir.join(LOG_IDENTITY_FILE_NAME))
}

/// Durably raises the log version to at least `version`. Releases without support for it then
/// refuse the log.
pub(super) fn raise_log_version<D: Disk>(disk: &D, dir: &Path, version: u8) -> io::Result<()> {
    update_log_format_file(disk, dir, |format| LogFormat {
        version: quorate_raft::combine_log_versions(format.version, version),
        ..format
    })
}

/// Creates `quorate-log` for a log that starts from a snapshot. The version is at least 1, because
/// the first release would open such a log as empty.
pub(crate) fn create_log_format_file<D: Disk>(
    disk: &D,
    dir: &Path,
    stores_voter_set: bool,
    version: u8,
) -> io::Result<()> {
    let format = LogFormat {
        identity: LogIdentity(disk.unique_id()?),
        version: version.max(1),
        stores_voter_set,
    };
    write_file_atomically(disk, dir, LOG_IDENTITY_FILE_NAME, &format.encode())
}

fn update_log_format_file<D: Disk>(
    disk: &D,
    dir: &Path,
    change: impl FnOnce(LogFormat) -> LogFormat,
) -> io::Result<()> {
    let _alone = LOG_FORMAT_LOCK.lock(dir);
    let content = read_file(disk, &dir.join(LOG_IDENTITY_FILE_NAME), FILE_BYTES_MAX)?;
    let format = LogFormat::decode(&content).map_err(io::Error::other)?;
    write_file_atomically(disk, dir, LOG_IDENTITY_FILE_NAME, &change(format).encode())
}

/// Reads the format version of the log in `dir`.
///
/// # Errors
/// Fails if `quorate-log` is unreadable or corrupt.
pub fn read_log_version<D: Disk>(disk: &D, dir: &Path) -> Result<u8, StateFileError> {
    let format = read_identity_file(disk, dir, LogFormat::decode)?;
    Ok(format.map_or(0, |format| format.version))
}

/// Returns an ID that changes when the log directory is wiped, or 0 if the log does not exist yet.
///
/// The ID is a 32-bit hash of the log's random identity. The identity itself stays secret, because
/// a client could use it to craft a record that recovery would mistake for its own metadata.
///
/// # Errors
/// Fails if `quorate-log` is unreadable or corrupt.
pub fn read_log_identity_hash<D: Disk>(disk: &D, dir: &Path) -> Result<u32, StateFileError> {
    let identity = read_log_identity(disk, dir)?;
    Ok(identity.map_or(0, |identity| crc32c(&identity.0)))
}
