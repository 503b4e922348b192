//! Tests divergence detection from the perspective of one of three voters.

use super::*;
use quorate_format::StateImageMetadata;

fn view(end: i64, text: &'static str) -> Arc<PendingStateSave> {
    let saved = StateImageMetadata {
        applied_end_offset: Offset(end),
        version: 1,
    };
    let view = PendingStateSave::new(saved, Box::new(|out| out.write_all(text.as_bytes())));
    view.serialize_in_chunks(|_| Ok::<(), ()>(()))
        .unwrap()
        .unwrap();
    Arc::new(view)
}

fn save(hashes: &mut DivergenceDetector, ms: u64, end: i64, text: &'static str) {
    hashes.on_state_captured(view(end, text));
    hashes.collect_snapshot_hashes(Instant(0).plus_ms(ms), Offset(end));
}

/// Builds the report of a voter that loaded a snapshot at `loaded` and saved `text` at `end`.
fn voter(loaded: i64, end: i64, text: &'static str) -> NodeState {
    let mut hashes = DivergenceDetector::new(Offset(loaded));
    save(&mut hashes, 0, end, text);
    NodeState {
        version: 1,
        ..hashes.build_hash_report()
    }
}

fn check(hashes: &mut DivergenceDetector, end: i64, text: &'static str, others: &[NodeState]) {
    save(hashes, 0, end, text);
    let own = NodeState {
        version: 1,
        ..hashes.build_hash_report()
    };
    hashes.compare_with_voters(1, 3, &[others, &[own]].concat());
}

/// Runs the test of snapshot determinism to its end, and returns whether the node must stop.
/// `text_at` gives the snapshot's content at each time in milliseconds.
fn stops(hashes: &mut DivergenceDetector, end: i64, text_at: impl Fn(u64) -> &'static str) -> bool {
    for ms in (0..5_000).step_by(100) {
        match hashes.advance_determinism_check(Instant(0).plus_ms(ms)) {
            Ok(true) => save(hashes, ms, end, text_at(ms)),
            Ok(false) => {}
            Err(_) => return true,
        }
    }
    assert!(!hashes.is_checking_determinism());
    false
}

fn outvoted(own: &'static str, others: &'static str) -> DivergenceDetector {
    let mut hashes = DivergenceDetector::default();
    let other = voter(0, 10, others);
    check(&mut hashes, 10, own, &[other.clone(), other]);
    assert_eq!(hashes.divergence_offset, Some(Offset(10)));
    hashes
}

#[test]
fn node_with_a_diverged_state_hash_stops_after_its_determinism_check() {
    assert!(stops(&mut outvoted("a=2", "a=1"), 12, |_| "a=3"));
}

#[test]
fn nondeterministic_snapshot_order_does_not_shut_down_any_node() {
    let mut hashes = outvoted("a=1 b=2 ", "b=2 a=1 ");
    assert!(!stops(&mut hashes, 12, |_| "a=1 b=2 "));
}

#[test]
fn hash_mismatch_from_a_timestamp_in_the_snapshot_does_not_shut_down_any_node() {
    let mut hashes = outvoted("a=1 at 7", "a=1 at 6");
    let with_clock = |ms| if ms < 1_000 { "a=1 at 8" } else { "a=1 at 9" };
    assert!(!stops(&mut hashes, 12, with_clock));
    let other = voter(0, 20, "a=1 at 10");
    check(&mut hashes, 20, "a=1 at 11", &[other.clone(), other]);
    assert!(!hashes.is_checking_determinism());
}

#[test]
fn hash_mismatch_between_application_versions_raises_the_alarm_without_a_shutdown() {
    let mut hashes = DivergenceDetector::default();
    let newer = NodeState {
        version: 2,
        ..voter(0, 10, "a=1")
    };
    check(&mut hashes, 10, "a=2", &[newer.clone(), newer]);
    assert_eq!(hashes.divergence_offset, Some(Offset(10)));
    assert!(!hashes.is_checking_determinism());
}

#[test]
fn divergence_alarm_is_cleared_by_the_operator_but_not_by_copied_snapshots() {
    let mut hashes = DivergenceDetector::default();
    let copy = |end, text| voter(5, end, text);
    check(&mut hashes, 10, "x", &[copy(10, "x"), voter(0, 10, "y")]);
    for end in [20, 30, 40] {
        check(
            &mut hashes,
            end,
            "x",
            &[copy(end, "x"), voter(15, end, "x")],
        );
        assert_eq!(hashes.divergence_offset, Some(Offset(10)));
    }
    hashes.dismiss_alarm();
    check(&mut hashes, 50, "x", &[copy(50, "x"), voter(15, 50, "x")]);
    assert_eq!(
        (hashes.divergence_offset, hashes.last_divergence_free_offset),
        (None, Offset(50))
    );
}

#[test]
fn divergence_alarm_clears_when_a_majority_independently_computes_the_same_hash() {
    let mut hashes = DivergenceDetector::default();
    check(
        &mut hashes,
        10,
        "x",
        &[voter(0, 10, "x"), voter(0, 10, "y")],
    );
    assert_eq!(hashes.divergence_offset, Some(Offset(10)));
    check(
        &mut hashes,
        20,
        "x",
        &[voter(0, 20, "x"), voter(15, 20, "x")],
    );
    assert_eq!(hashes.divergence_offset, None);
}
