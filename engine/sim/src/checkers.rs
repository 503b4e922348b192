//! What must always hold, checked by code that knows nothing of how the quorum does it.
//!
//! The world reports what it sees from outside: what nodes say to each other and to clients, what
//! they append, and what their disks have flushed. Nothing here looks into a replica.

mod acknowledged;
mod committed;
mod content;
mod durable;
mod entry;
mod history;
mod kept;
mod keys;
mod leaders;
mod leadership;
mod log_copy;
mod maps;
pub(crate) mod proposals;
mod reads;
mod states;
mod violation;
mod votes;

use std::collections::HashMap;
use std::hash::{BuildHasherDefault, DefaultHasher};

pub use acknowledged::Acknowledged;
pub use committed::Committed;
pub use content::Contents;
pub use durable::DurableLog;
pub use entry::{Entry, OpId, content_of, entries_in, entries_in_checked, entries_of};
pub use history::History;
pub use kept::Kept;
pub use keys::{KeyAt, Keys};
pub use leaders::Leaders;
pub use leadership::Leaderships;
pub use log_copy::LogCopy;
pub use maps::ReaderMap;
pub use reads::Reads;
pub use states::{State, States};
pub use violation::Violation;
pub use votes::Votes;

/// A map that is the same in every run, also if one looks at all of it.
type SameMap<K, V> = HashMap<K, V, BuildHasherDefault<DefaultHasher>>;
