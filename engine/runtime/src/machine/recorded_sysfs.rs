//! Recreates a recorded sysfs tree for tests.

use std::fs;
use std::os::unix::fs::symlink;

/// Returns a directory with the files and links that `recorded_sysfs.txt` lists.
pub(super) fn unpack_sysfs_fixture() -> tempfile::TempDir {
    let root = tempfile::tempdir().unwrap();
    let lines = include_str!("recorded_sysfs.txt").lines();
    for line in lines.filter(|line| !line.starts_with('#')) {
        let (name, entry) = line.split_once(' ').unwrap();
        let path = root.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        match entry.split_once(' ').unwrap() {
            ("->", target) => symlink(target, path).unwrap(),
            (_, content) => fs::write(path, format!("{content}\n")).unwrap(),
        }
    }
    root
}
