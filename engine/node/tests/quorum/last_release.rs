//! Tests upgrades, downgrades and mixed quorums with the last release, and its clients and
//! programs. `.ci/release upgrades` runs all tests that have `last_release` in their path.

mod clients;
mod log_version_5;
mod opt_out;
mod programs;
mod workers;

use crate::common::keys::{KEY_INDEX_FILE, client_of, offset_of};
use crate::common::{
    AuthMethod, Background, FailureDetection, Load, QUORATE, Secured, TestResult, WAIT_TIMEOUT,
    assert_refused, cluster, quorate, read_all, run, voters, wait_for,
};
use crate::quorum::embedded_counter::count;
use crate::quorum::histories::stored_history;
use crate::quorum::transfer::ensure_leader;
use quorate_client::Write;
use quorate_testbed::releases::last_release_binary;
use quorate_testbed::{Voters, VotersBuilder};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Returns the path of the last release's `quorate`, and builds the release if necessary.
pub fn last_release() -> PathBuf {
    last_release_program("")
}

/// Returns the path of a test program on the last release's libraries, such as `-counter`.
pub fn last_release_program(suffix: &str) -> PathBuf {
    last_release_binary(env!("CARGO_TARGET_TMPDIR"), suffix)
}

/// Describes voters that run `quorate start` of the last release.
pub fn last_release_voters(count: u16) -> VotersBuilder {
    voters(count)
        .program(last_release())
        .failure_detection(FailureDetection::Fixed)
}

/// Creates the certificates that the nodes of `embedded_counter.rs` need.
pub fn create_certificates(dir: &str) {
    let arguments = ["certs", "--node", "localhost,127.0.0.1", "--dir", dir];
    quorate(&arguments, "", WAIT_TIMEOUT).expect_success();
}

/// Restarts node `id` with another binary, and waits until it has caught up.
pub fn switch(voters: &mut Voters, id: i32, program: &Path) -> TestResult {
    voters.stop(id)?;
    voters.set_node_binary(id, program);
    Ok(voters.restart(id)?)
}

fn rolling_upgrade_under_load(voters: VotersBuilder) -> TestResult {
    let (old, new) = (last_release(), Path::new(QUORATE));
    let mut voters = voters.start()?;
    voters.append("first\n")?;
    let mut tail = Command::new(new);
    tail.args(["tail", "--bootstrap-server", &voters.bootstrap()]);
    assert!(
        run(tail, "", WAIT_TIMEOUT)
            .expect_success()
            .contains("first")
    );
    let load = Load::start_idempotent(&voters.bootstrap(), 2);
    for id in 1..=3 {
        load.wait_for_acks(50);
        switch(&mut voters, id, new)?;
    }
    let history = stored_history(&voters, 1);
    // Node 2 is downgraded, becomes the leader, and is upgraded again.
    switch(&mut voters, 2, &old)?;
    ensure_leader(&voters, 2);
    load.wait_for_acks(50);
    switch(&mut voters, 2, new)?;
    load.wait_for_acks(50);
    load.finish()
        .assert_each_once(&read_all(&voters.bootstrap()));
    for id in 1..=3 {
        assert_eq!(stored_history(&voters, id), history);
    }
    voters.stop_all()?;
    for id in 1..=3 {
        assert!(!voters.log(id).contains("another history"));
    }
    Ok(())
}

#[test]
fn voters_are_upgraded_under_load_and_downgrade() -> TestResult {
    rolling_upgrade_under_load(last_release_voters(3))
}

#[test]
fn static_voters_are_upgraded_under_load_and_downgrade() -> TestResult {
    rolling_upgrade_under_load(last_release_voters(3).preformatted_static_voters())
}

#[test]
fn secured_voters_are_upgraded_under_load_and_downgrade() -> TestResult {
    let old = last_release();
    let mut secured = Secured::of(last_release_voters(3))?;
    secured.switch();
    let load = Load::start_idempotent(&secured.voters.bootstrap(), 2);
    for program in [Path::new(QUORATE), &old] {
        for id in 1..=3 {
            load.wait_for_acks(50);
            switch(&mut secured.voters, id, program)?;
        }
        let as_user = |words| secured.client(AuthMethod::Login("SCRAM-SHA-256"), words);
        run(as_user(&["quorum", "describe"])?, "", WAIT_TIMEOUT).expect_success();
        assert_refused(
            &run(as_user(&["quorum", "upgrade"])?, "", WAIT_TIMEOUT),
            &["AUTHORIZATION_FAILED"],
        );
    }
    load.wait_for_acks(50);
    load.finish()
        .assert_each_once(&read_all(&secured.voters.bootstrap()));
    Ok(())
}

#[test]
fn secured_embedded_nodes_are_upgraded_under_load_and_downgrade() -> TestResult {
    let old = last_release_program("-counter");
    let mut cluster = cluster()?;
    let dir = cluster.directory().display().to_string();
    create_certificates(&dir);
    let voters = [1, 2, 3]
        .map(|id| format!("{id}@127.0.0.1:{}", cluster.free_port(id)))
        .join(",");
    let old_node = |id: i32| {
        let mut command = Command::new(&old);
        command.args([&dir, &id.to_string(), &voters]);
        command
    };
    let values = |id| fs::read_to_string(format!("{dir}/values-{id}")).unwrap_or_default();
    let wait_for_commits = |id| {
        let wanted = values(id).lines().count() + 30;
        wait_for("more commits", || {
            (values(id).lines().count() >= wanted).then_some(())
        });
    };
    (1..=3).try_for_each(|id| cluster.spawn(id, &mut old_node(id)))?;
    (1..=3).for_each(wait_for_commits);
    let mut upgraded = Vec::new();
    for id in 1..=3 {
        cluster.kill(id)?;
        let dir = dir.clone();
        let voters = voters.clone();
        upgraded.push(Background::start(move |is_stopped| {
            count(&dir, id, &voters, is_stopped)
        }));
        wait_for_commits(id);
    }
    for (id, node) in (1..).zip(upgraded) {
        node.stop();
        node.join();
        cluster.spawn(id, &mut old_node(id))?;
        wait_for_commits(id);
    }
    cluster.kill_all(&[1, 2, 3])?;
    // After the loss of a commit, its value would be acknowledged a second time.
    let all = [1, 2, 3].map(values).concat();
    assert_eq!(
        all.lines().collect::<std::collections::BTreeSet<_>>().len(),
        all.lines().count()
    );
    Ok(())
}

#[tokio::test]
async fn saved_key_index_stays_right_through_a_downgrade_and_an_upgrade() -> TestResult {
    let small_segments = "internal.metadata.log.segment.bytes=65536";
    let mut voter = last_release_voters(1).setting(small_segments).start()?;
    switch(&mut voter, 1, Path::new(QUORATE))?;
    client_of(&voter).await?.put("old", [0; 70_000]).await?;
    let file = voter.log_dir(1).join(KEY_INDEX_FILE);
    wait_for("a saved index", || file.exists().then_some(()));

    switch(&mut voter, 1, &last_release())?;
    let changes = [Write::put("new", ""), Write::delete("old")];
    let offset = client_of(&voter).await?.write(&changes).await?;
    switch(&mut voter, 1, Path::new(QUORATE))?;
    let client = client_of(&voter).await?;
    assert_eq!(offset_of(&client, "old").await?, None);
    assert_eq!(offset_of(&client, "new").await?, Some(offset));
    Ok(())
}
