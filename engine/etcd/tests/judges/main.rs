//! Programs that others wrote, on our members. CONTRIBUTING.md names the tools.
#![allow(clippy::disallowed_methods)] // tests read clocks

#[path = "../common/mod.rs"]
mod common;

mod applications;
mod clients;
mod kubeadm;
mod kubernetes;
mod monitoring;
mod moving;
mod restored;
mod robustness;
mod same_responses;
mod same_rights;

use common::members::Members;
use std::process::Command;

/// Builds a program of the folder `go`, and returns its path.
fn built(name: &str) -> String {
    static ONE_AT_A_TIME: parking_lot::Mutex<()> = parking_lot::Mutex::new(());
    let (_turn, dir) = (
        ONE_AT_A_TIME.lock(),
        concat!(env!("CARGO_TARGET_TMPDIR"), "/judges"),
    );
    common::output(
        Command::new(concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/tests/judges/go/build"
        ))
        .args([dir, name]),
    )
    .unwrap();
    format!("{dir}/{name}")
}

fn real_etcd() -> Members {
    let mut members = Members::new(1, "--unsafe-no-fsync --log-level=error");
    members.program = built("server");
    members
}
