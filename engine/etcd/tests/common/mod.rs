//! Helpers that start etcd members and send requests to them.
#![allow(dead_code)] // each test binary uses only some of the helpers

pub mod frames;
pub mod members;
pub mod proxy;
pub mod random;
pub mod script;

use std::process::Command;
use std::sync::LazyLock;
use std::time::Duration;

pub const PROGRAM: &str = env!("CARGO_BIN_EXE_quorate-etcd");

pub fn block_on<T>(work: impl Future<Output = T>) -> T {
    static RUNTIME: LazyLock<tokio::runtime::Runtime> =
        LazyLock::new(|| tokio::runtime::Runtime::new().unwrap());
    RUNTIME.block_on(work)
}

/// Sleeps for `ms` milliseconds. Use this only where elapsed time is an input of the test.
pub fn pause(ms: u64) {
    std::thread::sleep(Duration::from_millis(ms));
}

/// Runs a command, and returns its stdout on success, or its stdout and stderr on failure.
pub fn output(command: &mut Command) -> Result<String, String> {
    let done = command
        .output()
        .unwrap_or_else(|error| panic!("{command:?}: {error}"));
    let [out, errors] =
        [done.stdout, done.stderr].map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
    if done.status.success() {
        Ok(out)
    } else {
        Err(out + &errors)
    }
}

#[track_caller]
pub fn assert_has(text: &str, part: &str) {
    assert!(text.contains(part), "{text:?} lacks {part:?}");
}
