//! Tests that imports, an application and a shell script written for earlier releases still work.
//! Do not adapt them to new code. Keep the old paths, flags and names valid instead.
//!
//! `tidy/pins.rs` fails if one of these files changes. That includes their headers, some of which
//! still allow protocol messages to gain fields. There is no such exception.

#[rustfmt::skip]
mod a60afe8;
#[rustfmt::skip]
mod ab2ce7c;
#[rustfmt::skip]
mod ed5a09c;
#[allow(clippy::disallowed_methods)] // it waits for its voters
#[allow(deprecated)]
mod program;
#[rustfmt::skip]
mod v3b89bb2f;
#[rustfmt::skip]
mod v5262d064;
#[rustfmt::skip]
mod v8a29883e;
#[rustfmt::skip]
mod ve9249222;

use crate::common::{QUORATE, TestResult, cluster, run, s};
use quorate_testbed::archives::RELEASES;
use std::path::Path;
use std::process::Command;

const SCRIPT: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/tests/node/released/commands.sh"
);

#[test]
fn every_release_has_a_module_that_pins_its_api() {
    let modules = include_str!("released.rs");
    for commit in RELEASES {
        assert!(
            modules.contains(&format!("{commit};")),
            "run `.ci/pin-api {commit}`, and add its file here"
        );
    }
}

#[test]
fn program_for_version_0_2_0_runs_unchanged() -> TestResult {
    let cluster = cluster()?;
    program::use_everything(Path::new(QUORATE), cluster.directory())?;
    Ok(())
}

#[test]
fn shell_script_for_version_0_2_0_runs_unchanged() -> TestResult {
    let cluster = cluster()?;
    let mut script = Command::new("bash");
    script.args([SCRIPT, QUORATE]).arg(cluster.directory());
    script.arg(cluster.base_port().to_string());
    let output = run(script, "", s(180)).expect_success();
    assert!(output.ends_with("all commands worked\n"), "{output}");
    Ok(())
}
