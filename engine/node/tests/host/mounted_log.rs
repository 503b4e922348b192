//! Tests of mounts that are not durable: a tmpfs over the log directory, and a disk without write
//! barriers.

#![allow(clippy::disallowed_methods)] // deadlines of the harness

use crate::common::{
    Kind, LoopDisk, QUORATE, REFUSAL_LIMIT, TestResult, assert_refused, fixed_voter, format, run,
    scratch_dir, skip, succeeds,
};
use std::fs;
use std::process::Command;

pub fn a_log_under_a_mounted_tmpfs_is_refused() -> TestResult {
    let voter = fixed_voter().configure()?;
    let log = voter.log_dir(1);
    fs::create_dir_all(&log)?;
    let mounted = |then: &str| {
        let script = format!("mount -t tmpfs none \"$1\" && {then}");
        let mut command = Command::new("unshare");
        command.args(["--mount", "--map-root-user", "sh", "-c", &script, "sh"]);
        command.arg(&log).arg(QUORATE).arg(voter.config(1));
        command
    };
    if !mounted("true")
        .output()
        .is_ok_and(|tried| tried.status.success())
    {
        return skip("the right to mount a tmpfs in a mount namespace (unshare, mount)");
    }
    let format_it = "exec \"$2\" format --config \"$3\"";
    let refused = run(mounted(format_it), "", REFUSAL_LIMIT);
    assert_refused(&refused, &["tmpfs", &log.to_string_lossy()]);

    format(voter.config(1), &[]).expect_success();
    let start = "cp \"$4\" \"$1\" && exec \"$2\" server --config \"$3\"";
    let kept = voter.config(1).with_file_name("partition.metadata");
    fs::copy(log.join("partition.metadata"), &kept)?;
    let mut command = mounted(start);
    command.arg(&kept);
    let refused = run(command, "", REFUSAL_LIMIT);
    assert_refused(&refused, &["tmpfs", &log.to_string_lossy()]);
    Ok(())
}

pub fn a_mount_without_barriers_gets_one_warning() -> TestResult {
    let dir = scratch_dir();
    let disk = match LoopDisk::new(dir.path(), "disk", Kind::Ext4) {
        Ok(disk) => disk,
        Err(reason) => return skip(&format!("no disk can be made here ({reason})")),
    };
    let segment = "internal.metadata.log.segment.bytes=1048576";
    let mut voter = fixed_voter()
        .setting(segment)
        .data_dir(1, &disk.data_dir())
        .start()?;
    voter.stop(1)?;
    let warnings = |log: String| log.matches("is mounted with nobarrier").count();
    assert_eq!(warnings(voter.log(1)), 0);
    succeeds(
        Command::new("mount")
            .args(["-o", "remount,barrier=0"])
            .arg(disk.at()),
    )?;
    assert_eq!(
        warnings(format(voter.config(1), &["--ignore-formatted"]).stderr),
        1
    );
    voter.start_all()?;
    voter.stop(1)?;
    assert_eq!(warnings(voter.log(1)), 1);
    Ok(())
}
