//! Tests for opening a log after a clean shutdown. Recovery skips the full scan if the files appear
//! unchanged, and corrupt batches are then detected when they are read.

use crate::common;
use fastrand::Rng;

use common::{
    Driver, all_files, batch, bytes_of, config_with_least_journal as config, dir, log_path, open,
    stamped,
};
use quorate_format::{BatchBuilder, BatchHeader, NewRecord};
use quorate_raft::{Epoch, Offset};
use quorate_storage::sim_disk::SimDisk;
use quorate_storage::{Disk, LogEvent, ReadError, ReadFault, StampedBatch, open_log};
use std::path::PathBuf;

const SEGMENT: u64 = 64 * 1024;

/// Creates a cleanly closed log with `count` batches of 1000 bytes in two epochs.
fn closed_log(count: usize) -> (SimDisk, Vec<StampedBatch>) {
    let disk = SimDisk::new();
    let mut driver = open(&disk, config(SEGMENT)).unwrap();
    let mut batches = driver.fill(1, count / 2, 1000);
    batches.extend(driver.fill(2, count - count / 2, 1000));
    driver.close();
    (disk, batches)
}

fn index_path(base: i64) -> PathBuf {
    dir().join(format!("{base:020}.index"))
}

/// Opens the log and returns the number of bytes that recovery read.
fn read_by_open(disk: SimDisk) -> u64 {
    let before = disk.bytes_read();
    open(&disk, config(SEGMENT)).unwrap();
    disk.bytes_read() - before
}

#[test]
fn cleanly_closed_log_opens_without_a_scan() {
    let (small, _) = closed_log(100);
    let (large, batches) = closed_log(2000);
    let found = open(&large.duplicate(), config(SEGMENT)).unwrap();
    assert!(found.opened.report.is_clean);
    assert_eq!(found.opened.report.batches, None);
    assert_eq!(found.opened.report.bytes, 2_000_000);
    assert_eq!(found.opened.log_end, Offset(2000));
    assert_eq!(found.opened.epochs, [(1, 0), (2, 1000)]);
    assert!(found.read_all() == bytes_of(&batches));
    let less = read_by_open(small);
    let more = read_by_open(large.duplicate());
    // The spare's journal is 16 KiB of that.
    assert!(less < 32 * 1024 && more < 32 * 1024, "{less}, {more}");
    // Opening removes the clean shutdown marker, so the next open scans the whole log.
    open(&large, config(SEGMENT)).unwrap();
    let found = open(&large, config(SEGMENT)).unwrap();
    assert_eq!(found.opened.report.batches, Some(2000));
}

#[test]
fn log_opened_without_a_scan_works_normally() {
    let (disk, mut batches) = closed_log(300);
    for round in 0..4 {
        let mut driver = open(&disk, config(SEGMENT)).unwrap();
        assert_eq!(driver.opened.report.batches, None, "round {round}");
        batches.extend(driver.fill(3 + round, 40, 1000));
        assert!(driver.read_all() == bytes_of(&batches));
        let end = batches.len() as i64 - 70;
        driver.truncate(end, 1);
        driver.run_until_idle().unwrap();
        batches.truncate(end as usize);
        assert!(driver.read_all() == bytes_of(&batches), "round {round}");
        driver.close();
    }
    let mut driver = open(&disk, config(SEGMENT)).unwrap();
    driver.truncate(0, 1);
    driver.run_until_idle().unwrap();
    assert!(driver.read_all().is_empty());
    driver.close();
    assert_eq!(
        open(&disk, config(SEGMENT)).unwrap().opened.log_end,
        Offset(0)
    );
}

/// Kafka may append to a log that Quorate closed cleanly. Recovery recognizes this by the
/// `.snapshot` files that Kafka writes whenever it opens a log.
#[test]
fn records_that_kafka_appended_after_a_clean_stop_are_recovered() {
    let (disk, mut batches) = closed_log(100);
    let theirs: Vec<_> = (100..110)
        .map(|offset| batch(Offset(offset), Epoch(7), 1000, 1))
        .collect();
    let segments = all_files(&disk, &dir()).into_iter();
    let last = segments
        .map(|(name, _)| name)
        .filter(|name| name.ends_with(".log"));
    let last = dir().join(last.max().unwrap());
    disk.edit(&last, |content| {
        theirs
            .iter()
            .for_each(|batch| content.extend_from_slice(&batch.bytes));
    });
    assert!(
        open(&disk.duplicate(), config(SEGMENT)).is_err(),
        "by nobody known"
    );
    let snapshot = dir().join(format!("{:020}.snapshot", 100));
    disk.put(&snapshot, b"");
    let found = open(&disk, config(SEGMENT)).unwrap();
    batches.extend(theirs);
    assert!(found.read_all() == bytes_of(&batches));
    assert!(found.opened.report.is_foreign);
    assert_eq!(found.opened.epochs, [(1, 0), (2, 50), (7, 100)]);
    assert_eq!(disk.content(&snapshot), None);
}

/// Removing, truncating, extending or adding one of the log's files forces a full scan.
#[test]
fn any_change_since_the_clean_stop_forces_a_full_scan() {
    let (disk, batches) = closed_log(300);
    let is_trusted = |image: &SimDisk, what: &str| {
        let before = all_files(image, &dir());
        match open(image, config(SEGMENT)) {
            Ok(found) if found.opened.report.batches.is_none() => true,
            Ok(found) => {
                assert!(found.read_all() == bytes_of(&batches), "{what}");
                false
            }
            Err(error) => {
                let same = all_files(image, &dir()) == before;
                assert!(same, "{what}: changed in spite of {error}");
                false
            }
        }
    };
    assert!(is_trusted(&disk.duplicate(), "untouched"));
    let mut tried = 0;
    for (name, content) in all_files(&disk, &dir()) {
        let path = dir().join(&name);
        let counts = name.ends_with(".log")
            || name == "quorate-producers"
            || name == "leader-epoch-checkpoint"
            || name == ".quorate_cleanshutdown";
        if name.ends_with(".index") || name.ends_with(".timeindex") {
            let image = disk.duplicate();
            image.remove(&path).unwrap();
            assert!(!is_trusted(&image, &name), "{name} removed");
            assert_eq!(image.content(&path).as_ref(), Some(&content), "made again");
        }
        if !counts {
            continue;
        }
        let longer = [&content[..], b"0\n"].concat();
        for edited in [&content[..content.len() - 2], b"", &longer] {
            let image = disk.duplicate();
            image.edit(&path, |bytes| *bytes = edited.to_vec());
            assert!(!is_trusted(&image, &name), "{name}: {} bytes", edited.len());
            tried += 1;
        }
        let image = disk.duplicate();
        image.remove(&path).unwrap();
        assert!(!is_trusted(&image, &name), "{name} removed");
        if !name.ends_with(".log") {
            for at in 0..content.len() {
                let image = disk.duplicate();
                image.edit(&path, |bytes| bytes[at] ^= 1);
                assert!(!is_trusted(&image, &name), "{name}, byte {at} changed");
                tried += 1;
            }
        }
    }
    let image = disk.duplicate();
    image.put(&log_path(300), b"");
    assert!(!is_trusted(&image, "a segment more"));
    assert!(tried > 100, "{tried}");
}

/// The last batch is validated even after a clean shutdown.
#[test]
fn corrupt_last_batch_fails_startup_even_after_a_clean_shutdown() {
    let (disk, _) = closed_log(300);
    for at in 0..1000 {
        let image = disk.duplicate();
        image.edit(&log_path(260), |bytes| {
            let start = bytes.len() - 1000;
            bytes[start + at] ^= 0x20;
        });
        assert!(open(&image, config(SEGMENT)).is_err(), "byte {at}");
    }
}

/// Reads from every offset. Asserts that batch `bad` is never returned, that errors give its
/// location, and that all successful reads are correct.
fn assert_read_around(driver: &Driver<SimDisk>, batches: &[StampedBatch], bad: usize, what: &str) {
    let end = Offset(batches.len() as i64);
    for (from, expected) in batches.iter().enumerate() {
        let plan = driver.index.plan(Offset(from as i64), 1000, end).unwrap();
        match plan.run(&driver.disk) {
            Ok(bytes) if from != bad => assert!(bytes == expected.bytes, "{what}: {from}"),
            Ok(_) => panic!("{what}: given out"),
            // A read also fails if it must scan past the damaged batch to reach its offset.
            Err(ReadError::Corrupt {
                position, offset, ..
            }) => {
                let reach = bad..bad + 70;
                assert!(reach.contains(&from), "{what}: {from}");
                assert_eq!(offset, Offset(bad as i64), "{what}");
                assert_eq!(position, bad as u64 % 65 * 1000, "{what}");
            }
            Err(error) => panic!("{what}: {error}"),
        }
    }
}

#[test]
fn corrupt_batch_in_an_unscanned_log_is_never_served() {
    let (disk, batches) = closed_log(300);
    for at in [0, 7, 8, 11, 12, 15, 16, 17, 21, 30, 60, 61, 500, 999] {
        let image = disk.duplicate();
        image.edit(&log_path(65), |bytes| bytes[20_000 + at] ^= 0x04);
        let driver = open(&image, config(SEGMENT)).unwrap();
        assert_eq!(driver.opened.report.batches, None, "byte {at}");
        assert_read_around(&driver, &batches, 85, &format!("byte {at}"));
        let plan = driver.index.plan(Offset(70), 1 << 20, Offset(300)).unwrap();
        let before = bytes_of(&batches[70..85]).concat();
        assert!(plan.run(&image).unwrap() == before, "up to the fault");
    }
}

#[test]
fn read_refuses_a_batch_whose_epoch_contradicts_the_log() {
    let (disk, _) = closed_log(300);
    // The second epoch begins at 150.
    for (offset, epoch) in [(149, 2), (150, 1), (100, 0), (200, 3)] {
        let image = disk.duplicate();
        let base = offset / 65 * 65;
        image.edit(&log_path(base), |bytes| {
            bytes[(offset - base) as usize * 1000 + 15] = epoch;
        });
        let driver = open(&image, config(SEGMENT)).unwrap();
        let plan = driver
            .index
            .plan(Offset(offset), 1000, Offset(300))
            .unwrap();
        let error = plan.run(&image).unwrap_err();
        let ReadError::Corrupt { fault, .. } = &error else {
            panic!("{error}");
        };
        let found = Epoch(epoch.into());
        let is_named = matches!(fault, ReadFault::Epoch { found: named, .. } if *named == found);
        assert!(is_named, "{error}");
        assert!(
            error.to_string().contains(&format!("offset {offset}")),
            "{error}"
        );
    }
}

#[test]
fn batch_at_the_wrong_file_position_is_never_served() {
    let (disk, _) = closed_log(300);
    let first = disk.content(&log_path(0)).unwrap();
    disk.edit(&log_path(65), |bytes| *bytes = first);
    let driver = open(&disk, config(SEGMENT)).unwrap();
    for from in 65..130 {
        let plan = driver.index.plan(Offset(from), 1000, Offset(300)).unwrap();
        let error = plan.run(&disk).unwrap_err();
        let fault = matches!(
            error,
            ReadError::Corrupt {
                fault: ReadFault::Offset { .. },
                ..
            }
        );
        assert!(fault, "{error}");
    }
}

/// A corrupt index may slow reads down, but must not change their results.
#[test]
fn corrupt_index_entries_do_not_change_read_results() {
    let (disk, batches) = closed_log(300);
    let mut rng = Rng::with_seed(5);
    let whole = disk.content(&index_path(65)).unwrap();
    assert!(whole.len() > 80, "{} bytes", whole.len());
    for round in 0..whole.len() + 20 {
        let image = disk.duplicate();
        image.edit(&index_path(65), |bytes| match bytes.get_mut(round) {
            Some(byte) => *byte ^= 1 << rng.usize(..8),
            None => bytes.truncate(rng.usize(..80)),
        });
        let driver = open(&image, config(SEGMENT)).unwrap();
        assert_eq!(driver.opened.report.batches, None);
        for from in (65..130).step_by(9) {
            let plan = driver.index.plan(Offset(from), 1000, Offset(300)).unwrap();
            let bytes = plan.run(&image).unwrap();
            assert!(
                bytes == batches[from as usize].bytes,
                "round {round}: {from}"
            );
        }
    }
}

#[test]
fn producer_state_survives_a_clean_stop() {
    let disk = SimDisk::new();
    let mut opened = open_log(disk.clone(), config(SEGMENT), common::QUORUM_EPOCH).unwrap();
    for number in 0..200 {
        let base = opened.writer.appended_end();
        let producer = i64::from(number % 7);
        let sequence = number / 7;
        let builder = BatchBuilder::new(base, Epoch(1)).idempotent(producer, 3, sequence);
        let mut builder = builder;
        builder.push(NewRecord::value(0, &[7; 900]));
        let batch = stamped(builder.build());
        let header = BatchHeader::parse(&batch.bytes).unwrap();
        opened
            .producers
            .follow(quorate_raft::Instant(0), &header, &[]);
        opened.writer.append(batch);
    }
    let snapshot = opened.producers.snapshot(opened.writer.appended_end());
    opened.writer.close(Some(snapshot));
    let mut events = Vec::new();
    while let Some(io) = opened.writer.poll() {
        events.extend(match io {
            quorate_storage::Io::Group(group) => {
                let result = group.run_blocking();
                opened.writer.on_group_done(group, result).unwrap()
            }
            quorate_storage::Io::Job(job) => opened.writer.on_job_done(job.run()).unwrap(),
        });
    }
    assert_eq!(events.last(), Some(&LogEvent::Closed));
    let trusted = open_log(disk.clone(), config(SEGMENT), common::QUORUM_EPOCH).unwrap();
    assert_eq!(trusted.report.batches, None);
    assert_eq!(trusted.producers.producers.count(), 7);
    let read = open_log(disk, config(SEGMENT), common::QUORUM_EPOCH).unwrap();
    assert_eq!(read.report.batches, Some(200));
    assert!(read.producers.is_same(&trusted.producers));
}

#[test]
fn clean_shutdown_leaves_the_next_segment_preallocated() {
    let disk = SimDisk::new();
    // Zero-filling the spare segment takes eight steps, so it is unfinished when the close begins.
    let mut driver = open(&disk, config(8 << 20)).unwrap();
    driver.writer.append(batch(Offset(0), Epoch(1), 700, 1));
    let none = driver.producers();
    driver.writer.close(Some(none));
    driver.run_until_idle().unwrap();
    let names = disk.list(&dir()).unwrap();
    assert!(
        names.iter().any(|name| name == "segment.spare"),
        "{names:?}"
    );
}

#[test]
fn unreadable_spare_segment_is_recreated() {
    let (disk, batches) = closed_log(20);
    let spare = dir().join("segment.spare");
    let bytes = disk.content(&spare).unwrap().len() as u64;
    for at in (0..bytes).step_by(4096) {
        let image = disk.duplicate();
        image.make_unreadable(&spare, at);
        let driver = open(&image, config(SEGMENT)).unwrap();
        assert_eq!(driver.read_all(), bytes_of(&batches), "unreadable at {at}");
        driver.close();
        assert!(open(&image, config(SEGMENT)).is_ok(), "unreadable at {at}");
    }
}
