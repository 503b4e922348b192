//! The commands of the program `quorate`.
#![forbid(unsafe_code)]

pub mod cli;
mod released;

pub use released::*;
