//! Tests of `log.max.bytes`, which first raises an alarm and then rejects appends, but never blocks
//! replication.

#![allow(clippy::disallowed_methods)] // deadlines of the harness

use crate::common::{
    RawClient, TestResult, WAIT_TIMEOUT, batch, get, read_all, run, scrape, voter, voters, wait_for,
};

/// Kafka's error code for a request that exceeds an operator's limit.
const POLICY_VIOLATION: i16 = 44;

const MAX_BYTES: usize = 100_000;

/// Waits until the node is ready and the `log-size` line of `/readyz` contains `words`.
fn expect_ready(admin: &str, words: &str) {
    wait_for(&format!("a node that is ready and says {words:?}"), || {
        let answered = get(admin, "/readyz?verbose").ok()?;
        let line = answered
            .body
            .lines()
            .find(|line| line.contains("log-size"))?;
        (answered.status == 200 && line.contains(words)).then_some(())
    });
}

#[test]
fn log_at_its_size_limit_rejects_appends_until_the_limit_is_raised() -> TestResult {
    let mut node = voter()
        .setting(format!("log.max.bytes={MAX_BYTES}"))
        .start()?;
    let address = node.address(1);
    let admin = node.admin_address(1);
    let mut client = RawClient::connect(&address)?;
    client.wait_for_responses(WAIT_TIMEOUT)?;
    let mut produce = || client.produce(&batch(&[b'x'; 900])).expect("an answer");

    expect_ready(&admin, "[+]log-size: ");
    let mut taken = 0;
    while produce().error == 0 {
        taken += 1;
        assert!(taken < MAX_BYTES / 900, "it takes more than it may");
        if taken == MAX_BYTES / 970 * 95 / 100 {
            expect_ready(&admin, "ALARM");
            node.wait_for_log(1, &["has nearly reached log.max.bytes"]);
        }
    }
    assert!(taken > MAX_BYTES / 1100, "{taken} records of 900 bytes");
    assert_eq!(produce().error, POLICY_VIOLATION);
    expect_ready(&admin, "READ-ONLY");
    node.wait_for_log(1, &["has reached log.max.bytes"]);
    let samples = scrape(&admin);
    assert_eq!(samples["quorate_log_read_only"], 1.0);
    assert!(samples["quorate_log_quota_percent"] >= 100.0);
    assert_eq!(read_all(&address).len(), taken);
    let appended = run(node.client(&["append"]), "one more\n", WAIT_TIMEOUT);
    assert_eq!(appended.status.code(), Some(1), "{appended:?}");
    assert!(appended.stderr.contains("POLICY_VIOLATION"), "{appended:?}");

    // The limit does not apply to control records, so the node can lead again after a restart.
    node.stop(1)?;
    node.start_all()?;
    let mut client = RawClient::connect(&address)?;
    client.wait_for_responses(WAIT_TIMEOUT)?;
    let refused = client.produce(&batch(b"x"))?;
    assert_eq!(refused.error, POLICY_VIOLATION);
    assert_eq!(read_all(&address).len(), taken);

    node.stop(1)?;
    node.set(1, &format!("log.max.bytes=1{MAX_BYTES}"))?;
    node.start_all()?;
    node.append("one more\n")?;
    Ok(node.stop(1)?)
}

/// Voters may have different limits, and only the leader's limit applies.
#[test]
fn follower_replicates_beyond_its_own_size_limit() -> TestResult {
    let voters = voters(3)
        .setting("log.max.bytes=0")
        .setting_of(1, "log.max.bytes=-1")
        .start()?;
    let transfer_to = |id| {
        voters.wait_for(&format!("node {id} leads"), || {
            run(voters.transfer(id), "", WAIT_TIMEOUT);
            voters.try_leader().filter(|leader| leader.leader_id == id)
        })
    };
    transfer_to(2)?;
    let refused = run(voters.client(&["append"]), "refused\n", WAIT_TIMEOUT);
    assert!(refused.stderr.contains("POLICY_VIOLATION"), "{refused:?}");
    transfer_to(1)?;
    voters.append(&format!("{}\n", "x".repeat(10_000)))?;
    for id in [2, 3] {
        voters.wait_until_caught_up(id)?;
    }
    Ok(())
}
