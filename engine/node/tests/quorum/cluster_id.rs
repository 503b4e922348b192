//! Nodes with fixed voters that are formatted without a cluster id take it from their quorum.

use super::run_until_success;
use crate::common::{
    FailureDetection, TestResult, WAIT_TIMEOUT, fixed_voters, get, quorate, wait_for,
};
use quorate_testbed::{CLUSTER_ID, Voters};
use serde_json::Value;
use std::fs;

/// Waits until a node's `meta.properties` and status agree on a cluster id, and returns that id.
fn await_cluster_id(voters: &Voters, id: i32) -> String {
    wait_for("the node has a cluster id", || {
        let status = get(&voters.admin_address(id), "/api/status").ok()?;
        let status: Value = serde_json::from_str(&status.body).ok()?;
        let shown = status["node"]["cluster_id"].as_str()?;
        let meta = fs::read_to_string(voters.data_dir(id).join("meta.properties")).ok()?;
        let is_stored = meta.contains(&format!("cluster.id={shown}\n"));
        (is_stored && shown != "from-quorum").then(|| shown.to_owned())
    })
}

fn format_again(voters: &Voters, id: i32) -> TestResult {
    fs::remove_dir_all(voters.data_dir(id))?;
    let config = voters.config(id).to_string_lossy();
    let format = ["format", "--config", &config, "--flush-method", "parallel"];
    let arguments = [&format[..], &["--cluster-id", "from-quorum"]].concat();
    quorate(&arguments, "", WAIT_TIMEOUT).expect_success();
    Ok(())
}

#[test]
fn first_leader_makes_the_cluster_id_and_later_leaders_keep_it() -> TestResult {
    let mut voters = fixed_voters(3)
        .failure_detection(FailureDetection::Fixed)
        .observers(1)
        .cluster_id("from-quorum")
        .format()?;
    voters.start(1)?;
    voters.start(2)?;
    let id = await_cluster_id(&voters, 1);
    assert_eq!((id.len(), await_cluster_id(&voters, 2)), (22, id.clone()));
    let leader = voters.leader()?;
    voters.kill(leader.leader_id)?;
    voters.start(3)?;
    assert_eq!(await_cluster_id(&voters, 3), id);
    voters.restart(leader.leader_id)?;
    // A node that joins later reads the id from the voters record.
    run_until_success(&voters, &["quorum", "upgrade"]);
    voters.start(4)?;
    assert_eq!(await_cluster_id(&voters, 4), id);
    Ok(())
}

#[test]
fn nodes_without_a_cluster_id_adopt_the_quorums_cluster_id() -> TestResult {
    let mut voters = fixed_voters(3)
        .failure_detection(FailureDetection::Fixed)
        .observers(1)
        .format()?;
    format_again(&voters, 3)?;
    format_again(&voters, 4)?;
    voters.start_all()?;
    assert_eq!(
        [await_cluster_id(&voters, 3), await_cluster_id(&voters, 4)],
        [CLUSTER_ID; 2]
    );
    Ok(())
}
