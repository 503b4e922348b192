//! The options of the mount that holds the log.
//!
//! A node warns if an fsync does not empty the disk's write cache there. It still starts: such a
//! mount is safe if the cache survives a power cut, and only the operator knows that.
//!
//! The options also decide how writes are submitted. On ext4, the submitting call can wait for the
//! journal in order to update the file's modification time. A raft loop that writes the log itself
//! must not block, so it leaves its writes to the kernel's workers. With `lazytime` there is no
//! such wait, and the loop writes directly.

use std::fs::{self, File};
use std::os::fd::AsRawFd;
use std::path::Path;

/// The options of ext4, XFS, btrfs and F2FS that turn barriers off.
const NO_BARRIER_OPTIONS: [&str; 3] = ["nobarrier", "barrier=0", "fsync_mode=nobarrier"];

/// The options of an overlay that ignores each fsync, in older and newer kernels.
const VOLATILE_OVERLAY_OPTIONS: [&str; 2] = ["volatile", "fsync=volatile"];

/// Warns once for each mount without barriers that holds one of `dirs`.
pub fn warn_of_barriers(dirs: &[&Path]) {
    let table = read_mountinfo();
    let mut mounts: Vec<_> = dirs
        .iter()
        .filter_map(|dir| Some((mount_id(dir)?, dir)))
        .collect();
    mounts.dedup_by(|one, other| one.0 == other.0);
    for (id, dir) in mounts {
        if let Some(option) = find_no_barrier_option(&table, &id) {
            tracing::warn!(
                "{} is mounted with {option}, so a power cut can lose acknowledged records. Mount \
                 it without this option, unless the write cache of the disk survives a power cut",
                dir.display()
            );
        }
    }
}

/// Returns whether submitting a write in `dir` may block on the disk. ext4 journals the
/// modification time immediately unless mounted with `lazytime`. Unknown mounts are assumed to
/// block.
#[must_use]
pub fn may_block_on_write_submit(dir: &Path) -> bool {
    mount_id(dir).is_none_or(|id| journals_mtime_updates(&read_mountinfo(), &id))
}

/// Returns whether the overlay mount of `dir` ignores fsync, or `None` if its options are unknown.
pub(super) fn is_volatile_overlay(dir: &Path) -> Option<bool> {
    let table = read_mountinfo();
    let id = mount_id(dir)?;
    Some(mount_options(&table, &id)?.any(|option| VOLATILE_OVERLAY_OPTIONS.contains(&option)))
}

/// Returns whether two directories are known to be on the same mount.
pub(super) fn is_same_mount(one: &Path, other: &Path) -> bool {
    mount_id(one).is_some_and(|id| Some(id) == mount_id(other))
}

fn journals_mtime_updates(table: &str, id: &str) -> bool {
    find_mountinfo_line(table, id)
        .and_then(|line| line.split_once(" - "))
        .is_none_or(|(_, rest)| {
            rest.starts_with("ext") && !rest.split([' ', ',']).any(|option| option == "lazytime")
        })
}

/// Returns the kernel's mount id for `dir`, which accounts for symlinks and bind mounts.
fn mount_id(dir: &Path) -> Option<String> {
    let dir = File::open(dir).ok()?;
    let info = fs::read_to_string(format!("/proc/self/fdinfo/{}", dir.as_raw_fd())).ok()?;
    let id = info.lines().find_map(|line| line.strip_prefix("mnt_id:"))?;
    Some(id.trim().to_owned())
}

fn read_mountinfo() -> String {
    let table = fs::read("/proc/self/mountinfo").unwrap_or_default();
    String::from_utf8_lossy(&table).into_owned()
}

/// Returns the mountinfo line for mount `id`. It starts with the id and ends with the options
/// (proc_pid_mountinfo(5)).
fn find_mountinfo_line<'a>(table: &'a str, id: &str) -> Option<&'a str> {
    (table.lines()).find(|line| line.split(' ').next() == Some(id))
}

fn mount_options<'a>(table: &'a str, id: &str) -> Option<impl Iterator<Item = &'a str>> {
    Some(
        find_mountinfo_line(table, id)?
            .rsplit(' ')
            .next()?
            .split(','),
    )
}

fn find_no_barrier_option<'a>(table: &'a str, id: &str) -> Option<&'a str> {
    mount_options(table, id)?.find(|option| NO_BARRIER_OPTIONS.contains(option))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_ext4_without_lazytime_journals_timestamps() {
        let table = "1 0 8:1 / /a rw - ext4 /dev/a rw\n2 0 8:2 / /b rw - ext4 /dev/b rw,lazytime\n\
                     3 0 8:3 / /c rw - xfs /dev/c rw\n";
        let found = ["1", "2", "3", "4"].map(|id| journals_mtime_updates(table, id));
        assert_eq!(found, [true, false, false, true]);
    }

    #[test]
    fn options_of_other_mounts_are_ignored() {
        let table = "31 1 8:1 / /a rw - f2fs /dev/a rw,fsync_mode=nobarrier,acl\n\
                     3 1 8:2 / /nobarrier rw shared:1 - ext4 /dev/b rw,barrier\n";
        assert_eq!(
            find_no_barrier_option(table, "31"),
            Some("fsync_mode=nobarrier")
        );
        assert_eq!(find_no_barrier_option(table, "3"), None);
    }
}
