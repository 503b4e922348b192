//! Voters repair corrupt or missing records with copies from another voter.

use super::{make_leader, produce_at_leader, run_until_success};
use crate::common::{
    RawClient, TestResult, WAIT_TIMEOUT, batch, fault_voters, get, numbered_batch, run,
    stop_and_compare, voters, wait_for,
};
use crate::quorum::damaged_snapshots::{expect_all_keys_at, files, put};
use quorate_testbed::Voters;
use std::fs;

/// The byte that fills the 10,000-byte value of the record to be corrupted.
const VICTIM_BYTE: u8 = 41;

/// Flips one bit in the middle of record 41.
fn corrupt_record(voters: &Voters, id: i32) {
    let segment = voters.log_dir(id).join("00000000000000000000.log");
    let mut bytes = fs::read(&segment).expect("a segment");
    let value = [VICTIM_BYTE; 10_000];
    let at = bytes.windows(value.len()).position(|bytes| bytes == value);
    bytes[at.expect("the record") + 5_000] ^= 1;
    fs::write(&segment, bytes).expect("a damaged segment");
}

#[test]
fn records_corrupted_on_two_voters_are_repaired_from_the_third() -> TestResult {
    let mut voters = fault_voters(3).start()?;
    // The producer is idempotent, so that a retry after an election stores no second copy.
    let producer = RawClient::connect(&voters.address(1))?
        .init_producer_id(None)?
        .id;
    let offsets = (1..=100_u8).map(|number| {
        let batch = numbered_batch(&[number; 10_000], producer, 0, i32::from(number) - 1);
        let (error, offset) = produce_at_leader(&voters, &batch);
        assert_eq!(error, 0);
        offset
    });
    let offsets: Vec<i64> = offsets.collect();
    let offset = offsets[usize::from(VICTIM_BYTE) - 1];
    for id in 1..=3 {
        voters.wait_until_caught_up(id)?;
    }
    voters.stop_all()?;
    corrupt_record(&voters, 1);
    corrupt_record(&voters, 2);
    // While voter 3 is down, no intact copy is available. The nodes must report that instead of
    // truncating their logs.
    voters.start(1)?;
    voters.start(2)?;
    let range = format!("cannot read offsets {offset} to ");
    let lacks = "No other voter that responds has these records";
    for id in [1, 2] {
        let said = wait_for("the damage to be named", || {
            let ready = get(&voters.admin_address(id), "/readyz?verbose").ok()?;
            let said = ready.body.contains(&range) && ready.body.contains(lacks);
            said.then_some(ready.body)
        });
        assert!(said.contains("[-]log: DAMAGED"), "{said}");
        voters.wait_for_log(id, &[&range]);
    }
    wait_for("describe to name the damage", || {
        let said = run_until_success(&voters, &["quorum", "describe"]);
        (said.contains("damaged_log: node") && said.contains(&range)).then_some(())
    });

    voters.start(3)?;
    for id in [1, 2] {
        voters.wait_for_log(id, &["repaired the log"]);
        wait_for("the node to be ready", || {
            let ready = get(&voters.admin_address(id), "/readyz").ok()?;
            (ready.status == 200).then_some(())
        });
        wait_for("the repaired voter serves the record", || {
            make_leader(&voters, id);
            let mut client = RawClient::connect(&voters.address(id)).ok()?;
            let error = client.fetch(offset, 0).ok()?.error;
            // Only an election excuses an error: LEADER_NOT_AVAILABLE or NOT_LEADER_OR_FOLLOWER.
            assert!(matches!(error, 0 | 5 | 6), "error {error}");
            (error == 0).then_some(())
        });
    }
    stop_and_compare(&mut voters)
}

#[test]
fn segment_removed_or_emptied_under_a_running_leader_is_repaired() -> TestResult {
    let mut voters = fault_voters(3)
        .setting("internal.metadata.log.segment.bytes=131072")
        .start()?;
    put(&voters, 0..200);
    // The restart empties the caches, so reads go to the segment files.
    voters.kill_all(&[1, 2, 3])?;
    voters.start_all()?;
    let id = voters.leader()?.leader_id;
    let segments = files(&voters, id, "log");
    fs::remove_file(&segments[1])?;
    fs::write(&segments[2], "")?;
    wait_for("both repairs", || {
        run(voters.transfer(id), "", WAIT_TIMEOUT);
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
fn new_leader_repairs_a_corrupt_batch_from_its_lagging_follower() -> TestResult {
    let mut voters = fault_voters(3).start()?;
    let append = |voters: &Voters, number: u8| {
        assert_eq!(produce_at_leader(voters, &batch(&[number; 10_000])).0, 0);
    };
    append(&voters, VICTIM_BYTE);
    voters.wait_until_caught_up(2)?;
    voters.stop(2)?;
    (1..=3).for_each(|number| append(&voters, number));
    voters.wait_until_caught_up(1)?;
    voters.stop(3)?;
    voters.stop(1)?;
    corrupt_record(&voters, 1);
    voters.start(1)?;
    voters.start(2)?;
    append(&voters, 4);
    voters.wait_for_log(1, &["repaired the log"]);
    Ok(())
}

#[test]
fn corrupt_record_in_the_last_block_of_an_idle_log_is_repaired() -> TestResult {
    let mut voters = voters(3).start()?;
    let follower = voters.others(voters.leader()?.leader_id)[0];
    // Recovery at startup checks only the batches after the last index entry.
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
    voters.wait_for_log(follower, &["its damaged records came from another voter"]);
    assert!(fs::read(&segment)? == sound);
    Ok(())
}

#[test]
fn damage_in_an_uncommitted_record_ends_when_that_record_is_truncated() -> TestResult {
    // The leader must keep appending without a majority.
    let patient = fault_voters(3).setting("controller.quorum.progress.timeout.ms=600000");
    let mut voters = patient.start()?;
    make_leader(&voters, 1);
    let mut clients = Vec::new();
    for _ in 0..3 {
        clients.push(RawClient::connect(&voters.address(1))?);
    }
    voters.kill_all(&[2, 3])?;
    // The later records prove that the damaged one was durable, and is no torn write.
    let segment = voters.log_dir(1).join("00000000000000000000.log");
    for (number, client) in (VICTIM_BYTE..).zip(&mut clients) {
        let value = [number; 10_000];
        client.send_produce(&batch(&value))?;
        wait_for("the record on the disk", || {
            let bytes = fs::read(&segment).ok()?;
            let mut blocks = bytes.chunks(4_096);
            blocks.any(|block| block == &value[..4_096]).then_some(())
        });
    }
    voters.stop(1)?;
    corrupt_record(&voters, 1);
    voters.start(1)?;
    voters.wait_for_log(1, &["cannot read offsets"]);
    voters.pause(1)?;
    voters.start(2)?;
    voters.start(3)?;
    run_until_success(&voters, &["put", "key", "value"]);
    voters.resume(1)?;
    wait_for("a ready node without damage", || {
        let ready = get(&voters.admin_address(1), "/readyz?verbose").ok()?;
        (ready.status == 200 && !ready.body.contains("amage")).then_some(())
    });
    stop_and_compare(&mut voters)
}
