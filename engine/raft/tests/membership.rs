//! Tests of membership changes: single-voter changes and reassignments of the whole voter set.
//!
//! The randomized test requests arbitrary changes while replicas crash, restart and lose their
//! network. It checks that committed records survive and that each epoch has at most one leader.
//! Once the faults stop, the quorum must commit again and finish any reassignment.
//!
//! The environment variables `FIRST` and `SEEDS` select the first seed and the number of seeds. The
//! submodules test specific scenarios.

mod common;

#[path = "membership/cases.rs"]
mod cases;
#[path = "membership/failures.rs"]
mod failures;
#[path = "membership/situations.rs"]
mod situations;

use common::chance::{Chance, SafetyChecker, ids, random_step, start_again};
use common::{Cluster, Message, Payload};
use quorate_raft::*;

const ALL: [NodeId; 6] = [1, 2, 3, 4, 5, 6];
const STEPS: u32 = 4_000;
/// The step limit for a fault-free phase. It is enough for several three-step reassignments.
const FAULT_FREE_STEPS: u32 = 60_000;

fn voter(cluster: &Cluster, id: NodeId) -> Voter {
    let config = &cluster.nodes[&id].config;
    Voter {
        key: config.local,
        endpoint: config.local_endpoint.clone(),
    }
}

fn leader(cluster: &Cluster) -> Option<NodeId> {
    let leads = |id: &NodeId| cluster.is_running(*id) && cluster.raft(*id).role() == Role::Leader;
    let leaders = ids(cluster).into_iter().filter(leads);
    leaders.max_by_key(|id| cluster.raft(*id).epoch())
}

fn voters_of(cluster: &Cluster, id: NodeId) -> Vec<NodeId> {
    let voters = cluster.raft(id).voters().voters().iter();
    voters.map(|voter| voter.key.id).collect()
}

/// Reports every replica's key and endpoint to the current leader, so that observers can be
/// promoted to voters.
fn introduce(cluster: &mut Cluster) {
    let Some(leader) = leader(cluster) else {
        return;
    };
    for id in ids(cluster) {
        let candidate = voter(cluster, id);
        cluster.step(leader, &[], |raft, _, _| raft.on_voter_candidate(candidate));
    }
}

/// Delivers only the messages with which a leader prepares a change: the BeginQuorumEpoch requests
/// that confirm its leadership, the probes that verify a new address, and their responses.
fn exchange_round(cluster: &mut Cluster) {
    let is_of_round = |message: &Message| {
        is_probe_peer_id(message.known_as)
            || matches!(
                message.payload,
                Payload::Request(Request::BeginQuorumEpoch(_))
                    | Payload::Response(Response::BeginQuorumEpoch(_), _)
            )
    };
    while let Some(index) = cluster.network.iter().position(is_of_round) {
        let to = cluster.network[index].to;
        cluster.deliver(index);
        // The response is held back until the election state is durable.
        while cluster.is_running(to) && cluster.persist(to) {}
    }
}

/// Requests a membership change from replica `id`, and repeats it while the replica confirms its
/// leadership and verifies addresses. Returns `None` if the replica is not running.
fn request(
    cluster: &mut Cluster,
    id: NodeId,
    ask: impl Fn(&mut Raft, Instant, &mut Outputs) -> Result<Offset, VoterChangeError>,
) -> Option<Result<Offset, VoterChangeError>> {
    cluster.step(id, &[], |raft, _, _| raft.on_voter_change_requested());
    for attempt in 0..4 {
        let result = cluster.step(id, &[], &ask)?;
        if !matches!(
            result,
            Err(VoterChangeError::NotReady | VoterChangeError::NotCaughtUp)
        ) {
            return Some(result);
        }
        if attempt > 0 {
            // Probes and repeated requests are sent only after a backoff.
            cluster.advance(id, 2 * cluster.nodes[&id].config.retry_backoff_ms);
        }
        exchange_round(cluster);
    }
    cluster.step(id, &[], ask)
}

/// Requests a random membership change, which may be invalid. Returns whether it was accepted.
fn change(cluster: &mut Cluster, chance: &mut Chance) -> bool {
    // Usually ask the leader, because other replicas reject every change.
    let anybody = chance.pick(&ids(cluster));
    let id = leader(cluster)
        .filter(|_| chance.below(8) > 0)
        .unwrap_or(anybody);
    let other = voter(cluster, chance.pick(&ALL));
    let size = 1 + usize::try_from(chance.below(5)).expect("small");
    let mut target: Vec<ReplicaKey> = Vec::new();
    while target.len() < size {
        let key = voter(cluster, chance.pick(&ALL)).key;
        if !target.contains(&key) {
            target.push(key);
        }
    }
    let what = chance.below(10);
    let changed = request(cluster, id, |raft, now, out| match what {
        0..3 => raft.change_voters(now, &VoterChange::Add(other.clone()), out),
        3..5 => raft.change_voters(now, &VoterChange::Remove(other.key), out),
        5 => raft.change_voters(now, &VoterChange::Update(other.clone()), out),
        6 => raft.cancel_reassignment(now, out),
        _ => raft.reassign_voters(now, &target, out),
    });
    matches!(changed, Some(Ok(_)))
}

/// Returns whether every voter set that may still be in effect has a running majority without
/// replica `id`. Checks the last committed set and all later sets in each replica's log.
fn can_do_without(cluster: &Cluster, id: NodeId) -> bool {
    let is_there = |other: &NodeId| *other != id && cluster.is_running(*other);
    let there: Vec<NodeId> = ids(cluster).into_iter().filter(is_there).collect();
    let mut sets: Vec<&VotersRecord> = Vec::new();
    for node in cluster.nodes.values() {
        let committed = node.high_watermark.unwrap_or_default();
        let log = node.disk.log();
        let mut last_committed = None;
        for batch in &log {
            if let Some(record) = cluster.voters_records.get(&batch.value) {
                if batch.meta.end_offset <= committed {
                    last_committed = Some(record);
                } else {
                    sets.push(record);
                }
            }
        }
        sets.extend(last_committed);
    }
    sets.iter().all(|record| {
        let voters = record.voters.voters().iter();
        let live = voters.filter(|voter| there.contains(&voter.key.id)).count();
        live >= record.voters.majority()
    })
}

/// Starts a quorum of voters 1, 2 and 3, and commits that voter set to its log.
fn start(seed: u64) -> Cluster {
    start_with(&[1, 2, 3], seed)
}

fn start_with(voters: &[NodeId], seed: u64) -> Cluster {
    let mut cluster = start_configured(voters, seed);
    let mut chance = Chance(seed | 1);
    loop {
        if let Some(leader) = leader(&cluster) {
            let set = voters.iter().map(|id| voter(&cluster, *id));
            let voters = VoterSet::new(set.collect());
            let moved = cluster.step(leader, &[], |raft, now, out| {
                raft.move_voters_to_log(now, voters, out)
            });
            if let Some(Ok(offset)) = moved {
                while cluster.nodes[&leader].high_watermark <= Some(offset) {
                    random_step(&mut cluster, &mut chance, true);
                }
                return cluster;
            }
        }
        random_step(&mut cluster, &mut chance, true);
    }
}

/// Starts all six replicas with `voters` as static voters, and runs until a leader has committed.
fn start_configured(voters: &[NodeId], seed: u64) -> Cluster {
    let mut cluster = Cluster::new(voters, seed);
    cluster.is_tracing = std::env::var("TRACE").is_ok();
    cluster.pipeline_depth = [1, 2, 4][usize::try_from(seed % 3).expect("an index")];
    for id in ALL {
        cluster.add(id, &[], ElectionState::default());
        cluster.start(id);
    }
    let mut chance = Chance(seed | 1);
    while leader(&cluster).is_none_or(|id| cluster.raft(id).high_watermark().is_none()) {
        random_step(&mut cluster, &mut chance, true);
    }
    cluster
}

/// Runs the cluster without injecting faults until `is_done` returns true. Panics with the message
/// `what` after `FAULT_FREE_STEPS` steps.
fn run_without_faults(
    cluster: &mut Cluster,
    seen: &mut SafetyChecker,
    chance: &mut Chance,
    what: &str,
    is_done: impl Fn(&Cluster, &SafetyChecker) -> bool,
) {
    for step in 0..FAULT_FREE_STEPS {
        if step % 64 == 0 {
            introduce(cluster);
        }
        random_step(cluster, chance, true);
        seen.check(cluster);
        if is_done(cluster, seen) {
            return;
        }
    }
    let states: Vec<String> = ids(cluster)
        .iter()
        .map(|id| cluster.state_of(*id))
        .collect();
    for line in &cluster.trace {
        println!("{line}");
    }
    panic!("{what}: {states:#?}");
}

fn run(seed: u64) -> u32 {
    let mut chance = Chance(seed.wrapping_mul(0x9E37_79B9_7F4A_7C15) | 1);
    let mut cluster = start(seed);
    let mut seen = SafetyChecker::default();
    let mut changes = 0;
    for step in 0..STEPS {
        if step % 16 == 0 {
            introduce(&mut cluster);
            changes += u32::from(change(&mut cluster, &mut chance));
        }
        random_step(&mut cluster, &mut chance, false);
        seen.check(&cluster);
    }
    cluster.cut_off.clear();
    for id in ids(&cluster) {
        start_again(&mut cluster, id);
    }
    // Keep some replicas down during the progress check, provided that a majority remains.
    for _ in 0..4 {
        let id = chance.pick(&ids(&cluster));
        if cluster.is_running(id) && can_do_without(&cluster, id) {
            cluster.crash(id, 0, 0);
        }
    }
    let is_dead = |id: &NodeId| !cluster.is_running(*id);
    let dead: Vec<NodeId> = ids(&cluster).into_iter().filter(is_dead).collect();
    cluster.dead.clone_from(&dead);
    let before = seen.committed.len();
    let goes_on = |_: &Cluster, seen: &SafetyChecker| seen.committed.len() > before + 20;
    run_without_faults(&mut cluster, &mut seen, &mut chance, "no progress", goes_on);
    cluster.dead.clear();
    for id in dead {
        start_again(&mut cluster, id);
    }
    let is_settled = |cluster: &Cluster, _: &SafetyChecker| {
        leader(cluster).is_some_and(|id| {
            let record = cluster.raft(id).voters_record();
            record.is_some_and(|record| record.reassignment.is_none())
        })
    };
    run_without_faults(
        &mut cluster,
        &mut seen,
        &mut chance,
        "the reassignment does not end",
        is_settled,
    );
    changes
}

#[test]
fn voters_change_under_faults_and_nothing_committed_is_lost() {
    let seeds = std::env::var("SEEDS").map_or(12, |seeds| seeds.parse().expect("a number"));
    let first = std::env::var("FIRST").map_or(0, |seed| seed.parse().expect("a number"));
    let mut changes = 0;
    for seed in first..first + seeds {
        match std::panic::catch_unwind(|| run(seed)) {
            Ok(count) => changes += count,
            Err(_) => panic!("seed {seed}: FIRST={seed} SEEDS=1 TRACE=1 repeats it"),
        }
    }
    assert!(u64::from(changes) > seeds, "{changes} changes");
}

#[test]
fn three_voters_are_replaced_by_three_others_one_at_a_time() {
    let mut cluster = start(7);
    let mut chance = Chance(7);
    let mut seen = SafetyChecker::default();
    let knows_observers = |cluster: &Cluster, _: &SafetyChecker| {
        let view = leader(cluster).and_then(|id| cluster.raft(id).describe(cluster.nodes[&id].now));
        view.is_some_and(|view| view.observers.len() == 3)
    };
    let what = "the observers do not fetch";
    run_without_faults(&mut cluster, &mut seen, &mut chance, what, knows_observers);
    introduce(&mut cluster);
    let first = leader(&cluster).expect("a leader");
    let target: Vec<ReplicaKey> = [4, 5, 6].map(|id| voter(&cluster, id).key).to_vec();
    let written = request(&mut cluster, first, |raft, now, out| {
        raft.reassign_voters(now, &target, out)
    });
    assert!(matches!(written, Some(Ok(_))), "{written:?}");
    run_without_faults(
        &mut cluster,
        &mut seen,
        &mut chance,
        "not reassigned",
        |cluster, _| leader(cluster).is_some_and(|id| voters_of(cluster, id) == [4, 5, 6]),
    );
    for record in cluster.voters_records.values() {
        assert!((3..=4).contains(&record.voters.len()), "{record:?}");
    }
}
