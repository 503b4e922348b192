//! Tests the switch to log version 5 in a quorum of the last release, and what comes before it.

use super::{last_release, last_release_voters, switch};
use crate::common::keys::{client_of, conditional_batch, offset_of, produce_without_idempotence};
use crate::common::{QUORATE, TestResult, WAIT_TIMEOUT, assert_refused, run, s, wait_for};
use crate::quorum::dead_keys::{assert_ttl_ends_despite, transfer_to_next_voter};
use crate::quorum::expiry::put_expiring;
use crate::quorum::transfer::ensure_leader;
use quorate_client::ErrorCode;
use quorate_testbed::Voters;
use std::path::Path;
use std::process::Command;

fn upgrade(voters: &Voters) -> Command {
    let mut command = Command::new(QUORATE);
    command.args(["quorum", "upgrade", "--to=5"]);
    command.args(["--bootstrap-server", &voters.bootstrap()]);
    command
}

fn put_if_absent(voters: &Voters, key: &str, does_writer_check: bool) -> TestResult<ErrorCode> {
    let batch = conditional_batch(key, does_writer_check);
    produce_without_idempotence(voters, voters.leader()?.leader_id, &batch)
}

#[tokio::test(flavor = "multi_thread")]
async fn quorum_switches_once_all_voters_are_upgraded_and_then_locks_the_last_release_out()
-> TestResult {
    let mut voters = last_release_voters(3).start()?;
    let client = client_of(&voters).await?;
    client.put("first", "").await?;
    // A writer can add the header before the upgrade.
    assert_eq!(put_if_absent(&voters, "before", true)?, ErrorCode::NONE);
    let refusal = run(upgrade(&voters), "", WAIT_TIMEOUT);
    assert_refused(&refusal, &["Upgrade all nodes"]);

    put_expiring(&client, "key", s(600)).await?;
    for id in [1, 2] {
        switch(&mut voters, id, Path::new(QUORATE))?;
    }
    // The last release passes over the record of a handover, also as the successor.
    for id in [1, 3, 1] {
        ensure_leader(&voters, id);
    }
    let refusal = run(upgrade(&voters), "", WAIT_TIMEOUT);
    assert_refused(&refusal, &["log version 5: 3"]);
    assert_eq!(put_if_absent(&voters, "logged", false)?, ErrorCode::NONE);
    voters.wait_for_log(1, &["log version 5 would refuse this write"]);

    switch(&mut voters, 3, Path::new(QUORATE))?;
    assert_ttl_ends_despite(&mut voters, transfer_to_next_voter).await?;
    wait_for("the switch", || {
        let finished = run(upgrade(&voters), "", WAIT_TIMEOUT);
        finished.status.success().then_some(())
    });
    let code = put_if_absent(&voters, "refused", false)?;
    assert_eq!(code, ErrorCode::POLICY_VIOLATION);
    assert_eq!(put_if_absent(&voters, "after", true)?, ErrorCode::NONE);
    assert!(offset_of(&client, "key").await?.is_some());

    voters.stop(3)?;
    voters.set_node_binary(3, &last_release());
    voters.start(3)?;
    assert!(!voters.wait_for_end(3)?.success());
    assert!(voters.log_since_start(3).contains("version 5"));
    Ok(())
}
