//! Integration tests of files, sockets and wake-ups on both engines, in one binary to save link
//! time.

#[macro_use]
#[path = "../common/harness.rs"]
mod harness;

#[path = "../common/mod.rs"]
mod common;
mod files;
mod forbidden;
mod limits;
mod sockets;
mod wakers;

use std::process::ExitCode;

fn main() -> ExitCode {
    limits::serve_as_child();
    if forbidden::serves_as_child() {
        return ExitCode::SUCCESS;
    }
    harness::run([
        files::all(),
        files::of_io_uring(),
        forbidden::all(),
        limits::all(),
        sockets::all(),
        wakers::all(),
    ])
}
