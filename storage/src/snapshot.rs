//! Snapshots of the log (KIP-630): files `<end offset>-<epoch>.checkpoint` that replace all records
//! before their end offset. `make.rs` makes one from the snapshot before and the log since.
//! `download.rs` stores one that another node sends. `read.rs` reads one for replicas and for
//! consumers.
//!
//! Batches in a snapshot keep their offsets, so one file serves both. `format/snapshot.rs` has its
//! first and last batch. A file gets its name when all of it is durable.

pub(crate) mod check;
pub(crate) mod digest;
pub(crate) mod download;
mod expiry;
pub(crate) mod info;
mod key_map;
mod latest;
pub(crate) mod make;
pub(crate) mod mutant;
pub(crate) mod read;
pub(crate) mod room;
mod scan;
pub(crate) mod state;
pub(crate) mod times;
pub(crate) mod write;
