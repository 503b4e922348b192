//! Real nodes on modelled disks, which count their requests, can be slow, and lose unflushed
//! sectors at a power cut. These tests need root.
#![allow(clippy::disallowed_methods)] // deadlines of the harness

mod cuts;
mod flushes;
mod moment;
mod routines;
mod setup;
mod slow_disks;
mod traffic;
mod writers;

use crate::harness::Trial;

pub fn all() -> Vec<Trial> {
    let lists = [
        cuts::all(),
        flushes::all(),
        routines::all(),
        slow_disks::all(),
        traffic::all(),
    ];
    lists.into_iter().flatten().collect()
}
