//! Tests of the Debian packages and the static binaries, each in its own root directory and network
//! namespace.
//!
//! With `RELEASE=1`, the tests make a release build. Otherwise they package the binary under test.

use crate::common::{QUORATE, TestResult, run, s, scratch_dir, skip, succeeds};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Mutex;

/// Serializes the packaging scripts, because both write to target/dist.
static DIST: Mutex<()> = Mutex::new(());

fn file(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(name)
}

fn is_release() -> bool {
    std::env::var_os("RELEASE").is_some()
}

/// Returns a command that runs a function of packages.sh in new namespaces.
fn namespaced_command(function: &str, built: &str) -> Command {
    let mut command = Command::new("unshare");
    command.args(["--mount", "--net", "--pid", "--kill-child", "sh"]);
    command
        .arg(file("tests/host/packages.sh"))
        .args([function, built]);
    command
}

fn try_out(function: &str, mut build: Command) -> TestResult {
    let dir = scratch_dir();
    if let Err(reason) = succeeds(namespaced_command("overlay", "").current_dir(&dir)) {
        return skip(&format!("root, namespaces, ip and overlayfs ({reason})"));
    }
    let _alone = DIST.lock();
    let mut command = namespaced_command(function, &succeeds(build.current_dir(&dir))?);
    command.current_dir(&dir);
    let output = run(command, "", s(180)).expect_success();
    assert!(output.contains("hello from a package"), "{output}");
    Ok(())
}

fn try_package(function: &str, name: &str) -> TestResult {
    if succeeds(Command::new("dpkg-shlibdeps").arg("--version")).is_err() {
        return skip("dpkg-dev is not here");
    }
    let program = Path::new(QUORATE).with_file_name(name);
    let mut build = Command::new("sh");
    build.arg("-c").arg(match is_release() {
        true if name == "quorate" => "$0/deb".to_owned(),
        false if !program.with_file_name("quorate-bench").exists() => {
            return skip("a build of quorate-bench");
        }
        true => format!("$0/deb \"$($0/static {name})\""),
        false if program.exists() => format!("$0/deb '{}' .", program.display()),
        false => return skip(&format!("a build of {name}")),
    });
    build.arg(file("../../packaging"));
    try_out(function, build)
}

fn try_static(function: &str, name: &str) -> TestResult {
    if !is_release() {
        return skip("RELEASE=1, for a release build");
    }
    let mut build = Command::new(file("../../packaging/static"));
    build.arg(name);
    try_out(function, build)
}

pub fn the_debian_package_installs_serves_and_keeps_the_data() -> TestResult {
    try_package("debian", "quorate")
}

pub fn the_debian_package_of_etcd_installs_serves_and_keeps_the_data() -> TestResult {
    try_package("debian_etcd", "quorate-etcd")
}

pub fn the_static_quorate_binary_runs_without_shared_libraries() -> TestResult {
    try_static("static", "quorate")
}

pub fn the_static_etcd_binary_runs_without_shared_libraries() -> TestResult {
    try_static("static_etcd", "quorate-etcd")
}

/// Runs `cargo package`, which needs access to the crates.io index.
pub fn cargo_packages_the_whole_workspace() -> TestResult {
    let mut cargo = Command::new(env!("CARGO"));
    cargo.args(["package", "--workspace", "--no-verify", "--allow-dirty"]);
    let target = Path::new(env!("CARGO_TARGET_TMPDIR")).join("packages");
    succeeds(
        cargo
            .arg("--target-dir")
            .arg(target)
            .current_dir(file("../..")),
    )?;
    Ok(())
}
