//! Output to standard error for Quorate's binaries.
//!
//! [`logging`] sets up `tracing`, with a bounded queue so that a slow reader of standard error
//! cannot block a node's event loops. [`progress`] prints the progress of long-running commands.
#![forbid(unsafe_code)]

pub mod logging;
pub mod progress;
