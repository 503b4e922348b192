//! Checks that every node explains the commit latency and links to the leader's page.

use crate::common::{Started, TestResult, get, pause, s};
use serde_json::Value;

#[test]
fn latency_report_on_every_node_identifies_the_stalled_voter() -> TestResult {
    let mut nodes = Started::new(3)?;
    (1..=3).for_each(|id| nodes.start_new(id, &[]));
    (1..=3).for_each(|id| nodes.wait_for_bootstrap(id));
    nodes.stop(3);
    // An election discards the samples, so each attempt appends.
    nodes.wait_for("the stall in `describe`", || {
        nodes.put("color", "blue");
        let text = nodes.until_done(&["quorum", "describe"]);
        (text.contains("slowest stage: ") && text.contains("node 3: no acknowledgement for"))
            .then_some(())
    });
    for id in 1..=2 {
        let status = nodes.wait_for("the stall on the status page", || {
            nodes.put("color", "blue");
            let status: Value =
                serde_json::from_str(&get(&nodes.admin(id), "/api/status").ok()?.body).ok()?;
            let latency = &status["commit_latency"];
            (latency["voters"][2]["is_stalled"] == true && latency["voter_id"] != 3)
                .then_some(status)
        });
        let leader = status["quorum"]["leader_id"].as_u64().ok_or("no leader")?;
        assert_eq!(
            status["leader_page"]["url"],
            format!("http://{}/", nodes.admin(leader.try_into()?))
        );
    }
    Ok(())
}

#[test]
fn single_status_request_to_a_follower_has_the_leaders_report() -> TestResult {
    let mut nodes = Started::new(3)?;
    (1..=3).for_each(|id| nodes.start_new(id, &[]));
    (1..=3).for_each(|id| nodes.wait_for_bootstrap(id));
    nodes.put("color", "blue");
    let has_report = |id| {
        let body = get(&nodes.admin(id), "/api/status").ok()?.body;
        let status: Value = serde_json::from_str(&body).ok()?;
        let has_replicas = status["quorum"]["replicas"][2]["log_end_offset"].is_i64();
        Some(has_replicas && status["leader_page"].is_object())
    };
    nodes.wait_for("a report in the first response of each node", || {
        if Vec::from_iter((1..=3).map(has_report)) == [Some(true); 3] {
            return Some(());
        }
        // The next attempt must not profit from the views that this attempt has requested.
        pause(s(6));
        None
    });
    Ok(())
}
