//! The counts for one commit must not rise, and the measurements of scale and reading work.

mod common;

use serde_json::Value;
use std::sync::Mutex;

fn bench(arguments: &str) -> Value {
    // Timers add calls to commits that other tests slow down.
    static ALONE: Mutex<()> = Mutex::new(());
    let _alone = ALONE.lock();
    common::bench(&arguments.split(' ').collect::<Vec<_>>())
}

#[test]
fn commit_takes_no_more_calls_and_allocations() {
    let rows = bench("costs --seconds 3 --set controller.quorum.fetch.timeout.ms=2000");
    // Timers and questions between the nodes add a fraction.
    for (role, calls, allocations) in [(0, 5.7, 0.95), (1, 3.7, 0.95)] {
        let count = |key: &str| rows[role][key].as_f64().expect("valgrind is installed");
        assert!((1.0..calls).contains(&count("calls")), "{rows}");
        assert!((0.0..allocations).contains(&count("allocations")), "{rows}");
    }
}

/// The consumer fails at any gap or repetition. Its Fetches are large enough for the read-ahead.
#[test]
fn consumer_gets_a_cold_log_in_order() {
    let rows = bench("reading --megabytes 100 --rounds 1 --fetch-bytes 5000000");
    assert_eq!(rows[1]["round_trip_ms"], 50);
    assert!(rows[1]["mb_per_s"].as_f64().unwrap() > 0.0, "{rows}");
}

#[test]
fn scale_has_a_row_for_each_size() {
    let rows = bench("scale --by consumers --sizes 2 --seconds 0.2");
    assert_eq!([&rows[0]["size"], &rows[1]["size"]], [1, 10]);
    assert!(rows[1]["memory_mb"].as_f64().unwrap() > 1.0, "{rows}");
}

/// Large groups put off the next segment, and this measurement waits for that segment.
#[test]
fn snapshot_of_a_log_with_large_groups_is_measured() {
    let rows = bench("snapshot --keys 400000 --rounds 1");
    assert_eq!(rows[0]["keys"], 400_000);
}
