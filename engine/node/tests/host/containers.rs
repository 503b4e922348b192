//! Tests of `quorate start` on the file systems that containers and laptops use.

use crate::common::{
    Kind, LoopDisk, Mounted, Started, TestResult, assert_refused, get, scratch_dir, skip, succeeds,
};
use std::path::Path;
use std::process::Command;

const KEY: &str = "log.dirs.any.file.system=true";

fn node_on(dir: &Path) -> TestResult<Started> {
    let mut node = Started::in_dir(1, tempfile::tempdir_in(dir)?)?;
    node.takes_any_file_system = false;
    Ok(node)
}

/// Asserts that a record survives a kill, and that the metrics report `risk`. Each start must log
/// one file system warning that contains `words`, or none if `words` is empty.
fn assert_serves(node: &mut Started, flags: &[&str], words: &str, risk: &str) {
    for is_first in [true, false] {
        node.start_with(1, flags);
        if is_first {
            node.put("color", "blue");
        }
        assert_eq!(node.get("color"), "blue");
        let log = node.log(1);
        let warnings = Vec::from_iter(log.lines().filter(|line| line.contains("file_system:")));
        let warnings = Vec::from_iter(warnings.iter().filter(|line| line.contains("WARN")));
        assert_eq!(warnings.len(), usize::from(!words.is_empty()), "{log}");
        assert!(warnings.iter().all(|line| line.contains(words)), "{log}");
    }
    let metrics = node.wait_for("metrics", || get(&node.admin(1), "/metrics").ok());
    let sample = format!("risk=\"{risk}\"}} {}\n", u8::from(risk != "none"));
    assert!(metrics.body.contains(&sample), "{}", metrics.body);
}

pub fn start_accepts_a_container_overlay_with_one_warning() -> TestResult {
    let dir = scratch_dir();
    let Ok(layer) = Mounted::overlay("", dir.path()) else {
        return skip("the right to mount an overlayfs");
    };
    let words = "the data is lost when the container is removed";
    assert_serves(&mut node_on(&layer.0)?, &[], words, "lost_with_container");
    Ok(())
}

pub fn start_accepts_a_volatile_overlay_only_with_the_override_setting() -> TestResult {
    let dir = scratch_dir();
    let Ok(layer) = Mounted::overlay(",volatile", dir.path()) else {
        return skip("the right to mount a volatile overlayfs");
    };
    let mut node = node_on(&layer.0)?;
    assert_refused(&node.expect_refused_start(1, &[]), &["overlayfs", KEY]);
    assert_serves(
        &mut node,
        &["--set", KEY],
        "ignores each fsync",
        "fsync_ignored",
    );
    Ok(())
}

/// Uses ramfs, which supports neither `O_DIRECT` nor `fallocate` on any kernel.
pub fn node_still_fsyncs_on_a_file_system_without_direct_io_or_fallocate() -> TestResult {
    let dir = scratch_dir();
    let Ok(memory) = Mounted::new("ramfs", "mode=700", dir.path()) else {
        return skip("the right to mount a ramfs");
    };
    if succeeds(Command::new("strace").arg("-V")).is_err() {
        return skip("strace is not here");
    }
    let mut node = node_on(&memory.0)?;
    assert_serves(&mut node, &["--set", KEY], "in memory", "lost_at_reboot");

    let trace = dir.path().join("trace");
    let own = node.command(1, &["--set", KEY]);
    let mut traced = Command::new("strace");
    // With -D, strace runs as a grandchild, so the process that the test kills is the node itself.
    traced
        .args(["-D", "-f", "-y", "-e", "trace=fdatasync", "-o"])
        .arg(&trace);
    traced.arg(own.get_program()).args(own.get_args());
    traced.envs(
        own.get_envs()
            .filter_map(|(name, value)| Some((name, value?))),
    );
    traced.args(["--set", "io.engine=threads"]);
    node.spawn(1, traced);
    node.put("color", "red");
    let fsyncs = || {
        let calls = std::fs::read_to_string(&trace).expect("a trace");
        calls.matches(".log>").count()
    };
    let before = fsyncs();
    (0..20).for_each(|_| node.put("color", "green"));
    node.wait_for("an fsync for each put", || {
        (fsyncs() >= before + 20).then_some(())
    });
    Ok(())
}

pub fn start_switches_copy_on_write_off_on_btrfs() -> TestResult {
    let dir = scratch_dir();
    let disk = match LoopDisk::for_dev(dir.path(), "btrfs", Kind::Btrfs) {
        Ok(disk) => disk,
        Err(reason) => return skip(&format!("no btrfs can be made here ({reason})")),
    };
    assert_serves(&mut node_on(disk.at())?, &[], "", "none");
    Ok(())
}
