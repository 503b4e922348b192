//! A consumer group coordinator for Kafka's classic group protocol.
//!
//! The leader of the quorum coordinates all groups, with one [`Coordinator`] per leader epoch. The
//! module performs no I/O and reads no clock: the caller passes in decoded requests and the current
//! time, and sends the responses.
//!
//! Committed offsets are stored as records in the replicated log, which the coordinator accesses
//! through [`OffsetLog`]. The membership of each stable group is stored in the log as well, so a
//! change of leader does not force a rebalance. As in Kafka, the membership is written once per
//! rebalance. Session timers exist only in the leader's memory, and restart under the next leader.

mod coordinator;
mod group;
mod member;

pub use coordinator::Coordinator;
pub use coordinator::offsets::{OFFSET_RETENTION_MS, OffsetLog, fetch_offsets};
