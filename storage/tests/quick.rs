//! The quick tests of the log, including a sample of simulated crashes.

mod common;
mod crash;
mod journal_model;
mod log;
