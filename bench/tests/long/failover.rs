//! Checks that a failover does not wait for the fetch timeout, and runs the other benchmarks of
//! leader changes once. Use the commands themselves for precise numbers.

use crate::common::{BENCH, bench};
use std::path::Path;

/// The default fetch timeout, after which followers give up on a silent leader at the latest.
const DEFAULT_FETCH_TIMEOUT_MS: f64 = 2_000.0;

/// A fetch timeout that is far longer than an election, even on a stalling machine.
const LONG_FETCH_TIMEOUT_MS: f64 = 16_000.0;

/// Runs `failover` with these flags, and returns the median time of three rounds.
fn failover_ms(flags: &str) -> f64 {
    let command = format!("failover --rounds=3 {flags}");
    let report = bench(&command.split(' ').collect::<Vec<_>>());
    println!("{report}");
    assert_eq!(report[0]["rounds"], 3, "{report}");
    report[0]["p50_ms"].as_f64().unwrap()
}

#[test]
fn failover_after_sigkill_or_sigterm_is_faster_than_the_fetch_timeout() {
    let timeout = format!("--set controller.quorum.fetch.timeout.ms={LONG_FETCH_TIMEOUT_MS}");
    for fault in ["kill", "term"] {
        let median_ms = failover_ms(&format!("--fault {fault} {timeout}"));
        assert!(median_ms < LONG_FETCH_TIMEOUT_MS / 2.0);
    }
}

#[test]
fn client_commits_again_after_its_leader_hangs_or_is_cut_off() {
    // The benchmark fails unless the client commits.
    for fault in ["stop", "partition"] {
        assert!(failover_ms(&format!("--fault {fault} --client quorate")) > 0.0);
    }
}

/// This test needs an idle machine, because followers rightly wait longer for a leader that has
/// stalled before. It cannot use a longer fetch timeout, which would turn the detector off.
#[test]
fn a_silent_leader_is_replaced_before_the_fetch_timeout() {
    for fault in ["stop", "partition"] {
        let median_ms = failover_ms(&format!("--fault {fault} --client quorate"));
        assert!(median_ms < 0.9 * DEFAULT_FETCH_TIMEOUT_MS);
    }
}

#[test]
fn baseline_program_gets_the_same_number_of_rounds() {
    // The first round builds this program, if necessary.
    let program = Path::new(BENCH).with_file_name("quorate");
    let baseline = format!("--baseline={}", program.display());
    let report = bench(&["failover", "--fault=kill", "--rounds=2", &baseline]);
    assert_eq!(report[0]["baseline"]["rounds"], 2, "{report}");
}

#[test]
fn failover_with_a_slow_voter_reports_its_flushes_and_elections() {
    let report = bench(&["slow-voter", "--flush-ms=100", "--rounds=1"]);
    let failover = &report[0]["failovers"][0];
    assert!(failover["flushes"].as_f64() >= Some(1.0), "{report}");
    assert!(failover["elections"].as_u64() >= Some(1), "{report}");
}

#[test]
fn transfer_to_a_far_voter_reports_the_pause_of_each_round() {
    let report = bench(&["transfer", "--rounds=2"]);
    let transfers = report[0]["transfers"].as_array().unwrap();
    assert_eq!(transfers.len(), 2, "{report}");
    for transfer in transfers {
        // The first commit of the far voter alone takes a round trip.
        let least = if transfer["succeeded"] == true {
            1.0
        } else {
            0.0
        };
        assert!(
            transfer["pause_round_trips"].as_f64() > Some(least),
            "{report}"
        );
    }
}
