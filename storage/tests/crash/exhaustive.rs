//! Exhaustive versions of the tests in `mod.rs`, which crash at every disk operation and corrupt
//! every byte.
#![allow(dead_code)] // only `mod.rs` injects deliberate bugs

#[path = "../common/mod.rs"]
mod common;
mod damage;
mod disk;
mod host;
mod images;
mod lost_end;
mod model;
mod script;
mod workloads;

use damage::check_damage;
use images::Budget;
use workloads::{check_lost_ends, explore_all, scripts};

#[test]
fn every_crash_point_recovers_across_a_hundred_thousand_disk_images() {
    let tally = explore_all(&scripts(12), &Budget::FULL);
    assert!(tally.images + tally.of_recovery >= 100_000, "{tally:?}");
}

#[test]
fn recovery_after_a_kill_at_any_operation_fails_if_the_newest_records_are_missing() {
    check_lost_ends(&scripts(12), &Budget::FULL);
}

#[test]
fn damage_to_any_byte_is_detected_or_loses_at_most_the_last_write_group() {
    check_damage(1);
}
