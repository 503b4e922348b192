//! The `quorate-etcd` binary, which runs either a cluster member or a subcommand.

#![forbid(unsafe_code)]

use quorate_etcd::api::messages::ETCD_VERSION;
use quorate_etcd::start::flags::{Flags, USAGE};
use quorate_etcd::{start, transfer};
use std::error::Error;
use std::io::{self, Write};
use std::process::ExitCode;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn run() -> Result<(), Box<dyn Error>> {
    let arguments: Result<Vec<_>, _> = std::env::args_os()
        .skip(1)
        .map(|one| one.into_string())
        .collect();
    let arguments = arguments.map_err(|one| format!("the argument {one:?} is not in UTF-8"))?;
    let has = |words: &[&str]| arguments.iter().any(|one| words.contains(&one.as_str()));
    if arguments
        .first()
        .is_some_and(|first| !first.starts_with('-'))
    {
        transfer::run()
    } else if has(&["--help", "-help", "-h"]) {
        Ok(write!(io::stdout(), "{USAGE}")?)
    } else if has(&["--version", "-version"]) {
        let own = env!("CARGO_PKG_VERSION");
        let kind = quorate_engine::internal::BUILD_KIND_SUFFIX;
        Ok(writeln!(
            io::stdout(),
            "etcd Version: {ETCD_VERSION}\nquorate-etcd {own}{kind}"
        )?)
    } else {
        let variables = std::env::vars_os()
            .map(|(name, value)| (name.display().to_string(), value.display().to_string()));
        let flags = Flags::from_args_and_env(&arguments, variables)?;
        start::run(&flags, transfer::archive_backup_writer(&flags)?.as_ref())
    }
}

fn main() -> ExitCode {
    // Abort on any panic. Otherwise the member would keep running without the panicked task, and
    // might, for example, never expire leases.
    let report = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        report(panic);
        std::process::abort();
    }));
    quorate_engine::use_built_in_resolver();
    run().map_or_else(
        |error| {
            eprintln!("quorate-etcd: {error}");
            ExitCode::FAILURE
        },
        |()| ExitCode::SUCCESS,
    )
}
