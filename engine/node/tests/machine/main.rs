//! Quick tests that need io_uring or a particular file system. A test is reported as ignored if the
//! machine lacks its prerequisite.

#[macro_use]
#[path = "../../../ring/tests/common/harness.rs"]
mod harness;

#[path = "../common/mod.rs"]
mod common;
mod disk_results;
mod file_systems;
mod group_costs;

use std::process::ExitCode;

fn main() -> ExitCode {
    harness::run([disk_results::all(), file_systems::all(), group_costs::all()])
}
