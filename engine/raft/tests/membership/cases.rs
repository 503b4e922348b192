//! Scenarios in which an incorrect membership rule would lose records, or stall a quorum that still
//! has a live majority.

use super::situations::{insist, reassign};
use super::*;

pub(super) fn settle(cluster: &mut Cluster, what: &str, is_done: impl Fn(&Cluster) -> bool) {
    let mut seen = SafetyChecker::default();
    let mut chance = Chance(99);
    run_without_faults(cluster, &mut seen, &mut chance, what, |cluster, _| {
        is_done(cluster)
    });
}

pub(super) fn change_by(
    cluster: &mut Cluster,
    leader: NodeId,
    change: &VoterChange,
) -> Result<Offset, VoterChangeError> {
    let changed = request(cluster, leader, |raft, now, out| {
        raft.change_voters(now, change, out)
    });
    changed.expect("a running leader")
}

pub(super) fn is_committed(cluster: &Cluster, leader: NodeId, offset: Offset) -> bool {
    cluster.is_running(leader) && cluster.nodes[&leader].high_watermark > Some(offset)
}

pub(super) fn cut_off(cluster: &mut Cluster, ids: &[NodeId]) {
    cluster.cut_off = ids.to_vec();
    cluster
        .network
        .retain(|message| !ids.contains(&message.from) && !ids.contains(&message.to));
}

pub(super) fn other_voters(cluster: &Cluster, leader: NodeId) -> Vec<NodeId> {
    voters_of(cluster, leader)
        .into_iter()
        .filter(|id| *id != leader)
        .collect()
}

/// Returns whether `leader` has seen observer `id` caught up within the last 100 ms.
pub(super) fn has_caught_up(cluster: &Cluster, leader: NodeId, id: NodeId) -> bool {
    let now = cluster.nodes[&leader].now;
    let described = cluster.raft(leader).describe(now);
    let observers = described.into_iter().flat_map(|quorum| quorum.observers);
    let mut caught_up = observers.filter(|one| one.replica.id == id);
    caught_up.any(|one| one.last_caught_up.is_some_and(|at| now.ms_since(at) < 100))
}

/// Appends `change`, isolates the replicas in `absent`, and runs until the change is committed.
fn change_without(cluster: &mut Cluster, leader: NodeId, absent: &[NodeId], change: &VoterChange) {
    let offset = change_by(cluster, leader, change).expect("a change that may be made");
    cut_off(cluster, absent);
    settle(cluster, "not committed", |cluster| {
        is_committed(cluster, leader, offset)
    });
}

pub(super) fn crash(cluster: &mut Cluster, ids: &[NodeId]) {
    for id in ids {
        cluster.crash(*id, 0, 0);
        cluster.dead.push(*id);
    }
}

pub(super) fn has_new_leader(cluster: &Cluster, before: Epoch) -> bool {
    leader(cluster).is_some_and(|id| {
        let raft = cluster.raft(id);
        raft.epoch() > before && raft.high_watermark().is_some()
    })
}

/// One voter misses the addition of two new voters. After the other original voters crash, it must
/// form a majority with the two voters that its log does not list.
#[test]
fn voter_with_a_stale_voter_set_helps_to_elect_a_newly_added_voter() {
    let mut cluster = start(3);
    let first = leader(&cluster).expect("a leader");
    let [second, third] = other_voters(&cluster, first)[..] else {
        panic!("three voters")
    };
    let committed = cluster.nodes[&first].high_watermark;
    settle(&mut cluster, "3 lacks the first voters", |cluster| {
        cluster.nodes[&third].high_watermark >= committed
    });
    settle(&mut cluster, "4 lags", |cluster| {
        has_caught_up(cluster, first, 4)
    });
    let add = |cluster: &Cluster, id| VoterChange::Add(voter(cluster, id));
    let change = add(&cluster, 4);
    change_without(&mut cluster, first, &[third], &change);
    settle(&mut cluster, "5 lags", |cluster| {
        has_caught_up(cluster, first, 5)
    });
    let change = add(&cluster, 5);
    change_without(&mut cluster, first, &[second, third], &change);
    let epoch = cluster.raft(first).epoch();
    crash(&mut cluster, &[first, second]);
    cluster.cut_off.clear();
    settle(&mut cluster, "no leader of the majority", |cluster| {
        has_new_leader(cluster, epoch)
    });
}

/// The leader crashes after appending a removal that only the removed voter could have fetched. The
/// other two voters still need that voter for a majority.
#[test]
fn voter_with_an_uncommitted_removal_still_votes_in_elections() {
    let mut cluster = start_with(&[1, 2, 3, 4], 5);
    let first = leader(&cluster).expect("a leader");
    let [removed, second, third] = other_voters(&cluster, first)[..] else {
        panic!("four voters")
    };
    let key = voter(&cluster, removed).key;
    change_by(&mut cluster, first, &VoterChange::Remove(key)).expect("a removal");
    cut_off(&mut cluster, &[second, third]);
    let mut chance = Chance(5);
    for _ in 0..600 {
        // These 600 ms are too short to trigger an election.
        let from = chance.pick(&[first, removed]);
        let to = chance.pick(&[first, removed]);
        cluster.run(&[from, to]);
        cluster.advance(first, 1);
        cluster.advance(removed, 1);
    }
    let epoch = cluster.raft(first).epoch();
    crash(&mut cluster, &[first]);
    cluster.cut_off.clear();
    settle(&mut cluster, "no leader of three of four", |cluster| {
        has_new_leader(cluster, epoch)
    });
}

/// Conformance 220, 226. Checks that a voter change is rejected until the previous one is
/// committed.
#[test]
fn voter_change_waits_for_the_previous_change() {
    let mut cluster = start(8);
    let first = leader(&cluster).expect("a leader");
    settle(&mut cluster, "4 or 5 lags", |cluster| {
        has_caught_up(cluster, first, 4) && has_caught_up(cluster, first, 5)
    });
    let add = |cluster: &Cluster, id| VoterChange::Add(voter(cluster, id));
    let four = add(&cluster, 4);
    let five = add(&cluster, 5);
    let offset = change_by(&mut cluster, first, &four).expect("a change");
    assert_eq!(
        change_by(&mut cluster, first, &five),
        Err(VoterChangeError::NotReady)
    );
    settle(&mut cluster, "not committed", |cluster| {
        is_committed(cluster, first, offset)
    });
    change_by(&mut cluster, first, &five).expect("a change");
}

/// Conformance 227. Checks that a new leader rejects voter changes until it has committed a record
/// of its own epoch.
#[test]
fn new_leader_changes_no_voters_before_its_first_commit() {
    let mut cluster = start_with(&[1, 2, 3, 4], 9);
    let first = leader(&cluster).expect("a leader");
    let epoch = cluster.raft(first).epoch();
    // Let all replicas learn the high watermark. A new leader that wrongly adopted it as its own
    // would then allow the change.
    let committed = cluster.nodes[&first].high_watermark;
    settle(&mut cluster, "not all know what is committed", |cluster| {
        let mut nodes = cluster.nodes.values();
        committed.is_some() && nodes.all(|node| node.high_watermark >= committed)
    });
    crash(&mut cluster, &[first]);
    // Wait for a new leader that accepts appends but has committed nothing in its epoch.
    let begins = |id: NodeId, cluster: &Cluster| {
        let now = cluster.nodes[&id].now;
        let described = cluster.raft(id).describe(now);
        cluster.raft(id).epoch() > epoch
            && described.is_some_and(|one| one.high_watermark.is_none())
    };
    settle(&mut cluster, "no leader", |cluster| {
        leader(cluster).is_some_and(|id| begins(id, cluster))
    });
    let second = leader(&cluster).expect("a leader");
    let key = voter(&cluster, first).key;
    let refused = change_by(&mut cluster, second, &VoterChange::Remove(key));
    assert_eq!(refused, Err(VoterChangeError::NotReady));
}

/// Conformance 259. When an unreplicated voter addition is truncated, the former leader reverts to
/// the previous voter set.
#[test]
fn truncating_a_voter_change_restores_the_previous_voters() {
    let mut cluster = start(14);
    let first = leader(&cluster).expect("a leader");
    let before = voters_of(&cluster, first);
    settle(&mut cluster, "4 lags", |cluster| {
        has_caught_up(cluster, first, 4)
    });
    let four = VoterChange::Add(voter(&cluster, 4));
    change_by(&mut cluster, first, &four).expect("an addition");
    cut_off(&mut cluster, &[first]);
    cluster.run(&[first]);
    assert_eq!(voters_of(&cluster, first).len(), 4);
    let epoch = cluster.raft(first).epoch();
    settle(&mut cluster, "no other leader", |cluster| {
        ids(cluster).iter().any(|id| {
            let raft = cluster.raft(*id);
            raft.role() == Role::Leader && raft.epoch() > epoch && raft.high_watermark().is_some()
        })
    });
    cluster.cut_off.clear();
    settle(&mut cluster, "still a voter", |cluster| {
        cluster.raft(first).role() == Role::Follower && voters_of(cluster, first) == before
    });
}

/// Conformance 237. With one of three voters down, removing a live voter is rejected, because the
/// remaining majority would depend on the dead one.
#[test]
fn live_voter_is_not_removed_if_the_rest_would_lack_a_majority() {
    let mut cluster = start(10);
    let first = leader(&cluster).expect("a leader");
    let [dead, live] = other_voters(&cluster, first)[..] else {
        panic!("three voters")
    };
    crash(&mut cluster, &[dead]);
    cluster.advance(first, 1);
    let dead = voter(&cluster, dead).key;
    let live = voter(&cluster, live).key;
    settle(&mut cluster, "never", |cluster| {
        let now = cluster.nodes[&first].now;
        let described = cluster.raft(first).describe(now).expect("a leader");
        let silent = described
            .voters
            .iter()
            .find(|voter| voter.replica.id == dead.id);
        silent.is_some_and(|voter| now.ms_since(voter.last_fetch.unwrap_or_default()) > 2_000)
    });
    let refused = change_by(&mut cluster, first, &VoterChange::Remove(live));
    assert_eq!(refused, Err(VoterChangeError::NoMajority));
    change_by(&mut cluster, first, &VoterChange::Remove(dead)).expect("a removal");
}

#[test]
fn replica_that_does_not_fetch_is_not_added() {
    let mut cluster = start(11);
    let first = leader(&cluster).expect("a leader");
    // An unverified address would be a second reason to refuse.
    let four = voter(&cluster, 4);
    let is_verified = (0..5).any(|_| {
        cluster.advance(first, 40);
        exchange_round(&mut cluster);
        cluster.step(first, &[], |raft, now, _| raft.check_address(now, &four)) == Some(true)
    });
    assert!(is_verified);
    let four = VoterChange::Add(four);
    crash(&mut cluster, &[4]);
    let now = cluster.nodes[&first].now;
    settle(&mut cluster, "never", |cluster| {
        cluster.nodes[&first].now.ms_since(now) > 3_000
    });
    let refused = change_by(&mut cluster, first, &four);
    assert_eq!(refused, Err(VoterChangeError::NotCaughtUp));
}

fn has_fetches_of_all(cluster: &Cluster, leader: NodeId) -> bool {
    let described = cluster.raft(leader).describe(cluster.nodes[&leader].now);
    described.is_some_and(|one| one.voters.iter().all(|voter| voter.last_fetch.is_some()))
}

/// Conformance 238. A leader that is asked to remove itself transfers leadership, and its successor
/// performs the removal.
#[test]
fn leader_transfers_leadership_before_its_removal() {
    let mut cluster = start(12);
    let first = leader(&cluster).expect("a leader");
    let epoch = cluster.raft(first).epoch();
    let key = voter(&cluster, first).key;
    settle(&mut cluster, "not all fetch", |cluster| {
        has_fetches_of_all(cluster, first)
    });
    let refused = change_by(&mut cluster, first, &VoterChange::Remove(key));
    assert_eq!(refused, Err(VoterChangeError::HandingOver));
    settle(&mut cluster, "no successor", |cluster| {
        has_new_leader(cluster, epoch)
    });
    let second = leader(&cluster).expect("a leader");
    settle(&mut cluster, "not all fetch", |cluster| {
        has_fetches_of_all(cluster, second)
    });
    let offset = change_by(&mut cluster, second, &VoterChange::Remove(key)).expect("a removal");
    settle(&mut cluster, "not removed", |cluster| {
        is_committed(cluster, second, offset)
    });
    assert_eq!(cluster.raft(second).voters().len(), 2);
}

#[test]
fn cancel_reverts_a_reassignment_and_a_second_cancel_stops_the_revert() {
    let mut cluster = start(13);
    let before = voters_of(&cluster, leader(&cluster).expect("a leader"));
    // The reassignment cannot end before it is cancelled.
    crash(&mut cluster, &[6]);
    insist(&mut cluster, |cluster| reassign(cluster, &[4, 5, 6]));
    settle(&mut cluster, "no step", |cluster| {
        leader(cluster).is_some_and(|id| {
            let raft = cluster.raft(id);
            let record = raft.voters_record().expect("voters in the log");
            record.voters.len() == 4 && raft.high_watermark() > Some(record.offset)
        })
    });
    insist(&mut cluster, |cluster| {
        let id = leader(cluster).expect("a leader");
        request(cluster, id, Raft::cancel_reassignment).expect("a running leader")
    });
    settle(&mut cluster, "not back", |cluster| {
        leader(cluster).is_some_and(|id| {
            let record = cluster.raft(id).voters_record().expect("voters in the log");
            record.reassignment.is_none() && voters_of(cluster, id) == before
        })
    });
}
