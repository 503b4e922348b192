//! Tests with the mark blocks of releases 0.2 to 0.8, which have no journal.

use super::*;
use quorate_format::{GroupSums, LogIdentity, Mark, decode_log_identity, is_recovery_mark};
use quorate_raft::Epoch;
use quorate_storage::sim_disk::{CrashRules, EntryOrder};

fn identity(disk: &SimDisk) -> LogIdentity {
    decode_log_identity(&disk.content(&dir().join("quorate-log")).unwrap()).unwrap()
}

/// Returns a segment as those releases leave it active, with one group for each batch. The last two
/// groups were in flight together.
fn segment_with_mark_blocks(identity: LogIdentity, batches: &[Vec<u8>]) -> Vec<u8> {
    let mut segment = batches.concat();
    segment.resize(SEGMENT + 4 * 4096, 0);
    let (data, slots) = segment.split_at_mut(SEGMENT);
    Mark::of_spare().encode(identity, &mut slots[..4096]);
    for index in 0..batches.len() {
        let durable = index.min(batches.len().saturating_sub(2));
        let (start, end) = (index * SMALL, (index + 1) * SMALL);
        let mark = Mark {
            segment_base: Offset(0),
            sequence: index as u64 + 1,
            durable_position: (durable * SMALL) as u64,
            durable_offset: Offset(durable as i64),
            durable_epoch: Epoch(i32::from(durable > 0)),
            start_position: start as u64,
            end_position: end as u64,
            end_offset: Offset(index as i64 + 1),
            end_epoch: Epoch(1),
            sums: GroupSums::default(),
        };
        let mark = mark.with_checksums_of(&data[start / 4096 * 4096..end], start % 4096);
        mark.encode(identity, &mut slots[(index + 1) % 4 * 4096..][..4096]);
    }
    segment
}

/// Returns the directory of such a release after a kill, and its `count` records.
fn killed(count: usize) -> (SimDisk, Vec<Vec<u8>>) {
    let driver = log_with(count);
    let records = driver.read_all();
    let disk = driver.disk;
    disk.put(
        &log_path(0),
        &segment_with_mark_blocks(identity(&disk), &records),
    );
    disk.put(
        &dir().join("segment.spare"),
        &segment_with_mark_blocks(identity(&disk), &[]),
    );
    (disk, records)
}

#[test]
fn killed_log_with_mark_blocks_opens_whole_and_its_spare_is_not_reused() {
    for count in 0..10 {
        let (disk, mut records) = killed(count);
        let mut driver = open(&disk, config(SEGMENT as u64)).unwrap();
        assert_eq!(driver.read_all(), records);
        let active = disk.content(&log_path(count as i64)).unwrap();
        assert!(!active.chunks(4096).any(is_recovery_mark));
        records.push(driver.fill(1, 1, SMALL)[0].bytes.to_vec());
        assert_eq!(after_power_cut(&disk), records);
    }
}

#[test]
fn mark_blocks_still_tell_a_torn_group_from_a_damaged_one() {
    let (disk, records) = killed(9);
    for group in 0..9 {
        let at = group * SMALL + 100;
        let flipped = edit_segment(&disk, |bytes| bytes[at] ^= 1);
        assert_eq!(start(&flipped, &records), Start::Repaired, "group {group}");
        let unwritten = edit_segment(&disk, |bytes| bytes[group * SMALL..SEGMENT].fill(0));
        let (outcome, kept) = match group {
            7 | 8 => (Start::Whole, group),
            _ => (Start::Repaired, 7),
        };
        assert_eq!(
            start(&unwritten, &records[..kept]),
            outcome,
            "group {group}"
        );
    }
}

#[test]
fn mark_blocks_become_a_journal_on_a_full_disk_across_any_crash() {
    let mut rng = fastrand::Rng::with_seed(1);
    let rules = CrashRules {
        sector_bytes: 512,
        entries: EntryOrder::Any,
    };
    for count in 1..=5 {
        let (disk, records) = killed(count);
        fill_disk(&disk);
        let whole = disk.duplicate();
        let mut driver = open(&whole, journal_config()).unwrap();
        for operation in disk.operations()..whole.operations() {
            let cut = disk.duplicate();
            cut.crash_after(operation);
            assert!(open(&cut, journal_config()).is_err());
            for _ in 0..8 {
                let image = cut.duplicate();
                image.crash_keeping(rules, &mut |_| rng.bool());
                assert_eq!(
                    start(&image, &records),
                    Start::Whole,
                    "operation {operation}"
                );
            }
        }
        driver.fill(1, 9, SMALL);
        assert!(whole.content(&log_path(count as i64)).is_none());
        assert_eq!(after_power_cut(&whole), driver.read_all());
    }
}

/// Those releases take a segment without mark blocks for sealed, and so refuse its zeros.
#[test]
fn active_segment_has_no_mark_block_and_a_closed_one_has_only_batches() {
    let driver = log_with(20);
    let (disk, records) = (driver.disk.clone(), driver.read_all());
    assert!(
        !disk
            .content(&log_path(0))
            .unwrap()
            .chunks(4096)
            .any(is_recovery_mark)
    );
    driver.close();
    assert!(disk.content(&log_path(0)).unwrap() == records.concat());
}
