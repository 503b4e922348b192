//! Tests how snapshots interact with the log's size limit, and how failed snapshots are handled.

use crate::common::{RawClient, TestResult, WAIT_TIMEOUT, get, run, scrape, voter, wait_for};
use crate::quorum::damaged_snapshots::{compacted_quorum, files, flip, put};
use quorate_format::{BatchBuilder, NewRecord};
use quorate_testbed::Voters;
use std::fs;

const POLICY_VIOLATION: i16 = 44;
static VALUE: [u8; 50_000] = [b'x'; 50_000];

fn compacted_node(settings: &str) -> TestResult<Voters> {
    let node = voter().setting(settings).start()?;
    let policy = ["quorum", "policy", "--set", "cleanup.policy=compact"];
    run(node.client(&policy), "", WAIT_TIMEOUT).expect_success();
    Ok(node)
}

/// Appends a record for `key`, and returns the error code of the response.
fn write(client: &mut RawClient, key: usize, value: Option<&[u8]>) -> i16 {
    let mut builder = BatchBuilder::produced();
    builder.push(NewRecord {
        timestamp: 1,
        key: Some(key.to_string().as_bytes()),
        value,
        headers: &[],
    });
    client.produce(&builder.build()).expect("a response").error
}

#[test]
fn compacted_log_stays_below_its_size_limit_and_accepts_tombstones_when_full() -> TestResult {
    // The segment size and the snapshot interval are both larger than the limit.
    let node = compacted_node("log.max.bytes=2000000")?;
    let mut client = RawClient::connect(&node.address(1))?;
    let admin = node.admin_address(1);
    let mut write_soon = |key, value| {
        wait_for("an append", || {
            (write(&mut client, key, value) == 0).then_some(())
        });
    };
    (0..100).for_each(|_| write_soon(0, Some(&VALUE[..])));
    let mut keys = 0;
    wait_for("the live records to fill the limit", || {
        let error = write(&mut client, keys, Some(&VALUE));
        keys += usize::from(error == 0);
        let is_live = || scrape(&admin)["quorate_snapshot_bytes"] > 1.75e6;
        (error == POLICY_VIOLATION && is_live()).then_some(())
    });
    assert!(keys <= 41, "the snapshot counts: {keys} keys");
    for key in 0..30 {
        assert_eq!(write(&mut client, key, None), 0, "tombstone {key}");
    }
    wait_for("an append", || {
        (write(&mut client, 40, Some(&VALUE)) == 0).then_some(())
    });
    Ok(())
}

#[test]
fn failing_snapshots_are_reported_until_one_succeeds() -> TestResult {
    let node = compacted_node("metadata.log.max.record.bytes.between.snapshots=65536")?;
    let admin = node.admin_address(1);
    put(&node, 0..10);
    // Directories with the names of the next snapshots make those snapshots fail.
    let end = node.leader()?.high_watermark.0;
    let epoch = node.leader()?.leader_epoch.0;
    let name = |end: i64| format!("{end:020}-{epoch:010}.checkpoint.part");
    let blocked: Vec<_> = (end..end + 60)
        .map(|end| node.log_dir(1).join(name(end)))
        .collect();
    blocked.iter().try_for_each(fs::create_dir)?;
    put(&node, 0..40);
    let said = wait_for("the failure to be reported", || {
        let ready = get(&admin, "/readyz?verbose").ok()?;
        (ready.status != 200).then_some(ready.body)
    });
    assert!(said.contains("[-]snapshots: FAILING"), "{said}");
    let samples = scrape(&admin);
    assert_eq!(samples["quorate_snapshot_failing"], 1.0);
    assert!(samples["quorate_snapshot_failures_total"] >= 1.0);
    blocked.iter().try_for_each(fs::remove_dir)?;
    wait_for("a snapshot", || {
        let ready = get(&admin, "/readyz").ok()?;
        (ready.status == 200 && !files(&node, 1, "checkpoint").is_empty()).then_some(())
    });
    Ok(())
}

#[test]
fn partial_snapshot_download_is_deleted_if_the_leader_cannot_complete_it() -> TestResult {
    let mut voters = compacted_quorum()?;
    voters.kill(1)?;
    let left = files(&voters, 1, "log").pop().expect("a segment");
    put(&voters, std::iter::repeat_n(0, 300));
    wait_for("the log to begin later", || {
        let first = files(&voters, 2, "log").into_iter().next()?;
        (first.file_name() > left.file_name()).then_some(())
    });
    voters.kill_all(&[2, 3])?;
    // Voter 1 downloads the first chunks of a snapshot whose end is damaged.
    voters.set(1, "controller.quorum.fetch.max.bytes=65536")?;
    for snapshot in files(&voters, 2, "checkpoint") {
        flip(&snapshot, 300_000);
    }
    voters.start(1)?;
    voters.start(2)?;
    voters.wait_for_log(1, &["loading a snapshot"]);
    // The leader must stay up to refuse the damaged chunk. A download outlasts a silent leader.
    let has_partial_file = || !files(&voters, 1, "part").is_empty();
    wait_for("a download", || has_partial_file().then_some(()));
    wait_for("no unfinished download", || {
        (!has_partial_file()).then_some(())
    });
    Ok(())
}

#[test]
fn key_whose_value_exceeds_the_log_quota_can_still_be_deleted() -> TestResult {
    let node = compacted_node("log.max.bytes=500000")?;
    let mut client = RawClient::connect(&node.address(1))?;
    let admin = node.admin_address(1);
    assert_eq!(write(&mut client, 0, Some(&vec![7; 900_000])), 0);
    wait_for("a snapshot", || {
        (scrape(&admin)["quorate_snapshot_bytes"] > 9e5).then_some(())
    });
    assert_eq!(write(&mut client, 1, Some(b"x")), POLICY_VIOLATION);
    assert_eq!(write(&mut client, 0, None), 0);
    wait_for("an append", || {
        (write(&mut client, 1, Some(b"x")) == 0).then_some(())
    });
    Ok(())
}

#[test]
fn producer_state_does_not_count_against_the_log_quota() -> TestResult {
    let node = compacted_node("log.max.bytes=100000")?;
    let mut client = RawClient::connect(&node.address(1))?;
    let is_large = || scrape(&node.admin_address(1))["quorate_snapshot_bytes"] > 100_000.0;
    // Snapshots can lag behind the appends, so append 500 more after one has exceeded the limit.
    let mut end = None;
    for count in 0..20_000 {
        if count % 500 == 0 && end.is_none() && is_large() {
            end = Some(count + 500);
        }
        if end == Some(count) {
            return Ok(());
        }
        let producer = client.init_producer_id(None)?.id;
        let mut builder = BatchBuilder::produced().idempotent(producer, 0, 0);
        builder.push(NewRecord {
            key: Some(b"key"),
            ..NewRecord::value(1, b"")
        });
        let batch = builder.build();
        wait_for("an append", || {
            (client.produce(&batch).ok()?.error == 0).then_some(())
        });
    }
    panic!("no snapshot exceeds the limit")
}
