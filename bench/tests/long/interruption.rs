//! Tests that an interrupted benchmark leaves no nodes, mounts, loop devices or files behind.

use crate::common::BENCH;
use quorate_testbed::{Process, WAIT_TIMEOUT, poll_until};
use rustix::process::{Pid, Signal, kill_process, kill_process_group};
use std::fs;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;

/// Counts the loop devices whose backing file is below `dir`.
fn count_loop_devices(dir: &Path) -> usize {
    let devices = fs::read_dir("/sys/block").unwrap().flatten();
    devices
        .filter_map(|device| fs::read_to_string(device.path().join("loop/backing_file")).ok())
        .filter(|file| Path::new(file).starts_with(dir))
        .count()
}

/// Counts the processes whose standard error is a file below `dir`.
fn count_nodes(dir: &Path) -> usize {
    let processes = fs::read_dir("/proc").unwrap().flatten();
    processes
        .filter_map(|process| fs::read_link(process.path().join("fd/2")).ok())
        .filter(|log| log.starts_with(dir))
        .count()
}

#[test]
fn an_interrupted_run_removes_only_its_own_nodes_volumes_and_files() {
    let ctrl_c = |pid| kill_process_group(pid, Signal::INT);
    let terminate = |pid| kill_process(pid, Signal::TERM);
    for interrupt in [ctrl_c, terminate] {
        let temporary = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
        let dir = temporary.path().canonicalize().unwrap();
        fs::write(dir.join("notes"), "a user's file").unwrap();
        // A shell's background job would inherit that SIGINT is ignored.
        let mut command = Command::new("env");
        command
            .args(["--default-signal", BENCH, "rivals", "--systems=quorate"])
            .args(["--on-volumes", "--loads=20/s", "--seconds=600"])
            .arg("--warmup-seconds=0")
            .current_dir(&dir)
            .process_group(0);
        let mut bench = Process::spawn(&mut command).unwrap();
        poll_until(WAIT_TIMEOUT, || (count_nodes(&dir) >= 3).then_some(())).expect("three nodes");
        assert_eq!(count_loop_devices(&dir), 3);

        interrupt(Pid::from_child(&bench)).unwrap();
        assert!(!bench.wait().unwrap().success());

        // A directory that is still a mount point cannot be removed.
        let files = || dir.read_dir().unwrap().count();
        let remaining = || (count_nodes(&dir), count_loop_devices(&dir), files());
        poll_until(WAIT_TIMEOUT, || (remaining() == (0, 0, 1)).then_some(()));
        assert_eq!(remaining(), (0, 0, 1), "nodes, loop devices and files");
        assert!(dir.join("notes").exists());
    }
}
