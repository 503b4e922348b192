//! How records reach the followers, and when they are committed.

pub(crate) mod arrival;
pub(crate) mod cleanup;
pub(crate) mod confirm;
pub(crate) mod log_view;
pub(crate) mod pacer;
pub(crate) mod pipeline;
pub(crate) mod progress;
pub(crate) mod quorum;
pub(crate) mod snapshot;
