//! Nodes inside the test's process, through the public API.

mod admin;
mod back_pressure;
mod bad_input;
mod compacted;
mod example;
mod examples;
mod founding;
mod mistakes;
mod names;
mod partitions;
mod proposals;
mod quorum;
mod states;
mod upgrades;
mod voters;
