//! Tests of which file systems a node accepts, and of its warnings about them.

use crate::common::{
    Started, TestResult, assert_refused, copy_files, fixed_voter, format, get, scratch_dir, server,
    voter,
};
use crate::harness::{HostRequirement, Trial, brief, trial};
use quorate_storage::{DataDirError, FsKind, check_data_dir};
use std::fs;
use std::os::unix::fs::symlink;
use tempfile::TempDir;

const KEY: &str = "log.dirs.any.file.system=true";

const DURABLE: HostRequirement = || {
    let lack = |error| format!("needs a durable file system: {}", brief(&error));
    check_data_dir(scratch_dir().path()).map(drop).map_err(lack)
};

const TMPFS: HostRequirement = || find_tmpfs().map(drop);

/// Requires a writable tmpfs, and a build directory that a node accepts without [`KEY`].
const DISK_AND_TMPFS: HostRequirement = || {
    if quorate_testbed::needs_file_system_override(scratch_dir().path()) {
        Err("needs a build directory on a disk".to_owned())
    } else {
        TMPFS()
    }
};

pub fn all() -> Vec<Trial> {
    macro_rules! with {
        ($($need:ident: $name:ident,)*) => {
            vec![$(trial(module_path!(), stringify!($name), $need, || $name().unwrap())),*]
        };
    }
    with![
        DURABLE: directory_on_a_durable_file_system_is_accepted_unchanged,
        DURABLE: a_durable_file_system_has_no_warning_and_no_risk,
        TMPFS: a_directory_in_memory_is_refused_by_name,
        TMPFS: server_refuses_a_data_directory_in_memory,
        TMPFS: start_refuses_tmpfs_without_the_override,
        TMPFS: server_accepts_tmpfs_with_the_override,
        DISK_AND_TMPFS: a_log_in_memory_is_refused_wherever_its_data_directory_is,
    ]
}

/// Creates a temporary directory on a writable tmpfs.
fn find_tmpfs() -> Result<TempDir, String> {
    let mounts = fs::read_to_string("/proc/mounts").unwrap_or_default();
    let mounts = mounts.lines().filter_map(|line| line.split(' ').nth(1));
    let mut in_memory = mounts
        .filter(|at| FsKind::detect_for_dir(at.as_ref()).is_ok_and(|kind| kind == FsKind::Tmpfs))
        .filter(|at| !at.starts_with("/sys") && *at != "/dev");
    let dir = in_memory.find_map(|at| tempfile::tempdir_in(at).ok());
    dir.ok_or_else(|| "needs a writable tmpfs, such as /dev/shm".to_owned())
}

fn directory_on_a_durable_file_system_is_accepted_unchanged() -> TestResult {
    let dir = scratch_dir();
    let checked = check_data_dir(dir.path())?;
    assert!(checked.alignment.is_power_of_two() && checked.alignment <= 4096);
    assert_eq!(fs::read_dir(dir.path())?.count(), 0);
    Ok(())
}

fn a_durable_file_system_has_no_warning_and_no_risk() -> TestResult {
    let mut voter = voter().start()?;
    let metrics = get(&voter.admin_address(1), "/metrics")?.body;
    assert!(metrics.contains("risk=\"none\"} 0\n"), "{metrics}");
    voter.stop(1)?;
    assert!(!voter.log(1).contains("acknowledged records"));
    Ok(())
}

fn a_directory_in_memory_is_refused_by_name() -> TestResult {
    let memory = find_tmpfs()?;
    let error = check_data_dir(memory.path()).unwrap_err();
    let named = matches!(
        &error,
        DataDirError::NotDurable {
            kind: FsKind::Tmpfs,
            ..
        }
    );
    assert!(named && error.to_string().contains("tmpfs"), "{error}");
    assert_eq!(fs::read_dir(memory.path())?.count(), 0);
    Ok(())
}

/// The data directory is on a disk, but its log directory is a symlink into a tmpfs.
fn a_log_in_memory_is_refused_wherever_its_data_directory_is() -> TestResult {
    let voter = fixed_voter().configure()?;
    let config = voter.config(1);
    let log = voter.log_dir(1);
    let memory = find_tmpfs()?;
    fs::create_dir(voter.data_dir(1))?;
    symlink(memory.path(), &log)?;
    let words = ["tmpfs", &log.to_string_lossy(), KEY];
    assert_refused(&format(config, &[]), &words);

    fs::remove_file(&log)?;
    format(config, &[]).expect_success();
    copy_files(&log, memory.path());
    fs::remove_dir_all(&log)?;
    symlink(memory.path(), &log)?;
    assert_refused(&server(config), &words);
    Ok(())
}

fn server_refuses_a_data_directory_in_memory() -> TestResult {
    let memory = find_tmpfs()?;
    let data_dir = memory.path().join("data");
    let voter = fixed_voter()
        .data_dir(1, &data_dir)
        .setting("log.dirs.any.file.system=");
    let voter = voter.configure()?;
    let words = ["tmpfs", &data_dir.to_string_lossy(), KEY];
    assert_refused(&format(voter.config(1), &[]), &words);
    Ok(())
}

fn server_accepts_tmpfs_with_the_override() -> TestResult {
    let memory = find_tmpfs()?;
    let voter = fixed_voter().data_dir(1, memory.path()).setting(KEY);
    let voter = voter
        .setting("internal.metadata.log.segment.bytes=1048576")
        .start()?;
    voter.append("hello\n")?;
    assert_eq!(
        voter
            .log(1)
            .matches("a reboot loses acknowledged records")
            .count(),
        1
    );
    Ok(())
}

fn start_refuses_tmpfs_without_the_override() -> TestResult {
    let mut nodes = Started::in_dir(1, find_tmpfs()?)?;
    nodes.takes_any_file_system = false;
    assert_refused(&nodes.expect_refused_start(1, &[]), &["tmpfs", KEY]);
    assert!(!nodes.dir(1).exists());

    nodes.start_new(1, &["--set", KEY]);
    nodes.put("color", "blue");
    assert_eq!(
        nodes
            .log(1)
            .matches("a reboot loses acknowledged records")
            .count(),
        1
    );
    let metrics = nodes
        .wait_for("metrics", || get(&nodes.admin(1), "/metrics").ok())
        .body;
    let sample = "quorate_file_system_risk{file_system=\"tmpfs\",risk=\"lost_at_reboot\"} 1\n";
    assert!(metrics.contains(sample), "{metrics}");
    Ok(())
}
