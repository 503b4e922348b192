//! The `quorate` binary, which only calls the library's `cli` module.
#![forbid(unsafe_code)]

use std::process::ExitCode;

fn main() -> ExitCode {
    quorate::cli::main()
}
