//! Runs a shell script that uses the commands, flags and exit codes of the manual.

use crate::common::{QUORATE, TestResult, cluster, run, s};
use std::process::Command;

const SCRIPT: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/tests/node/documented_commands.sh"
);

#[test]
fn script_that_follows_the_manual_runs_to_its_end() -> TestResult {
    let cluster = cluster()?;
    let mut script = Command::new("bash");
    script.args([SCRIPT, QUORATE]).arg(cluster.directory());
    script.arg(cluster.base_port().to_string());
    let output = run(script, "", s(180)).expect_success();
    assert!(output.ends_with("all commands worked\n"), "{output}");
    Ok(())
}
