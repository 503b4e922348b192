//! Tests that every reader sees the batches that are only in the journal.

use super::*;
use crate::common::config_in;
use quorate_format::{Cleanup, CleanupPolicy};
use quorate_raft::{DirectoryId, ElectionState, Epoch};
use quorate_storage::{
    DurablePosition, FileDisk, Listed, ProducerLimits, Repaired, SnapshotPlan, SurvivingLog, dump,
    trim_live_copy, verify_dir, write_quorum_state,
};
use std::fs;
use std::path::PathBuf;
use tempfile::TempDir;

#[test]
fn planned_read_finds_its_batches_wherever_they_are_when_it_runs() {
    let mut driver = log_with(3);
    let plan = driver.index.plan(Offset(1), 1 << 20, Offset(3)).unwrap();
    let expected = plan.run(&driver.disk).unwrap();
    assert_eq!(expected.len(), 2 * SMALL);
    // The batches are placed, their entries are overwritten, and the segment is sealed.
    while driver.writer.stats().rolls == 0 {
        driver.fill(1, 1, SMALL);
        assert_eq!(plan.run(&driver.disk).unwrap(), expected);
    }
    assert!(driver.disk.content(&log_path(0)).unwrap().len() <= SEGMENT);
}

#[test]
fn read_reports_damage_to_a_placed_batch_although_an_old_entry_has_it() {
    let mut driver = log_with(3);
    driver.settle();
    driver.disk.flip(&log_path(0), SMALL + 100, 1);
    let plan = driver.index.plan(Offset(1), 1 << 20, Offset(3)).unwrap();
    let error = plan.run(&driver.disk).unwrap_err();
    assert_eq!(driver.index.unreadable(&error).unwrap().first, Offset(1));
}

#[test]
fn repair_of_a_running_log_writes_only_blocks_that_the_writer_has_left() {
    let mut driver = log_with(10);
    driver.settle();
    driver.fill(1, 1, SMALL);
    let records = driver.read_all();
    let repair = driver.index.repair(Offset(0), Offset(11)).unwrap();
    let run = |disk: &SimDisk| repair.run(disk, &mut |from| Peer(&records).fetch_records(from));
    driver.disk.flip(&log_path(0), 100, 1);
    assert_eq!(run(&driver.disk).unwrap(), Repaired::Whole { batches: 1 });
    // This batch is placed, but the next placement writes its block again.
    driver.disk.flip(&log_path(0), 9 * SMALL + 100, 1);
    let before = driver.disk.content(&log_path(0));
    assert_eq!(run(&driver.disk).unwrap(), Repaired::Lacking(Offset(11)));
    assert!(driver.disk.content(&log_path(0)) == before);
    driver.settle();
    assert_eq!(driver.read_all(), records);
}

#[test]
fn snapshot_covers_batches_that_are_only_in_the_journal() {
    let snapshot = |is_placed| {
        let mut driver = log_with(5);
        if is_placed {
            driver.settle();
        }
        let policy = CleanupPolicy {
            cleanup: Cleanup::Compact,
            ..CleanupPolicy::default()
        };
        let limits = ProducerLimits::default();
        let plan = SnapshotPlan::new(&driver.index, None, Offset(5), policy, None, limits, 0);
        let info = plan.run(&driver.disk, &mut |_| true).unwrap().unwrap();
        (info.id.offset, info.bytes)
    };
    assert_eq!(snapshot(false), snapshot(true));
    assert_eq!(snapshot(false).0, Offset(5));
}

/// Creates a running log on real files, with three placed batches and four more in its journal.
fn real_log() -> (TempDir, PathBuf, Driver<FileDisk>) {
    let home = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let dir = home.path().join("topic-0");
    let mut driver = open(&FileDisk, real_config(&dir)).unwrap();
    driver.fill(1, 3, SMALL);
    driver.settle();
    driver.fill(1, 4, SMALL);
    let segment = fs::read(dir.join(FIRST_SEGMENT)).unwrap();
    assert!(segment[3 * SMALL..SEGMENT].iter().all(|byte| *byte == 0));
    (home, dir, driver)
}

fn real_config(dir: &std::path::Path) -> LogConfig {
    LogConfig {
        journal_bytes: journal_config().journal_bytes,
        ..config_in(dir.to_path_buf(), SEGMENT as u64)
    }
}

const FIRST_SEGMENT: &str = "00000000000000000000.log";

#[test]
fn offline_tools_see_batches_that_are_only_in_the_journal() {
    let (_home, dir, _driver) = real_log();
    let before = fs::read(dir.join(FIRST_SEGMENT)).unwrap();
    for path in [dir.clone(), dir.join(FIRST_SEGMENT)] {
        let batches = dump(&path, Listed::Headers).unwrap();
        let positions: Vec<_> = batches
            .map(|batch| batch.unwrap().position as usize)
            .collect();
        assert_eq!(
            positions,
            (0..7).map(|index| index * SMALL).collect::<Vec<_>>()
        );
    }
    let report = verify_dir(&dir, &mut |_, _| {}).unwrap();
    assert_eq!((report.log_end, report.torn), (Offset(7), None));
    let survivor = SurvivingLog::read(&dir, DirectoryId::default()).unwrap();
    assert_eq!(survivor.summary.log_end, Offset(7));
    assert!(fs::read(dir.join(FIRST_SEGMENT)).unwrap() == before);
}

#[test]
fn damaged_entry_fails_a_dump_and_only_a_recovery_drops_its_records() {
    let (_home, dir, driver) = real_log();
    drop(driver);
    let path = dir.join(FIRST_SEGMENT);
    let mut segment = fs::read(&path).unwrap();
    // This is the entry of the fifth batch, because two earlier entries have two blocks.
    segment[entry_position(8)..][..512].fill(0);
    fs::write(&path, &segment).unwrap();
    let mut listed: Vec<_> = dump(&dir, Listed::Headers).unwrap().collect();
    let error = listed.pop().unwrap().unwrap_err().to_string();
    assert!(error.contains("the journal is damaged"), "{error}");
    assert_eq!(listed.len(), 4);
    let survivor = SurvivingLog::read_allowing_live_copy(&dir, DirectoryId::default()).unwrap();
    assert_eq!(survivor.summary.log_end, Offset(4));
    trim_live_copy(&dir).unwrap();
    assert!(fs::read(&path).unwrap() == segment);
}

#[test]
fn dump_fails_if_the_whole_journal_is_zeroed_or_cut_off() {
    let (_home, dir, driver) = real_log();
    drop(driver);
    let path = dir.join(FIRST_SEGMENT);
    let mut segment = fs::read(&path).unwrap();
    segment[SEGMENT..].fill(0);
    for length in [segment.len(), SEGMENT] {
        fs::write(&path, &segment[..length]).unwrap();
        let last = dump(&dir, Listed::Headers).unwrap().last().unwrap();
        let error = last.unwrap_err().to_string();
        assert!(error.contains("the journal is damaged"), "{error}");
    }
}

#[test]
fn dump_lists_a_segment_to_its_end_if_it_is_sealed_meanwhile() {
    for listed_before in 1..=7 {
        let (_home, dir, mut driver) = real_log();
        let mut batches = dump(&dir, Listed::Headers).unwrap();
        let mut listed: Vec<_> = batches.by_ref().take(listed_before).collect();
        while driver.writer.stats().rolls == 0 {
            driver.fill(1, 1, SMALL);
        }
        listed.extend(batches);
        let offsets = listed.into_iter().map(|batch| batch.unwrap().base_offset);
        let offsets: Vec<_> = offsets.collect();
        assert_eq!(offsets, Vec::from_iter(0..(SEGMENT / SMALL) as i64));
    }
}

#[test]
fn live_copy_whose_journal_is_newer_than_its_data_keeps_what_was_placed_before_it() {
    let (_home, dir, mut driver) = real_log();
    let mut copy = fs::read(dir.join(FIRST_SEGMENT)).unwrap();
    let records = driver.read_all();
    driver.fill(1, 2 * RING_BLOCKS, SMALL);
    drop(driver);
    copy[SEGMENT..].copy_from_slice(&fs::read(dir.join(FIRST_SEGMENT)).unwrap()[SEGMENT..]);
    fs::write(dir.join(FIRST_SEGMENT), copy).unwrap();
    assert!(open(&FileDisk, real_config(&dir)).is_err());
    let survivor = SurvivingLog::read_allowing_live_copy(&dir, DirectoryId::default()).unwrap();
    assert_eq!(survivor.summary.log_end, Offset(3));
    trim_live_copy(&dir).unwrap();
    assert_eq!(
        open(&FileDisk, real_config(&dir)).unwrap().read_all(),
        records[..3]
    );
}

#[test]
fn live_copy_that_missed_one_entry_keeps_the_entries_before_it() {
    let (_home, dir, driver) = real_log();
    let records = driver.read_all();
    drop(driver);
    let mut copy = fs::read(dir.join(FIRST_SEGMENT)).unwrap();
    let missed = &mut copy[entry_position(9)..][..4096];
    quorate_format::stamp_empty_blocks(RING_BLOCKS as u64, 9, missed);
    fs::write(dir.join(FIRST_SEGMENT), copy).unwrap();
    let survivor = SurvivingLog::read_allowing_live_copy(&dir, DirectoryId::default()).unwrap();
    assert_eq!(survivor.summary.log_end, Offset(5));
    trim_live_copy(&dir).unwrap();
    assert_eq!(
        open(&FileDisk, real_config(&dir)).unwrap().read_all(),
        records[..5]
    );
}

#[test]
fn batches_that_are_only_in_the_journal_are_not_taken_for_a_rollback() {
    let (_home, dir, _driver) = real_log();
    let election = ElectionState {
        epoch: Epoch(1),
        ..ElectionState::default()
    };
    write_quorum_state(&FileDisk, &dir, &election, &[1]).unwrap();
    let is_rolled_back = |log_end| {
        let position = DurablePosition {
            epoch: 1,
            log_epoch: 1,
            log_end,
        };
        position.is_ahead_of_stored_log(&dir)
    };
    assert_eq!([7, 8].map(is_rolled_back), [false, true]);
}
