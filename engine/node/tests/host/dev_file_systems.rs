//! Checks that `quorate dev` runs on every common file system, and that it warns once per start if
//! the file system does not guarantee durability.

#![allow(clippy::disallowed_methods)] // deadlines of the harness

use crate::common::{
    Dev, Kind, LoopDisk, Mounted, TestResult, WAIT_TIMEOUT, quorate, scratch_dir, skip,
};
use std::fs;
use std::path::Path;

/// Appends a record to a quorum in `dir`, kills the quorum, and reads the record after a restart.
/// Returns the warnings of both starts.
fn use_quorum_on(dir: &Path) -> TestResult<Vec<String>> {
    let dir = tempfile::tempdir_in(dir)?;
    let dev = Dev::start(dir.path(), 1, |_| ())?;
    let append = ["append", "--bootstrap-server", &dev.voters[0].address];
    quorate(&append, "still here\n", WAIT_TIMEOUT).expect_success();
    drop(dev);
    let dev = Dev::start(dir.path(), 1, |_| ())?;
    let tail = [
        "tail",
        "--from",
        "0",
        "--bootstrap-server",
        &dev.voters[0].address,
    ];
    let read = quorate(&tail, "", WAIT_TIMEOUT);
    assert!(read.stdout.contains("still here"), "{read:?}");
    let said = fs::read_to_string(dir.path().join("stderr"))?;
    let warnings = said.lines().filter(|line| line.starts_with("warning: "));
    Ok(warnings.map(str::to_owned).collect())
}

/// Asserts that each of two starts prints one warning, which names the file system.
fn assert_warned_twice(dir: &Path, file_system: &str) -> TestResult {
    let warnings = use_quorum_on(dir)?;
    assert_eq!(warnings.len(), 2, "{warnings:?}");
    for warning in warnings {
        let words = [file_system, "may be lost", "ext4, xfs or f2fs"];
        assert!(words.iter().all(|word| warning.contains(word)), "{warning}");
    }
    Ok(())
}

pub fn dev_runs_on_tmpfs_and_warns_once_per_start() -> TestResult {
    let dir = scratch_dir();
    match Mounted::new("tmpfs", "size=1g", dir.path()) {
        Ok(memory) => assert_warned_twice(&memory.0, "tmpfs"),
        Err(reason) => skip(&format!("no tmpfs can be mounted here ({reason})")),
    }
}

/// Uses ramfs, which does not support `O_DIRECT` on any kernel.
pub fn dev_runs_without_direct_io() -> TestResult {
    let dir = scratch_dir();
    match Mounted::new("ramfs", "mode=700", dir.path()) {
        Ok(memory) => assert_warned_twice(&memory.0, "ramfs"),
        Err(reason) => skip(&format!("no ramfs can be mounted here ({reason})")),
    }
}

pub fn dev_runs_on_a_container_overlay() -> TestResult {
    let dir = scratch_dir();
    match Mounted::overlay("", dir.path()) {
        Ok(container) => assert_warned_twice(&container.0, "overlayfs"),
        Err(reason) => skip(&format!("no overlayfs can be mounted here ({reason})")),
    }
}

pub fn dev_switches_copy_on_write_off_on_btrfs() -> TestResult {
    let dir = scratch_dir();
    match LoopDisk::for_dev(dir.path(), "btrfs", Kind::Btrfs) {
        Ok(disk) => assert_eq!(use_quorum_on(disk.at())?, [""; 0], "warnings"),
        Err(reason) => return skip(&format!("no btrfs can be made here ({reason})")),
    }
    Ok(())
}
