//! Tests that ordinary seeds pass and that every mutant is detected.

mod recovery;
mod sequences;
mod users;

use quorate_sim::internal::{
    COMMITS_PER_S_MIN, Cut, Fault, FirstCommand, LEADER_CHANGES_MIN, MUTANTS, Mutant, S, Scenario,
    Stats, Violation, run, run_with_lasting_defects, shrink,
};

/// The minimum number of seeds, kept small to bound the test time. To run more, use
/// `cargo run --release -p quorate-sim -- --seeds N`.
const SEEDS: u64 = 16;
/// The maximum number of seeds. Seeds beyond [`SEEDS`] run only while some counter is still zero.
const SEEDS_MAX: u64 = 80;

/// Conformance 308, 309, 310, 311, 313, 316, 317, 318, 319, 320, 323, 324.
#[test]
fn seeds_reach_their_coverage_goals_without_violations() {
    let mut totals = Stats::default();
    for seed in 0..SEEDS_MAX {
        if seed >= SEEDS && zero_counters(&totals).is_empty() {
            break;
        }
        let outcome = run(Scenario::of(seed), false);
        if let Some(violation) = outcome.violation {
            panic!("cargo run --release -p quorate-sim -- --seed {seed} --trace: {violation}");
        }
        let stats = outcome.stats;
        assert!(stats.simulated >= 60 * S, "seed {seed}: {stats}");
        assert!(stats.faults >= 10, "seed {seed}: {stats}");
        // The first election does not count as a change.
        assert!(
            stats.leader_changes > LEADER_CHANGES_MIN,
            "seed {seed}: {stats}"
        );
        let commits_wanted = COMMITS_PER_S_MIN * (stats.simulated / S);
        assert!(stats.acknowledged >= commits_wanted, "seed {seed}: {stats}");
        assert!(stats.lulls > 0, "seed {seed}: {stats}");
        assert!(stats.latest_offsets > 0, "seed {seed}: {stats}");
        assert!(stats.conditions_failed > 0, "seed {seed}: {stats}");
        assert!(
            stats.proposals > 1000 && stats.state_reads > 100,
            "seed {seed}: {stats}"
        );
        totals += stats;
    }
    println!("{totals}");
    assert!(
        (1..totals.holds_started).contains(&totals.holds_timed_out),
        "{totals}"
    );
    assert_eq!(zero_counters(&totals), [""; 0], "{totals}");
}

/// Returns the violation in the run of `seed` with `mutant` planted, if there is one.
fn violation(seed: u64, mutant: Option<Mutant>) -> Option<Violation> {
    run(
        Scenario {
            mutant,
            ..Scenario::of(seed)
        },
        false,
    )
    .violation
}

/// Returns the labels of the counters that are still zero, except for known rare events.
fn zero_counters(totals: &Stats) -> Vec<&'static str> {
    // These need more seeds.
    let rare = [
        "batches refused by full disks",
        "batches that came too early",
        "repaired segments",
        "reads refused in a long partition",
    ];
    let counts = totals.counts().into_iter();
    let missing = counts.filter(|(name, count)| *count == 0 && !rare.contains(name));
    missing.map(|(name, _)| name).collect()
}

/// Injects only partitions, so that a node runs for a long time without learning of a revoked
/// permission.
#[test]
fn partitioned_node_denies_reads_within_the_deadline_after_an_acl_revocation() {
    let is_checked = |seed: &u64| {
        let mut scenario = Scenario {
            voters: 3,
            observers: 1,
            ..Scenario::of(*seed)
        };
        for planned in &mut scenario.faults {
            planned.fault = [Fault::CutOff, Fault::CutOffLeader, Fault::Split][planned.number % 3];
        }
        let outcome = run(scenario, false);
        assert_eq!(outcome.violation, None, "seed {seed}");
        outcome.stats.stale_reads_refused > 0
    };
    let with_rules = (3..40).step_by(4);
    assert_eq!(with_rules.filter(is_checked).take(2).count(), 2);
}

#[test]
fn same_seed_produces_the_same_trace() {
    let hash = |seed| run(Scenario::of(seed), false).trace_hash;
    for seed in [2, 8] {
        assert_eq!(hash(seed), hash(seed), "seed {seed}");
    }
    assert_ne!(hash(8), hash(9));
}

#[test]
fn no_election_occurs_without_faults() {
    // For a full hour, run `cargo run --release -p quorate-sim -- --healthy --seeds 1`.
    let outcome = run(Scenario::healthy(4, 600 * S, false), false);
    assert_eq!(outcome.violation, None);
    assert_eq!(outcome.stats.leader_changes, 1, "{}", outcome.stats);
}

#[test]
fn shrunk_failing_run_still_fails() {
    let shrunk_node_count = |seed| {
        let scenario = Scenario {
            voters: 5,
            observers: 2,
            mutant: Some(Mutant::FlushSkipped),
            ..Scenario::of(seed)
        };
        let violation = run(scenario.clone(), false).violation?;
        let cut = shrink(&scenario, &Cut::default(), &violation);
        let faults = cut.faults.as_ref().expect("fewer faults");
        assert!(faults.len() < 10, "{cut}");
        let smaller = run(scenario.cut_to(&cut), false).violation;
        assert!(smaller.is_some(), "{cut}");
        Some(cut.voters.unwrap_or(5) + cut.observers.unwrap_or(2))
    };
    // With some seeds, every smaller quorum first breaks another guarantee.
    let mut node_counts = (1..=8).filter_map(shrunk_node_count);
    assert!(node_counts.any(|nodes| nodes <= 3));
}

/// The mutants that only a rare coincidence of events exposes.
const RARE: [Mutant; 6] = [
    Mutant::SlowVotesIgnored,
    Mutant::GapNotStored,
    Mutant::EndedSessionCounts,
    Mutant::DeposedFetchCounts,
    Mutant::OtherVotersHeard,
    Mutant::RepairedUncommitted,
];

/// The mutants that have a test of their own.
const TESTED_SEPARATELY: [Mutant; 11] = [
    Mutant::HoldNeverEnds,
    Mutant::StaleKeyIndexTrusted,
    Mutant::CandidateImpatient,
    Mutant::LeaderFlaps,
    Mutant::RecoveredVoterIgnored,
    Mutant::ProbationNeverGrows,
    Mutant::ReplicaServesUncommitted,
    Mutant::DeposedLeaderRenews,
    Mutant::VoidedAgeUsed,
    Mutant::AgesRestart,
    Mutant::QuotaStopsTtls,
];

/// A mutant, the fault that exposes it, and a predicate for the expected violation.
type Pair = (Mutant, Fault, fn(&Violation) -> bool);

const PAIRS: [Pair; 15] = [
    (Mutant::CopyHeard, Fault::Stray, |_| true),
    (Mutant::NoCheckQuorum, Fault::CutOffLeader, is_alone),
    (Mutant::ReadNotConfirmed, Fault::RefusePort, is_stale),
    (
        Mutant::ChangeNotConfirmed,
        Fault::ChangeAfterFault,
        is_no_commit,
    ),
    (
        Mutant::ObserverWaitsForEver,
        Fault::HangAtChange,
        is_no_commit,
    ),
    (Mutant::MovedVotersLost, Fault::Move, is_no_commit),
    (
        Mutant::UnreachedAddressCounts,
        Fault::WrongAddress,
        is_unreachable,
    ),
    (Mutant::HistoryIgnored, Fault::Wipe, is_loss),
    (Mutant::EmptiedVoterHeard, Fault::Wipe, is_loss),
    (Mutant::GateSkipped, Fault::OlderRelease, is_too_new),
    (
        Mutant::DeletionsExpireAlone,
        Fault::Transfer,
        is_missed_tombstone,
    ),
    (Mutant::FollowerExpires, Fault::MissPolicy, is_removed),
    (Mutant::FollowerExpires, Fault::WallClockAhead, is_removed),
    (Mutant::ClockUnchecked, Fault::WallClockAhead, is_removed),
    (
        Mutant::SnapshotNeverRepaired,
        Fault::DamageSnapshot,
        is_unrepaired,
    ),
];

fn is_alone(found: &Violation) -> bool {
    matches!(found, Violation::LeadsAlone { .. })
}

fn is_stale(found: &Violation) -> bool {
    matches!(found, Violation::StaleLatestOffset { .. })
}

fn is_no_commit(found: &Violation) -> bool {
    matches!(found, Violation::NoCommit { .. })
}

fn is_unreachable(found: &Violation) -> bool {
    matches!(found, Violation::UnreachableAddress { .. })
}

fn is_loss(found: &Violation) -> bool {
    use Violation::{CommittedDiffers, CommittedWithoutMajority, CutCommitted};
    matches!(
        found,
        CutCommitted { .. } | CommittedDiffers { .. } | CommittedWithoutMajority { .. }
    )
}

fn is_too_new(found: &Violation) -> bool {
    matches!(found, Violation::FormatTooNew { .. })
}

fn is_missed_tombstone(found: &Violation) -> bool {
    matches!(found, Violation::MissedTombstone { .. })
}

fn is_removed(found: &Violation) -> bool {
    matches!(found, Violation::RemovedKept { .. })
}

fn is_unrepaired(found: &Violation) -> bool {
    matches!(found, Violation::Stuck { what, .. } if what.contains("damaged snapshot"))
}

/// Injects the exposing fault more often than usual, to save time. `--mutants` uses unmodified
/// scenarios.
#[test]
fn each_mutant_is_detected_by_the_expected_checker_under_its_triggering_fault() {
    for (mutant, fault, is_expected) in PAIRS {
        let is_found = |seed: &u64| {
            let mut scenario = Scenario {
                mutant: Some(mutant),
                voters: 3,
                observers: 1,
                tombstones_ms: 5_000,
                snapshot_interval: 8 * 1024,
                ..Scenario::of(*seed)
            };
            scenario.first_command = match mutant {
                Mutant::HistoryIgnored => FirstCommand::Standalone,
                Mutant::GateSkipped => FirstCommand::FixedVoters,
                _ => FirstCommand::InitialControllers,
            };
            for planned in scenario.faults.iter_mut().step_by(2) {
                planned.fault = fault;
            }
            run(scenario, false)
                .violation
                .as_ref()
                .is_some_and(is_expected)
        };
        let found = (0..60).find(is_found);
        assert!(found.is_some(), "{mutant:?} was not found");
        println!("{mutant:?}: seed {}", found.unwrap_or_default());
    }
}

#[test]
fn injected_mutants_are_detected() {
    let is_left_out = |one: &Mutant| {
        RARE.contains(one)
            || TESTED_SEPARATELY.contains(one)
            || PAIRS.iter().any(|pair| pair.0 == *one)
    };
    for mutant in MUTANTS.into_iter().filter(|one| !is_left_out(one)) {
        assert_found(mutant, 50);
    }
}

#[test]
fn very_slow_vote_writes_stall_only_voters_without_adaptive_timeouts() {
    // Many voters make it likely that one of them times out before an election ends.
    let cut = Cut {
        voters: Some(7),
        observers: Some(0),
        faults_until_ms: Some(4_000),
        faults: None,
    };
    let violation = |seed, mutant| {
        let scenario = Scenario {
            mutant,
            has_slow_votes: true,
            ..Scenario::of(seed)
        };
        run(scenario.cut_to(&cut), false).violation
    };
    let stalls = |seed: &u64| {
        let found = violation(*seed, Some(Mutant::SlowVotesIgnored));
        found.as_ref().is_some_and(is_no_commit)
    };
    // Every fifth seed has the slowest writes.
    let stalled = Vec::from_iter((0..300).step_by(5).filter(stalls).take(3));
    assert_eq!(stalled.len(), 3);
    for seed in stalled {
        assert_eq!(violation(seed, None), None, "seed {seed}");
    }
}

#[test]
fn mutant_that_trusts_a_stale_key_index_is_detected_by_a_wrong_key() {
    let mutant = Some(Mutant::StaleKeyIndexTrusted);
    let found = (0..100).find_map(|seed| Some((seed, violation(seed, mutant)?)));
    let (seed, found) = found.expect("the mutant was not found");
    assert!(
        matches!(found, Violation::WrongKey { .. }),
        "seed {seed}: {found}"
    );
    assert_eq!(violation(seed, None), None, "seed {seed}");
}

#[test]
fn mutant_whose_replicas_serve_uncommitted_records_is_detected_by_a_reader() {
    let mutant = Some(Mutant::ReplicaServesUncommitted);
    let is_shown = |seed: &u64| {
        let found = violation(*seed, mutant);
        matches!(found, Some(Violation::ShownUncommitted { .. }))
    };
    let seed = (0..20).find(is_shown).expect("the mutant was not found");
    assert_eq!(violation(seed, None), None, "seed {seed}");
}

#[test]
fn mutant_that_renews_on_a_deposed_leader_is_detected_by_a_worker() {
    let mutant = Some(Mutant::DeposedLeaderRenews);
    let found = (0..100).find_map(|seed| Some((seed, violation(seed, mutant)?)));
    let (seed, found) = found.expect("the mutant was not found");
    let is_expected = matches!(&found, Violation::State(what) if what.contains("renew"));
    assert!(is_expected, "seed {seed}: {found}");
    assert_eq!(violation(seed, None), None, "seed {seed}");
}

#[test]
fn mutant_that_does_not_wait_for_slow_votes_is_detected_as_a_commit_stall() {
    let short = Cut {
        faults_until_ms: Some(4_000),
        ..Cut::default()
    };
    let violation = |seed, mutant| {
        let scenario = Scenario {
            mutant,
            ..Scenario::of(seed)
        };
        run(scenario.cut_to(&short), false).violation
    };
    let mutant = Some(Mutant::CandidateImpatient);
    let found = (0..100).find_map(|seed| Some((seed, violation(seed, mutant)?)));
    let (seed, found) = found.expect("the mutant was not found");
    assert!(is_no_commit(&found), "seed {seed}: {found}");
    assert_eq!(violation(seed, None), None, "seed {seed}");
}

#[test]
fn leadership_settles_under_lasting_defects_unless_the_leader_flaps() {
    let run_seed = |seed, mutant| run_with_lasting_defects(seed, mutant, false);
    let mut leader_changes = 0;
    for seed in 0..6 {
        let outcome = run_seed(seed, None);
        assert_eq!(outcome.violation, None, "seed {seed}");
        leader_changes += outcome.stats.leader_changes - 1;
    }
    assert!(leader_changes > 0, "no seed had a sick leader");
    let found = (0..8).find_map(|seed| run_seed(seed, Some(Mutant::LeaderFlaps)).violation);
    let is_restless = matches!(found, Some(Violation::Restless { .. }));
    assert!(is_restless, "{found:?}");
}

#[test]
fn write_group_held_forever_is_detected_as_a_commit_stall() {
    let found =
        (0..50).find_map(|seed| Some((seed, violation(seed, Some(Mutant::HoldNeverEnds))?)));
    let (seed, found) = found.expect("the mutant was not found");
    assert!(found.is_liveness(), "seed {seed}: {found}");
    assert_eq!(violation(seed, None), None, "seed {seed}");
}

#[test]
fn rare_mistakes_injected_as_mutants_are_detected() {
    for mutant in RARE {
        assert_found(mutant, 3_000);
    }
}

fn assert_found(mutant: Mutant, seeds: u64) {
    let is_found = |seed: &u64| violation(*seed, Some(mutant)).is_some();
    let found = (0..seeds).find(is_found);
    assert!(found.is_some(), "{mutant:?} was not found");
    println!("{mutant:?}: seed {}", found.unwrap_or_default());
}

/// Runs seeds in which a fault precedes the first commit or corrupts a node without peers. They
/// were chosen without the group hold, which changes the course of a run.
#[test]
fn documented_repair_steps_recover_from_early_faults_and_single_node_corruption() {
    for seed in [
        400_004_858,
        400_006_739,
        400_007_061,
        400_007_478,
        400_009_341,
    ] {
        let scenario = Scenario {
            holds_write_groups: false,
            ..Scenario::of(seed)
        };
        assert_eq!(run(scenario, false).violation, None, "seed {seed}");
    }
}
