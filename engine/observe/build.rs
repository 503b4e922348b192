//! Passes the commit being built to the crate in the environment variable `QUORATE_BUILT_FROM`.
//!
//! The commit is taken from `QUORATE_COMMIT`, from the VCS metadata of a packaged crate, or from
//! the Git repository, in that order. It is empty if none of them is available.
//!
//! The script also passes the kind of build, which it takes from the compiler's flags.

use std::path::Path;
use std::process::Command;
use std::{env, fs};

const COMMIT_HASH_DIGITS: usize = 7;

fn main() {
    println!("cargo::rerun-if-env-changed=QUORATE_COMMIT");
    let found = env::var("QUORATE_COMMIT").ok();
    let found = found
        .or_else(commit_from_package)
        .or_else(commit_from_repository);
    let commit: String = found
        .unwrap_or_default()
        .chars()
        .take(COMMIT_HASH_DIGITS)
        .collect();
    assert!(
        commit.chars().all(|digit| digit.is_ascii_hexdigit()),
        "QUORATE_COMMIT is {commit:?}. Set it to the hash of a commit, or leave it empty"
    );
    let separator = if commit.is_empty() { "" } else { "+" };
    println!("cargo::rustc-env=QUORATE_BUILT_FROM={commit}");
    println!("cargo::rustc-env=QUORATE_VERSION_SUFFIX={separator}{commit}");
    println!(
        "cargo::rustc-env=QUORATE_BUILD_KIND_SUFFIX={}",
        build_kind_suffix()
    );
}

fn build_kind_suffix() -> &'static str {
    let flags = env::var("CARGO_ENCODED_RUSTFLAGS").unwrap_or_default();
    if flags.contains("profile-use=") {
        " (profile-guided build)"
    } else if flags.contains("profile-generate") {
        " (instrumented build)"
    } else {
        ""
    }
}

fn commit_from_package() -> Option<String> {
    let info = fs::read_to_string(".cargo_vcs_info.json").ok()?;
    let (_, rest) = info.split_once("\"sha1\"")?;
    rest.split('"').nth(1).map(str::to_owned)
}

fn commit_from_repository() -> Option<String> {
    // A copy vendored into another repository must not report that repository's commit.
    if !Path::new("../../.git").exists() {
        return None;
    }
    // This file changes with each commit and checkout.
    let moves = run_git(&["rev-parse", "--git-path", "logs/HEAD"])?;
    if Path::new(&moves).exists() {
        println!("cargo::rerun-if-changed={moves}");
    }
    run_git(&["rev-parse", "HEAD"])
}

fn run_git(arguments: &[&str]) -> Option<String> {
    let output = Command::new("git").args(arguments).output().ok()?;
    let text = String::from_utf8(output.stdout).ok()?;
    output.status.success().then(|| text.trim().to_owned())
}
