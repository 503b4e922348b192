//! Tests of the cluster harness itself: its error messages, and its guarantees after a start.

use crate::common::{TestResult, fixed_voters, voter, voters};
use quorate_storage::{FileDisk, read_history};
use std::fs;
use std::net::TcpListener;

#[test]
fn failed_start_returns_the_last_log_lines_of_the_voter() -> TestResult {
    let mut voter = voter().configure()?;
    let address = voter.peer_address(1);
    let _taken = TcpListener::bind(&address)?;
    let error = voter.start_all().expect_err("a busy port").to_string();
    for words in ["node 1 exited", "cannot listen on", &address] {
        assert!(error.contains(words), "{words:?} is not in {error}");
    }
    Ok(())
}

#[test]
fn failed_wait_returns_the_last_log_line_of_every_node() -> TestResult {
    let mut voters = voters(3).start()?;
    voters.stop_all()?;
    let _taken = TcpListener::bind(voters.peer_address(2))?;
    voters.start(2)?;
    let waited = voters.wait_for("a leader", || voters.try_leader());
    let error = waited.expect_err("a busy port").to_string();
    let sections = Vec::from_iter(error.split("\n--- end of "));
    assert_eq!(sections.len(), 4, "{error}");
    assert_eq!(sections[0], "node 2 exited while waiting for: a leader");
    for (id, tail) in voters.ids().zip(&sections[1..]) {
        assert!(
            tail.starts_with(&*voters.messages(id).to_string_lossy()),
            "{error}"
        );
        assert_eq!(tail.lines().last(), voters.log(id).lines().last());
    }
    Ok(())
}

#[test]
fn harness_start_waits_until_every_node_has_stored_its_history_file() -> TestResult {
    for builder in [voters(3).observers(1), fixed_voters(3)] {
        let mut voters = builder.start()?;
        // A kill passes no barrier, so the files show what was stored when `start` returned.
        voters.kill_all(&voters.running())?;
        let history_id = read_history(&FileDisk, &voters.log_dir(1))?.history_id.id;
        assert_ne!(history_id, 0);
        let cluster_id = format!("cluster.id={}", voters.cluster_id());
        for id in voters.ids() {
            let stored = read_history(&FileDisk, &voters.log_dir(id))?;
            assert_eq!(stored.history_id.id, history_id, "node {id}");
            let meta = fs::read_to_string(voters.data_dir(id).join("meta.properties"))?;
            assert!(meta.contains(&cluster_id), "node {id}: {meta}");
        }
    }
    Ok(())
}
