//! A log that may not grow for ever: `log.max.bytes` gives an alarm, then refuses clients in words,
//! and never stands between replicas.

#![allow(clippy::disallowed_methods)] // deadlines of the harness

use crate::common::{
    RawClient, TestResult, batch, get, read_all, run, s, scrape, voter, voters, wait_for,
    wait_for_log,
};

/// Kafka's code for what the operator's bounds do not allow: clients tell their users.
const POLICY_VIOLATION: i16 = 44;

const MAX_BYTES: usize = 100_000;

/// Waits until /readyz says `words` of the size, which makes nobody useless.
fn expect_ready(admin: &str, words: &str) {
    wait_for(
        &format!("a node that is ready and says {words:?}"),
        s(20),
        || {
            let answered = get(admin, "/readyz?verbose").ok()?;
            let line = answered
                .body
                .lines()
                .find(|line| line.contains("log-size"))?;
            (answered.status == 200 && line.contains(words)).then_some(())
        },
    );
}

#[test]
fn log_at_its_size_limit_rejects_appends_until_the_limit_is_raised() -> TestResult {
    let mut node = voter()
        .setting(format!("log.max.bytes={MAX_BYTES}"))
        .start()?;
    let (address, admin) = (node.address(1), node.admin_address(1));
    let mut client = RawClient::connect(&address)?;
    client.wait_for_responses(s(20))?;
    let mut produce = || client.produce(&batch(&[b'x'; 900])).expect("an answer");

    expect_ready(&admin, "[+]log-size: ");
    let mut taken = 0;
    while produce().error == 0 {
        taken += 1;
        assert!(taken < MAX_BYTES / 900, "it takes more than it may");
        if taken == MAX_BYTES / 970 * 95 / 100 {
            expect_ready(&admin, "ALARM");
            wait_for_log(&node, 1, &["has nearly reached log.max.bytes"]);
        }
    }
    assert!(taken > MAX_BYTES / 1100, "{taken} records of 900 bytes");
    assert_eq!(produce().error, POLICY_VIOLATION);
    expect_ready(&admin, "READ-ONLY");
    wait_for_log(&node, 1, &["has reached log.max.bytes"]);
    let samples = scrape(&admin);
    assert_eq!(samples["quorate_log_read_only"], 1.0);
    assert!(samples["quorate_log_quota_percent"] >= 100.0);
    assert_eq!(read_all(&address).len(), taken);
    let appended = run(node.client(&["append"]), "one more\n", s(30));
    assert_eq!(appended.status.code(), Some(1), "{appended:?}");
    assert!(appended.stderr.contains("POLICY_VIOLATION"), "{appended:?}");

    // It leads again after a restart, with a record of its own beyond the bound.
    node.stop(1)?;
    node.start_all()?;
    let mut client = RawClient::connect(&address)?;
    client.wait_for_responses(s(20))?;
    let refused = client.produce(&batch(b"x"))?;
    assert_eq!(refused.error, POLICY_VIOLATION);
    assert_eq!(read_all(&address).len(), taken);

    node.stop(1)?;
    node.set(1, &format!("log.max.bytes=1{MAX_BYTES}"))?;
    node.start_all()?;
    node.append("one more\n")?;
    Ok(node.stop(1)?)
}

/// Voters may be given different bounds. Whoever leads goes by its own, and the others follow.
#[test]
fn follower_replicates_beyond_its_own_size_limit() -> TestResult {
    let mut voters = voters(3)
        .setting("log.max.bytes=0")
        .setting_of(1, "log.max.bytes=-1")
        .start()?;
    // The first of those with the longest log is the preferred successor.
    let mut leader = voters.leader()?;
    for _ in 0..5 {
        if leader.leader_id == 1 {
            break;
        }
        let refused = run(voters.client(&["append"]), "refused\n", s(30));
        assert!(refused.stderr.contains("POLICY_VIOLATION"), "{refused:?}");
        voters.stop(leader.leader_id)?;
        voters.start(leader.leader_id)?;
        leader = voters.leader_after(leader.leader_epoch)?;
    }
    assert_eq!(leader.leader_id, 1, "{leader:?}");
    voters.append(&format!("{}\n", "x".repeat(10_000)))?;
    for id in [2, 3] {
        voters.wait_until_caught_up(id)?;
    }
    Ok(())
}
