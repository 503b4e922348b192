//! Nodes inside the test's process, through the public API.

mod bad_input;
mod compacted;
mod examples;
mod founding;
mod names;
mod partitions;
mod proposals;
mod quorum;
mod states;
mod voters;
