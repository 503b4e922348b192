//! Where a member keeps its files inside the data directory.
//!
//! All data is in `member/wal`, so that a copy of `member` is a backup and its removal is a wipe,
//! as with etcd. `member/snap/.touch` is a directory, on which etcd fails before it changes
//! anything. `flat_layout` converts the directories that have their data next to `member`.

use super::directory::{self, COPY_DETECTION_FILE, STORED_FLAGS_FILE, sync_dir};
use std::ffi::OsString;
use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

pub const MEMBER_DIR: &str = "member";
pub const ETCD_DATABASE_PATH: &str = "member/snap/db";
/// The file that etcd writes to test its permissions, before it creates its database. A directory
/// of this name keeps etcd out, and leaves no [`ETCD_DATABASE_PATH`] that a backup job could copy.
pub const ETCD_START_BLOCKER_PATH: &str = "member/snap/.touch";
/// The engine's metadata file, whose presence means that the log has been initialized.
pub const ENGINE_META_FILE: &str = "meta.properties";
pub const ENGINE_LOG_DIR: &str = "__cluster_metadata-0";
/// The file in `member/wal` that installers take for etcd's log.
pub const PLACEHOLDER_WAL_FILE: &str = "quorate-etcd.wal";
const README_FILE: &str = "README.txt";
const README_TEXT: &str = "This directory belongs to quorate-etcd 0.5.0 or later, which keeps all \
                    data in member/wal.\nNeither etcd nor an earlier quorate-etcd can start on \
                    it.\n";

/// What the `member` directory of a data directory holds.
#[derive(Clone, Copy, PartialEq)]
pub enum MemberDirKind {
    /// The `member` directory is missing or empty.
    Nobody,
    /// The directory holds no data, because it belongs to the flat layout.
    Placeholder,
    Quorate,
    Etcd,
}

pub fn detect_member_dir_kind(dir: &Path) -> Result<MemberDirKind, String> {
    let member = dir.join(MEMBER_DIR);
    match member.read_dir().map(|mut names| names.next()) {
        // A dangling symlink to an unmounted disk does not count as a wipe.
        Err(error) if error.kind() == io::ErrorKind::NotFound && !member.is_symlink() => {
            Ok(MemberDirKind::Nobody)
        }
        Err(error) => Err(format!("cannot read {}: {error}", member.display())),
        Ok(None) => Ok(MemberDirKind::Nobody),
        Ok(_) if has_data(&engine_dir(dir)) || dir.join(ETCD_DATABASE_PATH).is_dir() => {
            Ok(MemberDirKind::Quorate)
        }
        Ok(_) if dir.join(ETCD_START_BLOCKER_PATH).is_dir() => Ok(MemberDirKind::Quorate),
        // A first start may have been killed while it created the directories.
        Ok(_) if has_only_empty_snap_dir(&member) => Ok(MemberDirKind::Nobody),
        Ok(_) if member.join("snap").is_file() => Ok(MemberDirKind::Placeholder),
        Ok(_) => Ok(MemberDirKind::Etcd),
    }
}

/// Returns whether `member` contains nothing but an empty directory `snap`.
fn has_only_empty_snap_dir(member: &Path) -> bool {
    let count = |dir: &Path| dir.read_dir().map(Iterator::count).ok();
    count(member) == Some(1) && count(&member.join("snap")) == Some(0)
}

/// Returns where the data directory `dir` keeps the engine's files and the stored flags.
pub fn engine_dir(dir: &Path) -> PathBuf {
    dir.join("member/wal")
}

/// Returns whether `files` directly contains a member's log, identity or stored flags.
pub fn has_data(files: &Path) -> bool {
    [STORED_FLAGS_FILE, ENGINE_META_FILE, ENGINE_LOG_DIR]
        .iter()
        .any(|name| files.join(name).exists())
}

/// Creates the `member` directory, and the files in it that keep other programs out.
pub fn create_member_dir(dir: &Path) -> Result<(), String> {
    // A data directory of release 0.5.0 has a directory in the place of the database. Renaming it
    // needs no space.
    let old_barrier = dir.join(ETCD_DATABASE_PATH);
    if old_barrier.is_dir() && !dir.join(ETCD_START_BLOCKER_PATH).exists() {
        let _ = fs::rename(&old_barrier, dir.join(ETCD_START_BLOCKER_PATH));
    }
    let notes = [
        dir.join(ETCD_START_BLOCKER_PATH).join(README_FILE),
        engine_dir(dir).join(PLACEHOLDER_WAL_FILE),
    ];
    for path in notes.iter().filter(|path| !path.exists()) {
        let parent = path.parent().expect("the path has a directory");
        directory::create_private_dir(parent)?;
        directory::write_atomically(path, |mut file| file.write_all(README_TEXT.as_bytes()))?;
        let mut created = parent.ancestors().take_while(|one| one.starts_with(dir));
        created
            .try_for_each(sync_dir)
            .map_err(|error| format!("cannot write {}: {error}", parent.display()))?;
    }
    // Both exist if the member was once rolled back to that release.
    let _ = fs::remove_file(old_barrier.join(README_FILE));
    let _ = fs::remove_dir(old_barrier);
    Ok(())
}

/// Fails if `dir` has data both in `member` and next to it.
pub fn check_single_copy(dir: &Path) -> Result<(), String> {
    if has_data(dir) && has_data(&engine_dir(dir)) {
        return Err(format!(
            "{} has data both in the `member` directory and next to it, so two copies were mixed. \
             Put one complete copy into an empty directory",
            dir.display()
        ));
    }
    Ok(())
}

/// Fails if a file that decides what `dir` holds cannot be read. If it counted as missing, the
/// member would take its own data for a copy, or for that of etcd.
pub fn check_readable(dir: &Path) -> Result<(), String> {
    if directory::read_file_if_exists(&engine_dir(dir).join(STORED_FLAGS_FILE))?.is_some() {
        directory::read_file_if_exists(&dir.join(COPY_DETECTION_FILE))?;
    }
    Ok(())
}

/// Fails if the `member` directory was copied to the wrong level, or is named as `dir` itself.
pub fn check_member_dir_nesting(dir: &Path) -> Result<(), String> {
    let mut places = ["", "wal", "member/member/wal"]
        .into_iter()
        .map(|place| dir.join(place));
    match places.find(|place| {
        place.join(PLACEHOLDER_WAL_FILE).exists() && place.join(STORED_FLAGS_FILE).exists()
    }) {
        None => Ok(()),
        Some(place) => Err(format!(
            "the data of a member is in {}, but belongs in member/wal below --data-dir. Move it, \
             or correct that flag",
            place.display()
        )),
    }
}

/// Fails if somebody has put a database of etcd into our `member` directory, expecting a restore.
pub fn check_no_etcd_database(dir: &Path) -> Result<(), String> {
    let path = dir.join(ETCD_DATABASE_PATH);
    let mut names = path
        .read_dir()
        .into_iter()
        .flatten()
        .flatten()
        .map(|entry| entry.file_name());
    if path.is_file()
        || names.any(|name| name != README_FILE && !name.as_encoded_bytes().starts_with(b"."))
    {
        return Err(format!(
            "a file was copied to {}, but quorate-etcd does not keep its keys there. Move the file \
             away. To restore it, run `quorate-etcd restore` with an empty directory",
            path.display()
        ));
    }
    Ok(())
}

/// Moves the named files one at a time, so that a crash preserves their order.
pub fn rename_durably(from: &Path, to: &Path, names: &[OsString]) -> io::Result<()> {
    for name in names {
        fs::rename(from.join(name), to.join(name))?;
        sync_dir(to)?;
        sync_dir(from)?;
    }
    Ok(())
}
