//! Log snapshots (KIP-630).
//!
//! A snapshot is a file named `<end offset>-<epoch>.checkpoint` that replaces all records before
//! its end offset, so that old segments can be deleted.
//!
//! - `make.rs` creates a snapshot from the previous snapshot and the records after it.
//! - `download.rs` stores a snapshot received from another node.
//! - `read.rs` serves snapshots to replicas and consumers.
//!
//! Batches in a snapshot keep their original offsets, so the same file serves both replicas and
//! consumers. Kafka uses snapshots for metadata and a log cleaner for topics, but using both here
//! would mean two copies of the state.
//!
//! The header and footer batches are defined in `quorate-format`. A snapshot gets its final file
//! name only after all of its contents are durable.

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
