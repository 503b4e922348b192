//! The placeholder `member` directory of state version 2, which keeps its data outside of it.
//!
//! Installers treat `member/wal` as evidence of an earlier start, and delete `member` to wipe a
//! member, so quorate-etcd creates the directory too. Its `snap` entry is a regular file, which
//! makes etcd fail before it writes anything.

use super::directory::{self, Mark, sync_dir};
use super::layout::{DataDirLayout, ETCD_DATABASE_PATH, ETCD_START_BLOCKER_PATH, MEMBER_DIR};
use crate::server::member::{Member, random_id};
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;
use std::time::Duration;
use tokio::task::block_in_place;
use tokio::time::sleep;

const POLL_INTERVAL: Duration = Duration::from_millis(100);
const RETRY_INTERVAL: Duration = Duration::from_secs(10);
const STAGING_DIR: &str = "member.unfinished";
/// The path of the placeholder WAL file, whose last line is a JSON-encoded [`Mark`].
const PLACEHOLDER_WAL: &str = "wal/quorate-etcd.wal";
const PLACEHOLDER_TEXT: &str = "This is a data directory of quorate-etcd, on which etcd cannot \
                    start. The data is in the\nfiles beside the folder `member`. If you remove \
                    that folder, the next start moves the data\naside, and the member begins \
                    empty. A copy of this folder is NO BACKUP.\n";

#[derive(Clone, Copy, PartialEq)]
pub enum MemberDirKind {
    /// The `member` directory is missing or empty.
    Nobody,
    Placeholder,
    /// The directory has the nested layout.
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
        Ok(_) if DataDirLayout::Nested.has_data(dir) || dir.join(ETCD_DATABASE_PATH).is_dir() => {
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

/// Creates or updates the `member` directory, and returns whether that succeeded. Does nothing at
/// state version 1, because release 0.3.0 rejects a data directory that contains it.
pub async fn create_if_needed(member: &Member, dir: &Path) -> bool {
    if member.state_version() < 2 {
        return false;
    }
    let made = block_in_place(|| create_or_update_placeholder(dir));
    made.inspect_err(|error| tracing::warn!("{error}")).is_ok()
}

/// Retries creating the `member` directory until it succeeds, which may require a cluster upgrade
/// or free disk space.
pub async fn retry_creation(member: &Member, dir: &Path, mut is_made: bool) {
    while !is_made {
        sleep(if member.state_version() < 2 {
            POLL_INTERVAL
        } else {
            RETRY_INTERVAL
        })
        .await;
        is_made = create_if_needed(member, dir).await;
    }
}

/// Creates or updates the `member` directory. It is recorded in the stored flags only afterwards,
/// so that a crash is never mistaken for a wipe.
fn create_or_update_placeholder(dir: &Path) -> Result<(), String> {
    let is_noted =
        directory::read_stored_flags(dir)?.is_some_and(|first| first.member_folder.is_some());
    let mark = match detect_member_dir_kind(dir)? {
        MemberDirKind::Placeholder => {
            let mut mark = read_directory_stamp(dir)?;
            mark.starts += 1;
            let path = dir.join(MEMBER_DIR).join(PLACEHOLDER_WAL);
            directory::write_atomically(&path, |file| write_placeholder_file(file, mark))?;
            mark
        }
        // The directory was removed after being recorded, and the next start must detect that.
        _ if is_noted => return Ok(()),
        _ => {
            let random = random_id();
            let starts = 0;
            let mark = Mark { random, starts };
            write_placeholder_dir(dir, mark).map_err(|error| {
                format!("cannot create {}/{MEMBER_DIR}: {error}", dir.display())
            })?;
            mark
        }
    };
    directory::update_stored_flags(dir, |first| first.member_folder = Some(mark))
}

pub fn read_directory_stamp(dir: &Path) -> Result<Mark, String> {
    let path = dir.join(MEMBER_DIR).join(PLACEHOLDER_WAL);
    let read = || {
        let text = fs::read_to_string(&path)?;
        io::Result::Ok(serde_json::from_str(
            text.lines().last().unwrap_or_default(),
        )?)
    };
    read().map_err(|error| {
        format!(
            "cannot read {}: {error}. Its last line must be the value of `member_folder` in {}",
            path.display(),
            directory::STORED_FLAGS_FILE
        )
    })
}

fn write_placeholder_file(mut file: &File, mark: Mark) -> io::Result<()> {
    writeln!(file, "{PLACEHOLDER_TEXT}{}", serde_json::to_string(&mark)?)
}

fn write_placeholder_dir(dir: &Path, mark: Mark) -> io::Result<()> {
    let new = dir.join(STAGING_DIR);
    fs::create_dir_all(new.join("wal"))?;
    for name in ["snap", PLACEHOLDER_WAL] {
        let file = File::create(new.join(name))?;
        write_placeholder_file(&file, mark)?;
        file.sync_all()?;
    }
    sync_dir(&new.join("wal"))?;
    sync_dir(&new)?;
    fs::rename(new, dir.join(MEMBER_DIR))?;
    sync_dir(dir)
}
