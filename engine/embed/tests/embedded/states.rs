//! Tests state machines that block, panic, diverge or start from a snapshot.

use crate::comparisons::{assert_survives_majority, wait_for_agreement};
use crate::quorum::{
    Counter, FLAW, Flaw, Quorum, add, commit, count, counter, fill, fill_until_trimmed, leader,
    read, when_available,
};
use quorate_engine::{Fault, Node};
use quorate_testbed::wait_for;
use std::sync::mpsc;

#[test]
fn leader_with_a_blocked_state_machine_keeps_committing_and_transfers_leadership() {
    let quorum = Quorum::of(3);
    let mut nodes = quorum.start_all();
    let old = nodes.remove(leader(&nodes));
    let (release, gate) = mpsc::channel::<()>();
    let blocked = old.read_stale(move |_| gate.recv());
    for expected in 1..=600 {
        assert_eq!(nodes[0].propose("+1").wait().unwrap().output, expected);
    }
    assert!(old.status().applied < nodes[0].status().applied);
    let fault = wait_for("the fault", || {
        old.health().fault.filter(|one| *one == Fault::StateStalled)
    });
    leader(&nodes);
    assert_eq!(
        when_available(|| nodes[0].ask_leader("count ")).unwrap(),
        b"count 600"
    );
    wait_for("the fault among the peers", || {
        let peers = when_available(|| nodes[1].peers()).unwrap();
        peers
            .iter()
            .find(|peer| peer.fault == Some(fault))
            .map(drop)
    });
    release.send(()).unwrap();
    drop(blocked);
    assert_eq!(count(&old), 600);
    wait_for("its health", || old.health().fault.is_none().then_some(()));
}

#[test]
fn state_machine_panic_stops_one_node_and_reports_the_offset() {
    let quorum = Quorum::of(3);
    let mut sound = quorum.start_all_with(|id| counter((id == 2).then_some(Flaw::Panics)));
    let flawed = sound.pop().unwrap();
    let offset = commit(&sound[0], FLAW).offset;
    let cause = flawed.stopped().wait().unwrap_err().to_string();
    assert!(cause.contains(&format!("offset {offset}")), "{cause}");
    assert_eq!(flawed.health().fault, Some(Fault::Stopped));
    assert_eq!(add(&sound[1]), 2);
}

#[test]
fn diverged_replica_stops_at_the_next_hash_check() {
    let quorum = Quorum::of(3);
    let mut sound = quorum.start_all_with(|id| counter((id == 2).then_some(Flaw::CountsTwice)));
    let flawed = sound.pop().unwrap();
    commit(&flawed, FLAW);
    wait_for("the stop", || {
        commit(&sound[0], vec![0; 20_000]);
        // If the flawed node fell behind, the leader's snapshot would repair its state.
        _ = when_available(|| flawed.read(|_| ()));
        flawed.read_stale(|_| ()).wait().err()
    });
    assert!(quorum.dir(2).join("state-differs").exists());
    let cause = flawed.stopped().wait().unwrap_err().to_string();
    assert!(cause.contains("differs from that of a majority"), "{cause}");
    assert_eq!(count(&sound[0]), count(&sound[1]));
    let refusal = Node::start(quorum.config(2), counter(None)).unwrap_err();
    assert!(refusal.to_string().contains("state-differs"), "{refusal}");
}

/// Fills the log of voter `id`, but lets no node fall so far behind that it would load a snapshot.
fn fill_in_lockstep(id: usize, nodes: &[Node<Counter>]) {
    fill_until_trimmed(&nodes[id], || {
        let offset = commit(&nodes[id], vec![0; 20_000]).offset;
        nodes.iter().for_each(|node| _ = count(node));
        offset
    });
}

#[test]
fn copy_of_a_diverged_state_does_not_outvote_the_correct_state() {
    let quorum = Quorum::of(3).with_admin_listener(1);
    let mut nodes = quorum.start_all_with(|id| counter((id == 0).then_some(Flaw::CountsTwice)));
    add(&nodes.pop().unwrap());
    when_available(|| nodes[0].transfer_leadership(0)).unwrap();
    commit(&nodes[0], FLAW);
    fill_in_lockstep(0, &nodes);
    nodes.push(quorum.start(2, None));
    assert_eq!(count(&nodes[2]), count(&nodes[0]));
    fill_in_lockstep(2, &nodes);
    assert_survives_majority(&quorum, &nodes, 1);
    assert_eq!(count(&nodes[1]) + 1, count(&nodes[0]));
    fill(&nodes[1]);
    let new = Quorum::of(1);
    let kept = quorum.dir(1).join("state-disputed.backup");
    wait_for("the disputed snapshot", || kept.exists().then_some(()));
    assert!(count(&Node::start(new.config(0).restore_if_empty(kept), counter(None)).unwrap()) > 2);
}

#[test]
fn two_faulty_snapshot_restores_do_not_outvote_the_state_of_a_running_node() {
    let quorum = Quorum::of(3).with_admin_listener(0);
    let mut nodes = quorum.start_all();
    fill_in_lockstep(0, &nodes);
    wait_for_agreement(&nodes);
    nodes.truncate(1);
    nodes.extend([1, 2].map(|id| quorum.start(id, Some(Flaw::RestoreForgets))));
    (1..3).for_each(|id| assert!(add(&nodes[id]) > 0));
    fill_in_lockstep(1, &nodes);
    assert_survives_majority(&quorum, &nodes, 0);
    assert_eq!(count(&nodes[0]), count(&nodes[1]) + 1);
}

#[test]
fn restarted_node_and_new_observer_restore_the_full_state() {
    let quorum = Quorum::of(1);
    let node = quorum.start(0, None);
    fill(&node);
    let before = add(&node);
    drop(node);
    let node = quorum.start(0, None);
    assert_eq!(
        read(&node, |state| (state.count, state.restores)),
        (before, 1)
    );
    let observer = Node::start(quorum.joining(1), counter(None)).unwrap();
    assert_eq!(count(&observer), before);
    assert_eq!(add(&observer), before + 1);
}

#[test]
fn state_machine_ahead_of_its_log_skips_applied_records_or_stops() {
    let quorum = Quorum::of(3);
    let mut nodes = quorum.start_all();
    add(&nodes.pop().unwrap());
    let last = commit(&nodes[0], "+1");
    let stored = |stored_end| Counter {
        count: 2,
        stored_end,
        ..counter(None)
    };
    let ahead = Node::start(quorum.config(2), stored(last.offset + 1)).unwrap();
    assert_eq!(add(&ahead), 3);
    drop(ahead);
    let foreign = Node::start(quorum.config(2), stored(9999));
    let cause = foreign
        .and_then(|node| when_available(|| node.read(|_| ())))
        .unwrap_err()
        .to_string();
    assert!(cause.contains("9999"), "{cause}");
    assert!(Node::start(quorum.config(2), stored(9999)).is_err());
}

#[test]
fn quorum_bootstraps_from_an_imported_state() {
    let quorum = Quorum::of(3).with_bootstrap_wait();
    let nodes = [0, 1, 2].map(|id| {
        quorate_engine::write_backup(
            &Counter {
                count: 7,
                ..counter(None)
            },
            quorum.dir(9),
        )
        .unwrap();
        Node::start(
            quorum.config(id).restore_if_empty(quorum.dir(9)),
            counter(None),
        )
        .unwrap()
    });
    assert_eq!(nodes.each_ref().map(add), [8, 9, 10]);
    assert_eq!(read(&nodes[0], |state| state.backups), 1);
}

#[test]
fn node_restarts_while_its_application_spawns_child_processes() {
    let quorum = Quorum::of(1);
    let restarts = std::thread::spawn(move || {
        (1..=40).for_each(|start| assert_eq!(add(&quorum.start(0, None)), start))
    });
    while !restarts.is_finished() {
        std::process::Command::new("true").status().unwrap();
    }
    restarts.join().unwrap();
}
