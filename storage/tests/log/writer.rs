//! Tests for the log writer: how it forms write groups, orders disk I/O and reports events.

use crate::common;
use fastrand::Rng;

use common::{QUORUM_EPOCH, bytes_of, config, dir, is_prepare, log_path, open};
use quorate_format::{BATCH_BYTES_LIMIT, decode_epoch_checkpoint};
use quorate_raft::{Generation, Offset};
use quorate_storage::sim_disk::SimDisk;
use quorate_storage::{Disk, Io, LogConfig, LogEvent, ZeroFillPolicy, open_log};
use std::io;

const SEGMENT: u64 = 64 * 1024;

/// Opens a log whose journal has room for several small groups before it needs a placement.
fn new_log() -> common::Driver<SimDisk> {
    let config = LogConfig {
        journal_bytes: Some(7 * 4096),
        ..config(SEGMENT)
    };
    open(&SimDisk::new(), config).unwrap()
}

fn flushed_ends(events: &[LogEvent]) -> Vec<i64> {
    let end = |event: &LogEvent| match event {
        LogEvent::Flushed(flushed) => Some(flushed.end_offset.0),
        _ => None,
    };
    events.iter().filter_map(end).collect()
}

/// Creates a log with one flushed batch and one write group in flight.
fn with_group_in_flight() -> common::Driver<SimDisk> {
    let mut driver = new_log();
    driver.fill(1, 1, 700);
    driver.append(1, 700, 50);
    driver.start();
    let groups = driver
        .in_flight
        .iter()
        .filter(|io| matches!(io, Io::Group(_)));
    assert_eq!(groups.count(), 1);
    driver
}

#[test]
fn appends_during_an_in_flight_write_form_one_write_group() {
    let mut driver = with_group_in_flight();
    for tag in 0..8 {
        driver.append(1, 700, tag);
    }
    assert_eq!(driver.writer.unflushed_bytes(), 9 * 700);
    assert_eq!(driver.writer.appended_end(), Offset(10));
    let events = driver.run_until_idle().unwrap();
    assert_eq!(flushed_ends(&events), [2, 10]);
    let stats = *driver.writer.stats();
    assert_eq!((stats.groups, stats.flushes, stats.batches), (3, 3, 10));
    assert_eq!((stats.bytes, driver.writer.unflushed_bytes()), (7000, 0));
}

/// A write group that is not full waits for the previous flush, so that more batches can share its
/// fsync.
#[test]
fn only_a_full_write_group_is_written_during_the_previous_flush() {
    let groups = |driver: &mut common::Driver<SimDisk>| {
        while let Some(io) = driver.writer.poll() {
            driver.in_flight.push(io);
        }
        let groups = driver.in_flight.iter();
        groups.filter(|io| matches!(io, Io::Group(_))).count()
    };
    let mut driver = with_group_in_flight();
    driver.append(1, 8000, 1);
    driver.writer.on_group_written();
    assert_eq!(groups(&mut driver), 1);
    driver.append(1, 700, 2);
    assert_eq!(groups(&mut driver), 2);
    driver.append(1, 8000, 3);
    driver.append(1, 8000, 4);
    driver.writer.on_group_written();
    assert_eq!(groups(&mut driver), 2, "never a third");
    assert_eq!(driver.writer.unflushed_bytes(), 700 + 8000 + 700 + 16_000);
    let mut ends = Vec::new();
    while groups(&mut driver) > 0 {
        let is_group = |io: &Io<SimDisk>| matches!(io, Io::Group(_));
        let first = driver.in_flight.iter().position(is_group).unwrap();
        ends.extend(driver.complete(first).unwrap());
    }
    assert_eq!(flushed_ends(&ends), [2, 3, 4, 5, 6]);
    assert_eq!(driver.read_all().len(), 6);
    let disk = driver.disk.durable_only();
    assert_eq!(open(&disk, config(SEGMENT)).unwrap().read_all().len(), 6);
}

#[test]
fn write_group_size_is_bounded_and_a_larger_batch_is_written_alone() {
    let mut driver = with_group_in_flight();
    for size in [3000, 3000, 3000, 20_000, 700] {
        driver.append(1, size, 1);
    }
    let events = driver.run_until_idle().unwrap();
    // With a limit of 8 KiB, two 3000-byte batches share a group. The other batches get one each.
    assert_eq!(flushed_ends(&events), [2, 4, 5, 6, 7]);
}

#[test]
fn buffered_batches_that_are_truncated_are_never_written() {
    for end in 2..6 {
        let mut driver = with_group_in_flight();
        let copied: Vec<_> = (0..4).map(|tag| driver.append(1, 700, 10 + tag)).collect();
        // This copies the batches into the next write group's buffer.
        driver.start();
        driver.truncate(end, 1);
        let kept = &copied[..(end - 2) as usize];
        let after: Vec<_> = (0..3).map(|tag| driver.append(2, 700, 20 + tag)).collect();
        driver.start();
        driver.settle();
        let content = driver.disk.content(&log_path(0)).unwrap();
        let expected = bytes_of(&[kept, &after].concat()).concat();
        assert!(
            content[1400..1400 + expected.len()] == expected,
            "cut to {end}"
        );
        assert_eq!(driver.writer.flushed_end(), Offset(end + 3));
    }
}

#[test]
fn rewriting_the_partial_last_block_preserves_its_durable_bytes() {
    let mut driver = new_log();
    let mut expected = Vec::new();
    for tag in 0..40 {
        expected.extend_from_slice(&driver.append(1, 333, tag).bytes);
        driver.start();
        let image = driver.disk.content(&log_path(0)).unwrap();
        driver.settle();
        let after = driver.disk.content(&log_path(0)).unwrap();
        let before = expected.len() - 333;
        assert!(image[..before] == after[..before], "batch {tag}");
        assert!(after[..expected.len()] == expected);
        assert!(
            after[expected.len()..SEGMENT as usize]
                .iter()
                .all(|byte| *byte == 0)
        );
    }
}

#[test]
fn a_new_epoch_is_in_the_checkpoint_before_its_first_batch_is_written() {
    let mut driver = new_log();
    driver.append(3, 700, 1);
    driver.append(4, 700, 2);
    for epochs in [vec![(3, 0)], vec![(3, 0), (4, 1)]] {
        driver.start();
        let job = driver
            .in_flight
            .iter()
            .position(|io| !is_prepare(io))
            .unwrap();
        assert!(matches!(&driver.in_flight[job], Io::Job(job) if job.name().contains("epoch")));
        driver.complete(job).unwrap();
        let checkpoint = driver.disk.durable_only();
        let content = checkpoint
            .content(&dir().join("leader-epoch-checkpoint"))
            .unwrap();
        let entries = decode_epoch_checkpoint(&content).unwrap();
        let entries: Vec<_> = entries
            .iter()
            .map(|e| (e.epoch.0, e.start_offset.0))
            .collect();
        assert_eq!(entries, epochs);
        driver.start();
        let group = driver
            .in_flight
            .iter()
            .position(|io| matches!(io, Io::Group(_)))
            .unwrap();
        driver.complete(group).unwrap();
    }
    assert_eq!(driver.index.flushed_end(), Offset(2));
}

/// A failed fsync must not be retried, because the retry could succeed although the data was lost.
#[test]
fn failed_flush_is_fatal() {
    let mut driver = with_group_in_flight();
    driver.disk.fail_flush(1);
    let group = driver
        .in_flight
        .iter()
        .position(|io| matches!(io, Io::Group(_)))
        .unwrap();
    let error = driver.complete(group).unwrap_err();
    assert_eq!(error.path, log_path(0));
    driver.append(1, 700, 3);
    assert!(
        driver.writer.poll().is_none(),
        "nothing is written after a failed flush"
    );
    let disk = driver.disk.durable_only();
    let found = open(&disk, config(SEGMENT)).unwrap();
    assert_eq!(
        found.opened.log_end,
        Offset(1),
        "what was acknowledged, and no more"
    );
}

#[test]
fn interrupted_write_is_retried_and_other_write_errors_are_fatal() {
    for kind in [io::ErrorKind::Interrupted, io::ErrorKind::WouldBlock] {
        let mut driver = with_group_in_flight();
        driver.disk.fail_write(1, kind);
        let events = driver.run_until_idle().unwrap();
        assert_eq!(flushed_ends(&events), [2]);
        assert_eq!(driver.read_all().len(), 2);
    }
    let mut driver = with_group_in_flight();
    let group = driver
        .in_flight
        .iter()
        .position(|io| matches!(io, Io::Group(_)))
        .unwrap();
    driver.disk.fail_write(1, io::ErrorKind::StorageFull);
    let error = driver.complete(group).unwrap_err();
    assert_eq!(error.source.kind(), io::ErrorKind::StorageFull);
    assert!(driver.writer.poll().is_none());
}

#[test]
fn a_full_segment_is_sealed_and_the_next_begins_at_its_end() {
    let mut driver = open(&SimDisk::new(), config(8192)).unwrap();
    let batches = driver.fill(1, 25, 700);
    assert_eq!(driver.writer.stats().rolls, 2);
    let sealed = driver.disk.content(&log_path(0)).unwrap();
    assert!(
        sealed == bytes_of(&batches[..11]).concat(),
        "Kafka would have written the same"
    );
    let index = driver
        .disk
        .content(&dir().join("00000000000000000000.index"))
        .unwrap();
    // More than 4096 bytes lie before the seventh batch (offset 6, byte 4200).
    assert_eq!(index, [0, 0, 0, 6, 0, 0, 0x10, 0x68]);
    let times = driver
        .disk
        .content(&dir().join("00000000000000000000.timeindex"))
        .unwrap();
    assert_eq!(times.len(), 24);
    assert_eq!(driver.read_all(), bytes_of(&batches));
    driver.close();
}

#[test]
fn commands_after_close_are_ignored() {
    let mut driver = open(&SimDisk::new(), config(8192)).unwrap();
    let kept = driver.append(1, 700, 1);
    driver.writer.close(Some(driver.producers()));
    driver.append(1, 700, 2);
    driver.truncate(0, 1);
    assert_eq!(
        driver.run_until_idle().unwrap().last(),
        Some(&LogEvent::Closed)
    );
    driver.append(1, 700, 3);
    assert!(driver.writer.poll().is_none());
    let reopened = open(&driver.disk, config(8192)).unwrap();
    assert!(reopened.read_all() == bytes_of(&[kept]));
}

#[test]
fn commands_after_close_are_still_ignored_after_the_disk_has_failed() {
    let mut driver = with_group_in_flight();
    driver.writer.close(None);
    let append_at = |driver: &mut common::Driver<SimDisk>, offset| {
        let batch = common::batch(Offset(offset), quorate_raft::Epoch(1), 700, 1);
        driver.writer.append(batch);
    };
    append_at(&mut driver, 2);
    driver.disk.fail_flush(1);
    driver.run_until_idle().unwrap_err();
    append_at(&mut driver, 3);
    assert!(driver.writer.poll().is_none());
}

#[test]
fn batch_larger_than_the_segment_size_gets_its_own_segment() {
    let mut driver = open(&SimDisk::new(), config(8192)).unwrap();
    let mut expected = Vec::new();
    for (tag, size) in [700, 30_000, 700, 50_000, 8192, 700]
        .into_iter()
        .enumerate()
    {
        expected.push(driver.append(1, size, tag as u64));
        driver.run_until_idle().unwrap();
    }
    let disk = driver.disk.clone();
    assert!(driver.read_all() == bytes_of(&expected));
    let found = open(&disk, config(8192)).unwrap();
    assert!(found.read_all() == bytes_of(&expected));
}

/// Conformance 294. A batch of the maximum size survives a restart, and is dropped if its write was
/// torn.
#[test]
fn the_largest_batch_is_written_flushed_and_recovered() {
    let usual = LogConfig {
        group_bytes_max: 1 << 20,
        ..config(1 << 20)
    };
    let disk = SimDisk::new();
    let mut driver = open(&disk, usual.clone()).unwrap();
    let batches = [
        driver.append(1, 700, 1),
        driver.append(1, BATCH_BYTES_LIMIT, 2),
    ];
    driver.run_until_idle().unwrap();
    let torn = disk.duplicate();
    assert!(open(&disk, usual.clone()).unwrap().read_all() == bytes_of(&batches));
    torn.edit(&log_path(1), |bytes| {
        bytes[5 << 20..(5 << 20) + 512].fill(0)
    });
    let found = open(&torn, usual).unwrap();
    assert_eq!(found.opened.log_end, Offset(1));
}

#[test]
fn truncation_waits_for_the_in_flight_write_and_drops_queued_batches() {
    let mut driver = with_group_in_flight();
    let dropped = driver.append(1, 700, 60);
    driver.truncate(1, 7);
    assert_eq!(driver.writer.appended_end(), Offset(1));
    let new = driver.append(1, 700, 61);
    let events = driver.run_until_idle().unwrap();
    let [LogEvent::Flushed(first), truncated, LogEvent::Flushed(last)] = &events[..] else {
        panic!("{events:?}");
    };
    assert_eq!(
        (first.generation, first.end_offset),
        (Generation(0), Offset(2))
    );
    let expected = LogEvent::Truncated {
        generation: Generation(7),
        end_offset: Offset(1),
    };
    assert_eq!(*truncated, expected);
    assert_eq!(
        (last.generation, last.end_offset),
        (Generation(7), Offset(2))
    );
    let found = driver.read_all();
    assert_eq!(found[1], new.bytes);
    assert_ne!(found[1], dropped.bytes);
    let disk = driver.disk.durable_only();
    assert_eq!(open(&disk, config(SEGMENT)).unwrap().read_all(), found);
}

#[test]
fn truncation_of_unwritten_records_touches_no_file_and_is_reported() {
    let mut driver = with_group_in_flight();
    driver.append(1, 700, 60);
    driver.append(2, 700, 61);
    driver.truncate(3, 1);
    driver.truncate(2, 2);
    let segments = |driver: &common::Driver<SimDisk>| {
        let names = driver.disk.list(&dir()).unwrap();
        names.iter().filter(|name| name.ends_with(".log")).count()
    };
    let before = segments(&driver);
    let events = driver.run_until_idle().unwrap();
    let truncated = LogEvent::Truncated {
        generation: Generation(2),
        end_offset: Offset(2),
    };
    assert_eq!(events.last(), Some(&truncated));
    assert_eq!(segments(&driver), before);
    driver.fill(1, 2, 700);
    let disk = driver.disk.durable_only();
    assert_eq!(
        open(&disk, config(SEGMENT)).unwrap().opened.log_end,
        Offset(4)
    );
}

#[test]
fn truncation_across_segments_keeps_all_earlier_records() {
    for end in [0, 1, 10, 11, 12, 21, 22, 24] {
        let mut driver = open(&SimDisk::new(), config(8192)).unwrap();
        let mut batches = driver.fill(1, 20, 700);
        batches.extend(driver.fill(2, 5, 700));
        driver.truncate(end, 1);
        let events = driver.run_until_idle().unwrap();
        assert_eq!(events.len(), 1, "{end}: {events:?}");
        batches.truncate(end as usize);
        batches.extend(driver.fill(1 + i32::from(end > 20), 3, 700));
        assert!(driver.read_all() == bytes_of(&batches), "{end}");
        let disk = driver.disk.durable_only();
        let found = open(&disk, config(8192)).unwrap();
        assert!(found.read_all() == bytes_of(&batches), "{end}");
        assert!(found.opened.epochs.len() <= 2);
    }
}

#[test]
fn truncation_inside_a_batch_is_an_error_and_changes_nothing() {
    use common::stamped;
    use quorate_format::{BatchBuilder, NewRecord};
    use quorate_raft::Epoch;
    let mut driver = new_log();
    let mut builder = BatchBuilder::new(Offset(0), Epoch(1));
    (0..3).for_each(|index| builder.push(NewRecord::value(index, b"x")));
    driver.writer.append(stamped(builder.build()));
    driver.run_until_idle().unwrap();
    driver.truncate(2, 1);
    let error = driver.run_until_idle().unwrap_err();
    assert!(
        error.to_string().contains("no batch ends at offset 2"),
        "{error}"
    );
    let disk = driver.disk.durable_only();
    assert_eq!(
        open(&disk, config(SEGMENT)).unwrap().opened.log_end,
        Offset(3)
    );
}

#[test]
fn closed_log_matches_kafkas_on_disk_format() {
    let disk = SimDisk::new();
    let mut driver = open(&disk, config(SEGMENT)).unwrap();
    let batches = driver.fill(1, 5, 700);
    driver.append(1, 700, 9);
    driver.close();
    let durable = disk.durable_only();
    let content = durable.content(&log_path(0)).unwrap();
    assert_eq!(content.len(), 6 * 700);
    assert!(content.starts_with(&bytes_of(&batches).concat()));
    let marker = durable
        .content(&dir().join(".quorate_cleanshutdown"))
        .unwrap();
    let start = br#"{"version":1,"log_end_offset":6,"epoch":1,"manifest":"#;
    assert!(marker.starts_with(start) && marker.ends_with(b"}\n"));
}

#[test]
fn preallocation_runs_in_steps_concurrently_with_write_groups() {
    let disk = SimDisk::new();
    let mut driver = open(&disk, config(1 << 20)).unwrap();
    let mut steps = 0;
    let mut appends = 0;
    while appends < 90 {
        // Preallocation is paced by the rate at which the log fills.
        assert!(!driver.writer.has_spare() || appends > 40);
        appends += 1;
        driver.append(1, 10_000, 7);
        driver.start();
        let step = driver.in_flight.iter().position(is_prepare);
        if let Some(step) = step {
            driver.complete(step).unwrap();
            steps += 1;
        }
        driver.start();
        while let Some(main) = driver.in_flight.iter().position(|io| !is_prepare(io)) {
            driver.complete(main).unwrap();
            driver.start();
        }
    }
    assert_eq!(driver.index.flushed_end(), Offset(appends));
    assert!(steps >= 40, "{steps} steps");
    assert!(driver.writer.has_spare());
    assert!(disk.content(&dir().join("segment.spare")).is_some());
}

/// Checks that preallocation runs unthrottled while a truncation waits for the new segment, because
/// that wait may block the quorum.
#[test]
fn urgently_needed_segment_is_preallocated_at_once() {
    let mut driver = open(&SimDisk::new(), config(8 << 20)).unwrap();
    driver.append(1, 700, 1);
    driver.append(1, 700, 2);
    let mut steps = 0;
    while driver.index.flushed_end() < Offset(2) {
        driver.start();
        let main = driver.in_flight.iter().position(|io| !is_prepare(io));
        driver.complete(main.expect("a group")).unwrap();
    }
    driver.truncate(1, 1);
    while driver.writer.stats().truncations == 0 {
        driver.start();
        steps += driver.in_flight.iter().filter(|io| is_prepare(io)).count();
        driver.complete(0).unwrap();
    }
    assert!(steps <= 10, "{steps} steps of preparation");
}

/// Extending a file or writing to never-written blocks makes fsync commit the file system's
/// journal. An active segment therefore has its full length from the start.
#[test]
fn write_groups_never_extend_a_segment_file() {
    let active_bytes = |disk: &SimDisk| {
        let names = disk.list(&dir()).unwrap();
        let last = names.iter().rfind(|name| name.ends_with(".log")).unwrap();
        disk.content(&dir().join(last)).unwrap().len()
    };
    let mut driver = open(&SimDisk::new(), config(SEGMENT)).unwrap();
    let prepared = active_bytes(&driver.disk);
    assert!(prepared as u64 >= SEGMENT);
    for round in 0..4 {
        match round {
            1 => driver = open(&driver.disk, config(SEGMENT)).unwrap(),
            2 => driver.truncate(3, 1),
            3 => drop(driver.fill(2, 100, 700)),
            _ => {}
        }
        driver.run_until_idle().unwrap();
        for tag in 0..8 {
            driver.append(2, 3000, tag);
            assert_eq!(active_bytes(&driver.disk), prepared, "round {round}");
            driver.run_until_idle().unwrap();
        }
    }
    assert!(driver.writer.stats().rolls > 0);
}

/// Conformance 283. Appending a batch that does not start at the log end offset panics.
#[test]
#[should_panic(expected = "base offset of an append")]
fn offset_gap_between_appends_panics() {
    let mut driver = new_log();
    let batch = common::batch(Offset(5), quorate_raft::Epoch(1), 700, 1);
    driver.writer.append(batch);
}

#[test]
fn opening_an_empty_disk_creates_an_empty_log() {
    let opened = open_log(SimDisk::new(), config(SEGMENT), QUORUM_EPOCH).unwrap();
    assert_eq!(
        opened.report.to_string(),
        "/log/topic-0: created an empty log"
    );
}

/// Appends one write group and returns how many bytes of the spare segment are then zero-filled.
fn zeros_after(driver: &mut common::Driver<SimDisk>, bytes: usize) -> u64 {
    driver.append(1, bytes, bytes as u64);
    let mut zeros = 0;
    driver.start();
    while let Some(io) = driver.in_flight.first() {
        if let Io::Job(job) = io {
            zeros += job.zero_fill_bytes();
        }
        driver.complete(0).unwrap();
        driver.start();
    }
    zeros
}

#[test]
fn segment_that_is_not_zero_filled_rolls_early_once_zero_fill_is_reenabled() {
    let disk = SimDisk::new();
    let mut driver = open(&disk, config(8 << 20)).unwrap();
    driver.writer.set_zero_fill_policy(ZeroFillPolicy::Skip);
    for _ in 0..10 {
        assert_eq!(zeros_after(&mut driver, 1_000_000), 0);
    }
    assert_eq!(driver.writer.stats().rolls, 1);
    driver.writer.set_zero_fill_policy(ZeroFillPolicy::Yield);
    assert_eq!(zeros_after(&mut driver, 700), 0);
    driver.writer.set_zero_fill_policy(ZeroFillPolicy::Write);
    assert_eq!(zeros_after(&mut driver, 700), 8 << 20);
    driver.fill(1, 5, 700);
    assert_eq!(driver.writer.stats().rolls, 2);
    let written = driver.read_all();
    drop(driver);
    assert!(open(&disk, config(8 << 20)).unwrap().read_all() == written);
}

#[test]
fn zero_fill_in_yield_mode_is_paced_by_the_appended_bytes() {
    let mut driver = open(&SimDisk::new(), config(8 << 20)).unwrap();
    driver.writer.set_zero_fill_policy(ZeroFillPolicy::Yield);
    let zeros: u64 = (0..40).map(|_| zeros_after(&mut driver, 100_000)).sum();
    assert!((4_000_000..5_000_000).contains(&zeros), "{zeros} bytes");
}

/// Write buffers are reused without being fully cleared, so stale bytes could leak into a later
/// group.
#[test]
fn each_write_in_place_is_zero_padded_and_each_entry_is_whole() {
    let mut driver = open(&SimDisk::new(), config(8 << 20)).unwrap();
    let mut rng = Rng::with_seed(1);
    let mut log = driver.fill(1, 1, 700)[0].bytes.to_vec();
    let mut kinds = std::collections::BTreeSet::new();
    for tag in 0..600 {
        let largest = [300, 300, 300, 5_000, 40_000][rng.usize(..5)];
        let batch = driver.append(1, 200 + rng.usize(..largest), tag).bytes;
        log.extend_from_slice(&batch);
        driver.start();
        while let Some(io) = driver.in_flight.first() {
            if let Io::Group(group) = io {
                kinds.insert((group.data.is_some(), group.entry.is_some()));
                if let Some(data) = &group.data {
                    let mut expected = log[data.position as usize..].to_vec();
                    expected.resize(expected.len().next_multiple_of(4096), 0);
                    assert!(*data.blocks == *expected, "group {tag}");
                }
                if let Some(entry) = group.entry.as_ref().filter(|_| group.batch_bytes() > 0) {
                    let whole = quorate_format::WholeEntry::decode(&entry.blocks).unwrap();
                    assert!(whole.batches() == group.data.is_none().then(|| batch.to_vec()));
                }
            }
            driver.complete(0).unwrap();
            driver.start();
        }
    }
    assert_eq!(kinds.len(), 3, "small groups, large groups and placements");
}
