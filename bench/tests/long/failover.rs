//! Checks failover times against bounds loose enough for a busy machine. Use
//! `quorate-bench failover` for precise numbers.

use serde_json::Value;
use std::process::Command;

/// The fetch timeout, after which followers give up on a silent leader at the latest.
const FETCH_TIMEOUT_MS: f64 = 2_000.0;

/// Returns the median failover time of three rounds. They run in the build directory, because
/// `/tmp` may be a tmpfs.
fn median_ms(fault: &str, client: &str) -> f64 {
    let output = Command::new(env!("CARGO_BIN_EXE_quorate-bench"))
        .args(["failover", "--json", "--rounds", "3", "--fault", fault])
        .args(["--client", client])
        .current_dir(env!("CARGO_TARGET_TMPDIR"))
        .output()
        .unwrap();
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{said}");
    println!("{said}");
    let report: Value = serde_json::from_slice(&output.stdout).unwrap();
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
