//! Tests that metrics have the values that dashboards expect.

use crate::common::{TestResult, scrape, voter, voters, wait_for};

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
    // With two voters, a record commits only after the follower has fetched it.
    voters.append(&"x".repeat(500_000))?;
    let grown = wait_for("all four have grown", || {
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
fn write_group_of_one_batch_is_counted_in_histogram_bucket_one() -> TestResult {
    let voter = voter().start()?;
    let read = || scrape(&voter.admin_address(1))["quorate_log_group_batches_bucket{le=\"1\"}"];
    let before = read();
    voter.append("one\n")?;
    let after = wait_for("the group is counted", || {
        Some(read()).filter(|count| *count > before)
    });
    assert_eq!(after, before + 1.0);
    Ok(())
}
