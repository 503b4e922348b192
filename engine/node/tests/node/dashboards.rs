//! Metrics have the values that dashboards expect.

use crate::common::{TestResult, s, scrape, voter, voters, wait_for};

#[test]
fn a_follower_counts_the_traffic_of_its_raft_channel() -> TestResult {
    let voters = voters(2).start()?;
    let follower = voters.others(voters.leader()?.leader_id)[0];
    let read = || {
        let samples = scrape(&voters.admin_address(follower));
        ["incoming_byte", "outgoing_byte", "request", "response"]
            .map(|name| samples[&format!("kafka_server_raftchannelmetrics_{name}_total")])
    };
    let before = read();
    // Of two voters, the follower must fetch and acknowledge a record before its commit.
    voters.append(&"x".repeat(500_000))?;
    let grown = wait_for("all four have grown", s(20), || {
        let grown: Vec<f64> = read()
            .iter()
            .zip(before)
            .map(|(new, old)| new - old)
            .collect();
        grown.iter().all(|more| *more > 0.0).then_some(grown)
    });
    assert!(grown[0] > 500_000.0 && grown[1] < 100_000.0, "{grown:?}");
    Ok(())
}

#[test]
fn a_group_of_one_batch_is_in_the_bucket_of_one() -> TestResult {
    let voter = voter().start()?;
    let read = || scrape(&voter.admin_address(1))["quorate_log_group_batches_bucket{le=\"1\"}"];
    let before = read();
    voter.append("one\n")?;
    assert_eq!(read(), before + 1.0);
    Ok(())
}
