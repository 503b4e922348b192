//! Tests of elections in a quorum whose voter 3 has the leader priority -1.

use crate::cases::run_for;
use crate::common::Cluster;
use quorate_raft::*;

const ALL: [NodeId; 3] = [1, 2, 3];

/// The ways in which leader 1 can go away: its process dies, it hangs, or it is stopped.
const FAILURES: [fn(&mut Cluster); 3] = [
    |cluster| {
        cluster.break_connections(None, 1);
        cluster.crash(1, 0, 0);
    },
    |cluster| cluster.crash(1, 0, 0),
    |cluster| _ = cluster.step(1, &[], |raft, now, out| raft.shutdown(now, out)),
];

/// Starts the quorum, in which only the `informed` voters have the setting, and elects voter 1.
fn quorum(seed: u64, informed: &[NodeId]) -> Cluster {
    let mut cluster = Cluster::new(&ALL, seed);
    for id in ALL {
        cluster.add(id, &[], ElectionState::default());
        if informed.contains(&id) {
            let config = &mut cluster.nodes.get_mut(&id).unwrap().config;
            config.hand_over.priorities = vec![(3, -1)];
        }
        cluster.start(id);
    }
    while !leads(&cluster, 1) {
        cluster.timeout(1);
        cluster.run(&ALL);
    }
    run_for(&mut cluster, 1_000, |_| false);
    cluster
}

fn leads(cluster: &Cluster, id: NodeId) -> bool {
    cluster.is_running(id) && cluster.raft(id).role() == Role::Leader
}

/// Runs until voter 2 leads, and returns for how many of the steps voter 3 has led before.
fn steps_led_by_last_resort(cluster: &mut Cluster, within_ms: u64) -> u64 {
    let mut steps = 0;
    run_for(cluster, within_ms, |cluster| {
        steps += u64::from(leads(cluster, 3));
        leads(cluster, 2)
    });
    assert!(leads(cluster, 2), "{}", cluster.state_of(2));
    steps
}

#[test]
fn last_resort_leaves_the_election_to_a_voter_with_an_equal_log() {
    for seed in 0..10 {
        for fail in FAILURES {
            let mut cluster = quorum(seed, &ALL);
            fail(&mut cluster);
            assert_eq!(steps_led_by_last_resort(&mut cluster, 3_500), 0);
        }
    }
}

#[test]
fn last_resort_with_the_longest_log_is_elected_without_delay_and_hands_over() {
    for informed in [&ALL[..], &[3]] {
        for (fail, within_ms) in FAILURES.into_iter().zip([1_000, 3_500, 1_500]) {
            let mut cluster = quorum(1, informed);
            // The response that waits for voter 2 has only the first record.
            for _ in 0..2 {
                assert!(cluster.append(1));
                cluster.run(&[1, 3]);
            }
            fail(&mut cluster);
            let steps = steps_led_by_last_resort(&mut cluster, within_ms);
            assert!((1..50).contains(&steps), "{steps} steps");
        }
    }
}

#[test]
fn last_resort_hands_over_to_a_demoted_voter() {
    let mut cluster = quorum(1, &ALL);
    // Leader 1 resigns as too slow, in favour of voter 3, and voter 2 is gone.
    cluster.crash(2, 0, 0);
    let resignation = EndQuorumEpochRequest {
        leader_id: 1,
        epoch: cluster.raft(1).epoch(),
        preferred_candidates: vec![ReplicaKey::of(3)],
        endpoint: None,
        has_slow_disk: true,
    };
    cluster.hand(1, 3, Request::EndQuorumEpoch(resignation));
    cluster.step(1, &[], |raft, now, out| {
        raft.end_own_epoch(now, "a test asks for it", out);
    });
    run_for(&mut cluster, 5_000, |cluster| leads(cluster, 3));
    assert!(leads(&cluster, 3));
    run_for(&mut cluster, 1_000, |_| false);
    assert!(leads(&cluster, 1));
}
