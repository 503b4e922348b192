//! Tests the calls that administer and monitor a quorum. None of them needs an async runtime.

use crate::quorum::{Quorum, add, commit, count, counter, leader, metric, when_available};
use quorate_engine::{Config, Error, Fault, Node, TestQuorum};
use quorate_testbed::wait_for;

#[test]
fn status_wait_returns_on_each_change_and_on_shutdown() {
    let quorum = Quorum::of(1);
    let node = quorum.start(0, None);
    quorum.wait_for_bootstrap([0]);
    let mut status = node.status();
    while !status.leads || !status.health.is_current {
        status = node.status_change(&status).wait().unwrap();
    }
    let change = node.status_change(&status);
    assert_eq!(add(&node), 1);
    assert_eq!(format!("{change:?}"), "Pending { is_done: false }");
    node.stop().wait().unwrap();
    assert!(!change.wait().unwrap().leads);
    assert_eq!(node.status().health.fault, Some(Fault::Stopped));
    let after = node.status_change(&node.status()).wait();
    assert!(matches!(after, Err(Error::Stopped(_))), "{after:?}");
}

#[test]
fn each_node_sees_its_peers_and_a_stopped_one_is_unreachable() {
    let quorum = Quorum::of(3);
    let mut nodes = quorum.start_all();
    nodes.push(Node::start(quorum.joining(3), counter(None)).unwrap());
    let end = commit(&nodes[3], "+1").offset + 1;
    for node in &nodes {
        let peers = wait_for("all reports", || {
            let peers = when_available(|| node.peers()).unwrap();
            let are_current = peers.iter().all(|peer| {
                (peer.is_reachable, peer.fault, peer.version) == (true, None, Some(1))
                    && peer.applied.min(peer.log_end) >= Some(end)
            });
            (are_current && peers.len() == 4).then_some(peers)
        });
        let roles = Vec::from_iter(peers.iter().map(|peer| (peer.id, peer.is_voter)));
        assert_eq!(roles, [(0, true), (1, true), (2, true), (3, false)]);
        assert_eq!(peers.iter().filter(|peer| peer.leads).count(), 1);
    }
    drop(nodes.remove(1));
    wait_for("its absence", || {
        (!when_available(|| nodes[0].peers()).unwrap()[1].is_reachable).then_some(())
    });
}

#[test]
fn any_node_moves_the_leadership_to_any_voter() {
    let quorum = Quorum::of(3);
    let nodes = quorum.start_all();
    leader(&nodes);
    for (caller, target) in [(0, 1), (1, 2), (1, 2), (2, 0), (1, 1)] {
        when_available(|| nodes[caller].transfer_leadership(target)).unwrap();
        assert_eq!(nodes[caller].status().leader, Some(target));
    }
    let stranger = nodes[0].transfer_leadership(7).wait();
    assert!(matches!(stranger, Err(Error::Invalid(_))), "{stranger:?}");
}

#[test]
fn voter_with_a_negative_priority_is_refused_as_the_leader() {
    let configure = |config: Config| config.set("quorum.leader.priorities", "2:-1");
    let quorum = TestQuorum::start_with(3, || counter(None), configure).unwrap();
    let node = quorum.node(1);
    when_available(|| node.transfer_leadership(1)).unwrap();
    let refused = when_available(|| node.transfer_leadership(2));
    let names_setting = |text: &str| text.contains("quorum.leader.priorities");
    assert!(
        matches!(&refused, Err(Error::Invalid(text)) if names_setting(text)),
        "{refused:?}"
    );
}

#[test]
fn valid_voter_change_applies_and_an_invalid_list_changes_nothing() {
    let quorum = Quorum::of(1);
    let first = quorum.start(0, None);
    add(&first);
    let others = [1, 2].map(|id| Node::start(quorum.joining(id), counter(None)).unwrap());
    others.iter().for_each(|node| assert_eq!(count(node), 1));
    for wrong in [&[][..], &[0, 1, 1]] {
        let result = first.change_voters(wrong).wait();
        assert!(matches!(result, Err(Error::Invalid(_))), "{result:?}");
    }
    let Err(Error::NotCommitted(cause)) = first.change_voters(&[0, 1, 9]).wait() else {
        panic!("node 9 does not run");
    };
    assert!(cause.contains("nodes 9 do not fetch"), "{cause}");
    others[0].change_voters(&[2, 0, 1]).wait().unwrap();
    assert_eq!(others[0].status().voters, [0, 1, 2]);
    first.change_voters(&[1, 2]).wait().unwrap();
    drop(first);
    assert_eq!(add(&others[1]), 2);
}

#[test]
fn requested_snapshot_is_stored_on_disk_and_restored() {
    let quorum = Quorum::of(3);
    let mut nodes = quorum.start_all();
    let last = commit(&nodes[0], "+1").offset;
    let follower = (leader(&nodes) + 1) % 3;
    let end = nodes[follower].snapshot_now().wait().unwrap();
    assert!(end > last);
    let has_file = |id| {
        let files = quorum.files(id, ".checkpoint");
        files
            .iter()
            .any(|path| path.to_string_lossy().contains(&format!("{end:020}")))
    };
    assert!(has_file(follower as u16));
    wait_for("the other snapshots", || (0..3).all(has_file).then_some(()));
    drop(nodes.remove(0));
    let restarted = quorum.start(0, None);
    let seen = restarted.read_stale(|state| (state.count, state.restores));
    assert_eq!(seen.wait(), Ok((1, 1)));
}

#[test]
fn metrics_need_neither_a_listener_nor_a_leader() {
    let quorum = Quorum::of(2);
    let first = quorum.start(0, None);
    assert_eq!(metric(&first, "quorate_state_applied_offset"), 0);
    let _second = quorum.start(1, None);
    let offset = commit(&first, "+1").offset.cast_signed();
    wait_for("the offset", || {
        (metric(&first, "quorate_state_applied_offset") > offset).then_some(())
    });
    first.stop().wait().unwrap();
    assert!(matches!(first.metrics().wait(), Err(Error::Stopped(_))));
}
