//! Tests proposals and reads during network partitions.

use crate::quorum::{Counter, Quorum, add, count, counter, fill, leader, with_long_timeout};
use quorate_engine::{Error, Node, Proposal};
use quorate_testbed::{FailureDetection, Way, wait_for};
use std::time::Duration;

fn within(ms: u64) -> Proposal<'static> {
    Proposal {
        timeout: Duration::from_millis(ms),
        .."+1".into()
    }
}

/// Waits until all nodes can reach the leader. Returns the leader's index, then the followers'.
fn roles(nodes: &[Node<Counter>]) -> [usize; 3] {
    nodes.iter().for_each(|node| assert_eq!(count(node), 0));
    let first = leader(nodes);
    [0, 1, 2].map(|step| (first + step) % 3)
}

#[test]
fn a_proposal_applies_once_if_the_leader_is_lost_after_its_commit() {
    let (quorum, network) = Quorum::relayed(3);
    let quorum = quorum.detection(FailureDetection::Default);
    let nodes = quorum.start_all();
    let [old, proposer, other] = roles(&nodes);
    network.set_way(old as i32, proposer as i32, Way::severed());
    let open = nodes[proposer].propose(with_long_timeout("+1"));
    wait_for("the commit", || (count(&nodes[other]) == 1).then_some(()));
    network.cut_off(old as i32, 0..3);
    assert_eq!(open.wait().unwrap().output, 1);
    assert_eq!(add(&nodes[proposer]), 2);
}

#[test]
fn a_proposal_that_timed_out_never_applies_after_a_later_one() {
    let (quorum, network) = Quorum::relayed(3);
    let nodes = quorum.start_all();
    let [_, proposer, other] = roles(&nodes);
    network.cut_off(proposer as i32, 0..3);
    let sent = nodes[proposer].propose(within(200)).wait();
    assert!(matches!(sent, Err(Error::Unknown(_))), "{sent:?}");
    network.heal();
    let later = add(&nodes[proposer]);
    assert!(later <= 2);
    for step in 1..=50 {
        assert_eq!(add(&nodes[other]), later + step);
    }
}

#[test]
fn deposed_leader_serves_no_stale_read_and_commits_nothing() {
    let (quorum, network) = Quorum::relayed(3);
    let quorum = quorum.detection(FailureDetection::Default);
    let nodes = quorum.start_all();
    let [old, other, _] = roles(&nodes);
    let only_in_epoch = Some(nodes[old].status().epoch);
    network.cut_off(old as i32, 0..3);
    assert_eq!(add(&nodes[other]), 1);
    let read = nodes[old].read(|state| state.count);
    let asked = nodes[old].ask_leader("count ");
    let decision = nodes[old].propose(Proposal {
        only_in_epoch,
        ..with_long_timeout("+1")
    });
    assert_eq!(nodes[old].read_stale(|state| state.count).wait(), Ok(0));
    network.heal();
    assert_eq!(read.wait(), Ok(1));
    assert_eq!(asked.wait().unwrap(), b"count 1");
    assert!(matches!(decision.wait(), Err(Error::NotCommitted(_))));
    assert_eq!(count(&nodes[other]), 1);
}

#[test]
fn proposal_covered_by_a_loaded_snapshot_has_an_unknown_outcome() {
    let (quorum, network) = Quorum::relayed(3);
    let nodes = quorum.start_all();
    let [first, proposer, other] = roles(&nodes);
    network.set_way(first as i32, proposer as i32, Way::severed());
    let open = nodes[proposer].propose(with_long_timeout("+1"));
    wait_for("the commit", || (count(&nodes[other]) == 1).then_some(()));
    network.cut_off(proposer as i32, 0..3);
    fill(&nodes[first]);
    let total = add(&nodes[first]);
    network.break_connections(proposer as i32);
    network.heal();
    let outcome = open.wait();
    assert!(
        matches!(&outcome, Err(Error::Unknown(why)) if why.contains("snapshot")),
        "{outcome:?}"
    );
    assert_eq!(add(&nodes[proposer]), total + 1);
}

#[test]
fn leader_whose_links_become_slow_hands_over() {
    let (quorum, network) = Quorum::relayed(3);
    let start = |id| {
        let config = quorum.config(id).format_if_empty();
        let config = config
            .set("controller.quorum.election.timeout.ms", 5000)
            .set("quorum.leader.term.min.ms", 1000);
        Node::start(config, counter(None)).unwrap()
    };
    let nodes = [0, 1, 2].map(start);
    let [sick, one, other] = roles(&nodes);
    let others = [one, other].map(|id| id as i32);
    network.set_round_trip(sick as i32, others, Duration::from_millis(200));
    wait_for("another leader", || {
        [one, other]
            .into_iter()
            .find(|id| nodes[*id].status().leads)
    });
    assert_eq!(add(&nodes[sick]), 1);
}

#[test]
fn observer_without_a_running_voter_reports_no_leader_until_one_returns() {
    let quorum = Quorum::of(1);
    let voters = quorum.start_all();
    let observer = Node::start(quorum.joining(1), counter(None)).unwrap();
    assert_eq!(add(&observer), 1);
    wait_for("a current observer", || {
        observer.health().is_current.then_some(())
    });
    quorum.wait_for_bootstrap(0..2);
    drop(voters);
    wait_for("the loss of the leader", || {
        let status = observer.status();
        (status.leader.is_none() && !status.health.is_current).then_some(())
    });
    let _voter = quorum.start(0, None);
    assert_eq!(count(&observer), 1);
    assert_eq!(observer.status().leader, Some(0));
}
