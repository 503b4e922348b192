//! A short form of `quorate-sim real`: processes of our own, killed, stopped and cut off from each
//! other, under the simulator's checkers. Ten minutes of it: `cargo run --release -p quorate-sim --
//! real`.

use std::process::Command;
use std::sync::Mutex;

/// One quorum at a time: two would take the CPUs from each other.
static MACHINE: Mutex<()> = Mutex::new(());

/// Exit code of a broken promise.
const SAFETY: i32 = 2;

/// Runs it on the build's disk (/tmp may be a tmpfs). Its exit code, and what it said.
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
fn real_processes_keep_every_promise() {
    let (code, said) = real(&["--minutes", "0.4"]);
    assert_eq!(code, Some(0), "{said}");
}

#[test]
fn disks_that_forget_are_noticed() {
    let (code, said) = real(&["--minutes", "0.3", "--forgetful-disks"]);
    assert_eq!(code, Some(SAFETY), "{said}");
}
