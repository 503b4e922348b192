//! The coordinator of consumer groups, in Kafka's classic protocol. It has no I/O and no clock.
//!
//! The leader of the quorum has one [`Coordinator`] for its epoch. Committed offsets are records
//! of the log, which it reaches through [`OffsetLog`]. So are the members of each stable group: the
//! next coordinator begins with them.
#![forbid(unsafe_code)]

mod coordinator;
mod group;
mod member;

pub use coordinator::Coordinator;
pub use coordinator::offsets::{OffsetLog, fetch_offsets};
