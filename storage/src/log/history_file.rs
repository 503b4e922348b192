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

use crate::disk::file_disk::FileDisk;
use crate::disk::reserve::{overwrite_file, write_file_atomically};
use crate::disk::{Disk, DiskFile, none_if_not_found};
use crate::error::{Context, Operation, StateFileError, StorageError};
use crate::log::segment_index::SegmentIndex;
use crate::log::state_file::{raise_log_version, read};
use quorate_format::{BatchHeader, FileFormatError, crc32c};
use quorate_raft::{Epoch, Gap, HistoryId, HistoryWrite, Offset, StoredHistory};
use std::io;
use std::path::Path;

pub(crate) const HISTORY_NAME: &str = "quorate-history";

/// The name of an empty file whose presence means that no quorum has admitted this data directory
/// yet.
const UNADMITTED_MARKER_NAME: &str = "quorate-newcomer";

/// The name of an empty file whose presence means that the quorum already existed when this data
/// directory was created.
const JOINED_MARKER_NAME: &str = "quorate-joined";

/// The name of an empty file whose presence means that the node was started to join an existing
/// quorum.
const JOINER_NAME: &str = "quorate-joiner";

const NAME_FILE: &str = "quorate-name";

fn encode_name(hash: u64) -> String {
    format!("{hash:016x} {:08x}\n", crc32c(&hash.to_be_bytes()))
}

fn read_name<D: Disk>(disk: &D, dir: &Path) -> Result<u64, StateFileError> {
    let decode = |content: &[u8]| {
        let text = std::str::from_utf8(content).unwrap_or_default();
        let hash = text
            .get(..16)
            .and_then(|hex| u64::from_str_radix(hex, 16).ok());
        let hash = hash.filter(|hash| encode_name(*hash) == text);
        hash.ok_or_else(|| FileFormatError::Malformed("its checksum is wrong".to_owned()))
    };
    Ok(read(disk, dir, NAME_FILE, "1", decode)?.unwrap_or_default())
}

fn encode(stored: &StoredHistory) -> String {
    let HistoryId { origin, id } = stored.history;
    let epoch = stored.origin_epoch.0;
    let committed = stored.committed.0;
    let joined = stored.joined_epoch.0;
    let version = match stored.gap {
        Gap::Settled => 1,
        Gap::Open => 2,
        Gap::Agreed => 3,
    };
    let text =
        format!("{version} {origin:016x} {id:016x} {epoch:010} {committed:020} {joined:010}");
    let sum = crc32c(text.as_bytes());
    format!("{text} {sum:08x}\n")
}

fn parse(text: &str) -> Option<StoredHistory> {
    let mut words = text.split(' ');
    let gap = match words.next()? {
        "2" => Gap::Open,
        "3" => Gap::Agreed,
        _ => Gap::Settled,
    };
    let mut hex = || u64::from_str_radix(words.next()?, 16).ok();
    let stored = StoredHistory {
        history: HistoryId {
            origin: hex()?,
            id: hex()?,
        },
        origin_epoch: Epoch(words.next()?.parse().ok()?),
        committed: Offset(words.next()?.parse().ok()?),
        joined_epoch: Epoch(words.next()?.parse().ok()?),
        gap,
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
#[doc(hidden)]
pub fn read_history<D: Disk>(disk: &D, dir: &Path) -> Result<StoredHistory, StateFileError> {
    let is_marked = |name| read(disk, dir, name, "1", |_| Ok(())).map(|file| file.is_some());
    Ok(StoredHistory {
        is_newcomer: is_marked(UNADMITTED_MARKER_NAME)?,
        knows_of_quorum: is_marked(JOINED_MARKER_NAME)?,
        is_joiner: is_marked(JOINER_NAME)?,
        name: read_name(disk, dir)?,
        ..read(disk, dir, HISTORY_NAME, "1", decode)?.unwrap_or_default()
    })
}

/// Durably creates or removes the marker file `name`. An existing marker is synced again, because
/// an earlier attempt may not have flushed it.
fn mark<D: Disk>(disk: &D, dir: &Path, name: &str, is_wanted: bool) -> io::Result<()> {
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
#[doc(hidden)]
pub fn read_first_batch<D: Disk>(disk: &D, index: &SegmentIndex) -> Option<BatchHeader> {
    let plan = index.plan(Offset(0), 1, index.flushed_end())?;
    BatchHeader::parse(&plan.run(disk).ok()?).ok()
}

/// Persists the log's history ID (which distinguishes it from unrelated logs), committed offset and
/// bootstrap flags, as requested by the Raft core.
///
/// # Errors
/// Returns any I/O error. Each file then has either its old or its new content.
#[doc(hidden)]
pub fn write_history<D: Disk>(disk: &D, dir: &Path, write: &HistoryWrite) -> io::Result<()> {
    if write.needs_fsync {
        mark(disk, dir, JOINER_NAME, write.content.is_joiner)?;
        mark(disk, dir, JOINED_MARKER_NAME, write.content.knows_of_quorum)?;
        if write.content.name != 0 {
            let content = encode_name(write.content.name);
            match read_name(disk, dir) {
                // Writing the same name again would fail on a full disk.
                Ok(stored) if stored == write.content.name => disk.sync_dir(dir)?,
                _ => write_file_atomically(disk, dir, NAME_FILE, content.as_bytes())?,
            }
        }
        mark(disk, dir, UNADMITTED_MARKER_NAME, write.content.is_newcomer)?;
    }
    let content = encode(&write.content);
    let unflushed = overwrite_file(disk, dir, HISTORY_NAME, content.as_bytes())?;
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
///
/// # Errors
/// Returns any I/O error.
#[doc(hidden)]
pub fn begin_history(dir: &Path, origin: u64, last_epoch: Epoch) -> Result<(), StorageError> {
    begin_history_on(&FileDisk, dir, origin, last_epoch, Gap::Settled)
}

pub(crate) fn begin_history_on<D: Disk>(
    disk: &D,
    dir: &Path,
    origin: u64,
    last_epoch: Epoch,
    gap: Gap,
) -> Result<(), StorageError> {
    let content = StoredHistory {
        history: HistoryId {
            origin: origin.max(1),
            id: 0,
        },
        origin_epoch: last_epoch,
        gap,
        ..StoredHistory::default()
    };
    let write = HistoryWrite {
        content,
        needs_fsync: true,
        log_version: None,
    };
    let written = write_history(disk, dir, &write);
    written.during(Operation::WriteStateFile, &dir.join(HISTORY_NAME))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn history_round_trips_and_a_damaged_one_is_an_error() {
        let largest = StoredHistory {
            history: HistoryId {
                origin: u64::MAX,
                id: 7,
            },
            origin_epoch: Epoch(i32::MAX),
            committed: Offset(i64::MAX),
            joined_epoch: Epoch(i32::MAX),
            gap: Gap::Agreed,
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
    fn new_history_replaces_the_old_one() {
        let dir = tempfile::tempdir().unwrap();
        let read = || read_history(&FileDisk, dir.path()).unwrap();
        assert_eq!(read(), StoredHistory::default());
        for origin in [9, 4] {
            begin_history(dir.path(), origin, Epoch(3)).unwrap();
            assert_eq!(read().history, HistoryId { origin, id: 0 });
            assert_eq!(read().origin_epoch, Epoch(3));
        }
    }
}
