//! Nodes inside the test's process, through the public API.

mod bad_input;
mod compacted;
mod examples;
mod partitions;
mod proposals;
mod quorum;
mod states;
mod voters;
