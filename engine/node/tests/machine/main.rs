//! Quick tests of io_uring and of file systems. Where the machine lacks one, they count as ignored.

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
