//! Tests the results and errors of proposals and reads.

use crate::quorum::{Quorum, add, count, leader, with_long_timeout};
use quorate_engine::{Error, Proposal};
use quorate_testbed::{FailureDetection, wait_for};
use std::time::Duration;

#[test]
fn read_on_any_node_sees_a_proposal_made_on_another_node() {
    let quorum = Quorum::of(3);
    let nodes = quorum.start_all();
    for (turn, expected) in (1..=90).enumerate() {
        assert_eq!(add(&nodes[turn % 3]), expected);
        assert_eq!(count(&nodes[(turn + 1) % 3]), expected);
    }
}

#[test]
fn proposals_of_a_follower_apply_once_and_in_order_across_a_leadership_transfer() {
    let quorum = Quorum::of(3).detection(FailureDetection::Default);
    let mut nodes = quorum.start_all();
    let old = nodes.remove(leader(&nodes));
    add(&nodes[0]);
    let mut open: Vec<_> = (0..300)
        .map(|_| nodes[0].propose(with_long_timeout("+1")))
        .collect();
    let stop = old.stop();
    open.extend((0..300).map(|_| nodes[0].propose(with_long_timeout("+1"))));
    for (pending, expected) in open.into_iter().zip(2..) {
        assert_eq!(pending.wait().unwrap().output, expected);
    }
    stop.wait().unwrap();
    assert_eq!(count(&nodes[1]), 601);
}

#[test]
fn a_majority_starts_a_quorum_and_a_minority_commits_nothing() {
    let quorum = Quorum::of(3).with_bootstrap_wait().founded_by_majority();
    let first = quorum.start(0, None);
    let brief = Proposal {
        timeout: Duration::from_millis(200),
        .."+1".into()
    };
    assert!(matches!(
        first.propose(brief).wait(),
        Err(Error::NotCommitted(_))
    ));
    let _second = quorum.start(1, None);
    assert_eq!(add(&first), 1);
    let third = quorum.start(2, None);
    assert_eq!(add(&third), 2);
    wait_for("three voters", || {
        (third.status().voters == [0, 1, 2]).then_some(())
    });
}

#[test]
fn blocking_wait_inside_a_read_callback_is_an_error() {
    let quorum = Quorum::of(1);
    let node = quorum.start(0, None);
    assert_eq!(count(&node), 0);
    let inner = node.clone();
    let waited = node.read(move |_| inner.read(|_| ()).wait()).wait();
    assert!(matches!(waited, Ok(Err(Error::Unknown(_)))), "{waited:?}");
    assert_eq!(add(&node), 1);
}

#[test]
fn node_returns_busy_until_its_pending_proposals_finish() {
    let quorum = Quorum::of(2);
    let first = quorum.start(0, None);
    let large = vec![0; 7 << 20];
    let timeout = Duration::from_secs(2);
    let propose = |_| {
        first.propose(Proposal {
            timeout,
            ..Proposal::from(&large)
        })
    };
    for _ in 0..2 {
        let mut open: Vec<_> = (0..10).map(propose).collect();
        assert_eq!(open.pop().unwrap().wait(), Err(Error::Busy));
        assert!(
            open.into_iter()
                .all(|one| matches!(one.wait(), Err(Error::NotCommitted(_))))
        );
    }
}
