//! Old records that rot on the disks of two voters of three are repaired from the third.

#![allow(clippy::disallowed_methods)] // deadlines of the harness

use crate::common::{
    RawClient, TestResult, batch, get, run, s, stop_and_compare, voters, wait_for, wait_for_log,
};
use crate::damaged_snapshots::{expect_all_keys_at, files, put};
use quorate_testbed::Voters;
use std::fs;

/// The record that two disks lose: ten thousand bytes of this value.
const DAMAGED: u8 = 41;

/// Flips one bit in the middle of record 41.
fn rot(voters: &Voters, id: i32) {
    let segment = voters.log_dir(id).join("00000000000000000000.log");
    let mut bytes = fs::read(&segment).expect("a segment");
    let value = [DAMAGED; 10_000];
    let at = bytes.windows(value.len()).position(|bytes| bytes == value);
    bytes[at.expect("the record") + 5_000] ^= 1;
    fs::write(&segment, bytes).expect("a damaged segment");
}

#[test]
fn records_that_rotted_on_two_voters_of_three_come_back_from_the_third() -> TestResult {
    let mut voters = voters(3).start()?;
    let offsets = (1..=100_u8).map(|number| {
        wait_for("an append", s(60), || {
            let leader = voters.try_leader()?.leader_id;
            let mut client = RawClient::connect(&voters.address(leader)).ok()?;
            let appended = client.produce(&batch(&[number; 10_000])).ok()?;
            (appended.error == 0).then_some(appended.offset)
        })
    });
    let offsets: Vec<i64> = offsets.collect();
    let offset = offsets[usize::from(DAMAGED) - 1];
    voters.stop_all()?;
    rot(&voters, 1);
    rot(&voters, 2);
    // Nobody has the record as long as the third is away: nothing is cut, and every place says so.
    voters.start(1)?;
    voters.start(2)?;
    let range = format!("cannot read offsets {offset} to ");
    let lacks = "No other voter that responds has these records";
    for id in [1, 2] {
        let said = wait_for("the damage to be named", s(60), || {
            let ready = get(&voters.admin_address(id), "/readyz?verbose").ok()?;
            let said = ready.body.contains(&range) && ready.body.contains(lacks);
            said.then_some(ready.body)
        });
        assert!(said.contains("[-]log: DAMAGED"), "{said}");
        wait_for_log(&voters, id, &[&range]);
    }
    wait_for("describe to name the damage", s(60), || {
        let said = run(voters.client(&["quorum", "describe"]), "", s(20)).expect_success();
        (said.contains("damaged_log: node") && said.contains(&range)).then_some(())
    });

    voters.start(3)?;
    for id in [1, 2] {
        wait_for("the repair", s(60), || {
            voters.log(id).contains("repaired the log").then_some(())
        });
        wait_for("the node to be ready", s(60), || {
            let ready = get(&voters.admin_address(id), "/readyz").ok()?;
            (ready.status == 200).then_some(())
        });
        wait_for("it to lead", s(60), || {
            run(voters.transfer(id), "", s(30));
            (voters.try_leader()?.leader_id == id).then_some(())
        });
        let mut client = RawClient::connect(&voters.address(id))?;
        assert_eq!(client.fetch(offset, 0)?.error, 0, "voter {id}");
    }
    stop_and_compare(&mut voters)
}

#[test]
fn segment_that_is_removed_or_emptied_under_a_running_leader_comes_back() -> TestResult {
    let mut voters = voters(3)
        .setting("internal.metadata.log.segment.bytes=131072")
        .start()?;
    put(&voters, 0..200);
    // Now no record is in memory.
    voters.kill_all(&[1, 2, 3])?;
    voters.start_all()?;
    let id = voters.leader()?.leader_id;
    let segments = files(&voters, id, "log");
    fs::remove_file(&segments[1])?;
    fs::write(&segments[2], "")?;
    wait_for("both repairs", s(60), || {
        run(voters.transfer(id), "", s(30));
        let mut client = RawClient::connect(&voters.address(id)).ok()?;
        for segment in &segments[1..3] {
            client
                .fetch(segment.file_stem()?.to_str()?.parse().ok()?, 0)
                .ok()?;
        }
        (voters.log(id).matches("repaired the log").count() >= 2).then_some(())
    });
    expect_all_keys_at(&voters, id);
    Ok(())
}

#[test]
fn new_leader_repairs_the_batch_behind_which_its_only_follower_continues() -> TestResult {
    let mut voters = voters(3).start()?;
    let append = |voters: &Voters, number: u8| {
        wait_for("an append", s(60), || {
            let leader = voters.try_leader()?.leader_id;
            let mut client = RawClient::connect(&voters.address(leader)).ok()?;
            (client.produce(&batch(&[number; 10_000])).ok()?.error == 0).then_some(())
        });
    };
    append(&voters, DAMAGED);
    voters.wait_until_caught_up(2)?;
    voters.stop(2)?;
    (1..=3).for_each(|number| append(&voters, number));
    voters.wait_until_caught_up(1)?;
    voters.stop(3)?;
    voters.stop(1)?;
    rot(&voters, 1);
    voters.start(1)?;
    voters.start(2)?;
    append(&voters, 4);
    wait_for("the repair", s(60), || {
        voters.log(1).contains("repaired the log").then_some(())
    });
    Ok(())
}

#[test]
fn record_in_the_last_block_is_repaired_while_nobody_writes() -> TestResult {
    let mut voters = voters(3).start()?;
    let follower = voters.others(voters.leader()?.leader_id)[0];
    // The start checks only the batches after the last entry of the index.
    voters.append(&format!("{}\n", "x".repeat(3_000)))?;
    voters.append(&format!("{}damaged\n", "y".repeat(1_100)))?;
    voters.append("last\n")?;
    voters.wait_until_caught_up(follower)?;
    voters.stop(follower)?;
    let segment = voters.log_dir(follower).join("00000000000000000000.log");
    let sound = fs::read(&segment)?;
    let mut bytes = sound.clone();
    let at = bytes.windows(7).position(|part| part == b"damaged");
    bytes[at.expect("the record")] ^= 1;
    fs::write(&segment, bytes)?;
    voters.restart(follower)?;
    wait_for_log(
        &voters,
        follower,
        &["its damaged records came from another voter"],
    );
    assert!(fs::read(&segment)? == sound);
    Ok(())
}
