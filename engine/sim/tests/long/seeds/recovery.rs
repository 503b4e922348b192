//! Tests that leadership reaches a recovered voter without flapping, and that a voter of last
//! resort costs a quorum no guarantee.

use quorate_sim::internal::{Mutant, Scenario, Violation, run, run_with_recovering_voters};

fn first_violation(mutant: Option<Mutant>) -> Option<(u64, Violation)> {
    let violation = |seed| run_with_recovering_voters(seed, mutant, false).violation;
    (0..8).find_map(|seed| Some((seed, violation(seed)?)))
}

#[test]
fn leadership_reaches_a_recovered_voter_without_flapping() {
    assert_eq!(first_violation(None), None);
}

#[test]
fn sick_leader_stays_if_demoted_voters_are_no_candidates() {
    let found = first_violation(Some(Mutant::RecoveredVoterIgnored));
    let has_stayed = |what: &str| what.starts_with("a sick leader was not replaced");
    assert!(
        matches!(&found, Some((_, Violation::Stuck { what, .. })) if has_stayed(what)),
        "{found:?}"
    );
}

#[test]
fn leadership_flaps_if_the_probation_never_grows() {
    let found = first_violation(Some(Mutant::ProbationNeverGrows));
    let is_restless = matches!(found, Some((_, Violation::Restless { .. })));
    assert!(is_restless, "{found:?}");
}

#[test]
fn quorum_with_a_last_resort_survives_the_ordinary_faults() {
    // Even seeds would add a long run that does not use the scenario.
    for seed in [1, 3, 5, 7] {
        let mut scenario = Scenario::of(seed);
        scenario.hand_over.priorities = vec![(2, -1)];
        assert_eq!(run(scenario, false).violation, None, "seed {seed}");
    }
}
