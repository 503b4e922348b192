//! States that block, fail, differ or begin from a snapshot.

use crate::quorum::{Counter, FLAW, Flaw, Quorum, add, count, counter, leader, until};
use quorate_engine::{Config, Fault, Node};
use std::sync::mpsc;

#[test]
fn a_blocked_state_of_the_leader_delays_no_commit_and_the_leader_hands_over() {
    let quorum = Quorum::of(3);
    let mut nodes = quorum.start_all();
    let old = nodes.remove(leader(&nodes));
    let (release, gate) = mpsc::channel::<()>();
    let blocked = old.read_stale(move |_| gate.recv());
    for expected in 1..=600 {
        assert_eq!(add(&nodes[0]), expected);
    }
    assert!(old.status().applied < nodes[0].status().applied);
    let fault = until("the fault", || {
        old.health().fault.filter(|one| *one == Fault::StateStalled)
    });
    leader(&nodes);
    assert_eq!(nodes[0].ask_leader("count ").wait().unwrap(), b"count 600");
    until("the fault among the peers", || {
        let peers = nodes[1].peers().wait().unwrap();
        peers
            .iter()
            .find(|peer| peer.fault == Some(fault))
            .map(drop)
    });
    release.send(()).unwrap();
    drop(blocked);
    assert_eq!(count(&old), 600);
    until("its health", || old.health().fault.is_none().then_some(()));
}

#[test]
fn a_panic_stops_one_node_and_names_the_offset() {
    let quorum = Quorum::of(3);
    let sound = [quorum.start(0, None), quorum.start(1, None)];
    let flawed = quorum.start(2, Some(Flaw::Panics));
    let offset = sound[0].propose(FLAW).wait().unwrap().offset;
    let cause = flawed.stopped().wait().unwrap_err().to_string();
    assert!(cause.contains(&format!("offset {offset}")), "{cause}");
    assert_eq!(flawed.health().fault, Some(Fault::Stopped));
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
    assert!(quorum.dir(2).join("state-differs").exists());
    let cause = flawed.stopped().wait().unwrap_err().to_string();
    assert!(cause.contains("differs from that of a majority"), "{cause}");
    assert_eq!(count(&sound[0]), count(&sound[1]));
    let refusal = Node::start(quorum.config(2), counter(None)).unwrap_err();
    assert!(refusal.to_string().contains("state-differs"), "{refusal}");
}

#[tokio::test]
async fn a_copy_of_a_wrong_state_does_not_outvote_the_right_one() {
    let quorum = Quorum::of(3);
    let nodes = [Some(Flaw::CountsTwice), None, None].into_iter().zip(0..);
    let mut nodes: Vec<_> = nodes.map(|(flaw, id)| quorum.start(id, flaw)).collect();
    add(&nodes.pop().unwrap());
    while leader(&nodes) != 0 {
        _ = nodes[0].client().await.unwrap().end_epoch(0).await;
    }
    nodes[0].propose(FLAW).await.unwrap();
    quorum.fill(0, &nodes[0]);
    nodes.push(quorum.start(2, None));
    assert_eq!(count(&nodes[2]), count(&nodes[0]));
    quorum.fill(2, &nodes[2]);
    // Followers compare their hashes once a second.
    tokio::time::sleep(std::time::Duration::from_secs(3)).await;
    assert_eq!(count(&nodes[1]) + 1, count(&nodes[0]));
    quorum.fill(1, &nodes[1]);
    let (new, kept) = (Quorum::of(1), quorum.dir(1).join("state-disputed.backup"));
    assert!(count(&Node::start(new.config(0).restore_if_empty(kept), counter(None)).unwrap()) > 2);
}

#[tokio::test]
async fn two_wrong_restores_do_not_outvote_a_node_that_kept_running() {
    let (quorum, compared) = (Quorum::of(3), || {
        tokio::time::sleep(std::time::Duration::from_secs(3))
    });
    let mut nodes = quorum.start_all();
    quorum.fill(0, &nodes[0]);
    compared().await;
    nodes.truncate(1);
    nodes.extend([1, 2].map(|id| quorum.start(id, Some(Flaw::RestoreForgets))));
    (1..3).for_each(|id| assert!(add(&nodes[id]) > 0));
    quorum.fill(1, &nodes[1]);
    compared().await;
    assert_eq!(count(&nodes[0]), count(&nodes[1]) + 1);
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

#[test]
fn a_state_ahead_of_its_log_skips_those_records_or_stops() {
    let quorum = Quorum::of(3);
    let mut nodes = quorum.start_all();
    add(&nodes.pop().unwrap());
    let last = nodes[0].propose("+1").wait().unwrap();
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
        .and_then(|node| node.read(|_| ()).wait())
        .unwrap_err()
        .to_string();
    assert!(cause.contains("9999"), "{cause}");
    assert!(Node::start(quorum.config(2), stored(9999)).is_err());
}

#[test]
fn a_quorum_begins_with_a_state_from_elsewhere() {
    let quorum = Quorum::of(3);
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
    assert_eq!(nodes[0].read(|state| state.backups).wait(), Ok(1));
}

#[test]
fn a_node_restarts_while_its_host_starts_processes() {
    let quorum = Quorum::of(1);
    let restarts = std::thread::spawn(move || {
        (1..=40).for_each(|start| assert_eq!(add(&quorum.start(0, None)), start))
    });
    while !restarts.is_finished() {
        std::process::Command::new("true").status().unwrap();
    }
    restarts.join().unwrap();
}
