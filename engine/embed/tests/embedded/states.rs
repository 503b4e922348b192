//! States that block, fail, differ or begin from a snapshot.

use crate::quorum::{FLAW, Flaw, Quorum, add, count, counter, leader, until};
use quorate_engine::{Config, Node};
use std::sync::mpsc;

#[test]
fn a_blocked_state_of_the_leader_delays_no_commit() {
    let quorum = Quorum::of(3);
    let mut nodes = quorum.start_all();
    let leader = nodes.remove(leader(&nodes));
    let (release, gate) = mpsc::channel::<()>();
    let blocked = leader.read_stale(move |_| gate.recv());
    for expected in 1..=200 {
        assert_eq!(add(&nodes[0]), expected);
    }
    assert!(leader.status().applied < nodes[0].status().applied);
    release.send(()).unwrap();
    blocked.wait().unwrap().unwrap();
    assert_eq!(count(&leader), 200);
}

#[test]
fn a_panic_stops_one_node_and_names_the_offset() {
    let quorum = Quorum::of(3);
    let sound = [quorum.start(0, None), quorum.start(1, None)];
    let flawed = quorum.start(2, Some(Flaw::Panics));
    let offset = sound[0].propose(FLAW).wait().unwrap().offset;
    let cause = flawed.stopped().wait().unwrap_err().to_string();
    assert!(cause.contains(&format!("offset {offset}")), "{cause}");
    assert_eq!(add(&sound[1]), 2);
}

#[test]
fn a_replica_that_differs_stops_at_the_next_check() {
    let quorum = Quorum::of(3);
    let sound = [quorum.start(0, None), quorum.start(1, None)];
    let flawed = quorum.start(2, Some(Flaw::CountsTwice));
    flawed.propose(FLAW).wait().unwrap();
    until("the stop", || {
        sound[0].propose(vec![0; 20_000]).wait().unwrap();
        flawed.read_stale(|_| ()).wait().err()
    });
    let cause = flawed.stopped().wait().unwrap_err().to_string();
    assert!(cause.contains("differs from that of a majority"), "{cause}");
    assert_eq!(count(&sound[0]), count(&sound[1]));
}

#[test]
fn a_restart_and_a_new_observer_get_the_whole_state() {
    let quorum = Quorum::of(1);
    let node = quorum.start(0, None);
    quorum.fill(0, &node);
    let before = add(&node);
    drop(node);
    let node = quorum.start(0, None);
    assert_eq!(
        node.read(|state| (state.count, state.restores)).wait(),
        Ok((before, 1))
    );
    let dir = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let config = Config::join(dir.path(), 1, &quorum.address(1), &quorum.address(0));
    let observer = Node::start(config.format_if_empty(), counter(None)).unwrap();
    assert_eq!(count(&observer), before);
    assert_eq!(add(&observer), before + 1);
}
