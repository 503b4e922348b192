//! Opens a data directory in the flat layout, by moving its files into `member`.
//!
//! Up to release 0.8.0, the members of a cluster at state version 1 or 2 keep their files directly
//! in the data directory. At version 2 they also have a *placeholder*: a `member` directory without
//! data, whose `snap` entry is a regular file. Installers remove or replace it to wipe a member, so
//! the stored flags record which placeholder belongs to the data.
//!
//! The files move before the engine opens them. A marker makes the next start finish an interrupted
//! move.

use super::directory::{self, Mark, RESTORE_BACKUP_FILE, STORED_FLAGS_FILE, sync_dir};
use super::layout::{self, ENGINE_LOG_DIR, ENGINE_META_FILE, MemberDirKind, PLACEHOLDER_WAL_FILE};
use std::ffi::OsString;
use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

/// The marker that exists while the files move into `member`.
const MOVE_IN_MARKER: &str = "move-in.unfinished";
/// The marker that exists while release 0.8.0 moves the files out of `member`. If it was
/// interrupted, the files simply move in again.
const MOVE_OUT_MARKER: &str = "move-out.unfinished";
const MOVE_MARKERS: [&str; 2] = [MOVE_IN_MARKER, MOVE_OUT_MARKER];

/// Returns whether `dir` has the flat layout.
pub fn is_flat(dir: &Path) -> Result<bool, String> {
    Ok(layout::has_data(dir) || has_placeholder(dir)?)
}

fn has_placeholder(dir: &Path) -> Result<bool, String> {
    Ok(layout::detect_member_dir_kind(dir)? == MemberDirKind::Placeholder)
}

/// Returns the identifier of the placeholder that belongs to the data in `dir`, if there is one.
fn expected_placeholder(dir: &Path) -> Result<Option<Mark>, String> {
    Ok(directory::read_stored_flags(dir)?.and_then(|first| first.member_folder))
}

/// Returns whether the placeholder that belongs to the data in `dir` was removed or replaced.
pub fn is_wiped(dir: &Path) -> Result<bool, String> {
    Ok(expected_placeholder(dir)?.is_some() && !has_placeholder(dir)?)
}

/// Fails if the placeholder is an old copy or comes from another data directory.
///
/// With etcd, a copy of `member` is a backup. A placeholder holds no data, so starting would
/// falsely suggest that the copy had been restored.
fn check_placeholder_matches(dir: &Path) -> Result<(), String> {
    let matches = match expected_placeholder(dir)? {
        Some(expected) => read_placeholder_mark(dir)?.is_same_or_newer(expected),
        None => [ENGINE_META_FILE, RESTORE_BACKUP_FILE]
            .iter()
            .any(|name| dir.join(name).exists()),
    };
    if matches {
        return Ok(());
    }
    Err(format!(
        "the `member` directory in {} is an older copy or from another data directory, and holds \
         no data itself. Use the whole data directory that it came from, or move it into the \
         `wiped-N` directory that holds its data files and use that as --data-dir. To start \
         without data, remove `member`",
        dir.display()
    ))
}

/// Reads the placeholder's identifier, which is the last line of its WAL file.
fn read_placeholder_mark(dir: &Path) -> Result<Mark, String> {
    let path = layout::engine_dir(dir).join(PLACEHOLDER_WAL_FILE);
    let read = || -> io::Result<Mark> {
        let text = fs::read_to_string(&path)?;
        let last_line = text.lines().last().unwrap_or_default();
        Ok(serde_json::from_str(last_line)?)
    };
    read().map_err(|error| {
        format!(
            "cannot read {}: {error}. Its last line must be the value of `member_folder` in \
             {STORED_FLAGS_FILE}",
            path.display()
        )
    })
}

/// Moves the files of the locked, flat directory `dir` into `member`.
pub fn move_into_member_dir(dir: &Path) -> Result<(), String> {
    if has_placeholder(dir)? {
        check_placeholder_matches(dir)?;
    }
    layout::check_single_copy(dir)?;
    check_same_file_system(dir)?;
    directory::write_atomically(&dir.join(MOVE_IN_MARKER), |_| Ok(()))?;
    finish_move(dir)
}

/// Fails if `member` is on another file system than `dir`, to which no file can be renamed.
fn check_same_file_system(dir: &Path) -> Result<(), String> {
    let device = |path: &Path| fs::metadata(path).map(|found| found.dev()).ok();
    let target = device(&layout::engine_dir(dir)).or(device(&dir.join(layout::MEMBER_DIR)));
    if target.is_some() && target != device(dir) {
        return Err(format!(
            "the data in {} must move into its `member` directory, which is on another file \
             system. Replace that link or mount with a copy of its contents",
            dir.display()
        ));
    }
    Ok(())
}

/// Returns whether a move has begun in `dir`, and has not finished.
pub fn has_unfinished_move(dir: &Path) -> bool {
    MOVE_MARKERS.iter().any(|name| dir.join(name).exists())
}

/// Carries out the move that a marker in the locked directory `dir` announces. Each step can be
/// repeated after a crash.
pub fn finish_move(dir: &Path) -> Result<(), String> {
    let failed = |error| format!("cannot move the data in {}: {error}", dir.display());
    let files = layout::engine_dir(dir);
    let placeholder_snap = dir.join("member/snap");
    if placeholder_snap.is_file() {
        remove_file_if_exists(&files.join(PLACEHOLDER_WAL_FILE)).map_err(failed)?;
        fs::remove_file(placeholder_snap).map_err(failed)?;
    }
    layout::create_member_dir(dir)?;
    move_files(dir, &files).map_err(failed)?;
    // A member whose first start was interrupted has not stored its flags yet.
    if files.join(STORED_FLAGS_FILE).exists() {
        directory::update_stored_flags(&files, |first| {
            (first.member_folder, first.data_mark) = (None, None)
        })?;
    }
    for name in MOVE_MARKERS {
        remove_file_if_exists(&dir.join(name)).map_err(failed)?;
    }
    sync_dir(dir).map_err(failed)?;
    tracing::info!("moved the data to {}", files.display());
    Ok(())
}

fn remove_file_if_exists(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        other => other,
    }
}

fn move_files(from: &Path, to: &Path) -> io::Result<()> {
    // The engine looks for these optional files next to its own.
    let optional = ["users.txt", "acls.txt", ".lock"].map(OsString::from);
    let mut names = Vec::from_iter(optional.into_iter().filter(|name| from.join(name).exists()));
    names.extend(list_data_files(from)?);
    layout::rename_durably(from, to, &names)
}

/// Lists quorate-etcd's own files in `dir`, which may be the root of a volume with other files.
/// The stored flags come last, because they tell the next start that a wipe is unfinished.
pub fn list_data_files(dir: &Path) -> io::Result<Vec<OsString>> {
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
    let names = dir.read_dir()?.map(|entry| Ok(entry?.file_name()));
    let mut names = names.collect::<io::Result<Vec<_>>>()?;
    names.retain(|name| name.to_str().is_some_and(is_own));
    names.sort_by_key(|name| (name == STORED_FLAGS_FILE, name != ENGINE_LOG_DIR));
    Ok(names)
}
