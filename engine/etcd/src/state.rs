//! The etcd state machine.
//!
//! `machine` receives committed commands from the engine and applies them to the `store`, which
//! holds all replicated state: keys, leases, users and members. Applying a command is
//! deterministic, so all members reach the same store. Stores are built from copy-on-write
//! structures, so snapshots and slow reads work on a cheap clone without holding the lock.
//!
//! Watches, lease deadlines and auth tokens (`watches`, `deadlines`, `sessions`) are local to a
//! member, and are not part of a snapshot.

pub mod auth;
pub mod backup;
pub mod catch_up;
mod count_cache;
pub mod deadlines;
pub mod entry;
pub mod history;
pub mod ids;
pub mod keys;
pub mod life_cycle;
pub mod machine;
pub mod range;
pub mod reachability;
pub mod rights;
pub mod roster;
pub mod saved;
pub mod sessions;
pub mod shown;
mod spans;
pub mod store;
mod tree;
pub mod txn;
pub mod watch_index;
pub mod watches;
