//! Runs the sequences of an operator's actions, and checks that they detect a missing guard.

use quorate_sim::internal::Mutant;
use quorate_sim::internal::sequences::{Case, MUTANTS, Options, Outcome, Sequence, run};
use std::collections::BTreeSet;
use std::num::NonZero;
use std::thread;

/// Runs all sequences of `length` actions, and returns the cases that have occurred.
fn check_all(length: usize) -> BTreeSet<Case> {
    let all = Sequence::all(length);
    let jobs = thread::available_parallelism().map_or(1, NonZero::get);
    let check = |sequence: &Sequence| {
        let outcome = run(sequence, Options::default());
        assert!(
            outcome.is_acceptable(),
            "cargo run --release -p quorate-sim -- sequences \"{sequence}\" --trace\n{outcome}"
        );
        outcome.cases()
    };
    thread::scope(|scope| {
        let workers = Vec::from_iter((0..jobs).map(|first| {
            let share = all.iter().skip(first).step_by(jobs);
            scope.spawn(move || Vec::from_iter(share.flat_map(check)))
        }));
        let cases = workers.into_iter().map(|worker| worker.join().unwrap());
        cases.flatten().collect()
    })
}

fn outcome_of(text: &str, mutant: Option<Mutant>) -> Outcome {
    let options = Options {
        mutant,
        ..Options::default()
    };
    run(&text.parse().unwrap(), options)
}

#[test]
fn every_sequence_of_two_actions_keeps_its_promises_or_matches_a_case() {
    assert!(check_all(2).contains(&Case::LateNode));
}

/// A case that never occurs would excuse nothing but future bugs.
#[test]
fn every_sequence_of_three_actions_keeps_its_promises_or_matches_a_case() {
    assert_eq!(check_all(3), BTreeSet::from(Case::ALL));
}

/// Each of these sequences has once given a wrong answer, or left a healthy node out.
#[test]
fn routines_and_single_mistakes_keep_all_promises() {
    for text in [
        "3: partition 4, wipe 2, rename all",
        "1: partition 4, grow, rename all",
        "1: grow, roll back 1",
    ] {
        let outcome = outcome_of(text, None);
        let is_flawless = outcome.is_acceptable() && outcome.findings.is_empty();
        assert!(is_flawless, "{text}\n{outcome}");
    }
}

#[test]
fn each_disabled_guard_breaks_a_promise_that_no_case_explains() {
    for (guard, mutant) in MUTANTS {
        let text = match guard {
            "rollback" => "1: roll back all, partition 4, roll back 1",
            "unlisted" => "3: partition 1, partition 3, misdirect 1 to other quorum, wipe 2",
            "outgrown" => "1: grow, partition 1, roll back 1",
            "misdirected" => "1: copy 1, grow copy, misdirect copy to 1",
            _ => panic!("no sequence for the guard {guard}"),
        };
        let outcome = outcome_of(text, None);
        assert!(outcome.is_acceptable(), "{text}\n{outcome}");
        let outcome = outcome_of(text, Some(mutant));
        let is_detected = outcome.findings.iter().any(|one| one.case.is_none());
        assert!(is_detected, "{guard} in {text}\n{outcome}");
    }
}

#[test]
fn same_sequence_and_seed_have_the_same_outcome() {
    let text = "3: copy all, misdirect 1 to copy";
    assert_eq!(outcome_of(text, None), outcome_of(text, None));
}

#[test]
fn manual_lists_exactly_the_cases_of_the_simulator() {
    let page = include_str!("../../../../../docs/identity.md");
    let rows = page
        .lines()
        .skip_while(|line| !line.starts_with("| case |"));
    let rows = rows.skip(2).take_while(|line| line.starts_with('|'));
    let names = Vec::from_iter(rows.map(|row| row.split('|').nth(1).unwrap().trim()));
    assert_eq!(names, Case::ALL.map(Case::name));
}
