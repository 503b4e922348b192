//! Tests of the clients, loads and sites that `rivals` offers.

use crate::common::{BENCH, bench};
use serde_json::Value;
use std::process::Command;

/// Runs one short round of Quorate alone, and returns its runs.
fn run_rivals(flags: &[&str]) -> Vec<Value> {
    let short = [
        "rivals",
        "--systems=quorate",
        "--rounds=1",
        "--seconds=0.3",
        "--warmup-seconds=0",
        "--prepared-mib=1",
    ];
    serde_json::from_value(bench(&[&short, flags].concat())).unwrap()
}

#[test]
fn both_clients_of_quorate_run_the_chosen_loads_and_report_cpu_use() {
    let runs = run_rivals(&["--loads=64x4,500/s"]);
    let systems = Vec::from_iter(runs.iter().map(|run| &run["system"]));
    assert_eq!(systems, ["Quorate", "Quorate, single requests"].repeat(2));
    for run in &runs[..2] {
        assert_eq!(run["in_flight"], 64);
        assert_eq!(run["connections"], 4);
    }
    // Only an open loop is sure to have commits on a machine that stalls.
    for run in &runs[2..] {
        assert_eq!(run["rate"], 500);
        for field in [
            "p99_us",
            "nodes_cpus",
            "nodes_cpu_us_per_record",
            "client_cpus",
            "client_cpu_us_per_record",
        ] {
            assert!(run[field].is_number(), "{run}");
        }
    }
}

#[test]
fn round_numbers_continue_when_the_systems_are_restarted() {
    let runs = run_rivals(&["--loads=500/s", "--starts=2"]);
    let rounds = Vec::from_iter(runs.iter().map(|run| &run["round"]));
    assert_eq!(rounds, [1, 1, 2, 2]);
}

#[test]
fn the_systems_swap_their_order_between_starts() {
    let quorate = std::path::Path::new(BENCH).with_file_name("quorate");
    let runs = run_rivals(&[
        "--systems=baseline",
        &format!("--baseline={}", quorate.display()),
        "--quorate-clients=appender",
        "--loads=500/s",
        "--starts=2",
    ]);
    let systems = Vec::from_iter(runs.iter().map(|run| &run["system"]));
    let baseline = "Quorate, baseline";
    assert_eq!(systems, ["Quorate", baseline, baseline, "Quorate"]);
}

/// The bounds are lower ones, which no slow machine can break.
#[test]
fn commit_latency_includes_the_simulated_network_and_disk_delays() {
    let runs = run_rivals(&[
        "--loads=20/s",
        "--on-volumes",
        "--request-us=5000",
        "--client-round-trip-us=40000",
        "--control-writer",
    ]);
    assert_eq!(runs.len(), 2);
    for run in runs {
        assert!(run["p50_us"].as_f64() >= Some(45_000.0), "{run}");
        assert!(run["control_max_us"].as_f64() >= Some(5_000.0), "{run}");
    }
}

#[test]
fn a_flag_that_would_be_ignored_is_refused() {
    for (flags, advice) in [
        ("--request-us=100", "--on-volumes"),
        ("--client-round-trip-us=100", "only quorate and baseline"),
        ("--measure=tools --loads=1", "--measure commits"),
        ("--measure=fsync --on-volumes", "takes neither"),
        ("--measure=tools --starts=2", "--starts needs"),
    ] {
        let output = Command::new(BENCH)
            .arg("rivals")
            .args(flags.split(' '))
            .output()
            .unwrap();
        let said = String::from_utf8_lossy(&output.stderr);
        assert!(!output.status.success() && said.contains(advice), "{said}");
    }
}
