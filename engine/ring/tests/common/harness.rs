//! Runs tests that need something of the machine, such as io_uring.
//!
//! A test that lacks it counts as ignored, with the reason in its line. The harness of the standard
//! library cannot do that, so these tests stand in lists instead of having `#[test]`. The compiler
//! warns of a test that no list names. With `WHOLE_MACHINE=1`, a lack is a failure.
//!
//! Test programs of other packages include this file too.

#![allow(dead_code, unused_macros)] // each test program uses a part

pub use libtest_mimic::Trial;
use libtest_mimic::{Arguments, Completion};
use std::panic::{UnwindSafe, catch_unwind, resume_unwind};
use std::process::ExitCode;
use std::thread;

/// Says why a test cannot run here.
pub type Need = fn() -> Result<(), String>;

/// Each machine has it.
pub const NOTHING: Need = || Ok(());

/// The kernel has io_uring, and this process may use it.
pub const IO_URING: Need =
    || quorate_ring::probe().map_err(|error| format!("needs io_uring: {}", brief(&error)));

/// An error without its advice.
pub fn brief(error: &impl ToString) -> String {
    let text = error.to_string();
    let end = [" (", ". "].iter().filter_map(|mark| text.find(mark)).min();
    text[..end.unwrap_or(text.len())].to_owned()
}

/// The test `name` of `module`.
pub fn trial(module: &str, name: &str, need: Need, test: impl FnOnce() + Send + 'static) -> Trial {
    // Without the name of the program.
    let path = module.split("::").skip(1).chain([name]);
    Trial::ignorable_test(Vec::from_iter(path).join("::"), move || match need() {
        Ok(()) => {
            // The end of an io_uring interrupts a later wait of its thread, so no test shares one.
            thread::spawn(test)
                .join()
                .unwrap_or_else(|panic| resume_unwind(panic));
            Ok(Completion::Completed)
        }
        Err(lack) if std::env::var_os("WHOLE_MACHINE").is_some() => Err(lack.into()),
        Err(lack) => Ok(Completion::ignored_with(lack)),
    })
}

/// The named functions as tests with one need.
macro_rules! tests {
    ($need:ident: $($name:ident),* $(,)?) => {
        vec![$(
            crate::harness::trial(module_path!(), stringify!($name), crate::harness::$need, $name)
        ),*]
    };
}

/// Each of the named functions takes an `Engine`, and becomes a test on io_uring and on threads.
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

/// Stands for `#[should_panic(expected = ...)]`.
#[track_caller]
pub fn assert_panics<T>(expected: &str, work: impl FnOnce() -> T + UnwindSafe) {
    let Err(panic) = catch_unwind(work) else {
        panic!("no panic, although {expected:?} was expected");
    };
    let text = panic.downcast_ref::<String>().map(String::as_str);
    let text = text.or(panic.downcast_ref().copied()).unwrap_or_default();
    assert!(text.contains(expected), "{text:?} lacks {expected:?}");
}

/// The `main` of a test program.
pub fn run(lists: impl IntoIterator<Item = Vec<Trial>>) -> ExitCode {
    let mut arguments = Arguments::from_args();
    let threads = || std::env::var("RUST_TEST_THREADS").ok()?.parse().ok();
    arguments.test_threads = arguments.test_threads.or_else(threads);
    libtest_mimic::run(&arguments, lists.into_iter().flatten().collect()).exit_code()
}
