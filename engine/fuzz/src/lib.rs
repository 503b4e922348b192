//! The fuzz targets. Each takes arbitrary bytes and panics only if the code under test has a bug.
//!
//! This crate is internal to Quorate, and its API may change in any release.
//!
//! The targets are plain functions, so `cargo test` can replay the corpus on the stable compiler,
//! and the libFuzzer binaries are one-line wrappers. Besides the absence of panics, each target
//! checks a property of the accepted inputs, such as an encoding round trip or agreement between
//! two parsers.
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
pub type Target = fn(&[u8]);

/// All targets, with the name of their binary and corpus. Regression files are matched by prefix,
/// so a name must come before any name that is a prefix of it.
pub const TARGETS: &[(&str, Target)] = &[
    ("requests", requests),
    ("responses", responses),
    ("frames", frames),
    ("encrypted", encrypted),
    ("node", node),
    ("expiry", expiry),
    ("batches", batches),
    ("marks", marks),
    ("recovery", recovery),
    ("state_files", state_files),
    ("settings", settings),
    ("admin", admin),
    ("etcd_files", etcd_files),
    ("etcd", etcd),
];
