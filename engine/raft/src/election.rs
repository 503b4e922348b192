//! How a leader is elected and announced, and when a replica gives it up.

pub(crate) mod announcement;
pub(crate) mod early;
pub(crate) mod held;
pub(crate) mod leap;
pub(crate) mod save_time;
pub(crate) mod silence;
pub(crate) mod vote;
