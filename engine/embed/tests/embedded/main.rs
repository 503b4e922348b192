//! Tests the public API with nodes that are embedded in the test process.

mod admin;
mod back_pressure;
mod bad_input;
mod bulk;
mod compacted;
mod comparisons;
mod example;
mod examples;
mod founding;
mod mistakes;
mod names;
mod partitions;
mod proposals;
mod quorum;
mod readiness;
mod states;
mod upgrades;
mod voters;
