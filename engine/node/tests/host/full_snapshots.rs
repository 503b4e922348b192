//! Tests a compacted log on a real file system that another process fills.

#![allow(clippy::disallowed_methods)] // deadlines of the harness

use crate::common::{
    Kind, LoopDisk, RawClient, TestResult, WAIT_TIMEOUT, get, run, scrape, scratch_dir, skip,
    voter, wait_for,
};
use quorate_format::{BatchBuilder, NewRecord};
use std::fs;
use std::os::unix::fs::MetadataExt;

const KEYS: usize = 30;
static VALUE: [u8; 100_000] = [b'x'; 100_000];

fn update(client: &mut RawClient, number: usize) -> bool {
    let mut builder = BatchBuilder::produced();
    builder.push(NewRecord {
        timestamp: 1,
        key: Some((number % KEYS).to_string().as_bytes()),
        value: Some(&VALUE),
        headers: &[],
    });
    client.produce(&builder.build()).expect("a response").error == 0
}

pub fn compacted_log_reserves_snapshot_space_and_survives_a_full_disk() -> TestResult {
    let dir = scratch_dir();
    let disk = match LoopDisk::new(dir.path(), "disk", Kind::Ext4) {
        Ok(disk) => disk,
        Err(reason) => return skip(&format!("no ext4 can be made here ({reason})")),
    };
    let node = voter()
        .setting("internal.metadata.log.segment.bytes=1048576")
        .data_dir(1, &disk.data_dir())
        .start()?;
    let policy = ["quorum", "policy", "--set", "cleanup.policy=compact"];
    run(node.client(&policy), "", WAIT_TIMEOUT).expect_success();
    let mut client = RawClient::connect(&node.address(1))?;
    let admin = node.admin_address(1);
    client.wait_for_responses(WAIT_TIMEOUT)?;
    (0..3 * KEYS).for_each(|number| assert!(update(&mut client, number)));
    wait_for("room for the live records", || {
        let room = fs::metadata(node.log_dir(1).join("snapshot.reserve.tmp")).ok()?;
        (room.blocks() * 512 > (KEYS * VALUE.len()) as u64).then_some(())
    });

    // The snapshot interval has not been reached, and the free space is too small for a snapshot.
    disk.fill(512 * 1024);
    for number in 0..3 * KEYS {
        wait_for("an append", || update(&mut client, number).then_some(()));
    }
    assert!(scrape(&admin)["quorate_snapshot_bytes"] > 0.0);
    disk.free_space();
    wait_for("the node to be ready", || {
        (get(&admin, "/readyz").ok()?.status == 200).then_some(())
    });
    Ok(())
}
