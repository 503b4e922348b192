//! Compatibility tests that run third-party software against `quorate-etcd`.
//! docs/internals/testing.md lists the required tools.

mod applications;
mod archived;
mod clients;
mod kubeadm;
mod kubernetes;
mod monitoring;
mod moving;
mod restored;
mod robustness;
mod same_chains;
mod same_members;
mod same_responses;
mod same_rights;

use crate::common::members::Members;
use quorate_testbed::MachineLock;
use std::process::Command;

/// Builds a Go binary with the script `go/build`, and returns its path.
pub fn built(name: &str) -> String {
    static ONE_AT_A_TIME: parking_lot::Mutex<()> = parking_lot::Mutex::new(());
    // The build must not run during a test that needs the whole machine.
    let _machine = MachineLock::acquire().unwrap();
    let _guard = ONE_AT_A_TIME.lock();
    let dir = concat!(env!("CARGO_TARGET_TMPDIR"), "/judges");
    crate::common::output(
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
    // On a busy machine, a login at the default bcrypt cost takes seconds.
    let mut members = Members::new(1, "--unsafe-no-fsync --log-level=error --bcrypt-cost=4");
    members.program = built("server");
    members
}
