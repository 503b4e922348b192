//! Tests of what the writer sends to the disk, and of what a crash leaves of it.

use super::*;
use quorate_storage::DiskFile;

#[test]
fn small_group_is_one_write_to_the_journal_and_survives_a_power_cut() {
    let mut driver = log_with(1);
    let [group] = submit(&mut driver, SMALL, 9).try_into().ok().unwrap();
    let writes: Vec<_> = group
        .writes()
        .map(|write| (write.position, write.blocks.len()))
        .collect();
    assert_eq!(writes, [(entry_position(2) as u64, 4096)]);
    assert_eq!(finish(&mut driver, group), Some(2));
    let segment = driver.disk.content(&log_path(0)).unwrap();
    assert!(segment[..SEGMENT].iter().all(|byte| *byte == 0));
    assert_eq!(after_power_cut(&driver.disk), driver.read_all());
}

#[test]
fn small_groups_overlap_up_to_the_depth_and_are_reported_in_order() {
    let mut driver = log_with(1);
    let first = submit(&mut driver, SMALL, 1).remove(0);
    assert!(
        submit(&mut driver, SMALL, 2).is_empty(),
        "the default depth is 1"
    );
    driver.set_journal_depth(3);
    let second = poll(&mut driver).remove(0);
    let third = submit(&mut driver, SMALL, 3).remove(0);
    assert!(submit(&mut driver, SMALL, 4).is_empty());
    assert_eq!(finish(&mut driver, third), None);
    assert_eq!(finish(&mut driver, first), Some(2));
    assert_eq!(finish(&mut driver, second), Some(4));
    driver.run_until_idle().unwrap();
    assert_eq!(after_power_cut(&driver.disk).len(), 5);
}

#[test]
fn no_group_is_reported_after_a_placement_has_failed() {
    let mut driver = log_with(2);
    let placement = start_placement(&mut driver);
    let group = submit(&mut driver, SMALL, 7).remove(0);
    let failure = Err(std::io::ErrorKind::Other.into());
    assert!(driver.writer.on_group_done(placement, failure).is_err());
    assert_eq!(finish(&mut driver, group), None);
    assert!(driver.writer.poll().is_none());
}

#[test]
fn settling_places_the_batches_and_records_that_without_holding_up_a_commit() {
    let mut driver = log_with(3);
    assert!(driver.writer.has_unsettled_batches() && driver.writer.is_idle());
    driver.writer.settle();
    assert!(driver.writer.is_idle(), "the placement waits for a group");
    driver.writer.settle();
    assert!(!driver.writer.is_idle());
    let placement = poll(&mut driver).remove(0);
    assert!(placement.entry.is_none());
    let group = submit(&mut driver, SMALL, 7).remove(0);
    assert_eq!(finish(&mut driver, group), Some(4));
    assert_eq!(finish(&mut driver, placement), None);
    let [record] = <[_; 1]>::try_from(poll(&mut driver)).unwrap();
    assert!(record.data.is_none() && record.batch_bytes() == 0);
    let group = submit(&mut driver, SMALL, 8).remove(0);
    assert_eq!(finish(&mut driver, group), None);
    assert_eq!(finish(&mut driver, record), Some(5));
    driver.settle();
    assert!(driver.writer.is_idle());
    let segment = driver.disk.durable_only().content(&log_path(0)).unwrap();
    assert!(segment[..5 * SMALL] == driver.read_all().concat());
}

#[test]
fn steady_groups_share_their_flushes_with_all_upkeep() {
    let mut driver = log_with(1);
    for tag in 0..20 {
        driver.writer.settle();
        assert!(poll(&mut driver).is_empty());
        for takes_placement in [true, false] {
            let [group] = submit(&mut driver, SMALL, tag).try_into().ok().unwrap();
            assert_eq!(group.data.is_some(), takes_placement);
            assert!(finish(&mut driver, group).is_some());
        }
    }
    assert_eq!(driver.writer.stats().placements, 20);
    assert_eq!(after_power_cut(&driver.disk).len(), 41);
}

#[test]
fn large_group_waits_for_a_placement_and_takes_later_small_groups_along() {
    let mut driver = log_with(7);
    let [group, placement] = submit(&mut driver, SMALL, 7).try_into().ok().unwrap();
    finish(&mut driver, group);
    let group = submit(&mut driver, SMALL, 8).remove(0);
    finish(&mut driver, group);
    assert!(
        submit(&mut driver, LARGE, 9).is_empty(),
        "both would write block 1"
    );
    finish(&mut driver, placement);
    let [large] = poll(&mut driver).try_into().ok().unwrap();
    assert_eq!(large.data.as_ref().unwrap().position, 4096);
    assert_eq!(finish(&mut driver, large), Some(10));
    let segment = driver.disk.content(&log_path(0)).unwrap();
    assert!(segment[..9 * SMALL + LARGE] == driver.read_all().concat());
}

#[test]
fn stalled_placement_stops_commits_before_the_ring_overwrites_their_batches() {
    let mut driver = log_with(1);
    let mut stalled = Vec::new();
    for tag in 0..2 * RING_BLOCKS as u64 {
        for io in submit(&mut driver, SMALL, tag) {
            match io.entry {
                Some(_) => drop(finish(&mut driver, io)),
                None => stalled.push(io),
            }
        }
    }
    let flushed = driver.writer.flushed_end().0 as usize;
    assert!(
        (RING_BLOCKS / 2..RING_BLOCKS).contains(&flushed),
        "{flushed}"
    );
    assert_eq!(after_power_cut(&driver.disk).len(), flushed);
    assert_eq!(stalled.len(), 1);
    finish(&mut driver, stalled.remove(0));
    driver.run_until_idle().unwrap();
    assert_eq!(after_power_cut(&driver.disk).len(), 1 + 2 * RING_BLOCKS);
}

#[test]
fn recorded_position_never_goes_back_when_requests_complete_out_of_order() {
    let mut driver = log_with(1);
    driver.set_journal_depth(4);
    let mut rng = fastrand::Rng::with_seed(1);
    let mut in_flight = Vec::new();
    let mut recorded = 0;
    for tag in 0..300 {
        if rng.usize(..5) == 0 {
            driver.writer.settle();
        }
        for io in submit(&mut driver, 150, tag) {
            if let Some(entry) = &io.entry {
                let entry = quorate_format::WholeEntry::decode(&entry.blocks)
                    .unwrap()
                    .entry;
                assert!(entry.placed_position >= recorded);
                recorded = entry.placed_position;
            }
            in_flight.push(io);
        }
        rng.shuffle(&mut in_flight);
        for io in in_flight.split_off(rng.usize(..=in_flight.len())) {
            finish(&mut driver, io);
        }
        let found = after_power_cut(&driver.disk).len() as i64;
        assert!(found >= driver.writer.flushed_end().0);
    }
    assert!(recorded > 30_000, "{recorded}");
}

/// Returns a disk with two records, and a crash during four more groups. Only the sectors in
/// `landed` were written of each.
fn crash_with_four_in_flight(landed: [std::ops::Range<usize>; 4]) -> SimDisk {
    let mut driver = log_with(2);
    driver.set_journal_depth(4);
    for (tag, sectors) in landed.into_iter().enumerate() {
        let group = submit(&mut driver, SMALL, 10 + tag as u64).remove(0);
        let entry = group.entry.unwrap();
        let bytes = sectors.start * 512..sectors.end * 512;
        driver.disk.edit(&log_path(0), |segment| {
            segment[entry.position as usize..][bytes.clone()].copy_from_slice(&entry.blocks[bytes]);
        });
    }
    driver.disk.durable_only()
}

#[test]
fn several_torn_entries_are_discarded_together() {
    let disk = crash_with_four_in_flight([0..8, 1..8, 0..1, 3..5]);
    let opened = open(&disk, journal_config()).unwrap().opened;
    assert_eq!(opened.log_end, Offset(3));
    assert_eq!(opened.report.torn.unwrap().position, 3 * SMALL as u64);
}

#[test]
fn whole_entries_after_an_unwritten_one_are_discarded() {
    let disk = crash_with_four_in_flight([0..0, 0..8, 0..8, 0..8]);
    let opened = open(&disk, journal_config()).unwrap().opened;
    assert_eq!(opened.log_end, Offset(2));
    assert!(opened.report.torn.is_some());
}

#[test]
fn discarded_entries_do_not_return_when_a_new_group_fills_the_gap_before_them() {
    for is_disk_full in [false, true] {
        let disk = crash_with_four_in_flight([1..8, 0..8, 0..8, 0..8]);
        if is_disk_full {
            fill_disk(&disk);
        }
        let mut driver = open(&disk, journal_config()).unwrap();
        assert_eq!(disk.content(&log_path(2)).is_none(), is_disk_full);
        driver.fill(1, 1, SMALL);
        let records = driver.read_all();
        assert_eq!(records.len(), 3);
        assert_eq!(after_power_cut(&disk), records);
    }
}

#[test]
fn groups_after_a_truncation_replace_those_that_were_only_in_the_journal() {
    for is_disk_full in [false, true] {
        let mut driver = log_with(2);
        if is_disk_full {
            fill_disk(&driver.disk);
        }
        driver = open(&driver.disk, journal_config()).unwrap();
        driver.fill(1, 4, SMALL);
        driver.truncate(3, 1);
        let added = driver.append(1, SMALL, 99);
        driver.run_until_idle().unwrap();
        assert_eq!(driver.disk.content(&log_path(3)).is_none(), is_disk_full);
        let records = driver.read_all();
        assert_eq!((records.len(), &records[3][..]), (4, &added.bytes[..]));
        assert_eq!(after_power_cut(&driver.disk), records);
    }
}

#[test]
fn entry_that_a_crash_left_in_the_spare_does_not_enter_the_log() {
    let mut driver = log_with(1);
    driver.fill(1, 3, LARGE);
    driver.append(1, 4000, 1);
    driver.run_until_idle().unwrap();
    driver.append(1, 2000, 2);
    // The first group of the next segment becomes durable, but the rename does not run.
    loop {
        driver.start();
        let is_group = |io: &Io<SimDisk>| matches!(io, Io::Group(_));
        driver
            .complete(driver.in_flight.iter().position(is_group).unwrap())
            .unwrap();
        if driver.writer.stats().rolls == 1 {
            break;
        }
    }
    let disk = driver.disk.durable_only();
    let spare = disk
        .open(
            &dir().join("segment.spare"),
            quorate_storage::OpenMode::Read,
        )
        .unwrap();
    let mut block = [0; 4096];
    spare.read_at(&mut block, entry_position(1) as u64).unwrap();
    assert!(quorate_format::WholeEntry::decode(&block).is_some());
    assert_eq!(
        open(&disk, journal_config()).unwrap().opened.log_end,
        Offset(5)
    );
    assert_eq!(after_power_cut(&disk).len(), 5);
}
