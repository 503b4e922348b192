//! What was written for a released version still compiles and runs: imports, a program and a shell
//! script. Do not change them to match new code; keep the old paths, flags and names valid.

#[rustfmt::skip]
mod a60afe8;
#[rustfmt::skip]
mod ab2ce7c;
#[rustfmt::skip]
mod ed5a09c;
#[allow(clippy::disallowed_methods)] // it waits for its voters
#[allow(deprecated)]
mod program;

use crate::common::{QUORATE, TestResult, run, s, scratch_dir};
use quorate_testbed::{MachineLock, PortBlock};
use std::path::Path;
use std::process::Command;

const SCRIPT: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/tests/node/released/commands.sh"
);

#[test]
fn program_for_version_0_2_0_runs_unchanged() -> TestResult {
    let (_machine, dir) = (MachineLock::acquire()?, scratch_dir());
    program::use_everything(Path::new(QUORATE), dir.path())?;
    Ok(())
}

#[test]
fn shell_script_for_version_0_2_0_runs_unchanged() -> TestResult {
    let (_machine, ports, dir) = (
        MachineLock::acquire()?,
        PortBlock::acquire()?,
        scratch_dir(),
    );
    let mut script = Command::new("bash");
    script.args([SCRIPT, QUORATE]).arg(dir.path());
    script.arg(ports.base().to_string());
    let output = run(script, "", s(180)).expect_success();
    assert!(output.ends_with("all commands worked\n"), "{output}");
    Ok(())
}
