//! The note of the log's end, `quorate-end.tmp`: what a killed node must find again.
//!
//! Marks protect the bytes of the active segment, but not the file itself. A log without its last
//! segment, or with a last segment that is cut at the end of a batch, looks like a log that a crash
//! met while it was being sealed. The note tells the two apart. It holds an offset that the log
//! reached, and the active segment. While a segment is active, the last segment has its marks.
//!
//! The note never claims more than what is durable:
//! - Before anything is cut, sealed or truncated, a flushed note names the end that stays, and no
//!   active segment.
//! - After a segment got its name, a note names that segment.
//! - The end is noted about once a second while the log grows. These notes are not flushed. They
//!   survive the death of the process, and most of them survive a power cut.
//!
//! An older copy of the active segment has marks too. Only the noted end tells it from the newest.
//!
//! The name ends in `.tmp` for a reason: releases up to 0.2.0 don't keep the note up to date, and
//! remove such files when they start. So after a downgrade there is no note rather than an old one.
//! A log without a note opens without this check. So does a log that Kafka has opened since.
//!
//! One line of text: version 1, the end, the base offset of the active segment or dashes, and the
//! CRC-32C of all that. It is always equally long and is overwritten in place, inside one sector.

use crate::disk::reserve::overwrite_file;
use crate::disk::{Disk, DiskFile, found, read_file};
use crate::error::{Context, Operation, StorageError};
use quorate_format::crc32c;
use quorate_raft::Offset;
use std::io;
use std::path::Path;

/// Name of the note. See the module for its ending.
pub(crate) const KNOWN_END_NAME: &str = "quorate-end.tmp";

const BYTES_MAX: usize = 4096;
const NO_SEGMENT: &str = "--------------------";

/// What the log has at least.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct KnownEnd {
    /// The log ends here or later (exclusive).
    pub end: Offset,
    /// Base offset of the active segment, or of an active segment before it. `None` while the log
    /// is being sealed: the last segment may then have no marks.
    pub active: Option<Offset>,
}

impl KnownEnd {
    /// The log is about to be sealed, or truncated to `end`.
    pub(crate) fn sealing(end: Offset) -> Self {
        Self { end, active: None }
    }

    /// The log has reached `end` and is written to the segment at `active`.
    pub(crate) fn writing(end: Offset, active: Offset) -> Self {
        Self {
            end,
            active: Some(active),
        }
    }

    fn encode(self) -> String {
        let active = match self.active {
            Some(base) => format!("{:020}", base.0),
            None => NO_SEGMENT.into(),
        };
        let text = format!("1 {:020} {active}", self.end.0);
        let sum = crc32c(text.as_bytes());
        format!("{text} {sum:08x}\n")
    }

    fn decode(content: &[u8]) -> Option<Self> {
        let text = std::str::from_utf8(content).ok()?;
        let mut words = text.strip_prefix("1 ")?.trim_end().split(' ');
        let end = Offset(words.next()?.parse().ok()?);
        let active = match words.next()? {
            NO_SEGMENT => None,
            base => Some(Offset(base.parse().ok()?)),
        };
        let known = Self { end, active };
        // The checksum, and that nothing is written in another way.
        (known.encode() == text).then_some(known)
    }

    /// Reads the note. `None` if there is none, or it is damaged: it repeats what the segments say,
    /// and the next start writes it again.
    pub(crate) fn read<D: Disk>(disk: &D, dir: &Path) -> Result<Option<Self>, StorageError> {
        let path = dir.join(KNOWN_END_NAME);
        let content = match read_file(disk, &path, BYTES_MAX) {
            Err(error) if error.kind() == io::ErrorKind::FileTooLarge => return Ok(None),
            read => found(read).during(Operation::Read, &path)?,
        };
        Ok(content.and_then(|content| Self::decode(&content)))
    }

    /// Replaces the note, durably.
    pub(crate) fn write<D: Disk>(self, disk: &D, dir: &Path) -> Result<(), StorageError> {
        let file = self.overwrite(disk, dir)?;
        let path = dir.join(KNOWN_END_NAME);
        file.map_or(Ok(()), |file| file.sync_data())
            .during(Operation::Flush, &path)
    }

    /// Replaces the note without a flush, for an end that is only later than the noted one. A full
    /// disk is no fault then: the old note stays right.
    pub(crate) fn raise<D: Disk>(self, disk: &D, dir: &Path) -> Result<(), StorageError> {
        match self.overwrite(disk, dir) {
            Err(error) if error.is_no_room() => Ok(()),
            written => written.map(|_| ()),
        }
    }

    /// Needs no new room, unless there is no note yet. Returns the file if it is to be flushed.
    fn overwrite<D: Disk>(self, disk: &D, dir: &Path) -> Result<Option<D::File>, StorageError> {
        overwrite_file(disk, dir, KNOWN_END_NAME, self.encode().as_bytes())
            .during(Operation::WriteStateFile, &dir.join(KNOWN_END_NAME))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn note_comes_back_and_a_damaged_one_is_none() {
        for known in [
            KnownEnd::sealing(Offset(0)),
            KnownEnd::writing(Offset(77), Offset(12)),
            KnownEnd::writing(Offset(i64::MAX), Offset(i64::MAX)),
        ] {
            let content = known.encode().into_bytes();
            assert_eq!(KnownEnd::decode(&content), Some(known));
            assert_eq!(content.len(), KnownEnd::sealing(Offset(1)).encode().len());
            for at in 0..content.len() {
                let mut damaged = content.clone();
                damaged[at] ^= 1;
                assert_eq!(KnownEnd::decode(&damaged), None, "byte {at}");
                assert_eq!(KnownEnd::decode(&content[..at]), None, "cut to {at}");
            }
        }
    }
}
