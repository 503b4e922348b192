//! The `quorate-log-start` file, which stores the log start offset. Without it, the log starts at
//! its first segment.
//!
//! The file is written before segments are removed, so recovery can distinguish leftover segments
//! from missing ones. It also records when a snapshot is replacing the whole log, in which case
//! recovery finishes removing all segments.
//!
//! The content is one line: version 1, the start offset, the epoch of the preceding record, `ready`
//! or `replacing`, and a CRC-32C.

use crate::disk::reserve::write_file_atomically;
use crate::disk::{Disk, none_if_not_found, read_file};
use crate::error::{Context, Operation, StateFileError, StorageError};
use quorate_format::crc32c;
use quorate_raft::{Epoch, Offset, OffsetAndEpoch};
use std::path::Path;

pub(crate) const LOG_START_FILE_NAME: &str = "quorate-log-start";
const FILE_BYTES_MAX: usize = 4096;

/// The persisted start of a log whose oldest records have been removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LogStart {
    /// The first offset, and the epoch of the record before it.
    pub offset_and_epoch: OffsetAndEpoch,
    /// Whether a snapshot is replacing the log, which makes all existing segments obsolete.
    pub is_snapshot_replacing_log: bool,
}

impl LogStart {
    fn encode(self) -> String {
        let state = if self.is_snapshot_replacing_log {
            "replacing"
        } else {
            "ready"
        };
        let offset = self.offset_and_epoch.offset.0;
        let epoch = self.offset_and_epoch.epoch.0;
        let text = format!("1 {offset} {epoch} {state}");
        let sum = crc32c(text.as_bytes());
        format!("{text} {sum:08x}\n")
    }

    fn decode(content: &[u8]) -> Option<Self> {
        let text = std::str::from_utf8(content).ok()?;
        let mut words = text.split(' ').skip(1);
        let offset_and_epoch = OffsetAndEpoch::new(
            Offset(words.next()?.parse().ok()?),
            Epoch(words.next()?.parse().ok()?),
        );
        let is_snapshot_replacing_log = words.next()? == "replacing";
        let start = Self {
            offset_and_epoch,
            is_snapshot_replacing_log,
        };
        (start.encode() == text && offset_and_epoch.offset >= Offset(0)).then_some(start)
    }

    /// Reads the `quorate-log-start` file. Returns `None` if it does not exist.
    pub(crate) fn read<D: Disk>(disk: &D, dir: &Path) -> Result<Option<Self>, StateFileError> {
        let path = dir.join(LOG_START_FILE_NAME);
        let content = none_if_not_found(read_file(disk, &path, FILE_BYTES_MAX))
            .during(Operation::Read, &path)?;
        let Some(content) = content else {
            return Ok(None);
        };
        if let Some(start) = Self::decode(&content) {
            return Ok(Some(start));
        }
        let version = content.split(|byte| *byte == b' ').next();
        let version = version.and_then(|word| str::from_utf8(word).ok()?.parse().ok());
        Err(match version {
            Some(found) if found > 1 => StateFileError::Version {
                path,
                found,
                supported: "1",
            },
            _ => StateFileError::Malformed {
                path,
                reason: "its format or checksum is invalid".into(),
            },
        })
    }

    /// Atomically and durably writes the `quorate-log-start` file.
    pub(crate) fn write<D: Disk>(self, disk: &D, dir: &Path) -> Result<(), StorageError> {
        write_file_atomically(disk, dir, LOG_START_FILE_NAME, self.encode().as_bytes())
            .during(Operation::WriteStateFile, &dir.join(LOG_START_FILE_NAME))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sim_disk::SimDisk;

    #[test]
    fn file_round_trips_and_a_damaged_one_is_refused() {
        let disk = SimDisk::new();
        let dir = Path::new("/log");
        disk.create_dir_all(dir).unwrap();
        assert_eq!(LogStart::read(&disk, dir).unwrap(), None);
        let offset_and_epoch = OffsetAndEpoch::new(Offset(77), Epoch(3));
        for is_snapshot_replacing_log in [true, false] {
            let start = LogStart {
                offset_and_epoch,
                is_snapshot_replacing_log,
            };
            start.write(&disk, dir).unwrap();
            assert_eq!(LogStart::read(&disk, dir).unwrap(), Some(start));
            let content = start.encode().into_bytes();
            for at in 0..content.len() {
                let mut damaged = content.clone();
                damaged[at] ^= 1;
                disk.put(&dir.join(LOG_START_FILE_NAME), &damaged);
                assert!(LogStart::read(&disk, dir).is_err(), "byte {at}");
            }
        }
        disk.put(&dir.join(LOG_START_FILE_NAME), b"2 anything");
        let later = LogStart::read(&disk, dir).unwrap_err();
        assert!(matches!(later, StateFileError::Version { found: 2, .. }));
    }
}
