//! Tests which proposals may overtake a node's large ones.

use crate::quorum::{Quorum, add, leader, with_long_timeout};

const LARGE_PROPOSALS: u64 = 8;

/// Proposes several large commands and then a small one, while the leader has no majority. Returns
/// the place of the small command among them in the log, counted from 1.
fn place_of_small_proposal(is_ordered: bool) -> u64 {
    let quorum = Quorum::of(3);
    let mut nodes = quorum.start_all();
    let before = add(&nodes[0]);
    let leader_id = leader(&nodes);
    let node = nodes.swap_remove(leader_id);
    drop(nodes);
    let large = vec![0; 500_000];
    let calls = Vec::from_iter((0..LARGE_PROPOSALS).map(|_| match is_ordered {
        true => node.propose(with_long_timeout(&large)),
        false => node.propose_unordered(with_long_timeout(&large)),
    }));
    let small = node.propose(with_long_timeout("+1"));
    let others = (0..3).filter(|id| usize::from(*id) != leader_id);
    let _others = Vec::from_iter(others.map(|id| quorum.start(id, None)));
    for call in calls {
        call.wait().unwrap();
    }
    small.wait().unwrap().output - before
}

#[test]
fn small_proposal_keeps_its_place_behind_ordered_large_ones() {
    assert_eq!(place_of_small_proposal(true), LARGE_PROPOSALS + 1);
}

#[test]
fn small_proposal_overtakes_unordered_large_ones() {
    let place = place_of_small_proposal(false);
    assert!(place <= 2, "{place}");
}
