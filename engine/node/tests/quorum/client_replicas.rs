//! Tests the Rust client and the commands when they read from followers and observers.

use super::last_release::{last_release, switch};
use super::make_leader;
use crate::common::keys::{client_of, restore, set_policy, with_conditions};
use crate::common::reads::Reads;
use crate::common::{
    AuthMethod, Deadline, Secured, TestResult, WAIT_TIMEOUT, fault_voters, fixed_voter, run,
    scrape, scratch_dir, voters, wait_for,
};
use quorate_client::internal::{BatchSource, BatchStream};
use quorate_client::{Client, ClientBuilder, KeyError, NodeId, Offset, SharedKeys, Start};
use quorate_testbed::{Network, Voters, VotersBuilder};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// Starts three voters, of which 1 leads, and the observer 4. Each has a rack of its own.
fn in_racks(mut nodes: VotersBuilder) -> TestResult<(Voters, Arc<Reads>)> {
    for id in 1..=4 {
        nodes = nodes.setting_of(id, format!("broker.rack=rack-{id}"));
    }
    let (nodes, reads) = Reads::start(nodes.observers(1))?;
    make_leader(&nodes, 1);
    Ok((nodes, reads))
}

async fn reader_in(nodes: &Voters, rack: NodeId) -> TestResult<Client> {
    let builder = Reads::client(nodes).read_from_replicas(Some(&format!("rack-{rack}")));
    Ok(builder.connect().await?)
}

/// Writes a key, and waits until all `copies` have it.
async fn write_to(writer: &Client, copies: &[SharedKeys]) -> TestResult {
    let offset = writer.put("key", "value").await?;
    for copy in copies {
        let view = timeout(WAIT_TIMEOUT, copy.wait_for_offset(offset)).await??;
        assert_eq!(view.get("key").map(|entry| entry.offset), Some(offset));
    }
    Ok(())
}

/// Returns the nodes that have sent records since the last call, and checks that nobody has listed.
fn serving_nodes(reads: &Reads) -> Vec<NodeId> {
    let mut fetches = reads.take();
    assert!(!fetches.iter().any(|one| one.is_list), "{fetches:?}");
    fetches.retain(|one| one.record_bytes > 0);
    Vec::from_iter(BTreeSet::from_iter(fetches.iter().map(|one| one.node)))
}

/// Writes until the nodes that serve the `copies` are as wanted.
async fn write_until_served_by(
    writer: &Client,
    copies: &[SharedKeys],
    reads: &Reads,
    is_wanted: impl Fn(&[NodeId]) -> bool,
) -> TestResult {
    let deadline = Deadline::after(WAIT_TIMEOUT);
    loop {
        serving_nodes(reads);
        write_to(writer, copies).await?;
        let nodes = serving_nodes(reads);
        if is_wanted(&nodes) {
            return Ok(());
        }
        deadline.check(&format!("the readers move from {nodes:?}"));
        sleep(Duration::from_millis(50)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn each_kind_of_read_uses_the_rack_and_sees_each_acknowledged_write() -> TestResult {
    let (nodes, reads) = in_racks(voters(3))?;
    let writer = client_of(&nodes).await?;
    for rack in [2, 4] {
        let client = reader_in(&nodes, rack).await?;
        let mut records = client.records(Start::Latest).await?;
        let mut watch = client.watch("key", None).await?;
        let mut copy = client.follow("key");
        copy.next().await?;
        // A busy machine can make a reader leave its replica for a moment.
        let deadline = Deadline::after(WAIT_TIMEOUT);
        let mut rounds_in_rack = 0;
        while rounds_in_rack < 20 {
            deadline.check("all reads stay in the rack");
            reads.take();
            let offset = writer.put("key", "value").await?;
            assert_eq!(client.list("key").await?.entries[0].offset, offset);
            assert_eq!(records.next().await.expect("no end")?.offset, offset);
            assert_eq!(watch.next().await?[0].offset, offset);
            assert_eq!(copy.next().await?[0].offset, offset);
            let fetches = reads.take();
            let is_in_rack = fetches.len() >= 4 && fetches.iter().all(|one| one.node == rack);
            rounds_in_rack = if is_in_rack { rounds_in_rack + 1 } else { 0 };
        }
    }
    // The leader alone knows that an offset does not exist.
    let client = reader_in(&nodes, 2).await?;
    let beyond = client.watch("", Some(Offset(1 << 40))).await?.next().await;
    assert!(matches!(beyond, Err(KeyError::ListAgain(_))), "{beyond:?}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn readers_spread_over_the_replicas_and_ask_the_leader_nothing() -> TestResult {
    let (nodes, reads) = in_racks(voters(3))?;
    let writer = client_of(&nodes).await?;
    // This rack has only the leader.
    let client = reader_in(&nodes, 1).await?;
    let mut copies = Vec::new();
    for _ in 0..40 {
        copies.push(client.follow("key").share().await?);
    }
    reads.take();
    write_until_served_by(&writer, &copies, &reads, |nodes| nodes == [2, 3, 4]).await?;
    reads.take_asked_nodes();
    for _ in 0..50 {
        write_to(&writer, &copies).await?;
    }
    assert!(!reads.take_asked_nodes().contains(&1));

    make_leader(&nodes, 2);
    write_until_served_by(&writer, &copies, &reads, |nodes| nodes == [1]).await
}

#[tokio::test(flavor = "multi_thread")]
async fn reader_leaves_a_replica_that_hangs_dies_or_is_cut_off_and_returns() -> TestResult {
    let (mut nodes, reads) = in_racks(voters(3).network(Network::default()))?;
    let writer = client_of(&nodes).await?;
    for id in [2, 4] {
        let client = reader_in(&nodes, id).await?;
        let copies = [client.follow("key").share().await?];
        reads.take();
        for fault in 0..3 {
            write_until_served_by(&writer, &copies, &reads, |nodes| nodes == [id]).await?;
            match fault {
                0 => nodes.pause(id)?,
                1 => nodes.kill(id)?,
                _ => nodes.network().cut_off(id, nodes.others(id)),
            }
            let offset = writer.put("key", "during the fault").await?;
            assert_eq!(client.list("key").await?.entries[0].offset, offset);
            reads.take();
            let is_other = |nodes: &[NodeId]| matches!(nodes, [one] if ![1, id].contains(one));
            write_until_served_by(&writer, &copies, &reads, is_other).await?;
            match fault {
                0 => nodes.resume(id)?,
                1 => nodes.restart(id)?,
                _ => nodes.network().heal(),
            }
        }
        write_until_served_by(&writer, &copies, &reads, |nodes| nodes == [id]).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn copy_at_an_observer_is_cut_off_only_while_the_quorum_is_gone() -> TestResult {
    let (nodes, reads) = in_racks(fault_voters(3))?;
    let writer = client_of(&nodes).await?;
    let copies = [reader_in(&nodes, 4).await?.follow("key").share().await?];
    reads.take();
    write_until_served_by(&writer, &copies, &reads, |nodes| nodes == [4]).await?;
    assert!(!copies[0].is_cut_off());
    (1..=3).try_for_each(|id| nodes.pause(id))?;
    // The observer still responds for a part of this time.
    sleep(Duration::from_millis(3_200)).await;
    assert!(copies[0].is_cut_off());
    (1..=3).try_for_each(|id| nodes.resume(id))?;
    write_until_served_by(&writer, &copies, &reads, |nodes| nodes == [4]).await?;
    assert!(!copies[0].is_cut_off());
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn readers_notice_a_restore_and_avoid_an_observer_of_the_old_log() -> TestResult {
    let (voter, reads) = Reads::start_configured(fixed_voter().observers(1).format()?)?;
    let mut voter = with_conditions(voter);
    let writer = client_of(&voter).await?;
    let kept = writer.put("key", "in the backup").await?;
    let dir = scratch_dir();
    let backup = dir.path().join("backup");
    let save = voter.client(&["snapshot", "save", &backup.to_string_lossy()]);
    run(save, "", WAIT_TIMEOUT).expect_success();
    let builder = Reads::client(&voter).read_from_replicas(None);
    let client = builder.connect().await?;
    let mut copies = [client.follow("key").share().await?];
    reads.take();
    write_until_served_by(&writer, &copies, &reads, |nodes| nodes == [2]).await?;
    let mut records = client.records(Start::Latest).await?;
    let mut watch = client.watch("key", None).await?;
    write_to(&writer, &copies).await?;
    records.next().await.expect("no end")?;

    restore(&mut voter, &backup)?;
    while copies[0].get("key").map(|entry| entry.offset) != Some(kept) {
        timeout(WAIT_TIMEOUT, copies[0].changed()).await??;
    }
    assert_eq!(client.list("key").await?.entries[0].offset, kept);
    assert!(matches!(watch.next().await, Err(KeyError::ListAgain(_))));
    let ended = records.next().await;
    assert!(matches!(ended, Some(Err(KeyError::Restored(_)))));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn replicas_of_the_last_release_serve_readers() -> TestResult {
    let (mut nodes, reads) = Reads::start(voters(3).program(last_release()))?;
    switch(&mut nodes, 1, std::path::Path::new(crate::common::QUORATE))?;
    make_leader(&nodes, 1);
    let writer = client_of(&nodes).await?;
    let builder = Reads::client(&nodes).read_from_replicas(None);
    let client = builder.connect().await?;
    let mut copies = Vec::new();
    for _ in 0..20 {
        copies.push(client.follow("key").share().await?);
    }
    reads.take();
    write_until_served_by(&writer, &copies, &reads, |nodes| nodes == [2, 3]).await
}

#[tokio::test(flavor = "multi_thread")]
async fn replicas_serve_each_listener_of_a_secured_quorum() -> TestResult {
    let racks = voters(3).setting("broker.rack=near");
    let secured = Secured::of(racks.setting_of(1, "broker.rack=far"))?;
    let nodes = &secured.voters;
    set_policy(nodes, &["conditions=on"]).expect_success();
    for way in [AuthMethod::Login("SCRAM-SHA-256"), AuthMethod::Certificate] {
        let builder = ClientBuilder::new(secured.bootstrap(way)).security(secured.security(way)?);
        let mut client = builder.read_from_replicas(Some("near")).connect().await?;
        let offset = client.put("key", "value").await?;
        let deadline = Deadline::after(WAIT_TIMEOUT);
        let leader = client.leader_address().expect("a leader").to_string();
        let mut wanted = Vec::from([2, 3].map(|id| nodes.listener(id, way.listener())));
        wanted.retain(|address| *address != leader);
        while !(client.leader_address()).is_some_and(|one| wanted.contains(&one.to_string())) {
            deadline.check("the replica serves");
            BatchStream::new(offset, BatchSource::Replicas)
                .fetch(&mut client)
                .await?;
            sleep(Duration::from_millis(50)).await;
        }
        assert_eq!(client.list("key").await?.entries[0].offset, offset);
        let list = secured.client(way, &["list", "--replicas=near", "key"])?;
        let listed = run(list, "", WAIT_TIMEOUT).expect_success();
        assert_eq!(listed, format!("{offset}: key = value\n"));
    }
    Ok(())
}

#[test]
fn commands_print_the_same_with_replicas_and_wait_at_the_one_in_their_rack() -> TestResult {
    let (nodes, _) = in_racks(voters(3))?;
    let output = |arguments: &[&str]| run(nodes.client(arguments), "", WAIT_TIMEOUT);
    output(&["put", "app/a", "1"]).expect_success();
    output(&["put", "app/b", "2"]).expect_success();
    for command in [&["list", "app/"][..], &["tail"], &["tail", "-n", "1"]] {
        let expected = output(command).expect_success();
        assert!(expected.contains("app/b = 2"));
        for flag in ["--replicas", "--replicas=rack-4"] {
            let with_flag = [&command[..1], &[flag], &command[1..]].concat();
            assert_eq!(output(&with_flag).expect_success(), expected);
        }
    }
    let mistyped = output(&["list", "--replicas=rack4"]);
    assert!(
        mistyped
            .stderr
            .contains("no available node has broker.rack=rack4")
    );
    assert!(mistyped.expect_success().contains("app/b = 2"));

    for (id, command) in [(2, &["watch"][..]), (4, &["tail", "--follow"])] {
        let mut command = nodes.client(command);
        command.arg(format!("--replicas=rack-{id}"));
        let _running = nodes.spawn_helper_process("reader", &mut command)?;
        wait_for("a Fetch waits at the replica", || {
            let samples = scrape(&nodes.admin_address(id));
            let mut waiting = samples
                .iter()
                .filter(|(name, _)| name.contains("consumer_fetches"));
            waiting.any(|(_, count)| *count > 0.0).then_some(())
        });
    }
    Ok(())
}
