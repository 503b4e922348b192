//! Lets a test report at run time that this host lacks one of its prerequisites.

use super::TestResult;
use std::cell::RefCell;

thread_local! {
    /// The prerequisite that the test on this thread has reported as missing.
    static MISSING: RefCell<Option<String>> = const { RefCell::new(None) };
}

/// Marks the current test as ignored because `what` is missing. The test must return this result.
///
/// Only tests in `tests/host` may call this, because any other test would be reported as passed.
pub fn skip(what: &str) -> TestResult {
    MISSING.set(Some(what.to_owned()));
    Ok(())
}

/// Takes the missing prerequisite that the last test on this thread reported, if any.
pub fn missing() -> Option<String> {
    MISSING.take()
}
