//! Checks that the node retries a system call after EINTR instead of reporting a disk failure.

#![allow(clippy::disallowed_methods)] // deadlines of the harness

use crate::common::{QUORATE, TestResult, scratch_dir, skip, voter, wait_for, write_program};
use std::fs;
use std::process::Command;

/// The interruptible system calls that the storage layer makes directly.
const CALLS: [&str; 4] = ["fallocate", "flock", "ftruncate", "statfs"];

pub fn interrupted_syscalls_are_retried_and_not_treated_as_disk_failure() -> TestResult {
    let mut tried = Command::new("strace");
    tried.args(["-qq", "-o", "/dev/null", "true"]);
    if !tried.status().is_ok_and(|status| status.success()) {
        return skip("strace, and the right to trace");
    }
    let dir = scratch_dir();
    let trace = dir.path().join("trace");
    let calls = CALLS.join(",");
    // With -D, the node remains the test's child. Every second call in each thread fails.
    let inject = format!("inject={calls}:error=EINTR:when=1+2");
    let script = format!(
        "case $1 in\n\
         start) exec strace -D -f -qq -e trace={calls} -e {inject} -o {} {QUORATE} \"$@\" ;;\n\
         *) exec {QUORATE} \"$@\" ;;\n\
         esac",
        trace.display()
    );
    let program = dir.path().join("interrupted");
    write_program(&program, &script)?;
    let mut voter = voter().program(program).start()?;
    voter.append("one\n")?;
    voter.stop(1)?;
    for call in CALLS {
        wait_for(call, || {
            let trace = fs::read_to_string(&trace).ok()?;
            let interrupted = |line: &str| line.contains(call) && line.contains("EINTR");
            trace.lines().any(interrupted).then_some(())
        });
    }
    Ok(())
}
