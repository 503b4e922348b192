//! Tests of membership changes requested just after a replica fails, while its last Fetch is recent
//! enough to make it look alive to the leader.

use super::cases::*;
use super::situations::{insist, is_reached, lose, reassign, run_for};
use super::*;

/// Starts a quorum in which every replica has just fetched. Returns the cluster, the leader and the
/// other voters.
fn in_sync(voters: &[NodeId], seed: u64) -> (Cluster, NodeId, Vec<NodeId>) {
    let mut cluster = start_with(voters, seed);
    let first = leader(&cluster).expect("a leader");
    run_for(&mut cluster, first, 1_500);
    cluster.run(&ALL);
    introduce(&mut cluster);
    let rest = other_voters(&cluster, first);
    (cluster, first, rest)
}

/// Returns the voter sets appended so far, oldest first, without consecutive duplicates.
fn written(cluster: &Cluster) -> Vec<Vec<NodeId>> {
    let ids = |record: &VotersRecord| -> Vec<NodeId> {
        record
            .voters
            .voters()
            .iter()
            .map(|one| one.key.id)
            .collect()
    };
    let mut sets: Vec<_> = cluster.voters_records.values().map(ids).collect();
    sets.dedup();
    sets
}

fn sorted<const N: usize>(mut ids: [NodeId; N]) -> Vec<NodeId> {
    ids.sort_unstable();
    ids.to_vec()
}

/// Retries `ask` every 100 ms while it returns `NotReady`, and returns the first other result.
fn outcome(
    cluster: &mut Cluster,
    leader: NodeId,
    mut ask: impl FnMut(&mut Cluster) -> Result<Offset, VoterChangeError>,
) -> Result<Offset, VoterChangeError> {
    for _ in 0..100 {
        match ask(cluster) {
            Err(VoterChangeError::NotReady) => run_for(cluster, leader, 100),
            other => return other,
        }
    }
    panic!("no result");
}

fn assert_commits(cluster: &mut Cluster, leader: NodeId) {
    let end = cluster.raft(leader).log_end_offset();
    assert!(cluster.append(leader));
    settle(cluster, "no commit", |cluster| {
        is_committed(cluster, leader, end)
    });
}

#[test]
fn voter_change_is_rejected_if_the_new_majority_needs_a_just_failed_voter() {
    for is_reassignment in [false, true] {
        let (mut cluster, first, rest) = in_sync(&[1, 2, 3], 60);
        let removal = VoterChange::Remove(voter(&cluster, rest[0]).key);
        cut_off(&mut cluster, &[rest[1]]);
        let refused = outcome(&mut cluster, first, |cluster| {
            if is_reassignment {
                reassign(cluster, &[first, rest[1]])
            } else {
                change_by(cluster, first, &removal)
            }
        });
        assert_eq!(refused, Err(VoterChangeError::NoMajority));
        assert_eq!(cluster.voters_records.len(), 1, "the log is as it was");
        assert_commits(&mut cluster, first);
    }
}

#[test]
fn observer_that_has_just_failed_is_not_added() {
    for voters in [&[1][..], &[1, 2, 3]] {
        let (mut cluster, first, _) = in_sync(voters, 61);
        let addition = VoterChange::Add(voter(&cluster, 4));
        cut_off(&mut cluster, &[4]);
        let refused = outcome(&mut cluster, first, |cluster| {
            change_by(cluster, first, &addition)
        });
        assert_eq!(refused, Err(VoterChangeError::NotCaughtUp));
        assert_commits(&mut cluster, first);
    }
}

#[test]
fn liveness_check_ignores_responses_to_an_earlier_request() {
    let (mut cluster, first, rest) = in_sync(&[1, 2, 3], 62);
    let removal = VoterChange::Remove(voter(&cluster, rest[0]).key);
    let abandoned = cluster.step(first, &[], |raft, now, out| {
        raft.change_voters(now, &removal, out)
    });
    assert_eq!(abandoned, Some(Err(VoterChangeError::NotReady)));
    exchange_round(&mut cluster);
    cut_off(&mut cluster, &[rest[1]]);
    let asked = change_by(&mut cluster, first, &removal);
    assert_eq!(asked, Err(VoterChangeError::NotReady));
    let now = cluster.nodes[&first].now;
    assert_eq!(
        cluster.raft(first).replicas_blocking_voter_change(now),
        [rest[1]]
    );
}

/// A voter fails after the reassignment target is appended but before the first step. The leader
/// must remove that voter first.
#[test]
fn reassignment_removes_a_just_failed_voter_first() {
    for dead in 0..2 {
        for joining in [&[][..], &[4, 5]] {
            let (mut cluster, first, rest) = in_sync(&[1, 2, 3], 63);
            let target = [&[first], joining].concat();
            reassign(&mut cluster, &target).expect("a reassignment");
            cut_off(&mut cluster, &[rest[dead]]);
            settle(&mut cluster, "not reassigned", |cluster| {
                is_reached(cluster, &target)
            });
            assert_eq!(written(&cluster)[1], sorted([first, rest[1 - dead]]));
        }
    }
}

/// Cancelling the reassignment removes voter 4 again. That step must wait, because the remaining
/// majority would depend on a voter that has just failed.
#[test]
fn reassignment_rollback_waits_until_the_resulting_voter_set_has_a_live_majority() {
    let (mut cluster, first, rest) = in_sync(&[1, 2], 64);
    lose(&mut cluster, first, 6);
    insist(&mut cluster, |cluster| reassign(cluster, &[1, 2, 4, 6]));
    settle(&mut cluster, "no step", |cluster| {
        voters_of(cluster, first) == [1, 2, 4]
    });
    run_for(&mut cluster, first, 500);
    cut_off(&mut cluster, &rest);
    let cancelled = request(&mut cluster, first, |raft, now, out| {
        raft.cancel_reassignment(now, out)
    });
    cancelled.expect("a leader").expect("a cancel");
    run_for(&mut cluster, first, 4_000);
    assert_eq!(voters_of(&cluster, first), [1, 2, 4]);
    assert_commits(&mut cluster, first);
    cluster.cut_off.clear();
    settle(&mut cluster, "not back", |cluster| {
        is_reached(cluster, &[1, 2])
    });
}

#[test]
fn same_reassignment_target_is_not_appended_twice() {
    let (mut cluster, first, _) = in_sync(&[1, 2, 3], 65);
    reassign(&mut cluster, &[1, 2, 3]).expect("these are the voters");
    assert_eq!(cluster.voters_records.len(), 1);
    lose(&mut cluster, first, 6);
    let mut offsets = Vec::new();
    for target in [[1, 2, 3, 6], [1, 2, 3, 6], [6, 1, 2, 3]] {
        let offset = outcome(&mut cluster, first, |cluster| reassign(cluster, &target));
        offsets.push(offset.expect("a target"));
    }
    assert_eq!(offsets[0], offsets[1]);
    assert_eq!(cluster.voters_records.len(), 3, "another order is news");
}

/// A reassignment to the current voters is rejected while one is down, because the operator may
/// mean a replacement data directory that has not fetched yet.
#[test]
fn reassignment_to_the_current_voters_is_refused_while_one_is_down() {
    let (mut cluster, first, rest) = in_sync(&[1, 2, 3], 66);
    cut_off(&mut cluster, &[rest[0]]);
    let refused = outcome(&mut cluster, first, |cluster| reassign(cluster, &[1, 2, 3]));
    assert_eq!(refused, Err(VoterChangeError::NotCaughtUp));
}
