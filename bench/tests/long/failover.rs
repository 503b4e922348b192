//! Checks failover times against bounds loose enough for a busy machine. Use
//! `quorate-bench failover` for precise numbers.

use crate::common::bench;

/// The fetch timeout, after which followers give up on a silent leader at the latest.
const FETCH_TIMEOUT_MS: f64 = 2_000.0;

/// Returns the median failover time of three rounds.  
fn median_ms(fault: &str, client: &str) -> f64 {
    let report = bench(&[
        "failover",
        "--rounds=3",
        "--fault",
        fault,
        "--client",
        client,
    ]);
    println!("{report}");
    assert_eq!(report[0]["rounds"], 3, "{report}");
    report[0]["p50_ms"].as_f64().unwrap()
}

#[test]
fn nobody_waits_for_the_fetch_timeout_when_the_leader_dies_or_hands_over() {
    assert!(median_ms("kill", "each") < FETCH_TIMEOUT_MS / 2.0);
    assert!(median_ms("term", "each") < FETCH_TIMEOUT_MS / 2.0);
}

#[test]
fn a_silent_leader_is_replaced_before_the_fetch_timeout() {
    assert!(median_ms("stop", "quorate") < 0.9 * FETCH_TIMEOUT_MS);
    assert!(median_ms("partition", "quorate") < 0.9 * FETCH_TIMEOUT_MS);
}
