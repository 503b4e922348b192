//! Loses every machine of a quorum, and restores it on new ones from a bucket alone.

use super::users::{WITH_ACLS, WITHOUT_LOGINS, add_user};
use crate::common::{QUORATE, Started, TestResult, WAIT_TIMEOUT, run, scratch_dir};
use quorate_client::Write;
use quorate_testbed::Minio;
use serde_json::Value;
use std::process::Command;

/// Runs `quorate archive` on a machine that has nothing but the credentials of the bucket.
fn archive_command(minio: &Minio, words: &[&str]) -> String {
    let machine = scratch_dir();
    let mut command = Command::new(QUORATE);
    command.arg("archive").args(words).env_clear();
    command
        .envs(minio.environment())
        .current_dir(machine.path());
    run(command, "", WAIT_TIMEOUT).expect_success()
}

fn listed_keys(nodes: &Started) -> TestResult<Value> {
    let listing: Value = serde_json::from_str(&nodes.until_done(&["list", "", "--json"]))?;
    Ok(listing["entries"].clone())
}

#[tokio::test(flavor = "multi_thread")]
async fn quorum_returns_from_a_bucket_with_its_keys_users_and_groups() -> TestResult {
    let minio = Minio::start()?;
    let url = minio.url("production");
    let update = |nodes: &Started, flags: &[&str]| {
        let server = format!("--bootstrap-server={}", nodes.client(1));
        archive_command(&minio, &[&["update", &url, &server], flags].concat())
    };
    let mut old = Started::new(3)?;
    (1..=3).for_each(|id| old.start_new(id, &WITH_ACLS));
    old.until_done(&["quorum", "policy", "--set=cleanup.policy=compact"]);
    add_user(&old, "alice");
    let mut client = quorate_client::connect(old.client(1)).await?;
    for round in 0..4 {
        let writes = (round..50).map(|key| Write::put(format!("jobs/{key}"), format!("{round}")));
        let offset = client.write(&Vec::from_iter(writes)).await?;
        client.delete(format!("jobs/{}", 49 - round)).await?;
        client.commit_offset("workers", offset).await?;
        update(&old, &[]);
    }
    let keys = listed_keys(&old)?;
    assert_eq!(keys.as_array().map(Vec::len), Some(49));
    let group_offset = client.committed_offsets().await?[0].1.committed_offset;
    let cluster_id = client.describe_cluster().await?.cluster_id;
    let mut new = Started::new(3)?;
    drop((client, old));

    // Each new voter fetches the backup on its own.
    let downloads = scratch_dir();
    for id in 1..=3 {
        let backup = downloads.path().join(id.to_string()).display().to_string();
        archive_command(&minio, &["restore", &url, &backup]);
        new.start_new(
            id,
            &[&WITH_ACLS[..], &["--from", &backup, WITHOUT_LOGINS]].concat(),
        );
    }
    assert_eq!(listed_keys(&new)?, keys);
    assert!(new.until_done(&["user", "list"]).contains("alice"));
    let mut client = quorate_client::connect(new.client(1)).await?;
    assert_eq!(
        client.committed_offsets().await?[0].1.committed_offset,
        group_offset
    );

    // The same bucket goes on with the new quorum.
    let new_id = client.describe_cluster().await?.cluster_id;
    new.put("jobs/new", "");
    update(&new, &[&format!("--accept-cluster={new_id}")]);
    let verified = archive_command(&minio, &["verify", &url]);
    assert!(
        verified.contains(&cluster_id) && verified.contains("chain 1001:"),
        "{verified}"
    );
    Ok(())
}
