//! Regression limits for the cost of a commit, and smoke tests of `scale`, `reading` and
//! `snapshot`.

use serde_json::Value;
use std::sync::Mutex;

fn bench(arguments: &str) -> Value {
    // Run one test at a time, because timers add system calls to commits that are slowed down.
    static ALONE: Mutex<()> = Mutex::new(());
    let _alone = ALONE.lock();
    crate::common::bench(&arguments.split(' ').collect::<Vec<_>>())
}

#[test]
fn a_commit_stays_within_its_budget_of_system_calls_and_allocations() {
    let rows = bench("costs --seconds 3 --set controller.quorum.fetch.timeout.ms=2000");
    // The limits allow a fraction for timers and periodic requests between nodes.
    for (role, calls) in [(0, 5.7), (1, 3.7)] {
        let count = |key: &str| rows[role][key].as_f64().expect("valgrind is installed");
        assert!((1.0..calls).contains(&count("calls")), "{rows}");
        // Timers allocate, so a count of zero would mean that the profile was misread.
        assert!(count("allocations") > 0.0, "{rows}");
        assert!(count("marginal_allocations") < 0.8, "{rows}");
    }
}

/// Relies on the consumer failing at any gap or duplicate. Its Fetches are large enough to trigger
/// read-ahead.
#[test]
fn a_consumer_reads_an_uncached_log_without_gaps() {
    let rows = bench("reading --megabytes 100 --rounds 1 --fetch-bytes 5000000");
    assert_eq!(rows[1]["round_trip_ms"], 50);
    assert!(rows[1]["mb_per_s"].as_f64().unwrap() > 0.0, "{rows}");
}

#[test]
fn the_scale_command_prints_a_row_for_each_consumer_count() {
    let rows = bench("scale --by consumers --sizes 2 --seconds 0.2");
    assert_eq!([&rows[0]["size"], &rows[1]["size"]], [1, 10]);
    assert!(rows[1]["memory_mb"].as_f64().unwrap() > 1.0, "{rows}");
}

/// Checks that the benchmark does not hang waiting for the next segment, whose preallocation large
/// write groups postpone.
#[test]
fn the_snapshot_command_finishes_despite_large_write_groups() {
    let rows = bench("snapshot --keys 400000 --rounds 1");
    assert_eq!(rows[0]["keys"], 400_000);
}
