//! Tests a disk on which another program takes every block that the log frees.

use crate::common::{Driver, config, dir, open};
use fastrand::Rng;
use quorate_raft::{ElectionState, Epoch, Offset, OffsetAndEpoch};
use quorate_storage::sim_disk::SimDisk;
use quorate_storage::{LogEvent, read_quorum_state, write_quorum_state};
use std::error::Error;

const SEGMENT: u64 = 64 * 1024;
const FIRST_BATCHES: usize = 3;

fn vote(disk: &SimDisk, epoch: i32) -> std::io::Result<()> {
    let election = ElectionState {
        epoch: Epoch(epoch),
        // The file becomes longer and shorter in turn.
        leader_id: Some(if epoch % 2 == 0 { 1 } else { 1_000_000 }),
        voted: None,
    };
    write_quorum_state(disk, &dir(), &election, &[1, 2, 1_000_000])
}

fn stored_epoch(disk: &SimDisk) -> i32 {
    read_quorum_state(disk, &dir()).unwrap().unwrap().epoch.0
}

fn log_on_full_disk() -> (SimDisk, Driver<SimDisk>) {
    let disk = SimDisk::new();
    let mut driver = open(&disk, config(SEGMENT)).unwrap();
    for _ in 0..FIRST_BATCHES {
        driver.append(1, 1500, 1);
    }
    driver.run_until_idle().unwrap();
    vote(&disk, 1).unwrap();
    disk.limit_room(Some(0));
    (disk, driver)
}

fn settle_with_retry(driver: &mut Driver<SimDisk>) -> Result<(), Box<dyn Error>> {
    driver.run_until_idle()?;
    driver.writer.try_again();
    driver.run_until_idle()?;
    assert_eq!(driver.writer.flushed_end(), driver.writer.appended_end());
    Ok(())
}

#[test]
fn votes_and_restarts_succeed_with_no_free_disk_space() {
    let (disk, mut driver) = log_on_full_disk();
    let mut rng = Rng::with_seed(1);
    // After this roll, there is no spare, and the previous segment lacks its indexes.
    while driver.writer.stats().rolls == 0 {
        driver.append(1, 4000, 7);
        driver.run_until_idle().unwrap();
    }
    for epoch in 2..30 {
        vote(&disk, epoch).unwrap();
        driver.append(epoch, 200, 2);
        settle_with_retry(&mut driver).unwrap();
        let batches = driver.read_all();
        if epoch % 3 == 0 {
            driver.writer.close(None);
            driver.run_until_idle().unwrap();
        }
        disk.crash(&mut || rng.u64(..));
        disk.limit_room(Some(0));
        driver = open(&disk, config(SEGMENT)).unwrap();
        assert_eq!(driver.read_all(), batches);
        assert_eq!(stored_epoch(&disk), epoch);
    }
    disk.limit_room(None);
    settle_with_retry(&mut driver).unwrap();
    assert!(
        disk.content(&dir().join("00000000000000000000.index"))
            .is_some()
    );
}

#[test]
fn restart_replaces_a_full_segment_with_the_spare_segment() {
    let (disk, mut driver) = log_on_full_disk();
    driver.append(1, 58_000, 2);
    driver.run_until_idle().unwrap();
    assert_eq!(driver.writer.stats().rolls, 0);
    let mut driver = open(&disk, config(SEGMENT)).unwrap();
    driver.append(2, 20_000, 3);
    settle_with_retry(&mut driver).unwrap();
    assert_eq!(driver.read_all().len(), FIRST_BATCHES + 2);
}

#[test]
fn trim_on_a_full_disk_waits_for_a_retry_and_then_reports_free_space() {
    let (disk, mut driver) = log_on_full_disk();
    disk.limit_room(None);
    driver.fill(1, 20, 4000);
    let last = driver
        .index
        .segment_of(Offset(driver.writer.flushed_end().0 - 1))
        .unwrap();
    disk.limit_room(Some(0));
    driver.writer.trim(OffsetAndEpoch::new(last, Epoch(1)));
    driver.start();
    assert_eq!(driver.complete(0).unwrap(), Some(LogEvent::DiskFull));
    assert!(driver.writer.poll().is_none());
    disk.limit_room(None);
    driver.writer.try_again();
    assert!(
        driver
            .run_until_idle()
            .unwrap()
            .contains(&LogEvent::DiskHasRoom)
    );
}

/// Kills the process at each step of one vote, and cuts the power at each step of the next one.
#[test]
fn persisting_a_vote_never_overwrites_the_durable_quorum_state_file() {
    let mut rng = Rng::with_seed(2);
    let (prepared, _) = log_on_full_disk();
    for killed_at in 0..10 {
        for cut_at in 0..10 {
            for _ in 0..16 {
                let disk = prepared.duplicate();
                let mut given = 1;
                for (epoch, operations) in [(2, killed_at), (4, cut_at)] {
                    disk.revive();
                    disk.crash_after(disk.operations() + operations);
                    if vote(&disk, epoch).is_ok() {
                        given = epoch;
                    }
                }
                assert!(cut_at < 9 || given == 4, "the cuts cover the whole vote");
                disk.crash(&mut || rng.u64(..));
                assert!(stored_epoch(&disk) >= given, "{killed_at}, {cut_at}");
            }
        }
    }
}

/// Restarts the log, appends three batches, and replaces the last two by one of the same size.
/// `allowed` follows the range in which a recovered log must end.
fn replace_batches(disk: &SimDisk, allowed: &mut (i64, i64)) -> Result<(), Box<dyn Error>> {
    let mut driver = open(disk, config(SEGMENT))?;
    *allowed = (3, 6);
    for _ in 0..3 {
        driver.append(2, 1500, 2);
    }
    settle_with_retry(&mut driver)?;
    *allowed = (4, 6);
    driver.truncate(4, 1);
    settle_with_retry(&mut driver)?;
    assert_eq!(driver.read_all().len(), 4);
    *allowed = (4, 5);
    driver.append(2, 1500, 3);
    settle_with_retry(&mut driver)?;
    *allowed = (5, 5);
    assert_eq!(driver.read_all().len(), 5);
    Ok(())
}

#[test]
fn crash_in_restart_or_truncation_keeps_flushed_records_and_drops_truncated_ones() {
    let mut rng = Rng::with_seed(3);
    let (prepared, _) = log_on_full_disk();
    for operations in 0.. {
        let interrupted = prepared.duplicate();
        interrupted.crash_after(interrupted.operations() + operations);
        let mut allowed = (3, 3);
        let outcome = replace_batches(&interrupted, &mut allowed);
        assert!(outcome.is_ok() || interrupted.is_crashed(), "{outcome:?}");
        for room in [Some(0), None].repeat(6) {
            let disk = interrupted.duplicate();
            disk.crash(&mut || rng.u64(..));
            disk.limit_room(room);
            let mut driver = open(&disk, config(SEGMENT)).unwrap();
            let end = driver.opened.log_end.0;
            assert!(
                (allowed.0..=allowed.1).contains(&end),
                "{end} after {operations} operations"
            );
            // The remains of a torn write must not follow the next batch.
            driver.append(2, 1500, 4);
            settle_with_retry(&mut driver).unwrap();
            let reopened = open(&disk.durable_only(), config(SEGMENT)).unwrap();
            assert_eq!(reopened.opened.log_end, Offset(end + 1));
        }
        if outcome.is_ok() {
            return;
        }
    }
}
