//! Known bugs of other consensus systems, replayed against an in-memory quorum.
//!
//! `engine/node/tests/cases.md` lists these tests. Unless a test arranges otherwise, all clocks
//! advance together, and messages and disk writes take no time.

use crate::common::Cluster;
use quorate_raft::*;

const STEP_MS: u64 = 10;

/// Starts voters 1 to `count` and elects voter 1.
fn quorum(count: NodeId, seed: u64) -> Cluster {
    let voters: Vec<NodeId> = (1..=count).collect();
    let mut cluster = Cluster::new(&voters, seed);
    for id in voters {
        cluster.add(id, &[], ElectionState::default());
        cluster.start(id);
    }
    for _ in 0..200 {
        run(&mut cluster);
        if cluster.raft(1).role() == Role::Leader {
            run(&mut cluster);
            return cluster;
        }
        cluster.timeout(1);
    }
    panic!("1 is not elected");
}

fn run(cluster: &mut Cluster) {
    let all: Vec<NodeId> = cluster.nodes.keys().copied().collect();
    cluster.run(&all);
}

fn deliver_all(cluster: &mut Cluster) {
    while !cluster.network.is_empty() {
        cluster.deliver(0);
    }
}

/// Runs the cluster for up to `ms`, stopping after the first step at which `is_over` returns true.
/// Returns the elapsed milliseconds.
pub fn run_for(
    cluster: &mut Cluster,
    ms: u64,
    mut is_over: impl FnMut(&mut Cluster) -> bool,
) -> u64 {
    for step in 0..ms / STEP_MS {
        let all: Vec<NodeId> = cluster.nodes.keys().copied().collect();
        for id in all {
            cluster.advance(id, STEP_MS);
        }
        run(cluster);
        if is_over(cluster) {
            return (step + 1) * STEP_MS;
        }
    }
    ms
}

/// Appends a record at voter 1 and asserts that it commits immediately. Always returns `false`, so
/// that it can serve as the callback of `run_for`.
fn commit_at_1(cluster: &mut Cluster) -> bool {
    assert!(cluster.append(1), "1 does not lead any more");
    run(cluster);
    let raft = cluster.raft(1);
    assert_eq!(raft.high_watermark(), Some(raft.log_end_offset()));
    false
}

fn leader(cluster: &Cluster) -> Option<NodeId> {
    let running = cluster.nodes.iter();
    let leads = |raft: &Raft| raft.role() == Role::Leader;
    running
        .filter(|(_, node)| node.raft.as_ref().is_some_and(leads))
        .max_by_key(|(_, node)| node.raft.as_ref().map(Raft::epoch))
        .map(|(id, _)| *id)
}

/// Drains the trace and returns how many of its lines contained `what`.
fn count(cluster: &mut Cluster, what: &str) -> usize {
    let lines = cluster.trace.drain(..);
    lines.filter(|line| line.contains(what)).count()
}

/// Checks that an isolated voter does not disrupt the leader when it reconnects.
///
/// etcd 9333: an isolated member kept increasing its term, and deposed a healthy leader whenever it
/// rejoined.
#[test]
fn rejoining_isolated_voter_does_not_disrupt_the_leader() {
    let mut cluster = quorum(3, 1);
    let epoch = cluster.raft(1).epoch();
    let flaps = (0..30).map(|_| (2_000, 200));
    for (off_ms, on_ms) in (0..10).map(|_| (20_000, 1_000)).chain(flaps) {
        cluster.cut_off.push(3);
        run_for(&mut cluster, off_ms, commit_at_1);
        cluster.cut_off.clear();
        run_for(&mut cluster, on_ms, commit_at_1);
        assert_eq!(cluster.raft(3).epoch(), epoch);
    }
    run_for(&mut cluster, 2_000, commit_at_1);
    assert_eq!(
        (leader(&cluster), cluster.raft(1).epoch()),
        (Some(1), epoch)
    );
    let ends = [1, 3].map(|id| cluster.raft(id).log_end_offset());
    assert_eq!(ends[0], ends[1]);
}

/// Checks that a follower requests no votes while it slowly catches up.
///
/// Redpanda 30815: a lagging follower kept requesting votes even though its leader was responding.
#[test]
fn slowly_catching_up_follower_starts_no_election() {
    let mut cluster = quorum(3, 1);
    cluster.crash(3, 0, 0);
    for _ in 0..100 {
        cluster.append(1);
    }
    run(&mut cluster);
    cluster.batches_per_response = 1;
    cluster.start(3);
    count(&mut cluster, "");
    // Voter 3 takes almost a full fetch timeout to flush each batch.
    let mut asked = 0;
    while cluster.raft(3).flushed_offset() < cluster.raft(1).log_end_offset() {
        for _ in 0..180 {
            for id in 1..=3 {
                cluster.advance(id, STEP_MS);
            }
            cluster.persist(3);
            cluster.run(&[1, 2]);
            while let Some(index) = cluster
                .network
                .iter()
                .position(|m| m.from == 3 || m.to == 3)
            {
                cluster.deliver(index);
            }
        }
        while cluster.flush(3) {}
        asked += count(&mut cluster, "3 -> 1 PreVote");
    }
    assert_eq!(asked, 0);
}

/// Checks that a voter which is one epoch ahead of the leader rejoins the quorum.
///
/// Redpanda 31547: a follower one term ahead of its leader neither deposed nor followed the leader.
#[test]
fn voter_that_is_an_epoch_ahead_rejoins_the_quorum() {
    let mut cluster = quorum(3, 1);
    cluster.append(1);
    run(&mut cluster);
    let ahead = Epoch(cluster.raft(1).epoch().0 + 1);
    let stale = Request::Vote(VoteRequest {
        voter: Some(ReplicaKey::of(3)),
        epoch: ahead,
        replica: ReplicaKey::of(2),
        last: OffsetAndEpoch::default(),
        pre_vote: false,
    });
    cluster.hand(2, 3, stale);
    assert_eq!(
        (cluster.raft(3).epoch(), cluster.raft(1).epoch().0 + 1),
        (ahead, ahead.0)
    );
    let is_whole = |cluster: &mut Cluster| {
        let known = [1, 2, 3].map(|id| (cluster.raft(id).epoch(), cluster.raft(id).leader_id()));
        known[0].1.is_some() && known.iter().all(|one| *one == known[0])
    };
    let took_ms = run_for(&mut cluster, 20_000, is_whole);
    assert!(took_ms <= 4_000, "{took_ms} ms");
    assert!(cluster.raft(3).epoch() > ahead);
}

/// Checks that a voter with a stale log does not delay the other voters' elections.
///
/// etcd 9464: a member with a stale log repeatedly campaigned first, delaying the members that
/// could have won the election.
#[test]
fn voter_with_a_stale_log_does_not_delay_other_elections() {
    let mut took_ms = Vec::new();
    for seed in 0..100 {
        let mut cluster = quorum(3, seed);
        cluster.cut_off.push(3);
        run_for(&mut cluster, 1_000, commit_at_1);
        let epoch = cluster.raft(1).epoch();
        cluster.crash(1, 0, 0);
        cluster.cut_off.clear();
        took_ms.push(run_for(&mut cluster, 20_000, |cluster| {
            leader(cluster).is_some()
        }));
        assert_eq!(leader(&cluster), Some(2));
        assert_eq!(
            cluster.raft(2).epoch().0,
            epoch.0 + 1,
            "an epoch was used up"
        );
    }
    took_ms.sort_unstable();
    println!(
        "a leader after {} ms, {} at the most",
        took_ms[50], took_ms[99]
    );
    assert!(took_ms[98] < 3_000, "{took_ms:?}");
}

/// Checks that a diverging log is repaired in a few round trips, even with one batch per response.
///
/// yugabyte-db 32876: with one leftover record from an old term and only one batch per response,
/// the same batch was resent for hours.
#[test]
fn diverged_log_is_repaired_in_few_rounds_with_one_batch_per_response() {
    let mut cluster = quorum(3, 1);
    cluster.batches_per_response = 1;
    cluster.cut_off.push(1);
    cluster.append(1);
    while cluster.flush(1) {}
    cluster.crash(1, 0, 0);
    cluster.cut_off.clear();
    run_for(&mut cluster, 10_000, |cluster| leader(cluster).is_some());
    let new = leader(&cluster).expect("another leader");
    for _ in 0..100 {
        cluster.append(new);
    }
    run(&mut cluster);
    cluster.trace.clear();
    cluster.start(1);
    run_for(&mut cluster, 3_000, |_| false);
    let cut = format!("1 -> {new} Fetch");
    let lines = std::mem::take(&mut cluster.trace);
    let truncations = lines
        .iter()
        .filter(|line| line.starts_with("1 truncates"))
        .count();
    let fetches = lines.iter().filter(|line| line.starts_with(&cut)).count();
    assert_eq!(truncations, 1);
    let end = cluster.raft(new).log_end_offset();
    assert_eq!(cluster.raft(1).log_end_offset(), end);
    assert_eq!(
        cluster.nodes[&1].disk.durable_log,
        cluster.nodes[&new].disk.durable_log
    );
    // Allow one Fetch per batch, two for the truncation, two to find the leader, and some idle
    // ones.
    assert!(fetches < 100 + 2 + 2 + 10, "{fetches}");
}

/// Checks that a record is committed only after a majority has flushed it, however small the
/// quorum.
///
/// etcd 14370: a single-member cluster acknowledged writes before they were durable.
#[test]
fn even_a_small_append_commits_only_after_a_majority_flushes_it() {
    let high_watermark = |cluster: &Cluster| cluster.raft(1).high_watermark();
    for count in 1..=3 {
        let mut cluster = quorum(count, 1);
        let before = high_watermark(&cluster);
        assert!(before.is_some());
        assert!(cluster.append(1), "1 leads");
        deliver_all(&mut cluster);
        assert_eq!(
            high_watermark(&cluster),
            before,
            "{count}: nobody has flushed"
        );
        // The followers flush first. Two of them form a majority without the leader.
        for id in 2..=count {
            while cluster.flush(id) {}
            deliver_all(&mut cluster);
        }
        let is_committed = high_watermark(&cluster) > before;
        assert_eq!(is_committed, count == 3, "{count}");
        while cluster.flush(1) {}
        assert!(high_watermark(&cluster) > before, "{count}");
    }
}

/// Checks that an isolated leader recognizes that it may have been replaced.
///
/// etcd 7331 and others: a deposed leader served stale reads from its local state.
#[test]
fn isolated_leader_knows_that_it_may_have_been_deposed() {
    let mut cluster = quorum(3, 1);
    let is_sure = |cluster: &Cluster| {
        let now = cluster.nodes[&1].now;
        cluster.raft(1).leads_for_sure(now)
    };
    run_for(&mut cluster, 1_000, |_| false);
    // The lease stays valid even while the quorum is idle.
    run_for(&mut cluster, 5_000, |cluster| {
        assert!(is_sure(cluster));
        false
    });
    cluster.cut_off.push(1);
    let mut was_unsure = false;
    run_for(&mut cluster, 10_000, |cluster| {
        was_unsure |= !is_sure(cluster);
        let successor = [2, 3]
            .iter()
            .any(|id| cluster.raft(*id).role() == Role::Leader);
        assert!(
            !successor || !is_sure(cluster),
            "two believe to be the only one"
        );
        successor
    });
    assert!(was_unsure);
    assert_eq!(
        cluster.raft(1).role(),
        Role::Leader,
        "it has not given up yet"
    );

    // A paused leader finds stale Fetches in its sockets, which must not renew its lease.
    let mut cluster = quorum(3, 1);
    run_for(&mut cluster, 2_000, |_| false);
    cluster.advance(1, 2_500);
    assert!(!is_sure(&cluster));
    run(&mut cluster);
    assert!(
        !is_sure(&cluster),
        "what waited in a buffer says nothing of now"
    );
}
