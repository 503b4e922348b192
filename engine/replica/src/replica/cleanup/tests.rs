//! Tests retention and compaction on a quorum of three replicas.

mod quorum;

use crate::replica::CommittedRead;
use quorate_format::{CleanupPolicy, ConditionSupport};
use quorate_raft::{Mutant, Offset, PlantedBug};
use quorum::{Quorum, RecordSummary};

const COMPACT: &[&str] = &["cleanup.policy=compact", "delete.retention.ms=20000"];
const DELETE: &[&str] = &["cleanup.policy=delete", "retention.ms=60000"];
const HOUR_MS: i64 = 3_600_000;

/// Appends 80 KiB, which is five segments.
fn fill(quorum: &mut Quorum) {
    for _ in 0..40 {
        quorum.put("filler", 2048);
    }
}

fn of_key(seen: &[RecordSummary], key: &str) -> Vec<bool> {
    let own = seen.iter().filter(|(_, other, _)| other == key);
    own.map(|(.., has_value)| *has_value).collect()
}

fn earliest(quorum: &mut Quorum, node: usize) -> i64 {
    quorum.replica(node).earliest_offset().0
}

/// Asserts that `case` passes normally, and that it fails with `mutant` if mutants are enabled.
fn holds_without(mutant: Mutant, case: impl Fn(Option<Mutant>) -> bool) {
    assert!(case(None));
    assert!(!PlantedBug::IS_COMPILED_IN || !case(Some(mutant)));
}

#[test]
fn tombstone_is_kept_while_any_voter_still_serves_the_deleted_value() {
    holds_without(Mutant::DeletionsExpireAlone, |mutant| {
        let mut quorum = Quorum::new(COMPACT);
        let leader = quorum.leader();
        let slow = quorum.follower();
        quorum.replica(leader).raft.plant_bug(mutant);
        quorum.nodes[slow].holds_snapshots = true;
        let value = quorum.put("user", 10);
        quorum.put("user", 0);
        for _ in 0..3 {
            fill(&mut quorum);
            quorum.advance_time(25_000);
        }
        // A reader takes the value from one voter and the rest from another.
        quorum.elect(slow);
        assert_eq!(of_key(&quorum.read(None), "user"), [true, false]);
        quorum.elect(leader);
        of_key(&quorum.read(Some(value + 1)), "user") == [false]
    });
}

#[test]
fn idle_log_compacts_and_expires_all_tombstones_except_the_last() {
    let mut quorum = Quorum::new(COMPACT);
    for (key, bytes) in [
        ("a", 10),
        ("b", 10),
        ("b", 10),
        ("c", 10),
        ("a", 0),
        ("c", 0),
    ] {
        quorum.put(key, bytes);
    }
    let leader = quorum.leader();
    let end = quorum.replica(leader).consumer_high_watermark();
    let mut seconds_until = |wanted: &[bool]| {
        let is_reached = |_: &u32| {
            quorum.advance_time(1_000);
            of_key(&quorum.read(None), "a") == wanted
        };
        (1..100).find(is_reached).expect("it never happens")
    };
    seconds_until(&[false]);
    assert!(seconds_until(&[]) > 20);
    quorum.advance_time(100_000);
    assert_eq!(quorum.replica(leader).consumer_high_watermark(), end);
    let committed = quorum.replica(leader).raft.high_watermark();
    assert_eq!(committed, end.map(|end| Offset(end.0 + 1)), "one filler");
    for node in 0..3 {
        quorum.elect(node);
        let seen = quorum.read(None);
        let kept = ["a", "b", "c"].map(|key| of_key(&seen, key));
        assert_eq!(kept, [vec![], vec![true], vec![false]], "node {node}");
    }
}

#[test]
fn compaction_lag_keeps_overwritten_values_for_its_time_on_every_voter() {
    let mut quorum = Quorum::new(&[COMPACT, &["min.compaction.lag.ms=120000"]].concat());
    quorum.put("user", 10);
    quorum.put("user", 10);
    quorum.advance_time(100_000);
    quorum.put("user", 10);
    quorum.put("user", 0);
    fill(&mut quorum);
    quorum.advance_time(15_000);
    assert_eq!(of_key(&quorum.read(None), "user").len(), 4);
    quorum.advance_time(45_000);
    for node in 0..3 {
        quorum.elect(node);
        assert_eq!(of_key(&quorum.read(None), "user"), [true, true, false]);
    }
    quorum.advance_time(120_000);
    assert!(!of_key(&quorum.read(None), "user").contains(&true));
}

/// The slow node simulates an offline observer, whose compaction the voters do not wait for.
#[test]
fn deleted_value_does_not_reappear_after_tombstone_expiry_and_a_policy_change() {
    for policy in [&["cleanup.policy=keep"], &["cleanup.policy=delete"]] {
        let mut quorum = Quorum::new(COMPACT);
        let leader = quorum.leader();
        let slow = quorum.follower();
        quorum.nodes[slow].holds_snapshots = true;
        quorum.nodes[slow].claims_compaction = true;
        quorum.put("user", 10);
        quorum.put("user", 0);
        for _ in 0..3 {
            fill(&mut quorum);
            quorum.advance_time(25_000);
        }
        assert!(of_key(&quorum.read(None), "user").is_empty());
        quorum.kill(slow);
        quorum.set(policy);
        quorum.put("kept", 10);
        quorum.put("kept", 10);
        quorum.advance_time(2_000);
        for node in [leader, 3 - leader - slow] {
            quorum.kill(node);
            quorum.start(node);
        }
        quorum.start(slow);
        quorum.leader();
        quorum.advance_time(2_000);
        quorum.elect(slow);
        quorum.advance_time(1_000);
        let read = quorum.read_committed(slow, Offset(0), 4096);
        assert!(matches!(read, CommittedRead::NotAvailable), "{read:?}");
        quorum.nodes[slow].holds_snapshots = false;
        quorum.advance_time(5_000);
        let seen = quorum.read(None);
        assert!(!of_key(&seen, "user").contains(&true), "{policy:?}");
        assert_eq!(of_key(&seen, "kept"), [true, true]);
    }
}

#[test]
fn damaged_snapshot_is_not_replaced_by_one_older_than_the_pending_log_start() {
    let mut quorum = Quorum::new(COMPACT);
    let leader = quorum.leader();
    let damaged = quorum.follower();
    fill(&mut quorum);
    quorum.advance_time(25_000);
    quorum.nodes[leader].holds_snapshots = true;
    quorum.nodes[damaged].holds_trims = true;
    fill(&mut quorum);
    quorum.put("between", 10);
    fill(&mut quorum);
    quorum.advance_time(25_000);
    quorum.nodes[damaged].holds_snapshots = true;
    quorum.damage_snapshot(damaged);
    quorum.advance_time(30_000);
    quorum.nodes[damaged].holds_trims = false;
    quorum.advance_time(1_000);
    quorum.nodes[damaged].holds_snapshots = false;
    quorum.nodes[leader].holds_snapshots = false;
    quorum.advance_time(25_000);
    quorum.elect(damaged);
    assert_eq!(of_key(&quorum.read(None), "between"), [true]);
}

#[test]
fn tombstones_are_kept_while_a_voter_sends_no_cleanup_reports() {
    let mut quorum = Quorum::new(COMPACT);
    let silent = quorum.follower();
    quorum.nodes[silent].omits_cleanup_reports = true;
    quorum.put("user", 0);
    for _ in 0..3 {
        fill(&mut quorum);
        quorum.advance_time(30_000);
    }
    assert_eq!(of_key(&quorum.read(None), "user"), [false]);
}

/// Returns whether a node that was down while `policy` was briefly active still has all records
/// after catching up.
fn keeps_all_after_catching_up(policy: &[&str], mutant: Option<Mutant>) -> bool {
    let mut quorum = Quorum::new(&[]);
    let late = quorum.follower();
    quorum.kill(late);
    let leader = quorum.leader();
    quorum.replica(leader).snapshots.interval_bytes = 1 << 30;
    quorum.set(policy);
    (0..8).for_each(|_| fill(&mut quorum));
    quorum.set(&["cleanup.policy=keep"]);
    quorum.advance_time(70_000);
    quorum.start(late);
    quorum.replica(late).raft.plant_bug(mutant);
    quorum.nodes[late].is_slow = true;
    quorum.advance_time(30_000);
    quorum.nodes[late].is_slow = false;
    quorum.elect(late);
    quorum.read(None).len() == 320
}

#[test]
fn lagging_node_deletes_nothing_under_a_superseded_policy() {
    holds_without(Mutant::FollowerExpires, |mutant| {
        keeps_all_after_catching_up(DELETE, mutant)
    });
}

#[test]
fn lagging_node_compacts_nothing_under_a_superseded_policy() {
    holds_without(Mutant::ReplacedPolicyUsed, |mutant| {
        keeps_all_after_catching_up(COMPACT, mutant)
    });
}

#[test]
fn snapshot_is_cancelled_when_its_policy_is_replaced() {
    let mut quorum = Quorum::new(&[]);
    fill(&mut quorum);
    let leader = quorum.leader();
    quorum.nodes[leader].holds_snapshots = true;
    quorum.set(&["cleanup.policy=delete", "retention.bytes=1"]);
    quorum.advance_time(2_000);
    assert!(
        quorum
            .replica(leader)
            .log_keeping()
            .making_percent
            .is_some()
    );
    quorum.set(&["cleanup.policy=keep"]);
    quorum.nodes[leader].holds_snapshots = false;
    quorum.advance_time(2_000);
    assert_eq!(quorum.read(None).len(), 40);
}

#[test]
fn enabling_key_conditions_waits_for_the_old_leaders_retention_report() {
    let mut quorum = Quorum::new(DELETE);
    fill(&mut quorum);
    let first = quorum.leader();
    // The responses of such a node omit its removals, as if it had crashed before the next one.
    quorum.nodes[first].omits_cleanup_reports = true;
    quorum.nodes[first].holds_trims = true;
    quorum.advance_time(65_000);
    let removed_end = earliest(&mut quorum, first);
    quorum.set(&["cleanup.policy=keep"]);
    quorum.kill(first);
    let second = quorum.leader();
    quorum.advance_time(2_000);
    assert!(earliest(&mut quorum, second) < removed_end);
    let awaited = |quorum: &mut Quorum| {
        let now = quorum.now(second);
        quorum.replica(second).voters_blocking_policy_change(
            now,
            CleanupPolicy::default(),
            ConditionSupport::On,
        )
    };
    assert_eq!(awaited(&mut quorum).len(), 1);

    quorum.nodes[first].omits_cleanup_reports = false;
    quorum.start(first);
    quorum.advance_time(5_000);
    assert_eq!(quorum.leader(), second);
    assert!(awaited(&mut quorum).is_empty());
    for node in 0..3 {
        assert_eq!(earliest(&mut quorum, node), removed_end, "node {node}");
    }
}

#[test]
fn enabling_key_conditions_does_not_wait_for_followers_that_have_compacted_since_a_removal() {
    let mut quorum = Quorum::new(DELETE);
    fill(&mut quorum);
    // The removed range then ends with a control record.
    let leader = quorum.follower();
    quorum.elect(leader);
    quorum.advance_time(80_000);
    quorum.nodes[leader].holds_snapshots = true;
    quorum.set(COMPACT);
    fill(&mut quorum);
    quorum.advance_time(25_000);
    quorum.set(&["cleanup.policy=keep"]);
    quorum.nodes[leader].holds_snapshots = false;
    quorum.advance_time(5_000);
    let now = quorum.now(leader);
    let awaited = quorum.replica(leader).voters_blocking_policy_change(
        now,
        CleanupPolicy::default(),
        ConditionSupport::On,
    );
    assert!(awaited.is_empty(), "{awaited:?}");
}

fn nobody_removes_with_a_clock_ahead(of_leader: bool, mutant: Option<Mutant>) -> bool {
    let mut quorum = Quorum::new(DELETE);
    fill(&mut quorum);
    let node = if of_leader {
        quorum.leader()
    } else {
        quorum.follower()
    };
    quorum.replica(node).raft.plant_bug(mutant);
    quorum.nodes[node].clock_ahead_ms = HOUR_MS;
    quorum.advance_time(12_000);
    (0..3).all(|node| earliest(&mut quorum, node) == 0)
}

#[test]
fn fast_clock_does_not_expire_records_early() {
    holds_without(Mutant::FollowerExpires, |mutant| {
        nobody_removes_with_a_clock_ahead(false, mutant)
    });
    holds_without(Mutant::ClockUnchecked, |mutant| {
        nobody_removes_with_a_clock_ahead(true, mutant)
    });
}

#[test]
fn clock_report_from_before_a_leader_clock_jump_is_ignored() {
    let mut quorum = Quorum::new(DELETE);
    fill(&mut quorum);
    let leader = quorum.leader();
    let follower = quorum.follower();
    quorum.nodes[follower].clock_ahead_ms = HOUR_MS;
    quorum.advance_time(2_000);
    quorum.kill(follower);
    quorum.nodes[leader].clock_ahead_ms = HOUR_MS;
    quorum.advance_time(15_000);
    assert_eq!(earliest(&mut quorum, leader), 0);
}

#[test]
fn disk_full_state_clears_when_the_failed_snapshot_is_no_longer_due() {
    let mut quorum = Quorum::new(DELETE);
    let follower = quorum.follower();
    let now = quorum.now(follower);
    let error = quorate_storage::StorageError {
        operation: quorate_storage::Operation::Write,
        path: "snapshot".into(),
        position: 0,
        source: std::io::Error::from_raw_os_error(28),
    };
    let replica = quorum.replica(follower);
    replica.record_snapshot_result(now, Err(&error.into()));
    assert!(replica.is_disk_full());
    quorum.advance_time(3_000);
    assert!(!quorum.replica(follower).is_disk_full());
}

#[test]
fn leader_with_a_wrong_clock_expires_nothing_until_the_clock_is_corrected() {
    let mut quorum = Quorum::new(DELETE);
    let leader = quorum.leader();
    quorum.nodes[leader].clock_ahead_ms = -HOUR_MS;
    fill(&mut quorum);
    quorum.advance_time(90_000);
    assert_eq!(quorum.read(None).len(), 40);
    quorum.nodes[leader].clock_ahead_ms = 0;
    quorum.advance_time(2_000);
    assert_eq!(quorum.read(None), []);
}

#[test]
fn records_expire_on_time_whatever_their_timestamps() {
    for timestamp in [-1, 1_700_000_000_000_000, i64::MAX] {
        let mut quorum = Quorum::new(DELETE);
        quorum.advance_time(55_000);
        for _ in 0..40 {
            quorum.put_at(timestamp, "key", 2048);
        }
        quorum.advance_time(59_000);
        assert_eq!(quorum.read(None).len(), 40, "{timestamp}");
        quorum.advance_time(4_000);
        for node in 0..3 {
            let replica = quorum.replica(node);
            let end = replica.raft.log_end_offset();
            assert_eq!(
                (replica.earliest_offset(), replica.segment_index.bytes()),
                (end, 0)
            );
        }
        // The record of a new leader does not count.
        let next = quorum.follower();
        quorum.elect(next);
        let end = quorum.replica(next).consumer_high_watermark().unwrap();
        assert_eq!(quorum.replica(next).earliest_for_list_offsets(end), end);
        let offset = quorum.put("new", 10);
        (0..3).for_each(|node| quorum.kill(node));
        (0..3).for_each(|node| quorum.start(node));
        assert_eq!(quorum.read(None), [(offset, "new".into(), true)]);
    }
}

#[test]
fn consumer_that_has_read_all_expired_records_gets_the_next_one() {
    let mut quorum = Quorum::new(DELETE);
    let read = quorum.put("old", 10) + 1;
    let next = quorum.follower();
    quorum.elect(next);
    quorum.advance_time(70_000);
    let offset = quorum.put("new", 10);
    assert!(earliest(&mut quorum, next) > read);
    for node in 0..3 {
        quorum.elect(node);
        assert_eq!(quorum.read(Some(read)), [(offset, "new".into(), true)]);
        let missed = quorum.read_committed(node, Offset(read - 1), 100);
        assert_eq!(missed, CommittedRead::OutOfRange);
    }
}

#[test]
fn records_removed_by_the_leader_are_removed_everywhere_despite_a_policy_change() {
    for policy in [COMPACT, &["cleanup.policy=keep"]] {
        let mut quorum = Quorum::new(DELETE);
        let late = quorum.follower();
        quorum.put("old", 10);
        quorum.advance_time(30_000);
        let kept = quorum.put("kept", 10);
        quorum.kill(late);
        quorum.advance_time(35_000);
        quorum.set(policy);
        quorum.start(late);
        quorum.advance_time(3_000);
        quorum.elect(late);
        assert_eq!(quorum.read(None), [(kept, "kept".into(), true)]);
    }
}

#[test]
fn new_leader_removes_the_records_that_the_previous_leader_removed() {
    let mut quorum = Quorum::new(DELETE);
    let leader = quorum.leader();
    let late = quorum.follower();
    quorum.nodes[late].holds_snapshots = true;
    fill(&mut quorum);
    quorum.advance_time(70_000);
    assert!(earliest(&mut quorum, leader) > 0);
    quorum.set(&["cleanup.policy=keep"]);
    quorum.put("new", 10);
    quorum.elect(late);
    quorum.nodes[late].holds_snapshots = false;
    quorum.advance_time(3_000);
    assert_eq!(quorum.read(None).len(), 1);
}

#[test]
fn restarts_do_not_stop_retention() {
    let mut quorum = Quorum::new(DELETE);
    quorum.put_at(i64::MAX, "key", 10);
    for _ in 0..5 {
        quorum.advance_time(20_000);
        (0..3).for_each(|node| quorum.kill(node));
        (0..3).for_each(|node| quorum.start(node));
    }
    assert_eq!(quorum.read(None), []);
}

#[test]
fn follower_applies_the_retention_of_a_leader_that_reports_only_its_log_start() {
    let mut quorum = Quorum::new(&["cleanup.policy=delete", "retention.bytes=20000"]);
    let leader = quorum.leader();
    let follower = quorum.follower();
    quorum.nodes[leader].omits_cleanup_reports = true;
    fill(&mut quorum);
    quorum.advance_time(5_000);
    assert!(earliest(&mut quorum, leader) > 20);
    assert_eq!(
        earliest(&mut quorum, follower),
        earliest(&mut quorum, leader)
    );
}

#[test]
fn slow_download_pins_only_its_own_snapshot() {
    let mut quorum = Quorum::new(COMPACT);
    let leader = quorum.leader();
    let stored = |quorum: &mut Quorum| quorum.replica(leader).snapshots.stored_snapshots().to_vec();
    fill(&mut quorum);
    quorum.advance_time(1_000);
    let loaded = stored(&mut quorum)[0].id;
    for _ in 0..5 {
        let now = quorum.now(leader);
        quorum
            .replica(leader)
            .snapshot_transfers
            .pin_for_backup(now, loaded);
        fill(&mut quorum);
        quorum.advance_time(1_000);
        let stored = stored(&mut quorum);
        assert_eq!((stored.len(), stored[0].id), (2, loaded));
        assert_eq!(quorum.snapshot_files(leader), 2);
    }
    quorum.advance_time(11_000);
    assert_eq!(quorum.snapshot_files(leader), 1);
}

#[test]
fn snapshot_after_a_trim_waits_for_its_space_reservation() {
    let mut quorum = Quorum::new(COMPACT);
    let leader = quorum.leader();
    let end = |quorum: &mut Quorum| quorum.replica(leader).snapshot().unwrap().id.offset;
    quorum.nodes[leader].holds_trims = true;
    fill(&mut quorum);
    quorum.advance_time(1_000);
    let first = end(&mut quorum);
    fill(&mut quorum);
    quorum.advance_time(1_000);
    assert_eq!(end(&mut quorum), first);
    let own = &mut quorum.nodes[leader];
    (own.holds_trims, own.holds_snapshots) = (false, true);
    quorum.advance_time(1_000);
    assert!(quorum.replica(leader).snapshots.is_creating_snapshot());
    assert!(quorum.replica(leader).reserved_snapshot_bytes() > 0);
}

#[test]
fn log_trimming_resumes_after_a_snapshot_install_interrupts_it() {
    let mut quorum = Quorum::new(COMPACT);
    let slow = quorum.follower();
    let log_start = |quorum: &mut Quorum| quorum.replica(slow).raft().log_start_offset();
    quorum.nodes[slow].holds_trims = true;
    fill(&mut quorum);
    quorum.advance_time(1_000);
    assert!(quorum.replica(slow).snapshots.is_trimming());
    quorum.nodes[slow].is_slow = true;
    while log_start(&mut quorum) == Offset(0) {
        (0..4).for_each(|_| fill(&mut quorum));
        quorum.advance_time(500);
    }
    quorum.nodes[slow].is_slow = false;
    quorum.nodes[slow].holds_trims = false;
    quorum.advance_time(1_000);

    let before = log_start(&mut quorum);
    fill(&mut quorum);
    quorum.advance_time(1_000);
    assert!(log_start(&mut quorum) > before);
}

#[test]
fn compaction_superseded_by_a_snapshot_install_is_not_counted_as_failed() {
    let mut quorum = Quorum::new(COMPACT);
    let slow = quorum.follower();
    fill(&mut quorum);
    quorum.advance_time(1_000);
    quorum.nodes[slow].holds_snapshots = true;
    fill(&mut quorum);
    quorum.advance_time(1_000);
    let before = quorum.replica(slow).snapshot().unwrap().id;
    quorum.nodes[slow].is_slow = true;
    while quorum.replica(slow).snapshot().unwrap().id == before {
        (0..4).for_each(|_| fill(&mut quorum));
        quorum.advance_time(500);
    }
    quorum.nodes[slow].is_slow = false;
    quorum.advance_time(1_000);
    quorum.nodes[slow].holds_snapshots = false;
    quorum.advance_time(1_000);
    assert_eq!(quorum.replica(slow).snapshot_failures().count, 0);
}
