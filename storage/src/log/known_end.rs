//! The `quorate-end.tmp` file: a lower bound on the log end that recovery must find.
//!
//! Marks protect the contents of the active segment, but not the file itself. A log whose last
//! segment is missing, or truncated at a batch boundary, looks like a log that crashed during
//! sealing. An older copy of the active segment even has valid marks. To detect these cases, this
//! file records an offset that the log reached and the active segment. While it names an active
//! segment, the last segment must have marks.
//!
//! The file never claims more than is durable:
//! - Before sealing or truncation, it is flushed with the surviving end and no active segment.
//! - After a segment is renamed into the log, it is updated to name that segment.
//! - While the log grows, it is updated about once a second without a flush. These updates survive
//!   a process crash, and most survive a power failure.
//!
//! The `.tmp` suffix is deliberate. Releases up to 0.2.0 do not maintain the file but delete such
//! files at startup, so a downgrade cannot leave a stale one. The check is skipped if the file is
//! missing or Kafka has opened the log since.
//!
//! The content is one fixed-length line, overwritten within one sector: version 1, the end offset,
//! the active segment's base offset or dashes, and a CRC-32C.

use crate::disk::reserve::overwrite_file;
use crate::disk::{Disk, DiskFile, none_if_not_found, read_file};
use crate::error::{Context, Operation, StorageError};
use quorate_format::crc32c;
use quorate_raft::Offset;
use std::io;
use std::path::Path;

/// The name of the file that stores a lower bound on the log end. The `.tmp` suffix makes old
/// releases, which would let the file go stale, delete it at startup.
pub(crate) const END_CHECKPOINT_FILE_NAME: &str = "quorate-end.tmp";

const FILE_BYTES_MAX: usize = 4096;
const NO_ACTIVE_SEGMENT_PLACEHOLDER: &str = "--------------------";

/// A persisted lower bound on the log end, used to detect lost segments.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LogEndCheckpoint {
    /// An end offset (exclusive) that the log has durably reached.
    pub end_offset: Offset,
    /// The base offset of the active segment when this value was stored. `None` while the log is
    /// being sealed or truncated, when there may be no active segment.
    pub active_segment_base_offset: Option<Offset>,
}

impl LogEndCheckpoint {
    /// Creates the value to store before the log is sealed or truncated at `end_offset`.
    pub(crate) fn without_active_segment(end_offset: Offset) -> Self {
        Self {
            end_offset,
            active_segment_base_offset: None,
        }
    }

    /// Creates the value for a log that has reached `end_offset` and appends to the segment at
    /// `active`.
    pub(crate) fn for_active_segment(end_offset: Offset, active: Offset) -> Self {
        Self {
            end_offset,
            active_segment_base_offset: Some(active),
        }
    }

    fn encode(self) -> String {
        let active = match self.active_segment_base_offset {
            Some(base) => format!("{:020}", base.0),
            None => NO_ACTIVE_SEGMENT_PLACEHOLDER.into(),
        };
        let text = format!("1 {:020} {active}", self.end_offset.0);
        let sum = crc32c(text.as_bytes());
        format!("{text} {sum:08x}\n")
    }

    fn decode(content: &[u8]) -> Option<Self> {
        let text = std::str::from_utf8(content).ok()?;
        let mut words = text.strip_prefix("1 ")?.trim_end().split(' ');
        let end_offset = Offset(words.next()?.parse().ok()?);
        let active_segment_base_offset = match words.next()? {
            NO_ACTIVE_SEGMENT_PLACEHOLDER => None,
            base => Some(Offset(base.parse().ok()?)),
        };
        let known = Self {
            end_offset,
            active_segment_base_offset,
        };
        // Re-encoding verifies both the checksum and the canonical formatting.
        (known.encode() == text).then_some(known)
    }

    /// Reads the lower bound on the log end from `quorate-end.tmp`. Returns `None` if the file is
    /// missing or corrupt, since it is redundant and startup rewrites it.
    pub(crate) fn read<D: Disk>(disk: &D, dir: &Path) -> Result<Option<Self>, StorageError> {
        let path = dir.join(END_CHECKPOINT_FILE_NAME);
        let content = match read_file(disk, &path, FILE_BYTES_MAX) {
            Err(error) if error.kind() == io::ErrorKind::FileTooLarge => return Ok(None),
            read => none_if_not_found(read).during(Operation::Read, &path)?,
        };
        Ok(content.and_then(|content| Self::decode(&content)))
    }

    /// Durably stores this lower bound on the log end in `quorate-end.tmp`.
    pub(crate) fn write<D: Disk>(self, disk: &D, dir: &Path) -> Result<(), StorageError> {
        let file = self.overwrite(disk, dir)?;
        let path = dir.join(END_CHECKPOINT_FILE_NAME);
        file.map_or(Ok(()), |file| file.sync_data())
            .during(Operation::Flush, &path)
    }

    /// Advances the stored end without flushing. A full disk is ignored, because the old value
    /// remains a valid lower bound.
    pub(crate) fn advance_without_flush<D: Disk>(
        self,
        disk: &D,
        dir: &Path,
    ) -> Result<(), StorageError> {
        match self.overwrite(disk, dir) {
            Err(error) if error.is_no_room() => Ok(()),
            written => written.map(|_| ()),
        }
    }

    /// Overwrites the file in place, which needs free space only if it does not exist yet. Returns
    /// the file if it still needs a flush.
    fn overwrite<D: Disk>(self, disk: &D, dir: &Path) -> Result<Option<D::File>, StorageError> {
        overwrite_file(
            disk,
            dir,
            END_CHECKPOINT_FILE_NAME,
            self.encode().as_bytes(),
        )
        .during(
            Operation::WriteStateFile,
            &dir.join(END_CHECKPOINT_FILE_NAME),
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn end_checkpoint_round_trips_and_a_damaged_one_is_ignored() {
        for known in [
            LogEndCheckpoint::without_active_segment(Offset(0)),
            LogEndCheckpoint::for_active_segment(Offset(77), Offset(12)),
            LogEndCheckpoint::for_active_segment(Offset(i64::MAX), Offset(i64::MAX)),
        ] {
            let content = known.encode().into_bytes();
            assert_eq!(LogEndCheckpoint::decode(&content), Some(known));
            assert_eq!(
                content.len(),
                LogEndCheckpoint::without_active_segment(Offset(1))
                    .encode()
                    .len()
            );
            for at in 0..content.len() {
                let mut damaged = content.clone();
                damaged[at] ^= 1;
                assert_eq!(LogEndCheckpoint::decode(&damaged), None, "byte {at}");
                assert_eq!(
                    LogEndCheckpoint::decode(&content[..at]),
                    None,
                    "cut to {at}"
                );
            }
        }
    }
}
