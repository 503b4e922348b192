//! Reserves disk space for the next snapshot. The log shrinks only after a snapshot, so a disk with
//! no space for one would stay full forever.
//!
//! The reservation is an empty file with allocated blocks, which the next snapshot or download
//! takes over. Startup removes it like other `.tmp` files.

use crate::disk::replace::is_no_room;
use crate::disk::reserve::{self, SNAPSHOT_RESERVE_FILE_NAME};
use crate::disk::{Disk, DiskFile, OpenMode, none_if_not_found};
use crate::error::{Context, Operation, StorageError};
use std::io;
use std::ops::RangeInclusive;
use std::path::Path;

/// Reserves a size in the range `wanted` for the next snapshot and returns it. If the minimum does
/// not fit, the `held` bytes are kept. A maximum of 0 removes the reservation.
///
/// # Errors
/// Returns any I/O error other than a full disk.
pub fn reserve_snapshot_space<D: Disk>(
    disk: &D,
    dir: &Path,
    held: u64,
    wanted: RangeInclusive<u64>,
) -> Result<u64, StorageError> {
    let path = dir.join(SNAPSHOT_RESERVE_FILE_NAME);
    let (least, most) = wanted.into_inner();
    let _alone = reserve::lock_reserved_space(dir);
    if most == 0 {
        none_if_not_found(disk.remove(&path)).during(Operation::Remove, &path)?;
        return Ok(0);
    }
    let file = match none_if_not_found(disk.open(&path, OpenMode::Update)) {
        Ok(None) => disk.open(&path, OpenMode::Create).map(Some),
        opened => opened,
    };
    let file = match file {
        Ok(Some(file)) => file,
        Err(error) if !is_no_room(&error) => return Err(error).during(Operation::Open, &path),
        _ => return Ok(0),
    };
    let sizes = (0..4).map(|halved| least + ((most - least) >> halved));
    let sizes = sizes.chain([least]).filter(|bytes| *bytes > held);
    for bytes in sizes.chain([held]).filter(|bytes| *bytes > 0) {
        match file.reserve_room(bytes) {
            Ok(()) => return Ok(bytes),
            // A failed allocation can keep all the blocks that it found.
            Err(error) if is_no_room(&error) => file.set_len(0).during(Operation::SetLen, &path)?,
            Err(error) => return Err(error).during(Operation::Allocate, &path),
        }
    }
    Ok(0)
}

/// Creates the snapshot file `part` from the reserved space. The caller must set its final length
/// to free the remainder.
pub(crate) fn create_file_in_reserved_space<D: Disk>(disk: &D, part: &Path) -> io::Result<D::File> {
    let _alone = reserve::lock_reserved_space(part.parent().unwrap_or(part));
    match none_if_not_found(disk.rename(&part.with_file_name(SNAPSHOT_RESERVE_FILE_NAME), part))? {
        Some(()) => disk.open(part, OpenMode::Update),
        None => disk.open(part, OpenMode::Create),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sim_disk::SimDisk;

    #[test]
    fn vote_is_persisted_in_reserved_snapshot_space_if_the_reserve_file_is_gone() {
        let disk = SimDisk::new();
        let dir = Path::new("/log");
        disk.create_dir_all(dir).unwrap();
        disk.put(&dir.join(SNAPSHOT_RESERVE_FILE_NAME), &vec![0; 1 << 20]);
        disk.limit_room(Some(disk.used_room()));
        reserve::write_file_atomically(&disk, dir, "quorum-state", b"vote").unwrap();
        let names = ["quorum-state", reserve::SPACE_RESERVE_FILE_NAME];
        assert_eq!(disk.list(dir).unwrap(), names);
    }

    #[test]
    fn snapshot_reservation_is_limited_to_the_free_space() {
        let disk = SimDisk::new();
        let dir = Path::new("/log");
        disk.create_dir_all(dir).unwrap();
        let keep = |free: u64, held, wanted| {
            disk.limit_room(Some(free << 20));
            reserve_snapshot_space(&disk, dir, held, wanted).unwrap() >> 20
        };
        let wanted = || (10 << 20)..=(26 << 20);
        assert_eq!(keep(30, 0, wanted()), 26);
        assert_eq!(keep(15, 0, wanted()), 14);
        assert_eq!(keep(11, 0, wanted()), 10);
        assert_eq!(keep(9, 5 << 20, wanted()), 5);
        assert_eq!(keep(9, 0, wanted()), 0);
        assert_eq!(disk.list(dir).unwrap(), [SNAPSHOT_RESERVE_FILE_NAME]);
        create_file_in_reserved_space(&disk, &dir.join("part")).unwrap();
        assert_eq!(disk.list(dir).unwrap(), ["part"]);
    }
}
