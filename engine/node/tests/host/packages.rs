//! The Debian package and the static program, each in a root directory and a network of its own.
//!
//! With `RELEASE=1` the tests make the release build. Otherwise they pack the program under test.

use crate::common::{QUORATE, TestResult, run, s, scratch_dir, skip, succeeds};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Mutex;

/// Both scripts write target/dist/quorate.
static DIST: Mutex<()> = Mutex::new(());

fn file(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(name)
}

fn is_release() -> bool {
    std::env::var_os("RELEASE").is_some()
}

/// Runs a function of packages.sh.
fn isolated(function: &str, built: &str) -> Command {
    let mut command = Command::new("unshare");
    command.args(["--mount", "--net", "--pid", "--kill-child", "sh"]);
    command
        .arg(file("tests/host/packages.sh"))
        .args([function, built]);
    command
}

fn try_out(function: &str, mut build: Command) -> TestResult {
    let dir = scratch_dir();
    if let Err(reason) = succeeds(isolated("overlay", "").current_dir(&dir)) {
        return skip(&format!("root, namespaces, ip and overlayfs ({reason})"));
    }
    let _alone = DIST.lock();
    let mut command = isolated(function, &succeeds(build.current_dir(&dir))?);
    command.current_dir(&dir);
    let output = run(command, "", s(180)).expect_success();
    assert!(output.contains("hello from a package"), "{output}");
    Ok(())
}

pub fn the_debian_package_installs_serves_and_keeps_the_data() -> TestResult {
    if succeeds(Command::new("dpkg-shlibdeps").arg("--version")).is_err() {
        return skip("dpkg-dev is not here");
    }
    let mut build = Command::new(file("../../packaging/deb"));
    if !is_release() {
        build.args([QUORATE, "."]);
    }
    try_out("debian", build)
}

pub fn the_static_program_serves_without_any_library() -> TestResult {
    if !is_release() {
        return skip("RELEASE=1, for a release build");
    }
    try_out("static", Command::new(file("../../packaging/static")))
}
