//! Nodes inside the test's process, through the public API.

mod bad_input;
mod proposals;
mod quorum;
mod states;
