//! Replaces the state files of an election without allocating disk space.
//!
//! Space that a node frees is lost if another program keeps the volume full. So each of these files
//! has a *standby*, such as `quorum-state.spare`, whose blocks are allocated in advance. On a full
//! disk, the new content is written to the standby and flushed. The two files then exchange their
//! names atomically, and the old file becomes the next standby.
//!
//! The current file is never overwritten, and nothing reads a standby. A torn write therefore harms
//! neither this release nor an older one.

use crate::disk::replace::{is_no_room, write_and_fsync};
use crate::disk::{Disk, DiskFile, OpenMode, none_if_not_found, write_all};
use crate::segment::BLOCK_BYTES_U64;
use std::io;
use std::path::{Path, PathBuf};

pub(crate) const QUORUM_STATE_NAME: &str = "quorum-state";
/// The name of the file that says where each epoch begins.
pub(crate) const EPOCH_CHECKPOINT_FILE_NAME: &str = "leader-epoch-checkpoint";
pub(crate) const VOTER_DIRECTORIES_FILE_NAME: &str = "quorate-voters";

/// The files that an election or a restart replaces.
const FILES_WITH_STANDBY_COPY: [&str; 3] = [
    QUORUM_STATE_NAME,
    EPOCH_CHECKPOINT_FILE_NAME,
    VOTER_DIRECTORIES_FILE_NAME,
];

fn standby_file_path(dir: &Path, name: &str) -> Option<PathBuf> {
    FILES_WITH_STANDBY_COPY
        .contains(&name)
        .then(|| dir.join(format!("{name}.spare")))
}

/// Creates the missing standby files, as far as the disk has space for them. The caller must
/// flush the directory.
pub(crate) fn create_standby_files<D: Disk>(disk: &D, dir: &Path) -> io::Result<()> {
    for name in FILES_WITH_STANDBY_COPY {
        let path = standby_file_path(dir, name).expect("each listed file has a standby");
        if none_if_not_found(disk.file_bytes(&path))?.unwrap_or(0) == 0 {
            match write_and_fsync(disk, &path, b"\n") {
                Err(error) if is_no_room(&error) => continue,
                created => created?,
            }
        }
        let bytes = none_if_not_found(disk.file_bytes(&dir.join(name)))?;
        reserve_space(disk, dir, name, bytes.unwrap_or(0));
    }
    Ok(())
}

/// Allocates space so that the file `name`, which has `bytes`, can grow on a full disk.
pub(crate) fn reserve_space<D: Disk>(disk: &D, dir: &Path, name: &str, bytes: u64) {
    // A short file can grow within the block that it has.
    let Some(standby) = standby_file_path(dir, name).filter(|_| bytes > BLOCK_BYTES_U64 / 2) else {
        return;
    };
    for path in [standby, dir.join(name)] {
        // If this fails, a later write that needs the space reports the error.
        let file = disk.open(&path, OpenMode::Update);
        let _ = file.and_then(|file| file.reserve_room(bytes + BLOCK_BYTES_U64));
    }
}

/// Durably replaces the file `name` through its standby. Returns `false`, with the file unchanged,
/// if there is no usable standby or the file system cannot exchange files.
pub(crate) fn replace_via_standby_file<D: Disk>(
    disk: &D,
    dir: &Path,
    name: &str,
    content: &[u8],
) -> io::Result<bool> {
    let Some(standby) = standby_file_path(dir, name) else {
        return Ok(false);
    };
    let exchange = || {
        let file = disk.open(&standby, OpenMode::Update)?;
        // If a process died before it flushed its exchange, the standby is still the durable copy.
        disk.sync_dir(dir)?;
        write_all(&file, content, 0)?;
        // Setting the length also frees the blocks that are allocated beyond the end.
        if file.len()? > content.len() as u64 {
            file.set_len(content.len() as u64)?;
        }
        file.sync_all()?;
        disk.exchange(&standby, &dir.join(name))
    };
    match none_if_not_found(exchange()) {
        Ok(Some(())) => disk.sync_dir(dir).map(|()| true),
        Ok(None) => Ok(false),
        Err(error) if is_no_room(&error) || error.kind() == io::ErrorKind::Unsupported => Ok(false),
        Err(error) => Err(error),
    }
}
