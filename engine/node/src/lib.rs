//! The commands of the `quorate` binary, with [`cli::main`] as the entry point.
//!
//! This crate is internal to Quorate, and its API may change in any release.
//!
//! To embed a node in an application, use `quorate-engine`. To connect to a quorum, use
//! `quorate-client`.
#![forbid(unsafe_code)]

pub mod cli;
pub mod dev;
mod host;
mod logging;
