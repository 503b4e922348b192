//! The long tests that need root, for example to mount file systems or to model power cuts.
//!
//! These tests have their own binary because the standard test harness cannot mark a test as
//! ignored at run time.

mod common;
#[path = "../../ring/tests/common/harness.rs"]
mod harness;
mod host;
mod power;

use std::process::ExitCode;

fn main() -> ExitCode {
    harness::run([power::all(), host::all()])
}
