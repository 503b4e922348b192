//! Tests for a full disk: which log operations still work, which wait, and how they resume.

use crate::common;
use fastrand::Rng;

use common::*;
use quorate_raft::{Epoch, Offset};
use quorate_storage::sim_disk::SimDisk;
use quorate_storage::{
    Disk, DiskFile, LogEvent, OpenMode, RecoveryError, StorageError, write_quorum_state,
};
use std::path::PathBuf;

const SEGMENT: u64 = 64 * 1024;
const RESERVE: u64 = 64 * 1024;

fn file(name: &str) -> PathBuf {
    dir().join(name)
}

/// Limits the disk's free space to `left` bytes.
fn leave(disk: &SimDisk, left: u64) {
    disk.limit_room(Some(disk.used_room() + left));
}

/// Creates a log with one batch and a preallocated spare segment, on a disk with `left` bytes free.
fn nearly_full(left: u64) -> (SimDisk, Driver<SimDisk>) {
    let disk = SimDisk::new();
    let mut driver = open(&disk, config(SEGMENT)).unwrap();
    driver.fill(1, 1, 500);
    assert!(driver.writer.has_spare());
    leave(&disk, left);
    (disk, driver)
}

/// Appends until the log rolls into its preallocated segment, and so needs space for the next one.
fn roll_once(driver: &mut Driver<SimDisk>) -> Vec<LogEvent> {
    let mut events = Vec::new();
    while driver.writer.stats().rolls == 0 {
        driver.append(1, 4000, 7);
        events.extend(driver.run_until_idle().unwrap());
    }
    events
}

fn count(events: &[LogEvent], wanted: LogEvent) -> usize {
    events.iter().filter(|event| **event == wanted).count()
}

/// Simulates other applications consuming all remaining free space.
fn take_all_room(disk: &SimDisk) {
    leave(disk, 0);
}

#[test]
fn full_disk_is_detected_at_preallocation_and_appends_that_fit_still_succeed() {
    let (disk, mut driver) = nearly_full(16 * 1024);
    let events = roll_once(&mut driver);
    assert_eq!(count(&events, LogEvent::DiskFull), 1);
    let why = driver.writer.why_full().map(StorageError::to_string);
    assert!(why.unwrap().contains("segment.spare.tmp"));
    // The active segment's space is already allocated.
    let before = driver.writer.flushed_end();
    driver.append(1, 4000, 8);
    let events = driver.run_until_idle().unwrap();
    assert_eq!(driver.writer.flushed_end(), Offset(before.0 + 1));
    assert_eq!(count(&events, LogEvent::DiskFull), 0, "said once");
    assert_eq!(disk.content(&file("segment.spare.tmp")), None);
}

#[test]
fn appends_beyond_the_active_segment_wait_until_space_is_freed() {
    let (disk, mut driver) = nearly_full(16 * 1024);
    roll_once(&mut driver);
    let mut sent = 0;
    while driver.writer.unflushed_bytes() == 0 {
        driver.append(1, 4000, sent);
        driver.run_until_idle().unwrap();
        sent += 1;
    }
    let flushed = driver.writer.flushed_end();
    // The writer retries only when asked to, and a retry makes no progress while the disk is full.
    let operations = disk.operations();
    assert_eq!(driver.run_until_idle().unwrap(), []);
    assert_eq!(disk.operations(), operations);
    driver.writer.try_again();
    assert_eq!(driver.run_until_idle().unwrap(), []);
    assert!(driver.writer.waits_for_room());
    assert_eq!(driver.writer.flushed_end(), flushed);

    disk.limit_room(None);
    driver.writer.try_again();
    let events = driver.run_until_idle().unwrap();
    assert_eq!(count(&events, LogEvent::DiskHasRoom), 1);
    assert!(driver.writer.why_full().is_none());
    assert_eq!(driver.writer.flushed_end(), driver.writer.appended_end());
    let read = driver.read_all().len() as i64;
    assert_eq!(Offset(read), driver.writer.flushed_end());
}

#[test]
fn old_segments_are_removed_while_an_index_write_waits_for_disk_space() {
    let (disk, mut driver) = nearly_full(0);
    // Also take away the space that sealing the segment will free.
    disk.limit_room(Some(disk.used_room() - RESERVE / 2));
    roll_once(&mut driver);
    let why = driver.writer.why_full().map(StorageError::to_string);
    assert!(why.unwrap().contains("index"));
    let last = Offset(driver.writer.flushed_end().0 - 1);
    let start = quorate_raft::OffsetAndEpoch {
        offset: driver.index.segment_of(last).unwrap(),
        epoch: Epoch(1),
    };
    // The active segment cannot be deleted yet, because there is no space for its replacement.
    let offset = driver.writer.flushed_end();
    driver
        .writer
        .trim(quorate_raft::OffsetAndEpoch { offset, ..start });
    let events = driver.run_until_idle().unwrap();
    assert_eq!(count(&events, LogEvent::Trimmed { start }), 1);
    disk.limit_room(None);
    driver.writer.try_again();
    assert_eq!(
        count(&driver.run_until_idle().unwrap(), LogEvent::DiskHasRoom),
        1
    );
    assert_eq!(disk.content(&log_path(0)), None);
}

#[test]
fn new_epoch_begins_on_a_full_disk_using_the_reserve_file() {
    let (disk, mut driver) = nearly_full(0);
    disk.remove(&file("leader-epoch-checkpoint.spare")).unwrap();
    take_all_room(&disk);
    assert_eq!(
        disk.content(&file("space.reserve")).unwrap().len(),
        RESERVE as usize
    );
    driver.append(2, 500, 1);
    let events = driver.run_until_idle().unwrap();
    assert_eq!(count(&events, LogEvent::DiskFull), 0);
    assert_eq!(driver.writer.flushed_end(), Offset(2));
    // Replacing the old checkpoint freed enough space to recreate the reserve file.
    assert!(disk.content(&file("space.reserve")).is_some());
    let opened = open(&disk.durable_only(), config(SEGMENT)).unwrap().opened;
    assert_eq!(opened.epochs, [(1, 0), (2, 1)]);
}

#[test]
fn votes_are_repeatedly_persisted_on_a_full_disk_using_the_reserve_file() {
    let (disk, _driver) = nearly_full(0);
    disk.remove(&file("quorum-state.spare")).unwrap();
    for epoch in 5..25 {
        let election = quorate_raft::ElectionState {
            epoch: Epoch(epoch),
            leader_id: None,
            voted: None,
        };
        write_quorum_state(&disk, &dir(), &election, &[1, 2, 3]).unwrap();
        take_all_room(&disk);
    }
    let stored = String::from_utf8(disk.content(&file("quorum-state")).unwrap()).unwrap();
    assert!(stored.contains("\"leaderEpoch\":24"), "{stored}");
}

#[test]
fn new_epoch_waits_for_disk_space_if_there_is_no_reserve_file() {
    let (disk, mut driver) = nearly_full(0);
    disk.remove(&file("leader-epoch-checkpoint.spare")).unwrap();
    disk.remove(&file("space.reserve")).unwrap();
    take_all_room(&disk);
    driver.append(1, 500, 1);
    driver.append(2, 500, 2);
    driver.append(2, 500, 3);
    let events = driver.run_until_idle().unwrap();
    assert_eq!(count(&events, LogEvent::DiskFull), 1);
    assert_eq!(
        driver.writer.flushed_end(),
        Offset(2),
        "the old epoch goes on"
    );
    assert_eq!(disk.content(&file("leader-epoch-checkpoint.tmp")), None);
    driver.writer.try_again();
    assert_eq!(driver.run_until_idle().unwrap(), []);

    disk.limit_room(None);
    driver.writer.try_again();
    let events = driver.run_until_idle().unwrap();
    assert_eq!(count(&events, LogEvent::DiskHasRoom), 1);
    assert_eq!(driver.writer.flushed_end(), Offset(4));
}

#[test]
fn failed_flush_is_fatal_on_a_full_disk_too() {
    let (disk, mut driver) = nearly_full(16 * 1024);
    roll_once(&mut driver);
    driver.append(1, 4000, 1);
    disk.fail_flush(1);
    driver.run_until_idle().unwrap_err();
    disk.limit_room(None);
    driver.writer.try_again();
    assert!(driver.writer.poll().is_none());
}

#[test]
fn full_disk_during_a_group_write_is_fatal() {
    let (disk, mut driver) = nearly_full(0);
    driver.append(1, 500, 1);
    disk.fail_write(1, std::io::ErrorKind::StorageFull);
    let error = driver.run_until_idle().unwrap_err();
    assert!(
        error.to_string().contains("00000000000000000000.log"),
        "{error}"
    );
    assert!(driver.writer.poll().is_none());
}

#[test]
fn truncation_into_a_sealed_segment_waits_for_free_space() {
    let (disk, mut driver) = nearly_full(16 * 1024);
    roll_once(&mut driver);
    let end = driver.writer.flushed_end();
    driver.truncate(end.0 - 2, 1);
    assert_eq!(driver.run_until_idle().unwrap(), []);
    assert_eq!(driver.writer.flushed_end(), end);
    disk.limit_room(None);
    driver.writer.try_again();
    let events = driver.run_until_idle().unwrap();
    assert!(
        events
            .iter()
            .any(|event| matches!(event, LogEvent::Truncated { .. }))
    );
    assert_eq!(driver.writer.flushed_end(), Offset(end.0 - 2));
}

#[test]
fn log_blocked_by_a_full_disk_closes_and_keeps_all_flushed_records() {
    let (disk, mut driver) = nearly_full(16 * 1024);
    roll_once(&mut driver);
    while driver.writer.unflushed_bytes() == 0 {
        driver.append(1, 4000, 3);
        driver.run_until_idle().unwrap();
    }
    let flushed = driver.writer.flushed_end();
    driver.writer.close(Some(driver.producers()));
    let events = driver.run_until_idle().unwrap();
    assert_eq!(events.last(), Some(&LogEvent::Closed));
    disk.limit_room(None);
    let reopened = open(&disk, config(SEGMENT)).unwrap();
    assert_eq!(reopened.opened.log_end, flushed);
}

/// Returns a cleanly closed log that has lost its spare, on a full disk, and the log's end.
fn closed_without_spare() -> (SimDisk, Offset) {
    let (disk, mut driver) = nearly_full(1 << 30);
    driver.writer.close(Some(driver.producers()));
    driver.run_until_idle().unwrap();
    disk.remove(&file("segment.spare")).unwrap();
    take_all_room(&disk);
    (disk, driver.writer.flushed_end())
}

#[test]
fn startup_with_only_reserved_space_left_uses_a_small_segment() {
    let (disk, end) = closed_without_spare();
    let opened = open(&disk, config(SEGMENT)).unwrap().opened;
    assert_eq!(opened.log_end, end);
    let bytes = disk.content(&log_path(end.0)).unwrap().len() as u64;
    assert!(bytes <= RESERVE / 2, "{bytes}");
}

#[test]
fn start_without_space_reports_the_bytes_needed_and_leaves_the_log_unchanged() {
    let (disk, batches) = closed_without_spare();
    disk.remove(&file("space.reserve")).unwrap();
    take_all_room(&disk);
    let error = open(&disk, config(SEGMENT)).map(|_| ()).unwrap_err();
    let RecoveryError::NoRoom { needed, .. } = &error else {
        panic!("{error}");
    };
    assert!(*needed > SEGMENT + RESERVE);
    assert!(error.to_string().contains(&needed.to_string()), "{error}");
    assert_eq!(disk.content(&file("segment.spare.tmp")), None);
    disk.limit_room(None);
    let opened = open(&disk, config(SEGMENT)).unwrap().opened;
    assert_eq!(opened.log_end, batches);
}

/// Cuts the power at each operation of a workload in which the disk fills up and later regains
/// space.
#[test]
fn a_crash_at_any_operation_on_a_full_disk_loses_nothing_that_was_flushed() {
    let mut rng = Rng::with_seed(11);
    let mut images = 0;
    for at in 1.. {
        let (disk, mut driver) = nearly_full(16 * 1024);
        let before = disk.operations();
        disk.crash_after(before + at);
        let mut flushed = driver.writer.flushed_end();
        let mut survives = |driver: &mut Driver<SimDisk>| {
            let outcome = driver.run_until_idle();
            flushed = driver.writer.flushed_end();
            outcome.is_ok()
        };
        let mut is_done = true;
        for step in 0..40 {
            driver.append(1 + step / 15, 4000, 5);
            if step == 30 {
                disk.limit_room(None);
                driver.writer.try_again();
            }
            if !survives(&mut driver) {
                is_done = false;
                break;
            }
        }
        disk.crash(&mut || rng.u64(..));
        disk.limit_room(None);
        let opened = open(&disk, config(SEGMENT)).unwrap().opened;
        assert!(opened.log_end >= flushed, "after operation {at}");
        images += 1;
        if is_done {
            break;
        }
    }
    assert!(images > 100, "only {images} images");
}

#[test]
fn reserved_space_does_not_affect_reads() {
    let disk = SimDisk::new();
    disk.create_dir_all(&dir()).unwrap();
    let written = disk.open(&file("f"), OpenMode::Create).unwrap();
    leave(&disk, 4096);
    written.reserve_room(4096).unwrap();
    assert!(written.reserve_room(16 * 4096).is_err());
    assert_eq!(written.len().unwrap(), 0);
}
