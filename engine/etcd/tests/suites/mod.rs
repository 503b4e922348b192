//! Runs etcd's own test suites `common` and `e2e`, unchanged, against `quorate-etcd`. Needs root.
//!
//! By default, every test runs unless `left-out.txt` lists it. Environment variables change that:
//! - `SUITES=e2e/TestCtlV3Lock,common/TestAuth*` runs these tests and prints a table of results.
//! - `SUITES='*'` does the same for all tests, including those in `left-out.txt`.
//! - `REFERENCE` names an etcd binary to run instead of `quorate-etcd`.
//! - `EXPECT_DEBUG=true` adds the output of the members to the logs.

mod runner;

use parking_lot::Mutex;
use quorate_testbed::MachineLock;
use runner::{Report, Runner, Verdict};
use std::collections::BTreeSet;
use std::io::Write;

/// The name of each suite, with the minimum number of its tests that must pass.
const SUITES: [(&str, usize); 2] = [("common", 78), ("e2e", 140)];

/// Tests that never run, even if `SUITES` selects them, because they use external addresses.
const NEVER: [&str; 2] = [
    "e2e/TestEtcdPeerLocalAddr",
    "e2e/TestCtlV3MemberAddAsLearnerWithOneMemberDown",
];

/// Patterns for the slowest tests, which start first so that they do not prolong the run.
const LONGEST: [&str; 11] = [
    "e2e/TestRuntimeReconfig*",
    "common/TestVerifyHashKV*",
    "e2e/TestCtlV3MoveLeaderScenarios",
    "e2e/TestForceNewCluster*",
    "e2e/TestFailoverOnDefrag",
    "e2e/TestInPlaceRecovery",
    "e2e/TestMemberReplace*",
    "common/TestKV*",
    "common/TestLease*",
    "common/TestUser*",
    "common/*",
];

/// The tests that each CPU's three workers may take, in order of preference. Most tests of `e2e`
/// wait for elections. Those of `common` start clusters and `etcdctl` without a pause, and miss
/// their deadlines of 10 s if several of them share a CPU.
const WORKERS_PER_CPU: [&[&str]; 3] = [&["common/*", "e2e/*"], &["e2e/*"], &["e2e/*"]];

/// Returns whether a test starts a hundred or a thousand `curl` processes at once, which keep the
/// calls of any other test from the CPUs for seconds.
fn saturates_machine(test: &str) -> bool {
    test.starts_with("e2e/TestCurlV3_MaxStreams") && !test.ends_with("_Small")
}

/// Returns whether a test matches a pattern, which is a full name or a prefix followed by `*`.
fn matches(pattern: &str, test: &str) -> bool {
    let start = pattern.strip_suffix('*');
    start.map_or(pattern == test, |start| test.starts_with(start))
}

/// Returns the tests in `left-out.txt`, and asserts that each exists and is listed under a reason.
fn left_out(all: &[String]) -> BTreeSet<&'static str> {
    let mut listed = BTreeSet::new();
    for group in include_str!("left-out.txt").split("\n\n").skip(1) {
        assert!(!group.starts_with(' '), "give a reason for\n{group}");
        for test in group.lines().filter_map(|line| line.strip_prefix("  ")) {
            let exists = all.iter().any(|one| one == test);
            assert!(exists, "left-out.txt: there is no {test}. Remove its line");
            assert!(listed.insert(test), "left-out.txt names {test} twice");
        }
    }
    listed
}

fn chosen_by<'a>(patterns: &str, all: &'a [String]) -> Vec<&'a str> {
    let mut chosen = BTreeSet::new();
    for pattern in patterns.split(',') {
        let found = Vec::from_iter(all.iter().filter(|test| matches(pattern, test)));
        assert!(
            !found.is_empty(),
            "SUITES: no test is named {pattern}. Write it like e2e/TestCtlV3Lock or common/*"
        );
        chosen.extend(found.into_iter().map(String::as_str));
    }
    Vec::from_iter(chosen)
}

fn run_all(
    runner: &Runner,
    mut tests: Vec<&str>,
    finished: impl Fn(&Report) + Sync,
) -> Vec<Report> {
    tests.retain(|test| !NEVER.contains(test));
    let place = |test| LONGEST.iter().position(|long| matches(long, test));
    tests.sort_by_key(|test| place(*test).unwrap_or(usize::MAX));
    let (exclusive, tests): (Vec<_>, Vec<_>) =
        tests.into_iter().partition(|test| saturates_machine(test));
    let waiting = Mutex::new(tests);
    let reports = Mutex::new(Vec::new());
    let next = |patterns: &[&str]| {
        let mut waiting = waiting.lock();
        let first_match = |pattern| waiting.iter().position(|test| matches(pattern, test));
        let index = patterns.iter().copied().find_map(first_match)?;
        Some(waiting.remove(index))
    };
    let run = |test| {
        let report = runner.run(test);
        finished(&report);
        reports.lock().push(report);
    };
    let cpus = std::thread::available_parallelism().unwrap().get();
    std::thread::scope(|scope| {
        for patterns in WORKERS_PER_CPU.repeat(cpus) {
            scope.spawn(move || {
                while let Some(test) = next(patterns) {
                    run(test);
                }
            });
        }
    });
    exclusive.into_iter().for_each(run);
    reports.into_inner()
}

/// Prints a line directly to stderr, because the test harness captures the output of `println!`.
fn show(text: &str) {
    let _ = std::io::stderr().write_all(format!("{text}\n").as_bytes());
}

#[test]
fn each_upstream_etcd_test_passes_unless_listed_as_excluded() {
    let runner = Runner::build(&SUITES.map(|(suite, _)| suite));
    let all = Vec::from_iter(SUITES.iter().flat_map(|(suite, _)| runner.tests_of(suite)));
    let (listed, patterns) = (left_out(&all), std::env::var("SUITES").ok());
    let mut tests = chosen_by(patterns.as_deref().unwrap_or("*"), &all);
    tests.retain(|test| patterns.is_some() || !listed.contains(test));
    // The suites saturate the machine and have tight deadlines, so no other cluster may run.
    let _machine = MachineLock::acquire_alone().unwrap();
    let mut reports = run_all(&runner, tests, |report| {
        if patterns.is_some() {
            let is_listed = listed.contains(&*report.test);
            show(&format!(
                "{report}{}",
                if is_listed { " (listed)" } else { "" }
            ));
        }
    });
    reports.retain(|report| !listed.contains(&*report.test));
    let (passed, failed): (Vec<_>, Vec<_>) = reports
        .iter()
        .partition(|report| report.verdict == Verdict::Passed);
    let describe = |report: &&Report| format!("{report}\n{}", report.first_error());
    let mut faults = Vec::from_iter(failed.iter().map(describe));
    for report in failed {
        println!("--- {report}\n{}", report.end_of_log());
    }
    for (suite, due) in SUITES {
        let count = passed.iter().filter(|one| one.test.starts_with(suite));
        let count = count.count();
        show(&format!(
            "{suite}: {count} tests passed that are not listed"
        ));
        if count < due && patterns.as_deref().is_none_or(|chosen| chosen == "*") {
            faults.push(format!("{count} tests of {suite} passed, and {due} must"));
        }
    }
    assert!(faults.is_empty(), "\n{}", faults.join("\n"));
}
