//! Log replication and commit.
//!
//! Replication is pull-based. A follower's Fetch carries the end of its flushed log, which both
//! requests the next records and acknowledges all earlier ones.
//!
//! ```text
//! follower                              leader
//!    | -- Fetch(offset, last epoch) -->   |  validate the position, count the acknowledgement
//!    | <-- records, high watermark ----   |  or a diverging epoch, or a snapshot id
//!    |  append and flush                  |
//!    | -- Fetch(new offset) ---------->   |  advance the high watermark
//! ```
//!
//! A record is committed once a majority has flushed it together with a record of the leader's own
//! epoch. The handlers are in `roles::leader` and `roles::follower`, and this module has their
//! building blocks.

pub(crate) mod arrival;
pub(crate) mod cleanup;
pub(crate) mod confirm;
pub(crate) mod fetch_size;
pub(crate) mod keep_alive;
pub(crate) mod log_view;
pub(crate) mod observer_share;
pub(crate) mod pipeline;
pub(crate) mod progress;
pub(crate) mod quorum;
pub(crate) mod snapshot;
pub(crate) mod standing;
