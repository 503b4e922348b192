//! Helpers that run `quorate format`, and that check nodes which must refuse to start.

use super::{CommandResult, QUORATE, WAIT_TIMEOUT, run};
use quorate_testbed::Voters;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

/// The time limit for a command that must refuse to run.
pub const REFUSAL_LIMIT: Duration = WAIT_TIMEOUT;

/// Asserts that a command exited with code 1 and a single error line that contains all of `words`.
pub fn assert_refused(finished: &CommandResult, words: &[&str]) {
    assert_eq!(finished.status.code(), Some(1), "{finished:?}");
    let told: Vec<&str> = finished
        .stderr
        .lines()
        .filter(|line| line.starts_with("quorate: "))
        .collect();
    assert_eq!(told.len(), 1, "{finished:?}");
    assert_eq!(
        finished.stderr.lines().last(),
        Some(told[0]),
        "{finished:?}"
    );
    for word in words {
        assert!(told[0].contains(word), "{word:?} is not in {:?}", told[0]);
    }
    assert_eq!(finished.stdout, "");
}

/// Runs `quorate format` with a fixed flush method, so that the node compares none.
pub fn format(config: &Path, more: &[&str]) -> CommandResult {
    let mut command = Command::new(QUORATE);
    command.args(["format", "--flush-method", "parallel", "--config"]);
    command.arg(config).args(more);
    run(command, "", WAIT_TIMEOUT)
}

/// Builds the `quorate server` command for a configuration file.
pub fn server_command(config: &Path) -> Command {
    let mut command = Command::new(QUORATE);
    command.args(["server", "--config"]).arg(config);
    command
}

/// Runs `quorate server`, which must exit by itself.
pub fn server(config: &Path) -> CommandResult {
    run(server_command(config), "", WAIT_TIMEOUT)
}

/// Runs the usual command of a node, which must exit by itself.
pub fn run_to_exit(voters: &Voters, id: i32) -> CommandResult {
    run(voters.node_command(id), "", WAIT_TIMEOUT)
}

/// Returns the paths and contents of all files below `dir`. The node must not be running.
pub fn contents(dir: &Path) -> Vec<(PathBuf, Vec<u8>)> {
    let mut found = Vec::new();
    for entry in fs::read_dir(dir).expect("a directory") {
        let path = entry.expect("an entry").path();
        if path.is_dir() {
            found.extend(contents(&path));
        } else {
            let bytes = fs::read(&path).expect("a file");
            found.push((path, bytes));
        }
    }
    found.sort();
    found
}
