//! Rings at work on files, sockets and wake-ups, on both engines. One program for all these files,
//! since each program of tests takes its time to link.

#[macro_use]
#[path = "../common/harness.rs"]
mod harness;

#[path = "../common/mod.rs"]
mod common;
mod files;
mod forbidden;
mod sockets;
mod wakers;

use std::process::ExitCode;

fn main() -> ExitCode {
    if forbidden::serves_as_child() {
        return ExitCode::SUCCESS;
    }
    harness::run([
        files::all(),
        files::of_io_uring(),
        forbidden::all(),
        sockets::all(),
        wakers::all(),
    ])
}
