//! Tests voters that join, leave, lose their disk or are upgraded.

use crate::quorum::{Counter, Quorum, add, commit, count, counter, fill, with_long_timeout};
use quorate_engine::{Config, Fault, Node, Proposal};
use quorate_testbed::{FailureDetection, wait_for};
use std::time::Duration;

#[tokio::test]
async fn new_voter_loads_the_snapshot_and_replaces_the_initial_voter() {
    let quorum = Quorum::of(1);
    let first = quorum.start(0, None);
    fill(&first);
    let total = first.propose(with_long_timeout("+1")).await.unwrap().output;
    let second = Node::start(quorum.joining(1), counter(None)).unwrap();
    assert_eq!(count(&second), total);
    assert_eq!(
        second.read(|state| (state.count, state.restores > 0)).await,
        Ok((total, true))
    );
    second
        .client()
        .await
        .unwrap()
        .reassign_voters(Some(&[1]))
        .await
        .unwrap();
    wait_for("the new voters", || {
        (second.status().voters == [1]).then_some(())
    });
    first.stop().await.unwrap();
    assert_eq!(
        second
            .propose(with_long_timeout("+1"))
            .await
            .unwrap()
            .output,
        total + 1
    );
}

#[test]
fn wiped_voter_forms_no_majority_with_a_lagging_voter() {
    let quorum = Quorum::of(3).detection(FailureDetection::Default);
    let mut nodes = quorum.start_all();
    nodes.iter().for_each(|node| assert!(add(node) > 0));
    drop(nodes.pop());
    assert_eq!(add(&nodes[0]), 4);
    drop(nodes);
    std::fs::remove_dir_all(quorum.dir(1)).unwrap();
    let emptied = quorum.start(1, None);
    let behind = quorum.start(2, None);
    let brief = Proposal {
        timeout: Duration::from_secs(5),
        .."+1".into()
    };
    assert!(behind.propose(brief).wait().is_err());
    let _whole = quorum.start(0, None);
    assert_eq!(count(&behind), 4);
    assert_eq!(count(&emptied), 4);
}

#[test]
fn lowest_supported_state_version_rises_when_the_last_voter_upgrades() {
    let quorum = Quorum::of(3).detection(FailureDetection::Default);
    let old = quorum.start_all();
    let mut new = Vec::new();
    old.iter().for_each(|node| assert_eq!(count(node), 0));
    for (id, node) in (0..).zip(old) {
        assert_eq!(add(&node), u64::from(id) + 1);
        assert_eq!(node.status().lowest_version, 1);
        drop(node);
        new.push(Node::start(quorum.config(id), Counter::<2>::default()).unwrap());
    }
    wait_for("version 2", || {
        new.iter()
            .all(|node| node.status().lowest_version == 2)
            .then_some(())
    });
    assert_eq!(commit(&new[2], "+1").output, 4);
}

#[tokio::test]
async fn wiped_initial_voter_rejoins_the_expanded_quorum() {
    let quorum = Quorum::of(1);
    let first = quorum.start(0, None);
    let others = [1, 2].map(|id| Node::start(quorum.joining(id), counter(None)).unwrap());
    fill(&first);
    let [_, total] = others.each_ref().map(add);
    quorum.wait_for_bootstrap(0..3);
    let reassign = async || {
        others[0]
            .client()
            .await
            .unwrap()
            .reassign_voters(Some(&[0, 1, 2]))
            .await
            .unwrap()
    };
    reassign().await;
    wait_for("three voters", || {
        others
            .iter()
            .all(|node| node.status().voters.len() == 3)
            .then_some(())
    });
    drop(first);
    std::fs::remove_dir_all(quorum.dir(0)).unwrap();
    let emptied = quorum.start(0, None);
    assert_eq!(count(&emptied), total);
    wait_for("health", || emptied.health().fault.is_none().then_some(()));
    wait_for("its vote", || emptied.status().is_voter.then_some(()));
    // A script from before voters regained their vote by themselves still works.
    reassign().await;
    let uncounted = |node: &Node<Counter>| node.status().health.uncounted_voters;
    wait_for("a whole quorum", || {
        (others
            .iter()
            .chain([&emptied])
            .map(uncounted)
            .sum::<usize>()
            == 0)
            .then_some(())
    });
}

#[test]
fn two_empty_voters_do_not_bootstrap_while_a_third_has_a_log() {
    let quorum = Quorum::of(3).detection(FailureDetection::Default);
    let mut nodes = quorum.start_all();
    nodes.iter().rev().for_each(|node| assert!(add(node) > 0));
    nodes.truncate(1);
    wait_for("the loss of the leader", || {
        nodes[0].status().leader.is_none().then_some(())
    });
    let empty = [1, 2].map(|id| {
        std::fs::remove_dir_all(quorum.dir(id)).unwrap();
        quorum.start(id, None)
    });
    assert_no_quorum(&empty);
    drop((empty, nodes));
    assert_no_quorum(&[1, 2].map(|id| quorum.start(id, None)));
}

/// Asserts that a proposal fails, although its timeout outlasts the bootstrap wait and an election.
fn assert_no_quorum(nodes: &[Node<Counter>]) {
    let brief = Proposal {
        timeout: Duration::from_secs(4),
        .."+1".into()
    };
    assert!(nodes[0].propose(brief).wait().is_err());
}

#[test]
fn joining_node_does_not_help_an_empty_voter_to_bootstrap() {
    let quorum = Quorum::of(3).with_bootstrap_wait();
    assert_no_quorum(&[
        quorum.start(0, None),
        Node::start(quorum.joining(1), counter(None)).unwrap(),
    ]);
}

#[test]
fn rolling_restore_bootstraps_only_one_quorum_even_if_repeated() {
    let quorum = Quorum::of(3).detection(FailureDetection::Default);
    quorate_engine::write_backup(
        &Counter {
            count: 7,
            ..counter(None)
        },
        quorum.dir(9),
    )
    .unwrap();
    let restore = |id| {
        std::fs::remove_dir_all(quorum.dir(id)).unwrap();
        Node::start(
            quorum.config(id).restore_if_empty(quorum.dir(9)),
            counter(None),
        )
        .unwrap()
    };
    let mut nodes = quorum.start_all();
    nodes.iter().for_each(|node| assert!(add(node) > 0));
    for id in 0..3 {
        nodes.remove(0);
        nodes.push(restore(id));
        if id == 0 {
            assert_no_quorum(&nodes[2..]);
        }
    }
    assert_eq!(nodes.iter().map(add).collect::<Vec<_>>(), [8, 9, 10]);
    quorum.wait_for_bootstrap(0..3);
    nodes.truncate(1);
    wait_for("the loss of the leader", || {
        nodes[0].status().leader.is_none().then_some(())
    });
    assert_no_quorum(&[1, 2].map(restore));
}

/// Nodes 1 and 2 have never run at the same time, so the voters are still fixed.
#[test]
fn wiped_voter_in_join_mode_elects_no_leader() {
    let quorum = Quorum::of(3).with_bootstrap_wait().founded_by_majority();
    let first = quorum.start(0, None);
    let second = quorum.start(1, None);
    assert_eq!((add(&first), count(&second)), (1, 1));
    quorum.wait_for_bootstrap([0, 1]);
    drop(second);
    // The leader must notice the loss of node 1 before node 2 starts.
    wait_for("the loss of the majority", || first.health().fault);
    wait_for("the loss of the leader", || {
        first.status().leader.is_none().then_some(())
    });
    let third = quorum.start(2, None);
    assert_eq!(add(&third), 2);
    drop((first, third));
    std::fs::remove_dir_all(quorum.dir(2)).unwrap();
    let config = Config::join(quorum.dir(2), 2, &quorum.address(2), &quorum.voters());
    let joined = Node::start(config.format_if_empty(), counter(None)).unwrap();
    let nodes = [quorum.start(1, None), joined];
    assert_no_quorum(&nodes);
    assert_eq!(nodes[0].health().fault, Some(Fault::NoLeader));
    // The directory stays marked as joining, even with the configuration of an initial voter.
    let [behind, joined] = nodes;
    drop(joined);
    let nodes = [behind, quorum.start(2, None)];
    assert_no_quorum(&nodes);
    let _whole = quorum.start(0, None);
    assert_eq!(count(&nodes[0]), 2);
}

#[tokio::test]
async fn initial_voter_that_never_started_can_be_replaced() {
    let quorum = Quorum::of(3).with_bootstrap_wait().founded_by_majority();
    let first = quorum.start(0, None);
    let second = quorum.start(1, None);
    let later = Node::start(quorum.joining(3), counter(None)).unwrap();
    assert_eq!(add(&later), 1);
    let mut client = second.client().await.unwrap();
    client.reassign_voters(Some(&[0, 1, 3])).await.unwrap();
    wait_for("the new voters", || {
        (later.status().voters == [0, 1, 3]).then_some(())
    });
    drop(first);
    assert_eq!(add(&later), 2);
}

#[test]
fn voters_that_all_get_new_addresses_find_each_other() {
    let quorum = Quorum::of(3);
    let moved = Quorum::of(3);
    let start = |id: u16, at: &Quorum| {
        let config = Config::new(quorum.dir(id), id.into(), &at.voters());
        Node::start(config.format_if_empty(), counter(None)).unwrap()
    };
    for (round, at) in [(1, &quorum), (2, &moved)] {
        let nodes = [0, 1, 2].map(|id| start(id, at));
        assert_eq!(count(&nodes[0]), round - 1);
        assert_eq!(add(&nodes[0]), round);
        nodes.iter().for_each(|node| assert_eq!(count(node), round));
        quorum.wait_for_bootstrap(0..3);
    }
}
