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

use disk::Mistake;
use images::{Budget, Tally, explore};
use workloads::{check_lost_ends, explore_all, scripts};

/// Conformance 295. After a crash, recovery finds every flushed batch and never brings back a
/// truncated one.
#[test]
fn a_crash_after_any_operation_loses_nothing_flushed_and_brings_nothing_back() {
    let tally = explore_all(&scripts(2), &Budget::SAMPLE);
    assert!(tally.images + tally.of_recovery > 1000, "{tally:?}");
}

#[test]
fn a_killed_log_without_its_newest_records_is_refused() {
    check_lost_ends(&scripts(2), &Budget::SAMPLE);
}

fn is_found(mistake: Mistake) {
    let mut tally = Tally::default();
    let found = scripts(2)
        .iter()
        .find_map(|script| explore(script, Some(mistake), &Budget::SAMPLE, &mut tally).err());
    let found = found.unwrap_or_else(|| panic!("{mistake:?} is not found in {tally:?}"));
    println!("{mistake:?} found in {tally:?}: {found}");
}

#[test]
fn a_truncation_that_does_not_cut_is_found() {
    is_found(Mistake::NothingIsCut);
}

#[test]
fn a_prepared_segment_that_is_not_zeroed_is_found() {
    is_found(Mistake::NothingIsZeroed);
}

#[test]
fn a_directory_that_is_not_flushed_is_found() {
    is_found(Mistake::DirectoriesAreNotFlushed);
}

#[test]
fn recovery_that_reports_what_is_not_durable_is_found() {
    is_found(Mistake::RecoveryDoesNotFlush);
}

#[test]
fn a_tail_block_in_flight_twice_is_found() {
    is_found(Mistake::TailIsWrittenTwice);
}

#[test]
fn a_flush_that_overtakes_its_write_is_found() {
    is_found(Mistake::FlushOvertakesWrite);
}

#[test]
fn an_earlier_flush_that_counts_is_found() {
    is_found(Mistake::EarlierFlushCounts);
}

#[test]
fn marks_that_overwrite_the_last_durable_one_are_found() {
    is_found(Mistake::MarksHaveTwoSlots);
}

#[test]
fn a_mark_that_vouches_for_what_is_not_durable_is_found() {
    is_found(Mistake::MarkVouchesTooEarly);
}

#[test]
fn a_flush_of_an_old_generation_that_counts_is_found() {
    is_found(Mistake::OldGenerationCounts);
}
