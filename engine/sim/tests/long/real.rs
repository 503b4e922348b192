//! Short runs of `quorate-sim real`, which kills, suspends and partitions real processes under the
//! simulator's checkers. For a ten-minute run, use `cargo run --release -p quorate-sim -- real`.

use std::process::Command;
use std::sync::Mutex;

/// Serializes the tests, because two quorums would compete for the CPUs.
static MACHINE: Mutex<()> = Mutex::new(());

/// The exit code for a safety violation.
const SAFETY: i32 = 2;

/// Runs `quorate-sim real` and returns its exit code and output. Uses the target directory, because
/// /tmp may be a tmpfs.
fn real(arguments: &[&str]) -> (Option<i32>, String) {
    let _machine = MACHINE.lock();
    let output = Command::new(env!("CARGO_BIN_EXE_quorate-sim"))
        .arg("real")
        .args(arguments)
        .current_dir(env!("CARGO_TARGET_TMPDIR"))
        .output()
        .unwrap();
    let said = [output.stdout, output.stderr].concat();
    let said = String::from_utf8_lossy(&said).into_owned();
    println!("{said}");
    (output.status.code(), said)
}

#[test]
fn real_processes_satisfy_all_invariants() {
    let (code, said) = real(&["--minutes", "0.4"]);
    assert_eq!(code, Some(0), "{said}");
}

#[test]
fn loss_of_flushed_data_is_detected() {
    let (code, said) = real(&["--minutes", "0.3", "--forgetful-disks"]);
    assert_eq!(code, Some(SAFETY), "{said}");
}
