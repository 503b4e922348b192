//! The wall clock, in the units of record timestamps and file headers.
//!
//! Event loops and the logic that the simulator runs must not call these functions. They receive
//! the time from their driver.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

#[allow(clippy::disallowed_methods)] // this is the wall clock
fn since_unix_epoch() -> Duration {
    let elapsed = SystemTime::now().duration_since(UNIX_EPOCH);
    elapsed.unwrap_or_default()
}

/// Returns the milliseconds since the Unix epoch, or 0 if the clock is set to an earlier time.
#[must_use]
pub fn unix_ms() -> i64 {
    i64::try_from(since_unix_epoch().as_millis()).unwrap_or(i64::MAX)
}

/// Returns the seconds since the Unix epoch, or 0 if the clock is set to an earlier time.
#[must_use]
pub fn unix_secs() -> u64 {
    since_unix_epoch().as_secs()
}
