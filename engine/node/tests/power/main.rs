//! Real nodes on modelled disks, which count their requests and lose unflushed sectors at a power
//! cut. These tests need root.
#![allow(clippy::disallowed_methods)] // deadlines of the harness

#[path = "../common/mod.rs"]
mod common;
#[path = "../../../ring/tests/common/harness.rs"]
mod harness;

mod cuts;
mod flushes;
mod moment;
mod setup;
mod traffic;
mod writers;

use std::process::ExitCode;

fn main() -> ExitCode {
    harness::run([cuts::all(), flushes::all(), traffic::all()])
}
