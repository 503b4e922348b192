//! Tests links with little bandwidth. A batch must arrive even if its transfer outlasts the
//! timeouts, but a leader that reaches no majority at the minimum rate is replaced.

use crate::common::{
    FailureDetection, RawClient, TestResult, WAIT_TIMEOUT, batch, voters, wait_for,
};
use quorate_raft::RESPONSE_RATE_MIN;
use quorate_testbed::{Network, Voters, Way};

/// A bandwidth of 10 Mbit/s, in bytes per second.
const THIN: u32 = 1_250_000;

/// A value size that takes 6.4 s, or three fetch timeouts, to send at 10 Mbit/s.
const LARGE: usize = 8_000_000;

/// Limits the outgoing bandwidth of voter `from` on each of its peer connections.
fn limit_bandwidth(voters: &Voters, from: i32, bytes_per_s: u32) {
    for to in voters.others(from) {
        let way = Way {
            bytes_per_s,
            ..Way::default()
        };
        voters.network().set_way(from, to, way);
    }
}

fn client(voters: &Voters, id: i32) -> TestResult<RawClient> {
    let client = RawClient::connect(&voters.address(id))?;
    client.wait_for_responses(WAIT_TIMEOUT)?;
    Ok(client)
}

#[test]
fn large_batch_commits_over_low_bandwidth_links_without_an_election() -> TestResult {
    let voters = voters(3)
        .failure_detection(FailureDetection::Fixed)
        .network(Network::default())
        .start()?;
    let before = voters.leader()?;
    (1..=3).for_each(|id| limit_bandwidth(&voters, id, THIN));
    // The request may time out, but the batch is still replicated.
    client(&voters, before.leader_id)?.produce(&batch(&vec![7; LARGE]))?;
    let after = wait_for("the commit", || {
        let said = voters.describe(before.leader_id)?;
        (said.high_watermark > before.high_watermark).then_some(said)
    });
    assert_eq!(
        after.leader_epoch, before.leader_epoch,
        "a leader was deposed"
    );
    assert_eq!(after.high_watermark.0, before.high_watermark.0 + 1);
    Ok(())
}

#[test]
fn leader_on_a_thin_link_commits_a_large_batch_if_no_other_voter_could_lead() -> TestResult {
    let mut voters = voters(3)
        .failure_detection(FailureDetection::Fixed)
        .network(Network::default())
        .start()?;
    let before = voters.leader()?;
    let leader = before.leader_id;
    voters.kill(voters.others(leader)[0])?;
    limit_bandwidth(&voters, leader, u32::try_from(RESPONSE_RATE_MIN * 3 / 4)?);
    client(&voters, leader)?.send_produce(&batch(&vec![7; LARGE / 10]))?;
    let after = wait_for("the commit", || {
        let said = voters.describe(leader)?;
        (said.high_watermark > before.high_watermark).then_some(said)
    });
    assert_eq!(after.leader_epoch, before.leader_epoch);
    Ok(())
}

#[test]
fn leader_on_a_link_below_the_minimum_bandwidth_is_replaced() -> TestResult {
    let voters = voters(3)
        .failure_detection(FailureDetection::Fixed)
        .network(Network::default())
        .start()?;
    let before = voters.leader()?;
    let too_thin = u32::try_from(RESPONSE_RATE_MIN / 4)?;
    limit_bandwidth(&voters, before.leader_id, too_thin);
    let mut producer = client(&voters, before.leader_id)?;
    producer.send_produce(&batch(&vec![7; LARGE]))?;
    let after = voters.leader_after(before.leader_epoch)?;
    assert_ne!(after.leader_id, before.leader_id);
    let appended = client(&voters, after.leader_id)?.produce(&batch(b"it goes on"))?;
    assert_eq!(appended.error, 0);
    Ok(())
}
