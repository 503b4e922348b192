//! Nodes as real processes: their start, files, limits, log and admin listener. These tests run
//! beside each other.
//!
//! One program for all these files: each program of tests takes its time to link.
//! `cargo test -p quorate --test node identity::` runs one file.

#[path = "../common/mod.rs"]
mod common;

mod admin;
mod client_library;
mod conditions;
mod damaged_fetch;
mod damaged_log;
mod dashboards;
mod dev_output;
mod documentation;
mod failing_disk;
mod file_modes;
mod flush_method;
mod harness;
mod identity;
mod kafka_requests;
mod key_commands;
mod key_filters;
mod logging;
mod lost_records;
mod own_files;
mod pages;
mod quota;
mod recovery_point;
mod refusals;
mod released;
mod start;
mod walkthroughs;
