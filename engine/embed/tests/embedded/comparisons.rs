//! Triggers snapshots, and waits until the nodes have compared the hashes of their states.

use crate::quorum::{Quorum, commit, metric, when_available};
use quorate_engine::{Node, StateMachine};
use quorate_testbed::http::get;
use quorate_testbed::wait_for;

/// Triggers a snapshot on all nodes, and returns its end offset.
fn snapshot(node: &Node<impl StateMachine>) -> i64 {
    when_available(|| node.snapshot_now())
        .unwrap()
        .cast_signed()
}

fn agrees_with_majority(node: &Node<impl StateMachine>, end: i64) -> bool {
    metric(node, "quorate_state_checked_offset") >= end
}

/// Triggers a snapshot, and waits until each node agrees with a majority or has raised the alarm.
pub fn check_states<S: StateMachine>(nodes: &[Node<S>]) {
    let end = snapshot(&nodes[0]);
    for node in nodes {
        wait_for("a comparison", || {
            (agrees_with_majority(node, end) || metric(node, "quorate_state_differs") == 1)
                .then_some(())
        });
    }
}

/// Triggers a snapshot, and waits until each node agrees with a majority. Returns the end offset.
pub fn wait_for_agreement<S: StateMachine>(nodes: &[Node<S>]) -> i64 {
    let end = snapshot(&nodes[0]);
    for node in nodes {
        wait_for("an agreement", || {
            agrees_with_majority(node, end).then_some(())
        });
    }
    end
}

/// Asserts that voter `id` keeps running after it has seen that all others agree on a different
/// hash. That voter needs the admin listener. Commits one command.
pub fn assert_survives_majority<S: StateMachine>(quorum: &Quorum, nodes: &[Node<S>], id: usize) {
    let mut majority = nodes.to_vec();
    let outvoted = majority.remove(id);
    // A single different hash raises the alarm. So only the alarm about a second snapshot proves
    // that the voter has seen all hashes of the first.
    wait_for_agreement(&majority);
    let end = wait_for_agreement(&majority);
    wait_for("an alarm about the second snapshot", || {
        let page = get(&quorum.admin_address(), "/readyz?verbose")
            .unwrap()
            .body;
        let (_, rest) = page.split_once("differ at offset ")?;
        let offset: i64 = rest.lines().next()?.parse().unwrap();
        (offset >= end).then_some(())
    });
    // A voter applies nothing while it checks whether it must stop.
    commit(&outvoted, "");
}
