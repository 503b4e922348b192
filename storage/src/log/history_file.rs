//! The `quorate-history` file, which stores the log's history ID and committed offset. See
//! `history.rs` in `quorate_raft` for the rules. Older releases ignore the file.
//!
//! The content is one line: version, origin and ID in hex, origin epoch, committed offset, joined
//! epoch, and a CRC-32C. The line has a fixed length and is overwritten within one sector, so
//! advancing the committed offset needs neither an fsync nor free space. The version is normally 1.
//! After a restore it is 2 while the offset gap is open and 3 once the gap is agreed. Older
//! releases refuse those versions.
//!
//! Three empty marker files hold the bootstrap state of a self-formatted directory. `quorate-name`
//! holds the hash of the quorum's name and its CRC-32C, in hex.
//!
//! - With `quorate-joiner`, the node does not vote until a leader accepts it as a voter.
//! - With `quorate-joined`, the node never starts a new quorum.
//! - With `quorate-newcomer`, having records does not make the node a voter. The file stays until
//!   the log names the voters, or a leader of static voters accepts the directory.
//!
//! The joined epoch is the leader's epoch when this node joined with an empty log, and is stored
//! before the node accepts records. Earlier records may name this node as the only voter. They
//! refer to its lost disk, so the node does not make itself the leader because of them.

use crate::disk::reserve::{overwrite_file, write_file_atomically};
use crate::disk::{Disk, DiskFile, none_if_not_found};
use crate::error::{Context, Operation, StateFileError, StorageError};
use crate::log::segment_index::SegmentIndex;
use crate::log::state_file::{raise_log_version, read_state_file};
use quorate_format::{BatchHeader, FileFormatError, crc32c};
use quorate_raft::{
    EPOCH_CHECKSUMS_AT_STARTUP, Epoch, EpochChecksum, EpochStart, HistoryId, HistoryWrite, Offset,
    RestoreGapState, StoredHistory,
};
use std::io;
use std::path::Path;

pub(crate) const HISTORY_FILE_NAME: &str = "quorate-history";

/// The name of an empty file whose presence means that no quorum has admitted this data directory
/// yet.
const UNADMITTED_DIR_MARKER_FILE: &str = "quorate-newcomer";

/// The name of an empty file whose presence means that the quorum already existed when this data
/// directory was created.
const JOINED_QUORUM_MARKER_FILE: &str = "quorate-joined";

/// The name of an empty file whose presence means that the node was started to join an existing
/// quorum.
const STARTED_TO_JOIN_MARKER_FILE: &str = "quorate-joiner";

const NAME_HASH_FILE_NAME: &str = "quorate-name";

fn encode_name_hash(hash: u64) -> String {
    format!("{hash:016x} {:08x}\n", crc32c(&hash.to_be_bytes()))
}

fn read_name_hash<D: Disk>(disk: &D, dir: &Path) -> Result<u64, StateFileError> {
    let decode = |content: &[u8]| {
        let text = std::str::from_utf8(content).unwrap_or_default();
        let hash = text
            .get(..16)
            .and_then(|hex| u64::from_str_radix(hex, 16).ok());
        let hash = hash.filter(|hash| encode_name_hash(*hash) == text);
        hash.ok_or_else(|| FileFormatError::Malformed("its checksum is wrong".to_owned()))
    };
    Ok(read_state_file(disk, dir, NAME_HASH_FILE_NAME, "1", decode)?.unwrap_or_default())
}

fn encode(stored: &StoredHistory) -> String {
    let HistoryId {
        restore_origin_id: origin,
        id,
    } = stored.history_id;
    let epoch = stored.restore_epoch.0;
    let committed = stored.committed_offset.0;
    let joined = stored.joined_epoch.0;
    let version = match stored.restore_gap {
        RestoreGapState::Settled => 1,
        RestoreGapState::Open => 2,
        RestoreGapState::Agreed => 3,
    };
    let text =
        format!("{version} {origin:016x} {id:016x} {epoch:010} {committed:020} {joined:010}");
    let sum = crc32c(text.as_bytes());
    format!("{text} {sum:08x}\n")
}

fn parse(text: &str) -> Option<StoredHistory> {
    let mut words = text.split(' ');
    let restore_gap = match words.next()? {
        "2" => RestoreGapState::Open,
        "3" => RestoreGapState::Agreed,
        _ => RestoreGapState::Settled,
    };
    let mut hex = || u64::from_str_radix(words.next()?, 16).ok();
    let stored = StoredHistory {
        history_id: HistoryId {
            restore_origin_id: hex()?,
            id: hex()?,
        },
        restore_epoch: Epoch(words.next()?.parse().ok()?),
        committed_offset: Offset(words.next()?.parse().ok()?),
        joined_epoch: Epoch(words.next()?.parse().ok()?),
        restore_gap,
        ..StoredHistory::default()
    };
    // Re-encoding verifies both the checksum and the canonical formatting.
    (encode(&stored) == text).then_some(stored)
}

fn decode(content: &[u8]) -> Result<StoredHistory, FileFormatError> {
    let stored = std::str::from_utf8(content).ok().and_then(parse);
    stored.ok_or_else(|| FileFormatError::Malformed("its checksum is wrong".to_owned()))
}

/// Reads the log's history ID (which distinguishes it from unrelated logs), committed offset and
/// bootstrap flags from `dir`. Missing files yield default values.
///
/// # Errors
/// Fails if a file is unreadable or corrupt.
pub fn read_history<D: Disk>(disk: &D, dir: &Path) -> Result<StoredHistory, StateFileError> {
    let is_marked =
        |name| read_state_file(disk, dir, name, "1", |_| Ok(())).map(|file| file.is_some());
    Ok(StoredHistory {
        awaits_quorum_admission: is_marked(UNADMITTED_DIR_MARKER_FILE)?,
        has_seen_existing_quorum: is_marked(JOINED_QUORUM_MARKER_FILE)?,
        joins_existing_quorum: is_marked(STARTED_TO_JOIN_MARKER_FILE)?,
        quorum_name_hash: read_name_hash(disk, dir)?,
        ..read_state_file(disk, dir, HISTORY_FILE_NAME, "1", decode)?.unwrap_or_default()
    })
}

/// Durably creates or removes the marker file `name`. An existing marker is synced again, because
/// an earlier attempt may not have flushed it.
fn create_or_remove_marker_file<D: Disk>(
    disk: &D,
    dir: &Path,
    name: &str,
    is_wanted: bool,
) -> io::Result<()> {
    let path = dir.join(name);
    match (
        none_if_not_found(disk.file_bytes(&path))?.is_some(),
        is_wanted,
    ) {
        (false, false) => Ok(()),
        (false, true) => write_file_atomically(disk, dir, name, &[]),
        (true, false) => disk.remove(&path).and_then(|()| disk.sync_dir(dir)),
        (true, true) => disk.sync_dir(dir),
    }
}

/// Returns the header of the batch at offset 0, if it exists and is readable.
pub fn read_first_batch_header<D: Disk>(disk: &D, index: &SegmentIndex) -> Option<BatchHeader> {
    let plan = index.plan(Offset(0), 1, index.flushed_end())?;
    BatchHeader::parse(&plan.run(disk).ok()?).ok()
}

/// Returns the offset and the checksum of the first readable batch of each of the newest `epochs`.
pub fn read_epoch_checksums<D: Disk>(
    disk: &D,
    index: &SegmentIndex,
    epochs: &[EpochStart],
) -> Vec<(Offset, EpochChecksum)> {
    let read = |start: &EpochStart| {
        let plan = index.plan(start.start_offset, 1, index.flushed_end())?;
        let header = BatchHeader::parse(&plan.run(disk).ok()?).ok()?;
        let (epoch, crc) = (header.epoch, header.crc);
        Some((header.base_offset, EpochChecksum { epoch, crc }))
    };
    let newest = &epochs[epochs.len().saturating_sub(EPOCH_CHECKSUMS_AT_STARTUP)..];
    newest.iter().filter_map(read).collect()
}

/// Persists the log's history ID (which distinguishes it from unrelated logs), committed offset and
/// bootstrap flags, as requested by the Raft core.
///
/// # Errors
/// Returns any I/O error. Each file then has either its old or its new content.
pub fn write_history<D: Disk>(disk: &D, dir: &Path, write: &HistoryWrite) -> io::Result<()> {
    if write.needs_fsync {
        create_or_remove_marker_file(
            disk,
            dir,
            STARTED_TO_JOIN_MARKER_FILE,
            write.content.joins_existing_quorum,
        )?;
        create_or_remove_marker_file(
            disk,
            dir,
            JOINED_QUORUM_MARKER_FILE,
            write.content.has_seen_existing_quorum,
        )?;
        if write.content.quorum_name_hash != 0 {
            let content = encode_name_hash(write.content.quorum_name_hash);
            match read_name_hash(disk, dir) {
                // Writing the same name again would fail on a full disk.
                Ok(stored) if stored == write.content.quorum_name_hash => disk.sync_dir(dir)?,
                _ => write_file_atomically(disk, dir, NAME_HASH_FILE_NAME, content.as_bytes())?,
            }
        }
        create_or_remove_marker_file(
            disk,
            dir,
            UNADMITTED_DIR_MARKER_FILE,
            write.content.awaits_quorum_admission,
        )?;
    }
    let content = encode(&write.content);
    let unflushed = overwrite_file(disk, dir, HISTORY_FILE_NAME, content.as_bytes())?;
    if let Some(file) = unflushed.filter(|_| write.needs_fsync) {
        file.sync_data()?;
    }
    match write.log_version {
        Some(version) => raise_log_version(disk, dir, version),
        None => Ok(()),
    }
}

/// Resets the history ID of the log in `dir`. Replicas compare this ID to avoid mixing unrelated
/// logs.
///
/// The first leader picks the new ID, and only logs with the same `origin` can adopt it.
/// `last_epoch` is the epoch of the log's last record.
pub(crate) fn reset_history_id<D: Disk>(
    disk: &D,
    dir: &Path,
    origin: u64,
    last_epoch: Epoch,
    restore_gap: RestoreGapState,
) -> Result<(), StorageError> {
    let content = StoredHistory {
        history_id: HistoryId {
            restore_origin_id: origin.max(1),
            id: 0,
        },
        restore_epoch: last_epoch,
        restore_gap,
        ..StoredHistory::default()
    };
    let write = HistoryWrite {
        content,
        needs_fsync: true,
        log_version: None,
    };
    let written = write_history(disk, dir, &write);
    written.during(Operation::WriteStateFile, &dir.join(HISTORY_FILE_NAME))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::file_disk::FileDisk;

    #[test]
    fn history_file_round_trips_and_a_corrupt_file_is_an_error() {
        let largest = StoredHistory {
            history_id: HistoryId {
                restore_origin_id: u64::MAX,
                id: 7,
            },
            restore_epoch: Epoch(i32::MAX),
            committed_offset: Offset(i64::MAX),
            joined_epoch: Epoch(i32::MAX),
            restore_gap: RestoreGapState::Agreed,
            ..StoredHistory::default()
        };
        let content = encode(&largest).into_bytes();
        assert_eq!(decode(&content), Ok(largest));
        assert_eq!(content.len(), encode(&StoredHistory::default()).len());
        for at in 0..content.len() {
            let mut damaged = content.clone();
            damaged[at] ^= 1;
            assert!(decode(&damaged).is_err(), "byte {at}");
            assert!(decode(&content[..at]).is_err(), "cut to {at}");
        }
    }

    #[test]
    fn resetting_the_history_id_overwrites_the_stored_history() {
        let dir = tempfile::tempdir().unwrap();
        let read = || read_history(&FileDisk, dir.path()).unwrap();
        assert_eq!(read(), StoredHistory::default());
        for restore_origin_id in [9, 4] {
            reset_history_id(
                &FileDisk,
                dir.path(),
                restore_origin_id,
                Epoch(3),
                RestoreGapState::Settled,
            )
            .unwrap();
            assert_eq!(
                read().history_id,
                HistoryId {
                    restore_origin_id,
                    id: 0
                }
            );
            assert_eq!(read().restore_epoch, Epoch(3));
        }
    }
}
