//! Tests that a slow `apply` throttles proposals, and that a stop lets in-flight calls finish.

use crate::quorum::{Counter, Quorum, add, count, leader, when_available, with_long_timeout};
use quorate_engine::{Error, Fault, Node};
use quorate_testbed::wait_for;
use std::sync::mpsc;
use std::time::Duration;

/// Starts three voters with the given `apply` delays, and waits until the leader knows that all
/// have caught up. Only such voters throttle proposals.
fn start(quorum: &Quorum, delays_ms: [u64; 3]) -> Vec<Node<Counter>> {
    let nodes = quorum.start_all_with(|id| Counter {
        delay: Duration::from_millis(delays_ms[usize::from(id)]),
        ..Counter::default()
    });
    for node in &nodes {
        assert_eq!(count(node), 0);
        wait_for("a current state", || node.health().is_current.then_some(()));
    }
    // A snapshot extends the log without a command. A report that includes its offset was sent
    // after the node had caught up.
    let end = when_available(|| nodes[0].snapshot_now()).unwrap();
    wait_for("the reports to the leader", || {
        let peers = when_available(|| nodes[0].peers()).unwrap();
        peers
            .iter()
            .all(|peer| peer.applied >= Some(end))
            .then_some(())
    });
    nodes
}

/// Floods node 0 with 30 s of work for the slow nodes, and asserts that the backlog stays bounded.
fn assert_flood_is_slowed(delays_ms: [u64; 3], leader: i32) {
    let quorum = Quorum::of(3);
    let nodes = start(&quorum, delays_ms);
    when_available(|| nodes[0].transfer_leadership(leader)).unwrap();
    wait_for("the reports to the new leader", || {
        let peers = when_available(|| nodes[0].peers()).unwrap();
        peers
            .iter()
            .all(|peer| peer.applied.is_some())
            .then_some(())
    });
    let calls = Vec::from_iter((0..6000).map(|_| nodes[0].propose("+1")));
    let mut applied = 0;
    let mut refused = 0;
    let mut backlog_max = 0;
    for call in calls {
        match call.wait() {
            Ok(done) => {
                applied += 1;
                assert_eq!(done.output, applied);
            }
            Err(Error::NotCommitted(_)) => refused += 1,
            Err(error) => panic!("{error}"),
        }
        let faster = nodes[1].status().applied.max(nodes[2].status().applied);
        backlog_max = backlog_max.max(nodes[0].status().committed.saturating_sub(faster));
    }
    assert!(applied > 100 && refused > 3000, "{applied} {refused}");
    assert!(backlog_max < 1000, "{backlog_max}");
    nodes
        .iter()
        .for_each(|node| assert_eq!(count(node), applied));
}

#[test]
fn proposal_flood_on_a_follower_is_throttled_or_refused_with_no_unknown_outcome() {
    assert_flood_is_slowed([5, 5, 5], 1);
}

#[test]
fn fast_leader_is_throttled_to_the_apply_rate_of_a_slow_majority() {
    assert_flood_is_slowed([0, 5, 5], 0);
}

#[test]
fn fast_follower_is_throttled_to_the_apply_rate_of_a_slow_majority() {
    assert_flood_is_slowed([0, 5, 5], 1);
}

#[test]
fn one_slow_follower_does_not_throttle_proposals_or_delay_stale_reads() {
    let quorum = Quorum::of(3);
    let nodes = start(&quorum, [0, 0, 100]);
    when_available(|| nodes[0].transfer_leadership(0)).unwrap();
    let calls =
        Vec::from_iter((0..6000).map(|turn| nodes[turn % 2].propose(with_long_timeout("+1"))));
    calls.into_iter().for_each(|call| _ = call.wait().unwrap());
    assert_eq!(count(&nodes[1]), 6000);
    wait_for("its backlog", || {
        (nodes[2].status().committed > 6000).then_some(())
    });
    let seen = nodes[2].read_stale(|state| state.count).wait().unwrap();
    assert!(seen < 3000, "{seen}");
}

#[test]
fn proposal_window_stays_small_until_apply_latency_is_measured() {
    let quorum = Quorum::of(3);
    let nodes = start(&quorum, [2000, 2000, 2000]);
    let before = nodes[0].status().committed;
    let first = nodes[0].propose(with_long_timeout("+1"));
    let _others = Vec::from_iter((1..100).map(|_| nodes[0].propose("+1")));
    first.wait().unwrap();
    assert!(nodes[0].status().committed < before + 20);
}

#[test]
fn flood_of_local_reads_does_not_starve_apply() {
    let quorum = Quorum::of(1);
    let node = quorum.start(0, None);
    add(&node);
    let slow = |state: &Counter| {
        #[allow(clippy::disallowed_methods)] // the delay is an input, and blocks no event loop
        std::thread::sleep(Duration::from_millis(10));
        state.count
    };
    let reads = Vec::from_iter((0..400).map(|_| node.read_stale(slow)));
    let calls = Vec::from_iter((0..300).map(|_| node.propose(with_long_timeout("+1"))));
    calls.into_iter().for_each(|call| _ = call.wait().unwrap());
    assert_eq!(reads.into_iter().last().unwrap().wait(), Ok(301));
}

#[test]
fn shutdown_under_load_does_not_send_proposals_that_it_cannot_finish() {
    let quorum = Quorum::of(1);
    let slow: Counter = Counter {
        delay: Duration::from_millis(5),
        ..Counter::default()
    };
    let node = Node::start(quorum.config(0).format_if_empty(), slow).unwrap();
    add(&node);
    let calls = Vec::from_iter((0..3000).map(|_| node.propose("+1")));
    drop(node);
    let results = Vec::from_iter(calls.into_iter().map(|call| call.wait()));
    let unknown = results
        .iter()
        .filter(|one| matches!(one, Err(Error::Unknown(_))));
    assert!(unknown.count() < 50);
    assert!(matches!(results[2999], Err(Error::Stopped(_))));
}

#[test]
fn node_replaying_its_log_reports_not_caught_up_and_transfers_leadership() {
    let quorum = Quorum::of(3);
    let mut nodes = start(&quorum, [0, 0, 0]);
    (0..300).for_each(|_| _ = add(&nodes[0]));
    drop(nodes.pop());
    let slow: Counter = Counter {
        delay: Duration::from_millis(200),
        ..Counter::default()
    };
    let replaying = Node::start(quorum.config(2), slow).unwrap();
    wait_for("its leader", || replaying.status().leader);
    wait_for("its replay", || {
        (replaying.status().applied > 5).then_some(())
    });
    let health = replaying.health();
    assert_eq!(
        (health.is_current, health.fault),
        (false, Some(Fault::Behind))
    );

    // The result is ignored, because node 2 may pass the leadership on before the call notices.
    let epoch = nodes[0].status().epoch;
    drop(nodes[0].transfer_leadership(2));
    wait_for("another leader", || {
        let leads = |node: &Node<Counter>| node.status().leads && node.status().epoch > epoch;
        nodes.iter().any(leads).then_some(())
    });
    assert_eq!(when_available(|| nodes[1].ask_leader("")).unwrap(), b"300");
    assert!(!replaying.health().is_current);
}

#[test]
fn a_stop_lets_the_calls_in_flight_finish() {
    let quorum = Quorum::of(3);
    let mut nodes = start(&quorum, [1, 1, 1]);
    let place = leader(&nodes);
    nodes.swap(0, place);
    let mut total = 0;
    for id in [1, 0] {
        // A follower stops first. Then the leader stops, with only one follower left.
        let node = nodes.remove(id);
        let calls = Vec::from_iter((0..40).map(|_| node.propose("+1")));
        let read = node.read(|state| state.count);
        let asked = node.ask_leader("");
        let stop = node.stop();
        assert!(matches!(node.propose("+1").wait(), Err(Error::Stopped(_))));
        for call in calls {
            total += 1;
            assert_eq!(call.wait().unwrap().output, total);
        }
        assert!(read.wait().is_ok() && asked.wait().is_ok());
        stop.wait().unwrap();
    }
}

#[test]
fn shutdown_abandons_calls_behind_a_blocked_state_machine() {
    let quorum = Quorum::of(1);
    let node = quorum.start(0, None);
    add(&node);
    let (release, gate) = mpsc::channel::<()>();
    drop(node.read_stale(move |_| gate.recv()));
    let call = node.propose("+1");
    let stop = node.stop();
    let cause = call.wait().unwrap_err().to_string();
    assert!(cause.contains("the program has stopped it"), "{cause}");
    drop(release);
    stop.wait().unwrap();
}
