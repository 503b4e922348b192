//! What the program writes to standard error: log lines and progress bars.
#![forbid(unsafe_code)]

pub mod logging;
pub mod progress;
