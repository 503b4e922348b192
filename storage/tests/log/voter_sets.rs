//! Tests for voter sets stored in the log. They must be recovered after a clean shutdown or a
//! crash, and the identity file must flag them so that releases without support reject the log.

use crate::common::{Driver, config_with_least_journal as config, dir, open, stamped};
use quorate_format::{
    LoggedVoter, LoggedVoters, decode_names_voters, snapshot_footer_batch, snapshot_header_batch,
    stamp, voters_batch,
};
use quorate_raft::{Epoch, NodeId, Offset, ReplicaKey};
use quorate_storage::open_log;
use quorate_storage::sim_disk::SimDisk;

const SEGMENT: u64 = 64 * 1024;

fn voters(ids: &[NodeId]) -> LoggedVoters {
    let voter = |id: &NodeId| LoggedVoter {
        key: ReplicaKey::of(*id),
        listeners: Vec::new(),
        versions: (0, 1),
    };
    LoggedVoters {
        voters: ids.iter().map(voter).collect(),
        ..Default::default()
    }
}

fn name_voters(driver: &mut Driver<SimDisk>, epoch: i32, ids: &[NodeId]) {
    let base = driver.writer.appended_end();
    let batch = voters_batch(base, Epoch(epoch), 7, false, &voters(ids));
    driver.writer.append(stamped(batch));
}

/// Recovers a copy of the log and returns the offset and node ids of each voter set.
fn recovered_voter_sets(disk: &SimDisk) -> Vec<(i64, Vec<NodeId>)> {
    let opened = open_log(disk.duplicate(), config(SEGMENT), Epoch(9)).unwrap();
    let sets = opened.voters.iter().map(|set| {
        let ids = set.voters.voters.iter().map(|voter| voter.key.id);
        (set.offset.0, ids.collect())
    });
    sets.collect()
}

fn identity_names_voters(disk: &SimDisk) -> bool {
    decode_names_voters(&disk.content(&dir().join("quorate-log")).unwrap()).unwrap()
}

#[test]
fn voters_are_found_after_a_clean_stop_and_after_a_crash() {
    let disk = SimDisk::new();
    let mut driver = open(&disk, config(SEGMENT)).unwrap();
    driver.fill(1, 3, 900);
    assert!(!identity_names_voters(&disk));
    name_voters(&mut driver, 1, &[1, 2, 3]);
    driver.fill(1, 200, 900);
    name_voters(&mut driver, 2, &[1, 2, 3, 4]);
    driver.fill(2, 2, 900);
    let all = [(3, vec![1, 2, 3]), (204, vec![1, 2, 3, 4])];
    assert!(identity_names_voters(&disk));
    assert_eq!(recovered_voter_sets(&disk), all, "after a crash");
    let crashed = disk.duplicate();
    driver.close();
    assert_eq!(recovered_voter_sets(&disk), all, "after a clean stop");

    let mut driver = open(&crashed, config(SEGMENT)).unwrap();
    driver.truncate(204, 1);
    driver.fill(3, 1, 900);
    driver.close();
    assert_eq!(
        recovered_voter_sets(&crashed),
        all[..1],
        "after a truncation"
    );
}

#[test]
fn voter_set_in_a_torn_batch_with_a_wrong_offset_is_ignored() {
    let segment = dir().join("00000000000000000000.log");
    let last = voters_batch(Offset(2), Epoch(1), 7, false, &voters(&[1, 2]));
    let write = |filler| {
        let disk = SimDisk::new();
        let mut driver = open(&disk, config(SEGMENT)).unwrap();
        name_voters(&mut driver, 1, &[1]);
        driver.fill(1, 1, filler);
        name_voters(&mut driver, 1, &[1, 2]);
        // Only a large group is written in place.
        driver.append(1, 5000, 1);
        driver.run_until_idle().unwrap();
        let bytes = disk.content(&segment).unwrap();
        let at = bytes.windows(last.len()).position(|one| one == &last[..]);
        (disk, at.unwrap())
    };
    // Put the batch's base offset, which the CRC does not cover, at the end of a sector whose write
    // is lost.
    let (disk, at) = write(200 + 504 - write(200).1);
    assert_eq!(at, 504);
    disk.edit(&segment, |bytes| bytes[at..512].fill(0));
    assert_eq!(recovered_voter_sets(&disk), [(0, vec![1])]);
}

#[test]
fn log_format_file_is_upgraded_before_the_first_voters_record_is_written() {
    let disk = SimDisk::new();
    let mut driver = open(&disk, config(SEGMENT)).unwrap();
    driver.fill(1, 3, 900);
    driver.append(1, 900, 1);
    name_voters(&mut driver, 1, &[1, 2]);
    driver.append(1, 900, 2);
    loop {
        driver.start();
        if driver.in_flight.is_empty() {
            break;
        }
        driver.complete(0).unwrap();
        assert!(identity_names_voters(&disk) || recovered_voter_sets(&disk).is_empty());
    }
    assert_eq!(recovered_voter_sets(&disk), [(4, vec![1, 2])]);
}

#[test]
fn initial_voters_are_those_given_at_format_time() {
    let disk = SimDisk::new();
    let named = voters_batch(Offset(1), Epoch(0), 0, true, &voters(&[5]));
    let mut footer = snapshot_footer_batch(0);
    stamp(&mut footer, Offset(3), Epoch(0));
    let content = [snapshot_header_batch(0), named, footer].concat();
    let path = dir().join("00000000000000000000-0000000000.checkpoint");
    disk.put(&path, &content);
    assert_eq!(recovered_voter_sets(&disk), [(-1, vec![5])]);
    let mut driver = open(&disk, config(SEGMENT)).unwrap();
    assert!(identity_names_voters(&disk));
    name_voters(&mut driver, 1, &[5]);
    driver.run_until_idle().unwrap();
    driver.close();
    assert_eq!(recovered_voter_sets(&disk), [(-1, vec![5]), (0, vec![5])]);
}
