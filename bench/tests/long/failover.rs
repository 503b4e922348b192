//! Checks failover times against bounds loose enough for a busy machine. Use
//! `quorate-bench failover` for precise numbers.

use crate::common::bench;

/// The fetch timeout, after which followers give up on a silent leader at the latest.
const FETCH_TIMEOUT_MS: f64 = 2_000.0;

/// Returns the median failover time of three rounds.  
fn failover_ms(fault: &str, client: &str) -> f64 {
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
fn failover_after_sigkill_or_sigterm_is_faster_than_the_fetch_timeout() {
    assert!(failover_ms("kill", "each") < FETCH_TIMEOUT_MS / 2.0);
    assert!(failover_ms("term", "each") < FETCH_TIMEOUT_MS / 2.0);
}

#[test]
fn a_silent_leader_is_replaced_before_the_fetch_timeout() {
    assert!(failover_ms("stop", "quorate") < 0.9 * FETCH_TIMEOUT_MS);
    assert!(failover_ms("partition", "quorate") < 0.9 * FETCH_TIMEOUT_MS);
}
