//! The file `quorate-scrub.tmp`, which lets the scrubber continue after a restart. Without it, a
//! large log that restarts often would never be checked to its end.
//!
//! The file has the three fields of [`ScrubPosition`] with 8 bytes each, and their CRC-32C. It is
//! overwritten without an fsync, because a lost or damaged position only repeats some checks.

use crate::disk::{Disk, OpenMode, none_if_not_found, read_file, write_all};
use bytes::{Buf, BufMut};
use quorate_format::crc32c;
use quorate_raft::Offset;
use std::io;
use std::path::Path;

pub(crate) const SCRUB_POSITION_FILE_NAME: &str = "quorate-scrub.tmp";
const FILE_BYTES: usize = 28;

/// The places at which the checks of the log and of its snapshot continue.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ScrubPosition {
    /// The offset at which the check of the log continues.
    pub log_offset: Offset,
    /// The end offset of the snapshot to which `snapshot_position` refers.
    pub snapshot_end_offset: Offset,
    /// The byte at which the check of the snapshot continues.
    pub snapshot_position: u64,
}

impl ScrubPosition {
    fn encode(self) -> Vec<u8> {
        let mut out = Vec::with_capacity(FILE_BYTES);
        out.put_i64(self.log_offset.0);
        out.put_i64(self.snapshot_end_offset.0);
        out.put_u64(self.snapshot_position);
        out.put_u32(crc32c(&out));
        out
    }

    /// Reads the position from the log directory `dir`. Without a valid file, it is the beginning.
    pub fn read<D: Disk>(disk: &D, dir: &Path) -> Self {
        let content = read_file(disk, &dir.join(SCRUB_POSITION_FILE_NAME), FILE_BYTES);
        let Some(content) = content.ok().filter(|content| content.len() == FILE_BYTES) else {
            return Self::default();
        };
        let mut rest = &content[..];
        let position = Self {
            log_offset: Offset(rest.get_i64()),
            snapshot_end_offset: Offset(rest.get_i64()),
            snapshot_position: rest.get_u64(),
        };
        let intact = Some(position).filter(|position| position.encode() == content);
        intact.unwrap_or_default()
    }

    /// Stores the position in the log directory `dir`.
    ///
    /// # Errors
    /// Returns any I/O error.
    pub fn write<D: Disk>(self, disk: &D, dir: &Path) -> io::Result<()> {
        let path = dir.join(SCRUB_POSITION_FILE_NAME);
        let has_right_size = none_if_not_found(disk.file_bytes(&path))? == Some(FILE_BYTES as u64);
        let mode = if has_right_size {
            OpenMode::Update
        } else {
            OpenMode::Create
        };
        write_all(&disk.open(&path, mode)?, &self.encode(), 0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sim_disk::SimDisk;

    #[test]
    fn position_round_trips_and_a_damaged_one_is_the_beginning() {
        let (disk, dir) = (SimDisk::new(), Path::new("/log"));
        disk.create_dir_all(dir).unwrap();
        let path = dir.join(SCRUB_POSITION_FILE_NAME);
        let position = ScrubPosition {
            log_offset: Offset(7),
            snapshot_end_offset: Offset(5),
            snapshot_position: 1 << 20,
        };
        for at in 0..FILE_BYTES {
            assert_eq!(ScrubPosition::read(&disk, dir), ScrubPosition::default());
            position.write(&disk, dir).unwrap();
            assert_eq!(ScrubPosition::read(&disk, dir), position);
            disk.edit(&path, |content| match at % 3 {
                0 => content.truncate(at),
                1 => content.push(0),
                _ => content[at] ^= 1,
            });
        }
    }
}
