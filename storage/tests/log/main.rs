//! The log on disk: written, read, closed, damaged and opened again. One program for all these
//! files, since each program of tests takes its time to link.

#[path = "../common/mod.rs"]
mod common;

mod clean_open;
mod data_dir;
mod decoders;
mod full_disk;
mod mending;
mod reading_back;
mod reads;
mod recovery;
mod recovery_point;
mod snapshots;
mod verify;
mod voter_sets;
mod writer;
