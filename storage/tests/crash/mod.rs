//! Crash consistency and disk fault tests for the log.
//!
//! A workload of appends, segment rolls, truncations, epoch changes, votes and restarts runs on a
//! simulated disk that crashes at a chosen operation. Different subsets of the unflushed changes
//! survive. The log is then recovered, sometimes with further crashes during recovery.
//!
//! Every flushed batch must survive, and the recovered log must be a prefix of what was written: it
//! has no gaps, and truncated batches never reappear. Tests with deliberate bugs (`Mistake`) show
//! that the harness detects violations.
//!
//! These tests sample the crash points, and `exhaustive.rs` covers all of them. Set
//! `QUORATE_CRASH_SEED=<number>` to try another seed or to reproduce a failure.

mod damage;
mod disk;
mod failing;
mod host;
mod images;
mod lost_end;
mod lying;
mod model;
mod script;
mod workloads;

use crate::common::{all_files, bytes_of, dir, open};
use disk::{Mistake, TestDisk};
use images::{Budget, Tally, explore};
use quorate_storage::Io;
use script::Script;
use workloads::{check_lost_ends, explore_all, scripts};

/// Conformance 295. After a crash, recovery finds every flushed batch and never brings back a
/// truncated one.
#[test]
fn crash_after_any_operation_keeps_flushed_records_and_revives_no_truncated_ones() {
    let tally = explore_all(&scripts(2), &Budget::SAMPLE);
    assert!(tally.images + tally.of_recovery > 1000, "{tally:?}");
}

#[test]
fn journal_workloads_keep_several_groups_in_flight_and_continue_a_segment_on_a_full_disk() {
    let ran = script::run(&Script::overlapping(0, 9), None, None).unwrap();
    assert!(ran.model.depth_reached >= 3, "{}", ran.model.depth_reached);
    let ran = script::run(&Script::full_disk(0), None, None).unwrap();
    let files = all_files(&ran.disk.sim, &dir());
    assert_eq!(
        files
            .iter()
            .filter(|(name, _)| name.ends_with(".log"))
            .count(),
        1
    );
    assert!(ran.model.waiting.is_empty() && ran.model.min_log_end > 5);
}

/// The placement pads its last block with zeros, where a later acknowledged group belongs.
#[test]
fn placement_that_a_killed_process_left_in_flight_does_not_overwrite_recovered_batches() {
    let disk = TestDisk::new(None);
    let config = Script::full_disk(0).config;
    let mut driver = open(&disk, config.clone()).unwrap();
    let mut batches = driver.fill(1, 1, 600);
    driver.writer.settle();
    driver.writer.settle();
    let Some(Io::Group(placement)) = driver.writer.poll() else {
        panic!("no placement");
    };
    batches.extend(driver.fill(1, 1, 600));
    assert_eq!(driver.writer.flushed_end().0, 2);
    disk.leave_in_flight(&placement.data.unwrap());
    assert!(open(&disk, config).unwrap().read_all() == bytes_of(&batches));
}

#[test]
fn recovery_after_a_kill_fails_if_the_newest_records_are_missing() {
    check_lost_ends(&scripts(2), &Budget::SAMPLE);
}

fn is_found(mistake: Mistake) {
    let mut tally = Tally::default();
    // Some mistakes show only in a few orders of completion.
    let more_orders = (1..8).map(|seed| Script::overlapping(seed, 9));
    let found = scripts(2)
        .into_iter()
        .chain(more_orders)
        .find_map(|script| explore(&script, Some(mistake), &Budget::SAMPLE, &mut tally).err());
    let found = found.unwrap_or_else(|| panic!("{mistake:?} is not found in {tally:?}"));
    println!("{mistake:?} found in {tally:?}: {found}");
}

#[test]
fn injected_bug_that_skips_file_truncation_is_detected() {
    is_found(Mistake::NothingIsCut);
}

#[test]
fn injected_bug_that_skips_zeroing_a_preallocated_segment_is_detected() {
    is_found(Mistake::NothingIsZeroed);
}

#[test]
fn injected_bug_that_skips_the_directory_flush_is_detected() {
    is_found(Mistake::DirectoriesAreNotFlushed);
}

#[test]
fn injected_bug_that_recovers_records_without_flushing_them_is_detected() {
    is_found(Mistake::RecoveryDoesNotFlush);
}

#[test]
fn injected_bug_with_concurrent_writes_of_the_last_block_is_detected() {
    is_found(Mistake::TailIsWrittenTwice);
}

#[test]
fn injected_bug_that_flushes_before_the_write_completes_is_detected() {
    is_found(Mistake::FlushOvertakesWrite);
}

#[test]
fn injected_bug_that_treats_a_write_as_covered_by_an_earlier_flush_is_detected() {
    is_found(Mistake::EarlierFlushCounts);
}

#[test]
fn injected_bug_that_acknowledges_groups_out_of_order_is_detected() {
    is_found(Mistake::AcknowledgedOutOfOrder);
}

#[test]
fn injected_bug_that_reuses_a_journal_block_too_early_is_detected() {
    is_found(Mistake::JournalReusedEarly);
}

#[test]
fn injected_bug_that_skips_the_flush_of_a_placement_is_detected() {
    is_found(Mistake::PlacementIsNotFlushed);
}

#[test]
fn injected_bug_that_marks_unflushed_data_as_durable_is_detected() {
    is_found(Mistake::MarkVouchesTooEarly);
}

#[test]
fn injected_bug_that_accepts_a_flush_from_before_a_truncation_is_detected() {
    is_found(Mistake::OldGenerationCounts);
}
