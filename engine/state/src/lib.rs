//! A state machine on a member of the quorum. Programs use it through `quorate-engine`.
//!
//! A call of the program (`call.rs`) goes to the agent, which runs beside the replica. The agent
//! gives orders to the applier, which owns the state on a thread of its own. The node and the
//! simulator drive the same code. Nothing here starts a thread, opens a socket or reads a clock.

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
mod spec;

pub use error::Error;
pub use machine::{Save, Snapshot, StateMachine, Status};
pub use peer::Peer;
pub use pending::Pending;
#[doc(inline)]
pub use quorate_replica::replica::{Fault, Health};
pub use record::{Applied, Committed, Proposal, Record};

/// The parts that the node and the simulator drive. They can change in any release.
#[doc(hidden)]
pub mod driver {
    pub use crate::agent::Agent;
    pub use crate::agent::context::{Limits, Outbox};
    pub use crate::applier::{Applier, apply_batch, panic_text};
    pub use crate::call::{Call, Calls};
    pub use crate::order::{Order, Report, WINDOW_BYTES};
    pub use crate::pending::{Promise, forbid_waiting, may_wait};
    pub use crate::progress::Progress;
    pub use crate::spec::Spec;
}
