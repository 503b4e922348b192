//! The coordinator of consumer groups, in Kafka's classic protocol. It has no I/O and no clock.
//!
//! The leader of the quorum has one [`Coordinator`] for its epoch. Members exist only in its
//! memory, so they join again after a failover. Committed offsets are records of the log, which the
//! coordinator reaches through [`OffsetLog`].
#![forbid(unsafe_code)]

mod coordinator;
mod group;
mod member;

pub use coordinator::Coordinator;
pub use coordinator::offsets::{OffsetLog, fetch_offsets};
