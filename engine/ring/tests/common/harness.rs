//! A harness for tests with host requirements, such as io_uring.
//!
//! A test whose requirement is not met is reported as ignored, with the reason, or fails if
//! `WHOLE_MACHINE=1`. The standard harness cannot decide that at runtime, so tests are listed
//! explicitly. An unlisted test causes a dead-code warning.
//!
//! Test binaries of other crates include this file too.

#![allow(dead_code, unused_macros)] // each test program uses a part

pub use libtest_mimic::Trial;
use libtest_mimic::{Arguments, Completion};
use std::panic::{UnwindSafe, catch_unwind, resume_unwind};
use std::process::ExitCode;
use std::thread;

/// A check of a host requirement, which returns the reason if it is not met.
pub type HostRequirement = fn() -> Result<(), String>;

/// The requirement of tests that run on any host.
pub const NOTHING: HostRequirement = || Ok(());

/// The requirement that this process can use io_uring.
pub const IO_URING: HostRequirement =
    || quorate_ring::probe().map_err(|error| format!("needs io_uring: {}", brief(&error)));

/// Returns an error's message without the trailing advice.
pub fn brief(error: &impl ToString) -> String {
    let text = error.to_string();
    let end = [" (", ". "].iter().filter_map(|mark| text.find(mark)).min();
    text[..end.unwrap_or(text.len())].to_owned()
}

/// Creates a test that runs only if `need` is met.
pub fn trial(
    module: &str,
    name: &str,
    need: HostRequirement,
    test: impl FnOnce() + Send + 'static,
) -> Trial {
    // Drop the crate name.
    let path = module.split("::").skip(1).chain([name]);
    Trial::ignorable_test(Vec::from_iter(path).join("::"), move || match need() {
        Ok(()) => {
            // Closing an io_uring interrupts a later wait on the same thread, so each test gets a
            // new thread.
            thread::spawn(test)
                .join()
                .unwrap_or_else(|panic| resume_unwind(panic));
            Ok(Completion::Completed)
        }
        Err(lack) if std::env::var_os("WHOLE_MACHINE").is_some() => Err(lack.into()),
        Err(lack) => Ok(Completion::ignored_with(lack)),
    })
}

/// Builds a list of tests that share one host requirement.
macro_rules! tests {
    ($need:ident: $($name:ident),* $(,)?) => {
        vec![$(
            crate::harness::trial(module_path!(), stringify!($name), crate::harness::$need, $name)
        ),*]
    };
}

/// Builds two tests from each function, one per I/O engine.
macro_rules! on_both_engines {
    ($($name:ident),* $(,)?) => {{
        use crate::harness::{IO_URING, NOTHING, trial};
        use quorate_ring::Engine::{Threads, Uring};
        const MODULE: &str = module_path!();
        vec![$(
            trial(MODULE, concat!("uring::", stringify!($name)), IO_URING, || $name(Uring)),
            trial(MODULE, concat!("threads::", stringify!($name)), NOTHING, || $name(Threads)),
        )*]
    }};
}

/// Asserts that `work` panics with a message containing `expected`.
#[track_caller]
pub fn assert_panics<T>(expected: &str, work: impl FnOnce() -> T + UnwindSafe) {
    let Err(panic) = catch_unwind(work) else {
        panic!("no panic, although {expected:?} was expected");
    };
    let text = panic.downcast_ref::<String>().map(String::as_str);
    let text = text.or(panic.downcast_ref().copied()).unwrap_or_default();
    assert!(text.contains(expected), "{text:?} lacks {expected:?}");
}

/// Runs the listed tests according to the command-line arguments.
pub fn run(lists: impl IntoIterator<Item = Vec<Trial>>) -> ExitCode {
    let mut arguments = Arguments::from_args();
    let threads = || std::env::var("RUST_TEST_THREADS").ok()?.parse().ok();
    arguments.test_threads = arguments.test_threads.or_else(threads);
    libtest_mimic::run(&arguments, lists.into_iter().flatten().collect()).exit_code()
}
