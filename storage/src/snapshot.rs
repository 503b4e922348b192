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
//!
//! These rules apply to the content and the lifetime of a snapshot:
//!
//! - A snapshot holds the latest record of each key before its end. It keeps that record even if
//!   the log has a newer one after the end.
//! - A restore or `quorate recover` writes an uncompacted snapshot, which can have several records
//!   per key. The next snapshot compacts them. After a restore with static voters, each snapshot's
//!   header holds the backup's retention policy.
//! - Two seconds after a node has made a snapshot, it starts to serve consumers from it, for all
//!   offsets before its end. The last batch of the log still comes from its segment.
//! - On one node, each new snapshot needs a new end offset, because that offset identifies its
//!   content. To remove tombstones from an idle log, the leader therefore first appends a control
//!   record of type 10060. Consumers do not see it.
//! - The log start offset advances only once the snapshot has its final name.
//! - `quorate-log-start` stores the log start offset. It is written before segments are removed, so
//!   recovery can tell leftover segments from missing ones. The file also records that a loaded
//!   snapshot is replacing the whole log.

pub(crate) mod check;
pub(crate) mod digest;
pub(crate) mod download;
mod expiry;
pub(crate) mod info;
mod key_map;
mod latest;
pub(crate) mod make;
pub(crate) mod read;
pub(crate) mod room;
mod scan;
pub(crate) mod state;
pub(crate) mod superseded;
pub(crate) mod times;
pub(crate) mod write;
