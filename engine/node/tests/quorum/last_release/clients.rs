//! Tests the last release's commands with this build's nodes, and the other way round.

use super::{last_release, last_release_voters, switch};
use crate::common::keys::client_of;
use crate::common::{QUORATE, TestResult, WAIT_TIMEOUT, run, voters};
use quorate_client::Write;
use quorate_testbed::Voters;
use std::path::Path;
use std::process::Command;

#[tokio::test]
async fn both_commands_list_the_same_keys_on_nodes_of_both_releases() -> TestResult {
    let mut voter = last_release_voters(1).start()?;
    let client = client_of(&voter).await?;
    let keys = Vec::from_iter((0..3000).map(|job| format!("jobs/{job:04}")));
    for keys in keys.chunks(1000) {
        let puts = Vec::from_iter(keys.iter().map(|key| Write::put(key, [b'v'; 500])));
        client.write(&puts).await?;
        let deletions = Vec::from_iter(keys[1..].iter().map(Write::delete));
        client.write(&deletions).await?;
    }
    client.put("jobs/0001", "again").await?;
    let list_with = |voter: &Voters, program: &Path| {
        let mut list = Command::new(program);
        list.args(["list", "jobs/", "--bootstrap-server", &voter.bootstrap()]);
        run(list, "", WAIT_TIMEOUT).expect_success()
    };
    let (old, new) = (last_release(), Path::new(QUORATE));
    let expected = list_with(&voter, &old);
    assert_eq!(expected.matches("jobs/").count(), 4);
    assert_eq!(list_with(&voter, new), expected);
    switch(&mut voter, 1, new)?;
    assert_eq!(list_with(&voter, &old), expected);
    assert_eq!(list_with(&voter, new), expected);
    Ok(())
}

#[test]
fn old_command_writes_and_reads_merged_batches() -> TestResult {
    let voters = voters(3).start()?;
    let old = |arguments: &[&str], input: &str| {
        let mut command = Command::new(last_release());
        command
            .args(arguments)
            .args(["--bootstrap-server", &voters.bootstrap()]);
        run(command, input, WAIT_TIMEOUT).expect_success()
    };
    let lines: String = (0..500).map(|number| format!("{number}\n")).collect();
    run(
        voters.client(&["append", "--key", "last"]),
        &lines,
        WAIT_TIMEOUT,
    )
    .expect_success();
    assert_eq!(old(&["get", "last"], "").trim(), "499");
    old(&["append"], &lines);
    old(&["put", "other", "1", "--if-absent"], "");
    assert_eq!(old(&["list"], "").lines().count(), 2);
    assert_eq!(old(&["tail"], "").lines().count(), 1001);
    Ok(())
}
