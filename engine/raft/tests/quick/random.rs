//! A randomized test of three to five voters and one observer under message reordering, loss, delay
//! and crashes.
//!
//! It checks that each epoch has at most one leader, that replicas vote once per epoch, that the
//! committed prefix never changes, and that the quorum makes progress once the faults stop. The
//! checks look at the resulting logs and election states, not at how the replicas reached them.
//!
//! The environment variables `FIRST` and `SEEDS` select the first seed and the number of seeds.

use crate::common::Cluster;
use crate::common::chance::{Chance, SafetyChecker, ids, random_step, start_again};
use quorate_raft::*;

const STEPS: u32 = 3_000;
/// The number of fault-free steps, about ten election timeouts, allowed for commits to resume.
const PATIENCE_STEPS: u32 = 13_000;
/// The number of additional fault-free steps allowed for all replicas to catch up.
const CATCH_UP_STEPS: u32 = 6_000;

/// Runs one seed. Returns the number of committed records and the number of epochs with a leader.
fn run(seed: u64) -> (usize, usize) {
    let mut chance = Chance(seed.wrapping_mul(0x9E37_79B9_7F4A_7C15) | 1);
    let voters: &[NodeId] = [&[1, 2, 3][..], &[1, 2, 3, 4], &[1, 2, 3, 4, 5]]
        [usize::try_from(seed % 3).expect("an index")];
    let mut cluster = Cluster::new(voters, seed);
    cluster.is_tracing = false;
    cluster.pipeline_depth = [1, 2, 4][usize::try_from(seed / 3 % 3).expect("an index")];
    for &id in voters.iter().chain(&[9]) {
        cluster.add(id, &[], ElectionState::default());
        cluster.start(id);
    }
    let mut seen = SafetyChecker::default();
    for _ in 0..STEPS {
        random_step(&mut cluster, &mut chance, false);
        seen.check(&cluster);
    }
    let before = seen.committed.len();
    cluster.cut_off.clear();
    for id in ids(&cluster) {
        start_again(&mut cluster, id);
    }
    let mut calm_steps = 0;
    while calm_steps < PATIENCE_STEPS && seen.committed.len() <= before + 20 {
        random_step(&mut cluster, &mut chance, true);
        seen.check(&cluster);
        calm_steps += 1;
    }
    for _ in 0..CATCH_UP_STEPS {
        random_step(&mut cluster, &mut chance, true);
        seen.check(&cluster);
    }
    let after = seen.committed.len();
    assert!(
        after > before + 20,
        "no progress in calm times: {before} to {after}"
    );
    for (id, node) in &cluster.nodes {
        let high_watermark = node.high_watermark.unwrap_or_default();
        assert!(
            usize::try_from(high_watermark.0).expect("an offset") + 60 > after,
            "{id} stays behind: {}",
            cluster.state_of(*id)
        );
        assert_eq!(
            node.conflicts, 0,
            "{id} met a conflict among honest replicas"
        );
    }
    (after, seen.leaders.len())
}

/// Conformance 308, 309, 310, 311, 317, 318, 319, 320, 321, 322, 323, 324. Checks that runs with
/// random faults preserve safety, and that commits resume once the faults stop.
#[test]
fn random_runs_preserve_all_safety_invariants() {
    let seeds = std::env::var("SEEDS").map_or(40, |seeds| seeds.parse().expect("a number"));
    let first = std::env::var("FIRST").map_or(0, |seed| seed.parse().expect("a number"));
    let mut epochs = 0;
    for seed in first..first + seeds {
        let result = std::panic::catch_unwind(|| run(seed));
        match result {
            Ok((_, count)) => epochs += count,
            Err(_) => panic!("seed {seed}: FIRST={seed} SEEDS=1 repeats it"),
        }
    }
    assert!(epochs > 2, "the faults must have caused elections");
}
