//! Black-box checkers for the guarantees of a quorum.
//!
//! The simulator reports what can be observed from outside a replica: the messages that nodes send
//! to each other and to clients, the batches they append, and what their disks have flushed. The
//! checkers never inspect a replica, so they do not depend on how the protocol is implemented.
//!
//! Each checker keeps a small model, such as the committed log or the votes cast in each epoch. Its
//! `on_*` methods update the model and return a [`Violation`] if an observation contradicts it.
//! Properties of the whole history are checked by `on_final` at the end of a run.
//!
//! Batches are compared as [`Entry`] values, which hold the offsets, the epoch and a content hash.
//! Clients never generate two batches with the same content, so the hash identifies a batch.

mod acknowledged;
mod committed;
mod content;
mod durable;
mod entry;
pub(crate) mod expiry;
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

/// A hash map with a fixed hasher, so that its iteration order is the same in every run.
type DeterministicHashMap<K, V> = HashMap<K, V, BuildHasherDefault<DefaultHasher>>;
