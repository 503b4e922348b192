//! Members with full disks, which need root, long deadlines, and members beside an older release.
#![allow(clippy::disallowed_methods)] // tests read clocks

#[path = "../common/mod.rs"]
mod common;

mod full_disk;
mod handshake;
mod upgrade;
