//! Runs `quorate-bench` for its tests.

use serde_json::Value;
use std::process::Command;

pub(crate) const BENCH: &str = env!("CARGO_BIN_EXE_quorate-bench");

/// Runs a command that must succeed, and returns its standard error.
pub(crate) fn succeeds(command: &mut Command) -> String {
    let output = command.output().unwrap();
    let said = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(output.status.success(), "{command:?}: {said}");
    said
}

/// Runs `quorate-bench` and returns its JSON output. It runs in the build directory, because `/tmp`
/// may be a tmpfs.
pub(crate) fn bench(arguments: &[&str]) -> Value {
    let output = Command::new(BENCH)
        .args(arguments)
        .arg("--json")
        .current_dir(env!("CARGO_TARGET_TMPDIR"))
        .output()
        .unwrap();
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{said}");
    serde_json::from_slice(&output.stdout).unwrap()
}
