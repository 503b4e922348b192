//! Checks that an archive refuses a copy of its quorum, but follows a move and a recovery.

use super::{Archive, copy_tree, single_voter};
use crate::common::{Started, TestResult, WAIT_TIMEOUT, quorate};
use std::fs;

/// Stops `original`, and returns a stopped voter at other addresses with a copy of its directory.
pub(super) fn copy_elsewhere(original: &mut Started) -> TestResult<Started> {
    original.stop(1);
    let copy = Started::new(1)?;
    copy_tree(&original.dir(1), &copy.dir(1))?;
    Ok(copy)
}

fn recover(nodes: &Started) -> String {
    let dir = format!("--dir={}", nodes.dir(1).display());
    let config = format!("--config={}/commands.properties", nodes.dir(1).display());
    let words = ["recover", "--yes", &dir, &config, "--assume-stopped"];
    quorate(&words, "", WAIT_TIMEOUT).expect_success()
}

async fn listed_address(nodes: &Started) -> Option<String> {
    let mut client = quorate_client::connect(nodes.client(1)).await.ok()?;
    let quorum = client.describe_quorum().await.ok()?;
    let listener = quorum.nodes.first()?.listeners.first()?;
    Some(format!("{}:{}", listener.host, listener.port))
}

fn start_and_put(nodes: &mut Started, value: &str) {
    nodes.start(1);
    nodes.put("key", value);
    wait_for_new_address(nodes);
}

pub(super) fn wait_for_new_address(nodes: &Started) {
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    nodes.wait_for("the voter to verify its address", || {
        let listed = runtime.block_on(listed_address(nodes))?;
        (listed == nodes.peer(1)).then_some(())
    });
}

#[test]
fn copy_at_other_addresses_enters_the_archive_only_with_consent() -> TestResult {
    for is_recovered in [true, false] {
        let (mut production, archive) = (single_voter()?, Archive::new());
        let mut staging = copy_elsewhere(&mut production)?;
        start_and_put(&mut production, "production");
        archive.update_from(&production, &[]);
        if is_recovered {
            assert!(recover(&staging).contains("leave the nodes of that quorum"));
        }
        start_and_put(&mut staging, "staging");

        let refused = staging.run_client(&["archive", "update", &archive.dir, "--keep=1ms"]);
        assert!(refused.stderr.contains("may be a copy"), "{refused:?}");
        assert_eq!(archive.restored(&[]).1["key"].1, "production");

        let chains = archive.chains();
        let cluster_id = chains[0]["cluster_id"].as_str().expect("a text");
        archive.update_from(&staging, &["--accept-cluster", cluster_id]);
        assert_eq!(archive.restored(&[]).1["key"].1, "staging");
    }
    Ok(())
}

#[test]
fn archive_follows_a_move_and_then_a_recovery_in_place() -> TestResult {
    let (mut original, archive) = (single_voter()?, Archive::new());
    archive.update_from(&original, &[]);
    let mut moved = copy_elsewhere(&mut original)?;
    start_and_put(&mut moved, "moved");
    assert!(!archive.update_from(&moved, &[]).contains("new base"));

    moved.stop(1);
    recover(&moved);
    start_and_put(&mut moved, "recovered");
    assert!(archive.update_from(&moved, &[]).contains("new base"));
    assert_eq!(archive.restored(&[]).1["key"].1, "recovered");
    Ok(())
}

#[test]
fn copy_that_continues_the_archived_log_is_refused_while_its_original_runs() -> TestResult {
    let (mut production, archive) = (single_voter()?, Archive::new());
    archive.update_from(&production, &[]);
    let mut staging = copy_elsewhere(&mut production)?;
    start_and_put(&mut production, "production");
    start_and_put(&mut staging, "staging");

    let refused = staging.run_client(&["archive", "update", &archive.dir]);
    assert!(refused.stderr.contains("still runs at"), "{refused:?}");
    assert!(!archive.update_from(&production, &[]).contains("new base"));
    assert_eq!(archive.restored(&[]).1["key"].1, "production");
    Ok(())
}

#[test]
fn copy_is_refused_although_the_peers_of_its_original_require_a_certificate() -> TestResult {
    let archive = Archive::new();
    let dir = archive.scratch.path().display().to_string();
    let certs = ["certs", "--dir", &dir, "--node", "n1,127.0.0.1"];
    quorate(&certs, "", WAIT_TIMEOUT).expect_success();
    let config = format!("{dir}/node.properties");
    let settings = format!(
        "listener.security.protocol.map=CLIENT:PLAINTEXT,CONTROLLER:SSL
         ssl.client.auth=required
         ssl.keystore.location={dir}/n1.pem
         ssl.truststore.location={dir}/ca.pem"
    );
    fs::write(&config, settings)?;
    let flags = ["--config", &config];
    let mut production = Started::new(1)?;
    production.start_new(1, &flags);
    production.put("key", "first");
    archive.update_from(&production, &[]);
    let mut staging = copy_elsewhere(&mut production)?;
    for nodes in [&mut production, &mut staging] {
        nodes.start_with(1, &flags);
        nodes.put("key", "second");
        wait_for_new_address(nodes);
    }

    let refused = staging.run_client(&["archive", "update", &archive.dir]);
    let finding = format!("still runs at {}", production.client(1));
    assert!(refused.stderr.contains(&finding), "{refused:?}");
    Ok(())
}
