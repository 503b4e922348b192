//! The file `quorate-history`: the id of the log's history, and how much of it is committed.
//! `history.rs` in `quorate_raft` has the rules. Older releases ignore the file.
//!
//! One line of text: version 1, origin and id in hex, the epoch of the origin, the committed
//! offset, the joined epoch, and the CRC-32C of all that. It is always equally long and is
//! overwritten in place, inside one sector. So a higher committed offset costs no fsync and no
//! room. The version is 2 while the gap after a backup is open, and 3 once it is agreed. Older
//! releases refuse those.
//!
//! Three empty files beside it mark a directory that has formatted itself (`founding.rs`). The
//! file `quorate-name` has the hash of the quorum's name and its CRC-32C, in hex (`name.rs`).

use crate::disk::file_disk::FileDisk;
use crate::disk::reserve::{overwrite_file, write_file_atomically};
use crate::disk::{Disk, DiskFile, found};
use crate::error::{Context, Operation, StateFileError, StorageError};
use crate::log::segment_index::SegmentIndex;
use crate::log::state_file::{raise_log_version, read};
use quorate_format::{BatchHeader, FileFormatError, crc32c};
use quorate_raft::{Epoch, Gap, HistoryId, HistoryWrite, Offset, StoredHistory};
use std::io;
use std::path::Path;

pub(crate) const HISTORY_NAME: &str = "quorate-history";

/// No quorum has taken this directory in yet.
const NEWCOMER_NAME: &str = "quorate-newcomer";

/// The quorum is older than this directory.
const JOINED_NAME: &str = "quorate-joined";

/// The directory was started as a node that joins.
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
    let (epoch, committed) = (stored.origin_epoch.0, stored.committed.0);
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
    // The checksum, and that nothing is written in another way.
    (encode(&stored) == text).then_some(stored)
}

fn decode(content: &[u8]) -> Result<StoredHistory, FileFormatError> {
    let stored = std::str::from_utf8(content).ok().and_then(parse);
    stored.ok_or_else(|| FileFormatError::Malformed("its checksum is wrong".to_owned()))
}

/// The history of the log in `dir`. A log without the file has no id.
///
/// # Errors
/// If the file is there and not whole.
#[doc(hidden)]
pub fn read_history<D: Disk>(disk: &D, dir: &Path) -> Result<StoredHistory, StateFileError> {
    let is_marked = |name| read(disk, dir, name, "1", |_| Ok(())).map(|file| file.is_some());
    Ok(StoredHistory {
        is_newcomer: is_marked(NEWCOMER_NAME)?,
        knows_of_quorum: is_marked(JOINED_NAME)?,
        is_joiner: is_marked(JOINER_NAME)?,
        name: read_name(disk, dir)?,
        ..read(disk, dir, HISTORY_NAME, "1", decode)?.unwrap_or_default()
    })
}

/// Makes or removes the empty file `name`, durably. An earlier try may have left it unflushed.
fn mark<D: Disk>(disk: &D, dir: &Path, name: &str, is_wanted: bool) -> io::Result<()> {
    let path = dir.join(name);
    match (found(disk.file_bytes(&path))?.is_some(), is_wanted) {
        (false, false) => Ok(()),
        (false, true) => write_file_atomically(disk, dir, name, &[]),
        (true, false) => disk.remove(&path).and_then(|()| disk.sync_dir(dir)),
        (true, true) => disk.sync_dir(dir),
    }
}

/// The header of the batch at offset 0, if the log has it and it can be read.
#[doc(hidden)]
pub fn read_first_batch<D: Disk>(disk: &D, index: &SegmentIndex) -> Option<BatchHeader> {
    let plan = index.plan(Offset(0), 1, index.flushed_end())?;
    BatchHeader::parse(&plan.run(disk).ok()?).ok()
}

/// Carries out a write that the core has asked for.
///
/// # Errors
/// What the file system says. Each file has its old or its new content then.
#[doc(hidden)]
pub fn write_history<D: Disk>(disk: &D, dir: &Path, write: &HistoryWrite) -> io::Result<()> {
    if write.needs_fsync {
        mark(disk, dir, JOINER_NAME, write.content.is_joiner)?;
        mark(disk, dir, JOINED_NAME, write.content.knows_of_quorum)?;
        if write.content.name != 0 {
            let content = encode_name(write.content.name);
            write_file_atomically(disk, dir, NAME_FILE, content.as_bytes())?;
        }
        mark(disk, dir, NEWCOMER_NAME, write.content.is_newcomer)?;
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

/// Has a new history begin with the log in `dir`, whose last record has `last_epoch`. Its first
/// leader draws the id. Logs with the same `origin` can share that history, and no others.
///
/// # Errors
/// What the file system says.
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
    fn history_comes_back_and_a_damaged_one_is_an_error() {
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
