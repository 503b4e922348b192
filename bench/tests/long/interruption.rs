//! Tests that an interrupted benchmark leaves no nodes, mounts, loop devices or files behind.

use crate::common::BENCH;
use quorate_testbed::{Process, WAIT_TIMEOUT, poll_until};
use rustix::process::{Pid, Signal, kill_process, kill_process_group};
use std::collections::HashSet;
use std::fs;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;

/// Returns the sequence numbers of the loop devices whose backing file is below `dir`. Unlike the
/// name of a device, its sequence number is never reused.
fn loop_devices(dir: &Path) -> HashSet<String> {
    let mut numbers = HashSet::new();
    for device in fs::read_dir("/sys/block").unwrap().flatten() {
        let read = |name| fs::read_to_string(device.path().join(name));
        if read("loop/backing_file").is_ok_and(|file| Path::new(&file).starts_with(dir)) {
            numbers.extend(read("diskseq"));
        }
    }
    numbers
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
        let devices = loop_devices(&dir);
        assert_eq!(devices.len(), 3);

        interrupt(Pid::from_child(&bench)).unwrap();
        assert!(!bench.wait().unwrap().success());

        // A directory that is still a mount point cannot be removed.
        let files = || dir.read_dir().unwrap().count();
        let attached = || loop_devices(Path::new("/")).intersection(&devices).count();
        let remaining = || (count_nodes(&dir), attached(), files());
        poll_until(WAIT_TIMEOUT, || (remaining() == (0, 0, 1)).then_some(()));
        assert_eq!(remaining(), (0, 0, 1), "nodes, loop devices and files");
        assert!(dir.join("notes").exists());
    }
}
