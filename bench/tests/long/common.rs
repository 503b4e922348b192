//! Runs `quorate-bench` for its tests.

use serde_json::Value;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

pub(crate) const BENCH: &str = env!("CARGO_BIN_EXE_quorate-bench");

/// Runs a command that must succeed, and returns its standard error.
pub(crate) fn run_ok(command: &mut Command) -> String {
    String::from_utf8_lossy(&successful_output(command).stderr).into_owned()
}

/// Runs a command that must succeed, and returns its standard output.
pub(crate) fn capture_stdout(command: &mut Command) -> String {
    String::from_utf8_lossy(&successful_output(command).stdout).into_owned()
}

fn successful_output(command: &mut Command) -> Output {
    let output = command.output().unwrap();
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{command:?}: {said}");
    output
}

/// Runs `quorate-bench` and returns its JSON output. It runs in the build directory, because `/tmp`
/// may be a tmpfs.
pub(crate) fn bench(arguments: &[&str]) -> Value {
    let mut command = Command::new(BENCH);
    command.args(arguments).arg("--json");
    command.current_dir(env!("CARGO_TARGET_TMPDIR"));
    serde_json::from_str(&capture_stdout(&mut command)).unwrap()
}

/// Builds a program in `dir` that runs its arguments without io_uring, and returns its path.
pub(crate) fn build_without_uring(dir: &Path) -> PathBuf {
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/long/without_uring.c");
    let program = dir.join("without-uring");
    run_ok(Command::new("cc").args([source, "-o"]).arg(&program));
    program
}
