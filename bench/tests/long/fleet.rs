//! Runs `fleet` with a few workers. The command itself fails if a follower misses a change.

use crate::common::{bench, redraw_page};
use serde_json::Value;

fn run_fleet(flags: &[&str]) -> Vec<Value> {
    let short = ["fleet", "--systems=quorate", "--ttl=5"];
    serde_json::from_value(bench(&[&short, flags].concat())).unwrap()
}

#[test]
fn an_idle_fleet_writes_nothing_and_a_restart_writes_the_same_for_each_worker() {
    let phases = "--phases=restart,idle,dead";
    let results = run_fleet(&[phases, "--workers=2,6", "--seconds=3", "--restarts=1"]);
    let phases = Vec::from_iter(results.iter().map(|result| &result["phase"]));
    assert_eq!(phases, ["restart", "idle", "restart", "idle", "dead"]);
    for result in &results[..4] {
        let count = |field: &str| result[field].as_u64().unwrap();
        // Each worker of a restart deletes its two keys, and writes them again.
        let records_for_each = if result["phase"] == "idle" { 0 } else { 4 };
        assert_eq!(count("records"), records_for_each * count("workers"));
        assert!(count("client_connections") >= count("workers"), "{result}");
        assert!(count("client_segments") > 0, "{result}");
        assert!(count("sent_to_clients_bytes") > 0, "{result}");
        assert!(count("sent_bytes") > count("sent_to_clients_bytes"));
    }
    assert_eq!(results[4]["false_expiries"], 0);
    assert!(results[4]["disappeared_after_s"].is_number());

    let page = redraw_page("fleet", "phases", &results);
    let row = "| a restart of the fleet | records | Quorate | 8 | 24 | 3 |";
    assert!(page.contains(row), "{page}");
    assert!(
        page.contains("| a worker dies | Quorate | 6 | 0 | 0 |"),
        "{page}"
    );
}

#[test]
fn each_fault_changes_the_leader_and_no_worker_expires() {
    let results = run_fleet(&["--workers=4", "--phases=kill,hang,transfer,rolling"]);
    assert_eq!(results.len(), 4);
    for result in &results {
        assert!(result["elections"].as_u64() > Some(0), "{result}");
        assert_eq!(result["false_expiries"], 0, "{result}");
    }
}
