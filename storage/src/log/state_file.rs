//! The small files beside the segments: quorum-state, the epoch checkpoint, partition.metadata, the
//! log's identity. Read whole, replaced whole (temporary name, fsync, rename, fsync of the
//! directory), never on the raft loop.

use crate::StorageError;
use crate::disk::dir_mutex::DirMutex;
use crate::disk::reserve::write_file_atomically;
use crate::disk::{Disk, found, read_file};
use crate::error::{Context, Operation, StateFileError};
use quorate_format::{
    FileFormatError, LogFormat, LogIdentity, crc32c, decode_epoch_checkpoint, decode_log_identity,
    decode_names_voters, decode_partition_metadata, decode_quorum_state,
    decode_quorum_state_voters, decode_voter_holders, encode_epoch_checkpoint,
    encode_quorum_state_v0, encode_quorum_state_v1, encode_voter_holders, with_quorum_state_sum,
};
use quorate_raft::{DirectoryId, ElectionState, EpochStart, Holder, NodeId};
use std::io;
use std::path::Path;

pub(crate) const QUORUM_STATE_NAME: &str = "quorum-state";
pub(crate) const PARTITION_METADATA_NAME: &str = "partition.metadata";
pub(crate) const LOG_IDENTITY_NAME: &str = "quorate-log";
/// The versions of that file, for an error.
const LOG_VERSIONS: &str = "0 to 3";
const _: () = assert!(quorate_raft::LOG_VERSION_MAX == 3, "correct LOG_VERSIONS");
pub(crate) const PRODUCERS_NAME: &str = "quorate-producers";
/// Name of the file that says where each epoch begins.
pub(crate) const EPOCH_CHECKPOINT_NAME: &str = "leader-epoch-checkpoint";
const VOTER_HOLDERS_NAME: &str = "quorate-voters";

/// No state file is longer: a million epochs take less.
const BYTES_MAX: usize = 32 * 1024 * 1024;

/// Two threads change the log's identity file: that of the log writer, and that of the gate.
static LOG_FORMAT: DirMutex = DirMutex::new();

pub(super) fn read<D: Disk, T>(
    disk: &D,
    dir: &Path,
    name: &str,
    supported: &'static str,
    decode: impl FnOnce(&[u8]) -> Result<T, FileFormatError>,
) -> Result<Option<T>, StateFileError> {
    let path = dir.join(name);
    let content = found(read_file(disk, &path, BYTES_MAX)).during(Operation::Read, &path)?;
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

/// Reads `quorum-state`, version 0 or 1; `None` if there is no such file.
///
/// # Errors
/// If it is there and not whole. It is never guessed at: a forgotten vote may be cast twice.
pub fn read_quorum_state<D: Disk>(
    disk: &D,
    dir: &Path,
) -> Result<Option<ElectionState>, StateFileError> {
    read(disk, dir, QUORUM_STATE_NAME, "0 and 1", decode_quorum_state)
}

/// What the node that starts on a log has promised: its `quorum-state`, or a new one where the log
/// has never been used. The new one is durable before the log is, so that a log in use without it
/// has lost it.
///
/// `own`: this node. `voters`: the configured ones; none if the configuration names none.
///
/// # Errors
/// If the file is not whole, is missing from a log in use, or was written with other voters: two
/// sets of voters elect two leaders. That holds for a voter that is configured without any voters
/// as well: it would follow as an observer, and its vote would be missing. Observers, and nodes
/// that have stored no election yet, may start with a changed list. If the log names the voters,
/// the configured ones do not matter.
pub fn open_quorum_state<D: Disk>(
    disk: &D,
    dir: &Path,
    own: NodeId,
    voters: &[NodeId],
) -> Result<ElectionState, StateFileError> {
    let path = dir.join(QUORUM_STATE_NAME);
    let stored = read(disk, dir, QUORUM_STATE_NAME, "0 and 1", |bytes| {
        Ok((
            decode_quorum_state(bytes)?,
            decode_quorum_state_voters(bytes)?,
        ))
    })?;
    if let Some((election, stored)) = stored {
        let configured = sorted(voters.to_vec());
        let is_in_log = log_names_voters(disk, dir)?;
        let binds = |stored: &[NodeId]| {
            let votes = stored.contains(&own) || configured.contains(&own);
            votes && election != ElectionState::default() && !is_in_log
        };
        return match stored.map(sorted) {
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

fn sorted(mut ids: Vec<NodeId>) -> Vec<NodeId> {
    ids.sort_unstable();
    ids
}

/// Replaces `quorum-state` (version 0), durably. Without `voters`, which is how a node with
/// bootstrap servers alone calls it, the file keeps those that it has: a configuration that names
/// none knows nothing of them.
///
/// # Errors
/// What the file system says, or that the voters to be kept cannot be read. What is in the file
/// then, the old or the new state, is not known.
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
    let content = with_quorum_state_sum(encode_quorum_state_v0(election, voters));
    write_file_atomically(disk, dir, QUORUM_STATE_NAME, &content)
}

/// Replaces `quorum-state` (version 1), durably, for a log that names the voters.
///
/// # Errors
/// As [`write_quorum_state`].
pub fn write_quorum_state_without_voters<D: Disk>(
    disk: &D,
    dir: &Path,
    election: &ElectionState,
) -> io::Result<()> {
    write_file_atomically(
        disk,
        dir,
        QUORUM_STATE_NAME,
        &with_quorum_state_sum(encode_quorum_state_v1(election)),
    )
}

/// Which data directory belongs to which voter id, as the voter with the data directory `own`
/// stored it; none if it never did.
///
/// # Errors
/// If the file is there and not whole.
pub fn read_voter_holders<D: Disk>(
    disk: &D,
    dir: &Path,
    own: DirectoryId,
) -> Result<Vec<Holder>, StateFileError> {
    let holders = read(disk, dir, VOTER_HOLDERS_NAME, "0", |bytes| {
        decode_voter_holders(own, bytes)
    })?;
    Ok(holders.unwrap_or_default())
}

/// Replaces the file that [`read_voter_holders`] reads, durably.
///
/// # Errors
/// What the file system says. The file holds the old or the new content then.
pub fn write_voter_holders<D: Disk>(
    disk: &D,
    dir: &Path,
    own: DirectoryId,
    holders: &[Holder],
) -> io::Result<()> {
    let content = encode_voter_holders(own, holders);
    write_file_atomically(disk, dir, VOTER_HOLDERS_NAME, &content)
}

/// The configured voters that `quorum-state` names; none if it is of a log that names them.
pub(crate) fn read_quorum_voters<D: Disk>(
    disk: &D,
    dir: &Path,
) -> Result<Vec<NodeId>, StateFileError> {
    let decode = decode_quorum_state_voters;
    let stored = read(disk, dir, QUORUM_STATE_NAME, "0 and 1", decode)?;
    Ok(stored.flatten().unwrap_or_default())
}

pub(crate) fn read_epoch_checkpoint<D: Disk>(
    disk: &D,
    dir: &Path,
) -> Result<Option<Vec<EpochStart>>, StateFileError> {
    read(
        disk,
        dir,
        EPOCH_CHECKPOINT_NAME,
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
    write_file_atomically(disk, dir, EPOCH_CHECKPOINT_NAME, &content)
        .during(Operation::WriteStateFile, &dir.join(EPOCH_CHECKPOINT_NAME))
}

pub(crate) fn read_partition_metadata<D: Disk>(
    disk: &D,
    dir: &Path,
) -> Result<Option<[u8; 16]>, StateFileError> {
    read(
        disk,
        dir,
        PARTITION_METADATA_NAME,
        "0",
        decode_partition_metadata,
    )
}

fn read_identity_file<D: Disk, T>(
    disk: &D,
    dir: &Path,
    decode: impl FnOnce(&[u8]) -> Result<T, FileFormatError>,
) -> Result<Option<T>, StateFileError> {
    read(disk, dir, LOG_IDENTITY_NAME, LOG_VERSIONS, decode)
}

pub(crate) fn read_log_identity<D: Disk>(
    disk: &D,
    dir: &Path,
) -> Result<Option<LogIdentity>, StateFileError> {
    read_identity_file(disk, dir, decode_log_identity)
}

/// Whether the log in `dir` names the voters, as its identity says.
pub(crate) fn log_names_voters<D: Disk>(disk: &D, dir: &Path) -> Result<bool, StateFileError> {
    let names = read_identity_file(disk, dir, decode_names_voters)?;
    Ok(names.unwrap_or_default())
}

/// Says durably that the log names the voters: before its first batch that does is written.
pub(crate) fn write_log_names_voters<D: Disk>(
    disk: &D,
    dir: &Path,
    identity: LogIdentity,
) -> Result<(), StorageError> {
    let name_voters = |format: LogFormat| LogFormat {
        identity,
        version: format.version.max(1),
        names_voters: true,
    };
    change_log_format(disk, dir, name_voters)
        .during(Operation::WriteStateFile, &dir.join(LOG_IDENTITY_NAME))
}

/// Says durably that the log has at least this version. Older releases refuse it from then on.
pub(super) fn raise_log_version<D: Disk>(disk: &D, dir: &Path, version: u8) -> io::Result<()> {
    change_log_format(disk, dir, |format| LogFormat {
        version: format.version.max(version),
        ..format
    })
}

/// Gives a log that begins with a snapshot its identity. The first release would open it as an
/// empty log, so it has at least version 1 from the start.
pub(crate) fn begin_log_format<D: Disk>(
    disk: &D,
    dir: &Path,
    names_voters: bool,
    version: u8,
) -> io::Result<()> {
    let format = LogFormat {
        identity: LogIdentity(disk.unique_id()?),
        version: version.max(1),
        names_voters,
    };
    write_file_atomically(disk, dir, LOG_IDENTITY_NAME, &format.encode())
}

fn change_log_format<D: Disk>(
    disk: &D,
    dir: &Path,
    change: impl FnOnce(LogFormat) -> LogFormat,
) -> io::Result<()> {
    let _alone = LOG_FORMAT.lock(dir);
    let content = read_file(disk, &dir.join(LOG_IDENTITY_NAME), BYTES_MAX)?;
    let format = LogFormat::decode(&content).map_err(io::Error::other)?;
    write_file_atomically(disk, dir, LOG_IDENTITY_NAME, &change(format).encode())
}

/// The version of the open log in `dir`.
///
/// # Errors
/// If its identity file is not whole.
#[doc(hidden)]
pub fn read_log_version<D: Disk>(disk: &D, dir: &Path) -> Result<u8, StateFileError> {
    let format = read_identity_file(disk, dir, LogFormat::decode)?;
    Ok(format.map_or(0, |format| format.version))
}

/// A number that tells the open log in `dir` from one that was there before the directory was
/// emptied. It gives away too little of the log's identity to forge a mark.
///
/// # Errors
/// If the identity file is not whole.
#[doc(hidden)]
pub fn read_disk_id<D: Disk>(disk: &D, dir: &Path) -> Result<u32, StateFileError> {
    let identity = read_log_identity(disk, dir)?;
    Ok(identity.map_or(0, |identity| crc32c(&identity.0)))
}
