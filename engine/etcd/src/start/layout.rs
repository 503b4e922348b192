//! Where a member keeps its files inside the data directory, and how it moves them.
//!
//! From state version 3 on, all data is in `member/wal`, so that a copy of `member` is a backup and
//! its removal is a wipe, as with etcd. `member/snap/.touch` is a directory, on which etcd fails.
//! Release 0.4.0 takes such a data directory for one of etcd. Neither changes anything in it.
//!
//! Earlier versions keep the data directly in the data directory, where older releases expect it.
//! A member learns the version only from its cluster, so it moves its files, in either direction,
//! between catching up and serving. A marker makes the next start finish an interrupted move.

use super::directory::{self, COPY_DETECTION_FILE, STORED_FLAGS_FILE, sync_dir};
use std::ffi::OsString;
use std::fs;
use std::io::{self, Write};
use std::os::unix::fs::MetadataExt;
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

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum DataDirLayout {
    /// The files are directly in the data directory, and `member` is at most a placeholder.
    Flat,
    /// The files are in `member/wal`.
    Nested,
}

impl DataDirLayout {
    pub fn for_state_version(state_version: u32) -> Self {
        match state_version {
            ..3 => Self::Flat,
            3.. => Self::Nested,
        }
    }

    /// Returns the layout in which `dir` has data, or `None` if it has none.
    pub fn detect(dir: &Path) -> Result<Option<Self>, String> {
        match [Self::Flat, Self::Nested].map(|layout| layout.has_data(dir)) {
            [true, true] => Err(format!(
                "{} has data both in the `member` directory and next to it, so two copies were \
                 mixed. Put one complete copy into an empty directory",
                dir.display()
            )),
            [true, false] => Ok(Some(Self::Flat)),
            [false, is_nested] => Ok(is_nested.then_some(Self::Nested)),
        }
    }

    pub fn has_data(self, dir: &Path) -> bool {
        [STORED_FLAGS_FILE, ENGINE_META_FILE, ENGINE_LOG_DIR]
            .iter()
            .any(|name| self.engine_dir(dir).join(name).exists())
    }

    /// Returns the directory of the engine's files and the stored flags.
    pub fn engine_dir(self, dir: &Path) -> PathBuf {
        match self {
            Self::Flat => dir.to_owned(),
            Self::Nested => dir.join("member/wal"),
        }
    }

    /// Creates the directories of this layout, and the files that keep other programs out.
    pub fn create(self, dir: &Path) -> Result<(), String> {
        if self == Self::Flat {
            return directory::create_private_dir(dir);
        }
        // Release 0.5.0 has a directory in the place of the database. Renaming it needs no space.
        let old_barrier = dir.join(ETCD_DATABASE_PATH);
        if old_barrier.is_dir() && !dir.join(ETCD_START_BLOCKER_PATH).exists() {
            let _ = fs::rename(&old_barrier, dir.join(ETCD_START_BLOCKER_PATH));
        }
        let notes = [
            dir.join(ETCD_START_BLOCKER_PATH).join(README_FILE),
            self.engine_dir(dir).join(PLACEHOLDER_WAL_FILE),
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
        // Both exist after a rollback to that release.
        let _ = fs::remove_file(old_barrier.join(README_FILE));
        let _ = fs::remove_dir(old_barrier);
        Ok(())
    }

    /// Returns the path of the marker that exists while the files move to this layout.
    fn migration_marker_path(self, dir: &Path) -> PathBuf {
        dir.join(match self {
            Self::Flat => "move-out.unfinished",
            Self::Nested => "move-in.unfinished",
        })
    }

    /// Returns the target of a move that has begun in `dir`.
    pub fn unfinished_migration(dir: &Path) -> Option<Self> {
        [Self::Flat, Self::Nested]
            .into_iter()
            .find(|target| target.migration_marker_path(dir).exists())
    }

    /// Makes the next start move the files to this layout.
    pub fn schedule_migration(self, dir: &Path) -> Result<(), String> {
        let device = |path: &Path| fs::metadata(path).map(|found| found.dev()).ok();
        if device(&Self::Nested.engine_dir(dir)).is_some_and(|own| Some(own) != device(dir)) {
            return Err("the `member` directory is on another file system".to_owned());
        }
        directory::write_atomically(&self.migration_marker_path(dir), |_| Ok(()))
    }

    /// Moves the files of a stopped member to this layout. Each step can be repeated.
    pub fn finish_migration(self, dir: &Path) -> Result<(), String> {
        let failed = |error| format!("cannot move the data in {}: {error}", dir.display());
        let nested = Self::Nested.engine_dir(dir);
        let snap = dir.join("member/snap");
        match self {
            Self::Nested => {
                if snap.is_file() {
                    ignore_not_found(fs::remove_file(nested.join(PLACEHOLDER_WAL_FILE)))
                        .map_err(failed)?;
                    fs::remove_file(snap).map_err(failed)?;
                }
                self.create(dir)?;
                move_files(dir, &nested).map_err(failed)?;
            }
            Self::Flat => {
                ignore_not_found(move_files(&nested, dir)).map_err(failed)?;
                assert!(!Self::Nested.has_data(dir), "no data is deleted");
                ignore_not_found(fs::remove_dir_all(dir.join(MEMBER_DIR))).map_err(failed)?;
                ignore_not_found(fs::remove_file(dir.join(COPY_DETECTION_FILE))).map_err(failed)?;
            }
        }
        directory::update_stored_flags(&self.engine_dir(dir), |first| {
            (first.member_folder, first.data_mark) = (None, None)
        })?;
        fs::remove_file(self.migration_marker_path(dir))
            .and_then(|()| sync_dir(dir))
            .map_err(failed)?;
        tracing::info!("moved the data to {}", self.engine_dir(dir).display());
        Ok(())
    }
}

fn ignore_not_found(result: io::Result<()>) -> io::Result<()> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        other => other,
    }
}

/// Fails if a file that decides what `dir` holds cannot be read. If it counted as missing, the
/// member would take its own data for a copy, or for that of etcd.
pub fn check_readable(dir: &Path) -> Result<(), String> {
    if directory::read_file_if_exists(
        &DataDirLayout::Nested
            .engine_dir(dir)
            .join(STORED_FLAGS_FILE),
    )?
    .is_some()
    {
        directory::read_file_if_exists(&dir.join(COPY_DETECTION_FILE))?;
    }
    Ok(())
}

/// Fails if a nested `member` directory was copied to the wrong level, or is named as `dir` itself.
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

/// Lists quorate-etcd's own files in `files`, which may be the root of a volume with other files.
/// The stored flags come last, because they tell the next start that a move is unfinished.
pub fn list_data_files(files: &Path) -> io::Result<Vec<OsString>> {
    let is_own = |name: &str| {
        [
            ENGINE_META_FILE,
            ENGINE_LOG_DIR,
            STORED_FLAGS_FILE,
            "commands.properties",
            "flush-method",
        ]
        .contains(&name)
            || name.starts_with("state-")
            || name.starts_with("quorate-") && !name.starts_with("quorate-etcd")
    };
    let names = files.read_dir()?.map(|entry| Ok(entry?.file_name()));
    let mut names = names.collect::<io::Result<Vec<_>>>()?;
    names.retain(|name| name.to_str().is_some_and(is_own));
    names.sort_by_key(|name| (name == STORED_FLAGS_FILE, name != ENGINE_LOG_DIR));
    Ok(names)
}

fn move_files(from: &Path, to: &Path) -> io::Result<()> {
    // The engine looks for these optional files next to its own.
    let optional = ["users.txt", "acls.txt", ".lock"].map(OsString::from);
    let mut names = Vec::from_iter(optional.into_iter().filter(|name| from.join(name).exists()));
    names.extend(list_data_files(from)?);
    rename_durably(from, to, &names)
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
