//! Tests of damage to the journal: it is harmless or repaired, and never loses a record in silence.

use super::*;
use std::collections::BTreeSet;

/// The number of groups with which the ring has wrapped, and the last ones are not placed.
const WRAPPED: usize = 18;

#[test]
fn damage_to_any_sector_of_a_wrapped_journal_is_harmless_or_repaired() {
    let driver = log_with(WRAPPED);
    let records = driver.read_all();
    let mut outcomes = BTreeSet::new();
    for at in (SEGMENT..SEGMENT + RING_BLOCKS * 4096).step_by(512) {
        let flipped = edit_segment(&driver.disk, |bytes| bytes[at + at / 512 % 200] ^= 4);
        let zeroed = edit_segment(&driver.disk, |bytes| bytes[at..at + 512].fill(0));
        outcomes.extend([flipped, zeroed].map(|disk| start(&disk, &records)));
    }
    assert_eq!(outcomes, [Start::Whole, Start::Repaired].into());
}

#[test]
fn only_a_destroyed_block_at_the_head_of_the_journal_prevents_the_start() {
    let driver = log_with(5);
    let records = driver.read_all();
    for sequence in 0..RING_BLOCKS {
        let at = entry_position(sequence);
        let disk = edit_segment(&driver.disk, |bytes| bytes[at..at + 4096].fill(0xaa));
        let expected = match sequence {
            1..5 => Start::Repaired,
            // The newest entry, and the block where a newer one would be.
            5 | 6 => Start::Refused,
            _ => Start::Whole,
        };
        assert_eq!(start(&disk, &records), expected, "block {sequence}");
    }
    let disk = edit_segment(&driver.disk, |bytes| {
        bytes[entry_position(5)..][..4096].fill(0)
    });
    let error = open(&disk, journal_config()).err().unwrap().to_string();
    let place = format!("a destroyed journal block at byte {}", entry_position(5));
    assert!(error.contains(&place), "{error}");
}

#[test]
fn no_single_destroyed_block_prevents_the_start_of_an_idle_log() {
    for count in 0..=WRAPPED {
        assert_idle_log_survives_any_destroyed_block(log_with(count), RING_BLOCKS);
    }
}

#[test]
fn no_single_destroyed_block_prevents_the_start_of_a_log_that_continued_on_a_full_disk() {
    for count in 1..=WRAPPED {
        let disk = log_with(count).disk.durable_only();
        fill_disk(&disk);
        let continued = open(&disk, journal_config()).unwrap();
        assert_idle_log_survives_any_destroyed_block(continued, RING_BLOCKS);
    }
}

#[test]
fn no_single_destroyed_block_prevents_the_start_of_an_idle_log_with_small_segments() {
    for count in 0..12 {
        let mut driver = open(&SimDisk::new(), config(SEGMENT as u64)).unwrap();
        driver.fill(1, count, SMALL);
        assert_idle_log_survives_any_destroyed_block(driver, 8);
    }
}

fn assert_idle_log_survives_any_destroyed_block(mut driver: Driver<SimDisk>, ring_blocks: usize) {
    driver.settle();
    let records = driver.read_all();
    for at in (0..ring_blocks).map(entry_position) {
        let disk = edit_segment(&driver.disk, |bytes| bytes[at..at + 4096].fill(0));
        let count = records.len();
        assert_eq!(start(&disk, &records), Start::Whole, "{count}, byte {at}");
    }
}

#[test]
fn destroyed_block_does_not_hide_the_first_group_after_an_idle_period() {
    let mut driver = log_with(2);
    driver.settle();
    driver.fill(1, 1, SMALL);
    let records = driver.read_all();
    let outcomes = (0..RING_BLOCKS).map(entry_position).map(|at| {
        let disk = edit_segment(&driver.disk, |bytes| bytes[at..at + 4096].fill(0));
        start(&disk, &records)
    });
    let count = |outcome| outcomes.clone().filter(|it| *it == outcome).count();
    // Only the block after the newest entry could hide another one.
    assert_eq!([Start::Repaired, Start::Refused].map(count), [1, 1]);
}

#[test]
fn unreadable_entry_of_unplaced_batches_is_repaired() {
    let driver = log_with(5);
    let records = driver.read_all();
    let disk = driver.disk.duplicate();
    disk.make_unreadable(&log_path(0), entry_position(3) as u64);
    assert_eq!(start(&disk, &records), Start::Repaired);
}

#[test]
fn entries_of_placed_batches_are_not_needed_and_their_damage_is_counted() {
    let mut driver = log_with(5);
    driver.settle();
    let disk = edit_segment(&driver.disk, |bytes| {
        bytes[entry_position(0)..entry_position(5)].fill(0);
    });
    disk.make_unreadable(&log_path(0), entry_position(5) as u64);
    let opened = open(&disk, journal_config()).unwrap();
    assert_eq!(opened.read_all(), driver.read_all());
    let report = opened.opened.report.to_string();
    assert!(report.contains("ignored 48 damaged sectors"), "{report}");
}

#[test]
fn entry_that_reverts_to_its_previous_lap_is_damage_if_a_later_entry_calls_it_durable() {
    let before = log_with(WRAPPED - 3).disk.content(&log_path(0)).unwrap();
    let driver = log_with(WRAPPED);
    let records = driver.read_all();
    let now = driver.disk.content(&log_path(0)).unwrap();
    let mut outcomes = Vec::new();
    for at in (SEGMENT..now.len()).step_by(4096) {
        let block = at..at + 4096;
        let entry = quorate_format::WholeEntry::decode(&now[block.clone()]);
        if entry.is_some_and(|whole| whole.entry.mark.end_offset.0 == WRAPPED as i64 - 1) {
            assert!(before[block.clone()] != now[block.clone()]);
            let revert = |bytes: &mut Vec<u8>| bytes[block.clone()].copy_from_slice(&before[block]);
            outcomes.push(start(&edit_segment(&driver.disk, revert), &records));
        }
    }
    assert_eq!(outcomes, [Start::Repaired]);
}

/// The counterexample of `Flaw::LaterSectorMeansTorn` in the model.
#[test]
fn reused_block_does_not_hide_the_damaged_entry_that_allowed_the_reuse() {
    let five_blocks = LogConfig {
        journal_bytes: Some(5 * 4096),
        ..journal_config()
    };
    let mut driver = open(&SimDisk::new(), five_blocks).unwrap();
    driver.set_journal_depth(3);
    driver.fill(1, 1, SMALL);
    driver.settle();
    // Entries 3 and 4 are in flight together.
    let mut in_flight = submit(&mut driver, SMALL, 3);
    in_flight.extend(submit(&mut driver, SMALL, 4));
    for io in in_flight {
        finish(&mut driver, io);
    }
    let placement = start_placement(&mut driver);
    finish(&mut driver, placement);
    let fifth = submit(&mut driver, SMALL, 5).remove(0);
    assert_eq!(finish(&mut driver, fifth), Some(4));
    let records = driver.read_all();
    let [_, _, eighth] = [6, 7, 8].map(|tag| submit(&mut driver, SMALL, tag).remove(0));
    let eighth = eighth.entry.unwrap();
    assert_eq!(eighth.position as usize, SEGMENT + 3 * 4096);
    let disk = edit_segment(&driver.disk, |bytes| {
        bytes[SEGMENT + 3 * 4096..][..512].copy_from_slice(&eighth.blocks[..512]);
        bytes[SEGMENT + 100] ^= 1;
    });
    assert_eq!(start(&disk, &records), Start::Repaired);
}

#[test]
fn segment_that_is_cut_anywhere_in_its_journal_is_refused() {
    let driver = log_with(5);
    let records = driver.read_all();
    for length in (SEGMENT..SEGMENT + RING_BLOCKS * 4096).step_by(2048) {
        let disk = edit_segment(&driver.disk, |bytes| bytes.truncate(length));
        assert_eq!(start(&disk, &records), Start::Refused, "{length} bytes");
    }
}

#[test]
fn damaged_place_of_batches_that_the_journal_still_has_is_rewritten() {
    let mut driver = log_with(5);
    let placement = start_placement(&mut driver);
    finish(&mut driver, placement);
    let records = driver.read_all();
    let disk = edit_segment(&driver.disk, |bytes| bytes[..4096].fill(0xaa));
    assert_eq!(start(&disk, &records), Start::Whole);
    assert!(disk.content(&log_path(0)).unwrap() == records.concat());
}

/// The checksums are correct, so the fields themselves reach the decoder and recovery.
#[test]
fn arbitrary_fields_in_an_entry_never_panic_or_change_a_record() {
    let mut driver = log_with(WRAPPED);
    driver.fill(1, 1, LARGE);
    driver.fill(1, 2, SMALL);
    let records = driver.read_all();
    let mut rng = fastrand::Rng::with_seed(1);
    let mut refused = 0;
    for _ in 0..3000 {
        let disk = edit_segment(&driver.disk, |bytes| {
            let at = entry_position(rng.usize(..RING_BLOCKS));
            let to_end = ((bytes.len() - at) / 512) as u32;
            let sector = &mut bytes[at..at + 512];
            sector[rng.usize(8..140)] = [0, 1, 0x7f, 0xff, rng.u8(..)][rng.usize(..5)];
            let crc = quorate_format::crc32c(&sector[8..]) ^ to_end;
            sector[4..8].copy_from_slice(&crc.to_be_bytes());
        });
        if rng.bool() {
            fill_disk(&disk);
        }
        match open(&disk, journal_config()) {
            Ok(opened) => assert!(records.starts_with(&opened.read_all())),
            Err(_) => refused += 1,
        }
    }
    assert!(refused > 10, "{refused}");
}
