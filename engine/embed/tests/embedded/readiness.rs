//! Tests the readiness checks on the admin listener of an embedded node.

use crate::quorum::Quorum;
use quorate_testbed::http::get;
use quorate_testbed::wait_for;

/// Parses lines such as `[+]state: ...`, and returns the names of the checks.
fn listed_checks(page: &str) -> Vec<&str> {
    let lines = page.lines().filter(|line| line.starts_with('['));
    lines
        .map(|line| line.split([']', ':']).nth(1).unwrap())
        .collect()
}

fn exported_checks(page: &str) -> Vec<&str> {
    let lines = page
        .lines()
        .filter(|line| line.starts_with("quorate_ready_check{"));
    lines.map(|line| line.split('"').nth(1).unwrap()).collect()
}

#[test]
fn readiness_metrics_match_readyz_including_the_state_machine_check() {
    let quorum = Quorum::of(1).with_admin_listener(0);
    let _nodes = quorum.start_all();
    let page = |path| get(&quorum.admin_address(), path).unwrap().body;
    // The set of checks changes during startup, so it must be the same before and after the scrape.
    let (readyz, metrics) = wait_for("a stable set of checks that includes the state", || {
        let [before, metrics, after] = ["/readyz?verbose", "/metrics", "/readyz?verbose"].map(page);
        let checks = listed_checks(&before);
        let is_stable = checks.contains(&"state") && checks == listed_checks(&after);
        is_stable.then_some((after, metrics))
    });
    assert_eq!(exported_checks(&metrics), listed_checks(&readyz));
}
