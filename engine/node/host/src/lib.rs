//! The process of the program `quorate` around its node: signals, systemd, limits and panics.
#![forbid(unsafe_code)]

mod process;
mod released;
pub mod signals;
pub mod systemd;

pub use process::run_node;
pub use released::*;
