//! Runs a replicated state machine on a quorum member. Applications use this crate through
//! `quorate-engine`.
//!
//! The work is split so that a slow state machine cannot block consensus:
//!
//! ```text
//! application threads       raft loop              apply thread
//!     Calls ---- Call ----> Agent ---- Order ----> Applier (owns the state)
//!                             |   <--- Report ---
//!                          Replica
//! ```
//!
//! The agent gets proposals committed and reads confirmed. It then queues work items, called
//! orders, for the applier, which invokes the [`StateMachine`]. The caller receives the result
//! through a [`Pending`].
//!
//! Nothing here starts a thread, opens a socket or reads a clock, so the node and the simulator
//! drive the same code.
//!
//! This crate is internal to Quorate, and its API may change in any release.

#![forbid(unsafe_code)]

mod agent;
mod applier;
mod call;
mod error;
mod machine;
mod order;
mod peer;
mod pending;
mod progress;
mod record;
mod replay;
mod spec;

pub use error::Error;
pub use machine::{Save, Snapshot, StateMachine, Status};
pub use peer::Peer;
pub use pending::Pending;
#[doc(inline)]
pub use quorate_replica::replica::{Fault, Health};
pub use record::{Applied, Committed, Proposal, Record};

/// Internals that the node and the simulator drive. They may change in any release.
pub mod driver {
    pub use crate::agent::Agent;
    pub use crate::agent::context::{Limits, Outbox};
    pub use crate::applier::{Applier, apply_batch, panic_message};
    pub use crate::call::{Call, CallFactory};
    pub use crate::order::{APPLY_QUEUE_BYTES_MAX, ApplierReport, ApplierTask};
    pub use crate::pending::{Promise, forbid_waiting_on_this_thread, may_wait_on_this_thread};
    pub use crate::progress::Progress;
    pub use crate::replay::replay_backup;
    pub use crate::spec::StateMachineSpec;
}
