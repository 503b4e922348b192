//! Tests the saved key index and the shorter lists together with older releases.

use super::{FIFTH, SIXTH, release, switch, upgrade_all};
use crate::common::keys::{KEY_INDEX_FILE, client_of, offset_of, with_conditions};
use crate::common::{QUORATE, TestResult, WAIT_TIMEOUT, run, voter, wait_for};
use crate::quorum::ageing::costs_when_young_and_old;
use quorate_client::Write;
use std::path::Path;
use std::process::Command;

#[tokio::test(flavor = "multi_thread")]
async fn ageing_test_finds_the_costs_that_grow_in_the_sixth_release() -> TestResult {
    let [young, old] = costs_when_young_and_old(&release(SIXTH), 1).await?;
    let grown = old.grown_since(&young);
    assert!(grown.contains(&"start") && grown.contains(&"list"));
    Ok(())
}

#[tokio::test]
async fn older_clients_list_the_right_keys_after_deletions() -> TestResult {
    let voter = voter().start()?;
    let client = client_of(&voter).await?;
    let keys = Vec::from_iter((0..3000).map(|job| format!("jobs/{job:04}")));
    for keys in keys.chunks(1000) {
        let puts = Vec::from_iter(keys.iter().map(|key| Write::put(key, [b'v'; 500])));
        client.write(&puts).await?;
        let deletions = Vec::from_iter(keys[1..].iter().map(Write::delete));
        client.write(&deletions).await?;
    }
    client.put("jobs/0001", "again").await?;
    let list_with = |program: &Path| {
        let mut list = Command::new(program);
        list.args(["list", "jobs/", "--bootstrap-server", &voter.bootstrap()]);
        run(list, "", WAIT_TIMEOUT).expect_success()
    };
    let expected = list_with(Path::new(QUORATE));
    assert_eq!(expected.matches("jobs/").count(), 4);
    for commit in [FIFTH, SIXTH] {
        assert_eq!(list_with(&release(commit)), expected);
    }
    Ok(())
}

#[tokio::test]
async fn keys_that_an_older_release_has_changed_are_right_after_the_next_upgrade() -> TestResult {
    let small_segments = "internal.metadata.log.segment.bytes=65536";
    let old = voter().program(release(SIXTH));
    let mut voter = with_conditions(old.setting(small_segments).start()?);
    upgrade_all(&mut voter)?;
    client_of(&voter).await?.put("old", [0; 70_000]).await?;
    let file = voter.log_dir(1).join(KEY_INDEX_FILE);
    wait_for("a saved index", || file.exists().then_some(()));

    switch(&mut voter, 1, &release(SIXTH))?;
    let changes = [Write::put("new", ""), Write::delete("old")];
    let offset = client_of(&voter).await?.write(&changes).await?;
    switch(&mut voter, 1, Path::new(QUORATE))?;
    let client = client_of(&voter).await?;
    assert_eq!(offset_of(&client, "old").await?, None);
    assert_eq!(offset_of(&client, "new").await?, Some(offset));
    Ok(())
}
