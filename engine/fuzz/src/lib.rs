//! The fuzz targets. Each takes arbitrary bytes and panics only if the code under test has a bug.
//!
//! This crate is internal to Quorate, and its API may change in any release.
//!
//! The targets are plain functions, so `cargo test` can replay the corpus on the stable compiler,
//! and the libFuzzer binaries are one-line wrappers. Besides the absence of panics, each target
//! checks a property of the accepted inputs, such as an encoding round trip or agreement between
//! two parsers. [`run`] also checks that no input makes its target use much memory.
#![forbid(unsafe_code)]

mod admin;
mod batches;
mod checksums;
pub mod corpus;
mod encrypted;
mod etcd;
mod etcd_files;
mod expiry;
mod frames;
mod messages;
mod node;
mod recovery;
mod settings;
mod source;
mod state_files;

pub use admin::admin;
pub use batches::{batches, marks};
pub use encrypted::encrypted;
pub use etcd::{etcd, etcd_seeds};
pub use etcd_files::etcd_files;
pub use expiry::expiry;
pub use frames::frames;
pub use messages::{apis_in_corpus_order, requests, responses, selected_listener_and_api};
pub use node::{flood_with_requests, node};
pub use recovery::recovery;
pub use settings::settings;
pub use state_files::state_files;

/// A fuzz target, which must not panic on any input.
type Target = fn(&[u8]);

const MIB: u64 = 1 << 20;

/// The memory that a target may use for each byte of its input.
const MEMORY_BYTES_PER_INPUT_BYTE: u64 = 256;

/// All targets, with the name of their binary and corpus, and the memory that they may use for even
/// the smallest input. Regression files are matched by prefix, so a name must come before any name
/// that is a prefix of it.
const TARGETS: &[(&str, Target, u64)] = &[
    ("requests", requests, MIB),
    ("responses", responses, MIB),
    ("frames", frames, MIB),
    ("encrypted", encrypted, MIB),
    ("node", node, 16 * MIB),
    ("expiry", expiry, 16 * MIB),
    ("batches", batches, 14 * MIB),
    ("marks", marks, MIB),
    ("recovery", recovery, 16 * MIB),
    ("state_files", state_files, MIB),
    ("settings", settings, MIB),
    ("admin", admin, MIB),
    ("etcd_files", etcd_files, 4 * MIB),
    ("etcd", etcd, 4 * MIB),
];

/// Returns the names of all targets.
pub fn target_names() -> impl Iterator<Item = &'static str> {
    TARGETS.iter().map(|(name, ..)| *name)
}

/// Runs the target `name` on `data`.
///
/// # Panics
/// Panics if the target does, if it exceeds its bound on memory, or if there is no such target.
pub fn run(name: &str, data: &[u8]) {
    let found = TARGETS.iter().find(|(known, ..)| *known == name);
    let (_, target, base_bytes) = found.expect("the name of a target");
    let bytes_max = base_bytes + MEMORY_BYTES_PER_INPUT_BYTE * data.len() as u64;
    let bytes = allocation_counter::measure(|| target(data)).bytes_max;
    assert!(
        bytes <= bytes_max,
        "{name} has used {bytes} bytes of memory for an input of {} bytes",
        data.len()
    );
}
