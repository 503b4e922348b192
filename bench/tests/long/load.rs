//! Smoke tests of the `commit`, `compare`, `settings` and `volumes` benchmarks.

use crate::common::{BENCH, bench, build_without_uring};
use std::net::TcpListener;
use std::process::Command;

#[test]
fn commit_runs_without_io_uring_and_ignores_the_bootstrap_server_variable() {
    let dir = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let named = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = named.local_addr().unwrap().to_string();
    let output = Command::new(build_without_uring(dir.path()))
        .args([BENCH, "commit", "--json", "--clients=1"])
        .args(["--seconds=0.1", "--warmup-seconds=0"])
        .env("QUORATE_BOOTSTRAP_SERVER", &address)
        .current_dir(&dir)
        .output()
        .unwrap();
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{said}");
    for words in ["uses threads", &address, "a scratch quorum", "1 client:"] {
        assert!(said.contains(words), "{words}: {said}");
    }
    let rows: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(rows[0]["version"], env!("CARGO_PKG_VERSION"));
    assert_eq!(rows[0]["record_size"], 256);
    assert!(rows[0]["target"].as_str().unwrap().contains("scratch"));
    named.set_nonblocking(true).unwrap();
    assert!(named.accept().is_err(), "the named quorum was contacted");
}

#[test]
fn commit_ends_with_an_unreachable_rate_and_reports_its_unsent_commits() {
    // One client would need hours for these commits.
    let load = ["--rate=100000000", "--seconds=0.5", "--warmup-seconds=0.5"];
    let rows = bench(&[&["commit", "--clients=1"], &load[..]].concat());
    let shortfall = &rows[0]["rate_not_reached"];
    assert_eq!(shortfall["offered_per_s"], 1e8, "{rows}");
    let unsent = shortfall["unsent_commits"].as_u64().unwrap();
    assert!((49_000_000..=50_000_000).contains(&unsent), "{rows}");
}

#[test]
fn the_commit_command_measures_library_appends_and_conditional_puts() {
    for call in ["append", "conditional-put"] {
        let load = [
            "--clients",
            "40",
            "--seconds",
            "0.2",
            "--warmup-seconds",
            "0",
        ];
        let rows = bench(&[&["commit", "--library", call], &load[..]].concat());
        assert!(rows[0]["commits_per_s"].as_f64().unwrap() > 0.0, "{rows}");
    }
}

#[test]
fn compare_prints_a_row_for_each_load_and_system() {
    let cells = [
        "--in-flight",
        "1,16",
        "--record-size",
        "256",
        "--rate",
        "20",
    ];
    let blocks = ["--peers", "echo", "--seconds", "0.5", "--rounds", "1"];
    let rows = bench(&[&["compare"], &cells[..], &blocks[..]].concat());
    let names = rows.as_array().unwrap().iter().map(|row| &row["name"]);
    let all = ["quorate", "quorate, not pinned", "echo"];
    let expected = all.into_iter().chain(all).chain(["quorate"]);
    assert!(names.eq(expected), "{rows}");
    assert_eq!(rows[6]["loop"], "open");
    // Check the single-client row, because concurrent commits share their flushes.
    let ours = &rows[3];
    assert_eq!(ours["load"], 1.0);
    assert!(
        ours["disk_flushes_per_commit"].as_f64().unwrap() > 0.5,
        "{ours}"
    );
}

#[test]
fn the_settings_command_applies_the_network_delay_between_voters() {
    let rows = bench(&[
        "settings",
        "--set",
        "fetch.hw.linger.ms=0",
        "--delay-ms",
        "0,5",
        "--clients",
        "1",
        "--seconds",
        "0.2",
        "--rounds",
        "3",
    ]);
    let find = |setting: &str, delay_ms: f64| {
        let mut rows = rows.as_array().unwrap().iter();
        rows.find(|row| row["setting"] == setting && row["delay_ms"] == delay_ms)
            .unwrap_or_else(|| panic!("no {setting} with {delay_ms} ms in {rows:?}"))
    };
    // The delay applies twice: to the records and to their acknowledgement.
    assert!(find("defaults", 5.0)["p50_us"].as_f64().unwrap() > 10_000.0);
    find("defaults", 0.0);
    find("fetch.hw.linger.ms=0", 5.0);
    find("defaults, no relay", 0.0);
}

#[test]
fn the_volumes_command_applies_the_network_delay_and_counts_disk_traffic() {
    let site = ["--volume=.,.,.", "--round-trip-us=10000"];
    let rows = bench(&[&["volumes", "--loads=lone", "--seconds=1"], &site[..]].concat());
    for (index, system) in ["floor", "quorate"].into_iter().enumerate() {
        assert_eq!(rows[index]["system"], system);
        assert!(rows[index]["p50_us"].as_f64().unwrap() > 10_000.0, "{rows}");
    }
    // Each 256-byte record costs a 4 KiB data block and a 4 KiB mark.
    assert!(rows[1]["traffic"].as_f64().unwrap() >= 32.0, "{rows}");
}

#[test]
fn a_soak_run_counts_each_commit_in_the_interval_of_its_scheduled_start() {
    let rows = bench(&["soak", "--seconds=1", "--intervals=2", "--rate=200"]);
    let counts = rows.as_array().unwrap().iter().map(|row| &row["commits"]);
    assert!(counts.eq([100, 100]), "{rows}");
}

#[test]
fn the_loops_command_reports_cpu_time_for_each_thread_of_a_voter() {
    let rows = bench(&["loops", "--seconds=0.1"]);
    for (index, expected) in [
        (0, [true, false, false]),
        (6, [true, true, false]),
        (12, [true; 3]),
    ] {
        let found = ["raft_us", "log_us", "client_us"].map(|key| rows[index][key].is_number());
        assert_eq!(found, expected, "{rows}");
    }
}

#[test]
fn no_commit_is_faster_than_the_flush_of_a_majority() {
    let rows = bench(&["rivals", "--measure=fsync", "--systems=quorate"]);
    assert_eq!(rows[0]["waits_for_majority"], true, "{rows}");
}
