//! The polling loop behind every wait of the harness.

use std::thread;
use std::time::{Duration, Instant};

/// How long the harness waits for an event before it reports a hang.
///
/// A passing test never waits this long, so the value is generous enough for an overloaded machine.
pub const WAIT_TIMEOUT: Duration = Duration::from_secs(120);

/// The interval between polls starts here, so that a quick event is noticed quickly.
const POLL_INTERVAL_MIN: Duration = Duration::from_millis(1);

/// The interval grows to this value, so that a long wait leaves the CPUs to the nodes.
const POLL_INTERVAL_MAX: Duration = Duration::from_millis(25);

/// Calls `poll` until it returns a value. Returns `None` if `limit` passes first.
pub fn poll_until<T>(limit: Duration, mut poll: impl FnMut() -> Option<T>) -> Option<T> {
    let start = Instant::now();
    loop {
        // The clock is read first, so a thread that was descheduled still polls once more.
        let elapsed = start.elapsed();
        if let Some(found) = poll() {
            return Some(found);
        }
        if elapsed >= limit {
            return None;
        }
        thread::sleep((elapsed / 20).clamp(POLL_INTERVAL_MIN, POLL_INTERVAL_MAX));
    }
}

/// Calls `poll` until it returns a value.
///
/// # Panics
/// Panics with the description `what` after [`WAIT_TIMEOUT`].
#[track_caller]
pub fn wait_for<T>(what: &str, poll: impl FnMut() -> Option<T>) -> T {
    match poll_until(WAIT_TIMEOUT, poll) {
        Some(found) => found,
        None => panic!("{}", timeout_message(what)),
    }
}

/// Returns the message for a wait that has reached [`WAIT_TIMEOUT`].
pub(crate) fn timeout_message(what: &str) -> String {
    format!("timed out after {WAIT_TIMEOUT:?} while waiting for: {what}")
}
