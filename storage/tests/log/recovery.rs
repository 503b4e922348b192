//! Tests for recovering torn, corrupt and Kafka-written logs. A torn write group is truncated.
//! Corruption causes an error that identifies the file, and leaves the directory unchanged.

use crate::common;

use common::{
    TOPIC, all_files, batch, bytes_of, config_with_least_journal as config, dir, log_path, open,
    stamped,
};
use quorate_format::{
    BatchBuilder, NewRecord, snapshot_footer_batch, snapshot_header_batch, stamp,
};
use quorate_raft::{EPOCH_LEAP_MAX, Epoch, Offset};
use quorate_storage::sim_disk::SimDisk;
use quorate_storage::{Disk, RecoveryError, StampedBatch, open_log};
use std::io;
use std::path::Path;

const SEGMENT: u64 = 64 * 1024;

/// Creates a log that was not closed cleanly, with one flushed batch per entry of `sizes` in its
/// first segment.
fn crashed_with(sizes: &[usize]) -> (SimDisk, Vec<StampedBatch>) {
    let disk = SimDisk::new();
    let mut driver = open(&disk, config(SEGMENT)).unwrap();
    let mut batches = Vec::new();
    for (tag, size) in sizes.iter().enumerate() {
        batches.push(driver.append(1, *size, tag as u64));
        driver.run_until_idle().unwrap();
    }
    (disk, batches)
}

fn assert_corrupt(disk: &SimDisk, what: &str) -> u64 {
    let before = all_files(disk, &dir());
    let error = open(disk, config(SEGMENT)).map(|_| ()).unwrap_err();
    let RecoveryError::Corrupt { position, .. } = error else {
        panic!("{what}: {error}");
    };
    assert_eq!(
        all_files(disk, &dir()),
        before,
        "{what}: something was changed"
    );
    position
}

/// Asserts that the log recovers with exactly `batches`, and that a further append survives another
/// restart.
fn assert_opens_with(disk: &SimDisk, batches: &[StampedBatch], what: &str) {
    let mut driver = open(disk, config(SEGMENT)).unwrap_or_else(|error| panic!("{what}: {error}"));
    assert_same(&driver.read_all(), batches, what);
    let next = driver.append(2, 300, 77);
    driver.run_until_idle().unwrap();
    let again = open(disk, config(SEGMENT)).unwrap();
    let expected = [batches, &[next]].concat();
    assert_eq!(
        again.read_all(),
        bytes_of(&expected),
        "{what}: at the second start"
    );
}

/// Asserts that the batches are equal, without printing kilobytes of records on failure.
fn assert_same(found: &[Vec<u8>], expected: &[StampedBatch], what: &str) {
    let same = found == bytes_of(expected);
    assert!(
        same,
        "{what}: {} batches instead of {}",
        found.len(),
        expected.len()
    );
}

#[test]
fn a_new_directory_becomes_an_empty_log() {
    let disk = SimDisk::new();
    let driver = open(&disk, config(SEGMENT)).unwrap();
    assert!(driver.opened.report.is_new);
    assert_eq!(driver.opened.log_end, Offset(0));
    assert!(driver.read_all().is_empty());
    assert_opens_with(&disk, &[], "empty");
}

/// Simulates a torn write by zeroing a suffix of the last batch.
#[test]
fn recovery_truncates_a_last_batch_with_a_zeroed_suffix() {
    let (disk, batches) = crashed_with(&[700, 900, 5000]);
    let start = 1600;
    for length in (0..5000).step_by(7).chain(4990..4999) {
        let image = disk.duplicate();
        image.edit(&log_path(0), |bytes| {
            bytes[start + length..start + 5000].fill(0)
        });
        let what = format!("zero from byte {length} of the last batch on");
        assert_opens_with(&image, &batches[..2], &what);
    }
    assert_opens_with(&disk, &batches, "untouched");
}

/// A torn write cannot produce garbage in the last batch. The batch may therefore have been
/// acknowledged, and must not be truncated.
#[test]
fn garbage_in_the_last_batch_is_refused() {
    let (disk, _) = crashed_with(&[700, 900, 5000]);
    for length in (0..5000).step_by(61) {
        let image = disk.duplicate();
        image.edit(&log_path(0), |bytes| {
            for byte in &mut bytes[1600 + length..6600] {
                *byte ^= 0x5a;
            }
        });
        assert_corrupt(&image, &format!("garbage from {length}"));
    }
}

#[test]
fn documented_corrupt_log_error_matches_the_real_message() {
    let (disk, _) = crashed_with(&[700, 900, 5000]);
    disk.edit(&log_path(0), |bytes| bytes[1000] ^= 1);
    let error = open(&disk, config(SEGMENT)).map(|_| ()).unwrap_err();
    let text = error.to_string().replace(
        dir().to_str().unwrap(),
        "/var/lib/quorate/__cluster_metadata-0",
    );
    let page = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/internals/log.md");
    let page = std::fs::read_to_string(page).unwrap();
    let words: Vec<&str> = page.split_whitespace().collect();
    assert!(
        words.join(" ").contains(&text),
        "docs/internals/log.md lacks: {text}"
    );
}

/// Checks that recovery truncates garbage past the last write whose recovery metadata reached the
/// disk. Data there was never acknowledged.
#[test]
fn garbage_beyond_the_last_recovery_mark_is_truncated() {
    let (disk, mut batches) = crashed_with(&[700, 900]);
    let old = disk.content(&log_path(0)).unwrap();
    let mut driver = open(&disk.duplicate(), config(SEGMENT)).unwrap();
    batches.push(driver.append(1, 5000, 2));
    for length in (0..5000).step_by(61) {
        let image = disk.duplicate();
        let garbage = |byte: usize| (byte % 251) as u8 | 1;
        image.edit(&log_path(0), |bytes| {
            bytes[1600..1600 + length].copy_from_slice(&batches[2].bytes[..length]);
            (1600 + length..8192).for_each(|at| bytes[at] = garbage(at));
            assert!(
                bytes[SEGMENT as usize..] == old[SEGMENT as usize..],
                "the marks"
            );
        });
        let found = open(&image.duplicate(), config(SEGMENT)).unwrap();
        assert!(found.opened.report.torn.is_some());
        let what = format!("garbage from {length} in the place of the third batch");
        assert_opens_with(&image, &batches[..2], &what);
    }
}

/// Asserts that recovery fails with `EndLost`, names the segment with base offset `file`, and
/// changes no files.
fn assert_end_lost(image: &SimDisk, file: i64, what: &str) {
    let before = all_files(image, &dir());
    let error = open(image, config(SEGMENT)).map(|_| ()).unwrap_err();
    let message = error.to_string();
    assert!(
        matches!(error, RecoveryError::EndLost { .. }),
        "{what}: {message}"
    );
    assert!(
        message.starts_with(&*log_path(file).to_string_lossy()),
        "{what}: {message}"
    );
    assert_eq!(
        all_files(image, &dir()),
        before,
        "{what}: something was changed"
    );
}

#[test]
fn recovery_after_a_kill_fails_if_the_last_segment_is_missing_or_empty() {
    let (disk, _) = crashed_with(&[700, 900]);
    let mut driver = open(&disk, config(SEGMENT)).unwrap();
    driver.fill(1, 3, 700);
    let image = disk.duplicate();
    image.edit(&log_path(2), Vec::clear);
    assert_end_lost(&image, 2, "the last segment is empty");
    let image = disk.duplicate();
    image.remove(&log_path(2)).unwrap();
    assert_end_lost(&image, 2, "the last segment is missing");
    image.remove(&log_path(0)).unwrap();
    let error = open(&image, config(SEGMENT)).map(|_| ()).unwrap_err();
    assert!(matches!(error, RecoveryError::NoSegments { .. }), "{error}");
}

#[test]
fn stale_copy_of_the_last_segment_is_refused_once_the_log_end_was_checkpointed() {
    let (disk, _) = crashed_with(&[700, 900]);
    let mut driver = open(&disk, config(SEGMENT)).unwrap();
    driver.fill(1, 2, 700);
    let first = disk.content(&log_path(2)).unwrap();
    driver.fill(1, 2, 700);
    assert!(driver.writer.has_unnoted_end());
    driver.writer.note_end();
    driver.run_until_idle().unwrap();
    assert!(!driver.writer.has_unnoted_end());
    let image = disk.duplicate();
    image.edit(&log_path(2), |bytes| *bytes = first);
    assert_end_lost(&image, 2, "the last segment is an older copy");
}

/// Release 0.2.0 does not write `quorate-end.tmp`, and its logs must still open.
#[test]
fn log_without_an_end_checkpoint_opens_if_its_last_segment_is_sealed() {
    let (disk, batches) = crashed_with(&[700, 900]);
    disk.remove(&dir().join("quorate-end.tmp")).unwrap();
    disk.edit(&log_path(0), |bytes| bytes.truncate(1600));
    assert_opens_with(&disk, &batches, "sealed by a crash of release 0.2.0");
    assert!(disk.content(&dir().join("quorate-end.tmp")).is_some());
}

/// Checks that recovery rejects a shortened active segment. A crash cannot cause this, because the
/// file's full length was made durable before its first use.
#[test]
fn recovery_after_a_kill_fails_if_the_last_segment_file_was_shortened() {
    let (disk, batches) = crashed_with(&[700, 900, 5000]);
    for length in (1..5000).step_by(61) {
        let image = disk.duplicate();
        image.edit(&log_path(0), |bytes| bytes.truncate(1600 + length));
        assert_corrupt(&image, &format!("cut to {length}"));
    }
    // Truncating after the last batch loses no records, but recovery cannot know that.
    for end in [700, 1600, 6600] {
        let image = disk.duplicate();
        image.edit(&log_path(0), |bytes| bytes.truncate(end));
        assert_end_lost(&image, 0, &format!("cut at the end of a batch, {end}"));
    }
    assert_opens_with(&disk, &batches, "not cut");
}

#[test]
fn completely_full_segment_is_not_mistaken_for_an_empty_one() {
    for missing in [0, 1, 61, 4096] {
        let sizes = [20_000, 20_000, SEGMENT as usize - 40_000 - missing];
        let (disk, mut batches) = crashed_with(&sizes);
        let image = disk.duplicate();
        assert_opens_with(&image, &batches, "killed with a full segment");
        let mut driver = open(&disk, config(SEGMENT)).unwrap();
        for tag in 0..10 {
            batches.push(driver.append(1, 700, tag));
        }
        driver.run_until_idle().unwrap();
        driver.close();
        assert_opens_with(&disk, &batches, "closed and appended to");
    }
}

/// Writes sixteen batches as one write group, then overwrites a block inside the third batch.
#[test]
fn recovery_drops_the_batches_after_a_missing_block_in_a_write_group() {
    let disk = SimDisk::new();
    let big = quorate_storage::LogConfig {
        group_bytes_max: 1 << 20,
        ..config(1 << 20)
    };
    let mut driver = open(&disk, big.clone()).unwrap();
    let batches: Vec<_> = (0..16)
        .map(|tag| driver.append(1, 16 * 1024, tag))
        .collect();
    driver.run_until_idle().unwrap();
    assert_eq!(driver.writer.stats().groups, 1);
    for filler in [0, 1] {
        let image = disk.duplicate();
        let inner = 2 * 16 * 1024 + 4096;
        image.edit(&log_path(0), |bytes| {
            bytes[inner..inner + 4096].fill(filler)
        });
        let result = open(&image, big.clone());
        if filler == 0 {
            let found = result.unwrap();
            assert_same(&found.read_all(), &batches[..2], "missing block");
            assert!(found.opened.report.torn.is_some());
        } else {
            assert!(matches!(
                result.map(|_| ()),
                Err(RecoveryError::Corrupt { .. })
            ));
        }
    }
}

#[test]
fn partly_persisted_write_group_recovers_a_prefix_of_its_batches() {
    // A small group with the placement that follows it, and a large group.
    check_subsets_of_written_sectors(2500);
    check_subsets_of_written_sectors(3100);
}

/// Checks recovery for subsets of the sectors that a crash could persist of a group that ends with
/// a batch of `size`, including the sectors of its journal entry.
fn check_subsets_of_written_sectors(size: usize) {
    let (disk, before) = crashed_with(&[700]);
    let mut driver = open(&disk.duplicate(), config(SEGMENT)).unwrap();
    // Every image below is a separate copy of this log.
    let flushed: Vec<_> = [&before[..], &driver.fill(1, 1, 900)].concat();
    let old = driver.disk.content(&log_path(1)).unwrap();
    let group = [driver.append(1, 600, 1), driver.append(1, size, 2)];
    driver.run_until_idle().unwrap();
    let new = driver.disk.content(&log_path(1)).unwrap();
    let changed: Vec<usize> = (0..old.len() / 512)
        .filter(|sector| old[sector * 512..][..512] != new[sector * 512..][..512])
        .collect();
    assert!(
        (16..19).contains(&changed.len()),
        "{} sectors",
        changed.len()
    );
    for subset in (0..1_u32 << changed.len()).rev().step_by(61) {
        let image = driver.disk.duplicate();
        image.edit(&log_path(1), |bytes| {
            for (bit, sector) in changed.iter().enumerate() {
                if subset & 1 << bit == 0 {
                    bytes[sector * 512..][..512].copy_from_slice(&old[sector * 512..][..512]);
                }
            }
        });
        let found = open(&image, config(SEGMENT)).unwrap_or_else(|e| panic!("{subset:b}: {e}"));
        let all = bytes_of(&[&flushed[..], &group].concat());
        let found = found.read_all();
        assert!(found.len() >= flushed.len(), "{subset:b}");
        assert!(found == all[..found.len()], "{subset:b}");
    }
}

/// Recovery must detect a bit flip anywhere in placed batches, report its location, and change no
/// files.
#[test]
fn a_flipped_bit_in_flushed_bytes_is_refused() {
    let disk = SimDisk::new();
    let mut driver = open(&disk, config(SEGMENT)).unwrap();
    for size in [700, 900, 800, 600] {
        driver.fill(1, 1, size);
    }
    driver.settle();
    // Include the base offsets and epochs, which the batch CRC does not cover.
    for position in (0..3000).step_by(11) {
        let image = disk.duplicate();
        image.edit(&log_path(0), |bytes| bytes[position] ^= 0x10);
        let at = assert_corrupt(&image, &format!("bit at {position}"));
        assert!(at <= position as u64, "named {at} for {position}");
    }
}

/// Moves whole batches to wrong positions, which leaves their CRCs valid.
#[test]
fn recovery_refuses_batches_at_the_wrong_file_position() {
    let (disk, _) = crashed_with(&[700, 700, 700, 700]);
    disk.edit(&log_path(0), |bytes| {
        let (first, second) = bytes.split_at_mut(1400);
        first[700..].swap_with_slice(&mut second[..700]);
    });
    assert_eq!(assert_corrupt(&disk, "swapped"), 700);

    let disk = SimDisk::new();
    let mut driver = open(&disk, config(8192)).unwrap();
    driver.fill(1, 30, 700);
    drop(driver);
    let first = disk.content(&log_path(0)).unwrap();
    disk.edit(&log_path(11), |bytes| *bytes = first);
    assert!(matches!(
        open(&disk, config(8192)).map(|_| ()),
        Err(RecoveryError::Corrupt { position: 0, .. })
    ));
}

#[test]
fn cleanly_closed_log_is_refused_if_incomplete_or_its_end_offset_changed() {
    let disk = SimDisk::new();
    let mut driver = open(&disk, config(8192)).unwrap();
    let batches = driver.fill(1, 30, 700);
    driver.close();
    let names = disk.list(&dir()).unwrap();
    let last: Vec<_> = names.iter().filter(|name| name.ends_with(".log")).collect();
    assert_eq!(
        disk.content(&log_path(22)).unwrap().len(),
        8 * 700,
        "cut to its exact end"
    );
    assert_eq!(last.len(), 3, "{last:?}");

    let flipped = disk.duplicate();
    flipped.edit(&log_path(22), |bytes| bytes[5599] ^= 1);
    assert!(matches!(
        open(&flipped, config(8192)).map(|_| ()),
        Err(RecoveryError::Corrupt { position: 4900, .. })
    ));
    let lost = disk.duplicate();
    lost.remove(&log_path(22)).unwrap();
    assert!(matches!(
        open(&lost, config(8192)).map(|_| ()),
        Err(RecoveryError::EndMismatch { .. })
    ));
    let hole = disk.duplicate();
    hole.remove(&log_path(11)).unwrap();
    assert!(matches!(
        open(&hole, config(8192)).map(|_| ()),
        Err(RecoveryError::MissingSegment {
            from: Offset(11),
            to: Offset(22),
            ..
        })
    ));
    for path in [log_path(0), log_path(11), log_path(22)] {
        hole.remove(&path).ok();
    }
    assert!(matches!(
        open(&hole, config(8192)).map(|_| ()),
        Err(RecoveryError::NoSegments { .. })
    ));
    let found = open(&disk, config(8192)).unwrap();
    assert!(found.opened.report.is_clean);
    assert_same(&found.read_all(), &batches, "closed cleanly");
    let after = open(&disk, config(8192)).unwrap();
    assert!(!after.opened.report.is_clean, "the marker is consumed");
}

#[test]
fn log_epoch_ahead_of_quorum_state_is_refused() {
    let disk = SimDisk::new();
    let mut driver = open(&disk, config(SEGMENT)).unwrap();
    driver.fill(3, 1, 700);
    let error = open_log(disk.clone(), config(SEGMENT), Epoch(2))
        .map(|_| ())
        .unwrap_err();
    assert!(matches!(
        error,
        RecoveryError::EpochAhead {
            log_epoch: Epoch(3),
            quorum_epoch: Epoch(2),
            ..
        }
    ));
    assert!(open_log(disk, config(SEGMENT), Epoch(3)).is_ok());
}

/// A bit flip in the stored epoch must either be rejected or yield an epoch that other voters
/// accept.
#[test]
fn quorum_state_far_ahead_of_the_log_is_refused_unless_the_log_is_empty() {
    let empty = open_log(SimDisk::new(), config(SEGMENT), Epoch(3 + (1 << 30)));
    assert!(empty.is_ok());
    let disk = SimDisk::new();
    let mut driver = open(&disk, config(SEGMENT)).unwrap();
    let open_at = |epoch| open_log(disk.clone(), config(SEGMENT), Epoch(epoch)).map(|_| ());
    driver.fill(3, 1, 700);
    drop(driver);
    for bit in 25..31 {
        let error = open_at(3 + (1 << bit)).unwrap_err();
        let is_leap = matches!(
            error,
            RecoveryError::EpochLeap {
                log_epoch: Epoch(3),
                ..
            }
        );
        assert!(is_leap, "bit {bit}: {error}");
        let file = dir().join("quorum-state");
        assert!(
            error
                .to_string()
                .starts_with(&format!("{} has epoch", file.display())),
            "{error}"
        );
    }
    assert!(open_at(3 + EPOCH_LEAP_MAX).is_ok());
}

#[test]
fn batch_epoch_must_match_the_epoch_checkpoint() {
    let (disk, _) = crashed_with(&[700, 700, 5000]);
    disk.edit(&log_path(0), |bytes| bytes[1400 + 15] = 2);
    // This is the newest write group, but it is not torn: the block matches neither its old nor its
    // new contents.
    assert_corrupt(&disk, "epoch changed");
}

/// Conformance 293. A log stores its topic ID and cannot be opened with a different one.
#[test]
fn a_directory_of_another_topic_is_refused() {
    let (disk, _) = crashed_with(&[700]);
    let other = quorate_storage::LogConfig {
        topic_id: [8; 16],
        ..config(SEGMENT)
    };
    assert!(matches!(
        open(&disk, other).map(|_| ()),
        Err(RecoveryError::TopicIdMismatch { .. })
    ));
    let metadata = disk.content(&dir().join("partition.metadata")).unwrap();
    let topic = quorate_format::decode_partition_metadata(&metadata).unwrap();
    assert_eq!(topic, TOPIC);
}

#[test]
fn truncated_state_file_is_refused_and_named_in_the_error() {
    for name in [
        "leader-epoch-checkpoint",
        "quorate-log",
        "partition.metadata",
    ] {
        let (disk, _) = crashed_with(&[700]);
        disk.edit(&dir().join(name), |bytes| bytes.truncate(4));
        let error = open(&disk, config(SEGMENT)).map(|_| ()).unwrap_err();
        assert!(
            matches!(error, RecoveryError::StateFile(_)),
            "{name}: {error}"
        );
        assert!(error.to_string().contains(name), "{error}");
    }
    let (disk, _) = crashed_with(&[700]);
    disk.remove(&dir().join("leader-epoch-checkpoint")).unwrap();
    assert!(matches!(
        open(&disk, config(SEGMENT)).map(|_| ()),
        Err(RecoveryError::StateFile(_))
    ));
}

#[test]
fn log_that_lost_its_identity_file_is_not_mistaken_for_a_kafka_log() {
    let (disk, _) = crashed_with(&[700]);
    disk.remove(&dir().join("quorate-log")).unwrap();
    let error = open(&disk, config(SEGMENT)).map(|_| ()).unwrap_err();
    assert!(error.to_string().contains("quorate-log"), "{error}");
}

const GOLDEN_LOG: &[u8] = include_bytes!("../../format/testdata/testraftserver-single-node.log");

fn kafkas_directory() -> SimDisk {
    let disk = SimDisk::new();
    disk.create_dir_all(&dir()).unwrap();
    disk.put(&log_path(0), GOLDEN_LOG);
    let put = |name: &str, content: &[u8]| disk.put(&dir().join(name), content);
    put("00000000000000000000.index", &[0; 10_485_760]);
    put("00000000000000000000.timeindex", &[0; 10_485_756]);
    put(
        "leader-epoch-checkpoint",
        include_bytes!("../../format/testdata/leader-epoch-checkpoint"),
    );
    put(
        "quorum-state",
        include_bytes!("../../format/testdata/quorum-state"),
    );
    disk
}

#[test]
fn log_directory_written_by_kafka_is_opened_and_adopted() {
    let disk = kafkas_directory();
    let driver = open(&disk, config(SEGMENT)).unwrap();
    assert!(driver.opened.report.is_foreign);
    assert_eq!(driver.opened.epochs, [(1, 0)]);
    assert!(driver.read_all().concat() == GOLDEN_LOG);
    let index = disk
        .content(&dir().join("00000000000000000000.index"))
        .unwrap();
    assert!(
        (64..200).contains(&index.len()),
        "{} bytes of index",
        index.len()
    );
    let end = driver.opened.log_end;
    let mut driver = open(&disk, config(SEGMENT)).unwrap();
    assert!(!driver.opened.report.is_foreign);
    driver.append(2, 700, 1);
    driver.run_until_idle().unwrap();
    assert_eq!(driver.index.flushed_end(), Offset(end.0 + 1));
}

/// Kafka does not flush before it responds, and truncates its last segment at the first bad batch.
/// Quorate does the same only for a log written by Kafka.
#[test]
fn kafkas_last_segment_is_truncated_at_its_first_bad_batch() {
    let disk = kafkas_directory();
    disk.edit(&log_path(0), |bytes| bytes[40_000] ^= 1);
    let driver = open(&disk, config(SEGMENT)).unwrap();
    let found = driver.read_all().concat();
    assert!(found == GOLDEN_LOG[..found.len()]);
    assert!((39_000..40_001).contains(&found.len()));
    assert!(driver.opened.report.torn.is_some());
    assert!(disk.content(&log_path(0)).unwrap() == found);
}

/// Conformance 291. A log that starts after offset 0 opens only if a complete snapshot covers the
/// earlier records.
#[test]
fn log_with_a_nonzero_start_offset_needs_a_snapshot() {
    let disk = SimDisk::new();
    disk.create_dir_all(&dir()).unwrap();
    let mut builder = BatchBuilder::new(Offset(50), Epoch(1));
    builder.push(NewRecord::value(1, b"x"));
    disk.put(&log_path(50), &stamped(builder.build()).bytes);
    let error = open(&disk, config(SEGMENT)).map(|_| ()).unwrap_err();
    assert!(matches!(
        error,
        RecoveryError::MissingSnapshot {
            log_start: Offset(50),
            ..
        }
    ));
    // A correctly named snapshot file is still rejected if it is incomplete.
    let path = dir().join("00000000000000000050-0000000001.checkpoint");
    let mut footer = snapshot_footer_batch(1);
    stamp(&mut footer, Offset(1), Epoch(1));
    let snapshot = [snapshot_header_batch(1), footer].concat();
    let header_bytes = snapshot_header_batch(1).len();
    for content in [
        &b""[..],
        b"x",
        &snapshot[..header_bytes],
        &snapshot[header_bytes..],
    ] {
        disk.put(&path, content);
        let error = open(&disk, config(SEGMENT)).map(|_| ()).unwrap_err();
        assert!(matches!(error, RecoveryError::Corrupt { .. }), "{error}");
        assert!(
            error.to_string().contains(".checkpoint is corrupt"),
            "{error}"
        );
    }
    disk.put(&path, &snapshot);
    let driver = open(&disk, config(SEGMENT)).unwrap();
    assert_eq!(
        (driver.opened.log_start, driver.opened.log_end),
        (Offset(50), Offset(51))
    );
}

#[test]
fn quorate_log_without_its_first_segment_is_refused_despite_any_snapshot() {
    let (disk, _) = crashed_with(&[700, 900]);
    let mut driver = open(&disk, config(SEGMENT)).unwrap();
    driver.fill(1, 2, 700);
    for is_closed in [false, true] {
        let image = disk.duplicate();
        if is_closed {
            open(&image, config(SEGMENT)).unwrap().close();
        }
        image.remove(&log_path(0)).unwrap();
        let mut footer = snapshot_footer_batch(1);
        stamp(&mut footer, Offset(1), Epoch(1));
        let snapshot = [snapshot_header_batch(1), footer].concat();
        let path = dir().join("00000000000000000002-0000000001.checkpoint");
        image.put(&path, &snapshot);
        let error = open(&image, config(SEGMENT)).map(|_| ()).unwrap_err();
        let message = error.to_string();
        assert!(
            message.contains("no segment holds offsets 0 to 2"),
            "{message}"
        );
        assert!(
            message.contains("00000000000000000000.log is missing"),
            "{message}"
        );
    }
}

/// Checks that recovery does not mistake a crafted record at the end of a sealed segment for its
/// own metadata. Valid metadata contains the log's random ID, which clients do not know.
#[test]
fn record_imitating_a_recovery_mark_is_not_mistaken_for_recovery_metadata() {
    use quorate_format::{LogIdentity, Mark};
    let disk = SimDisk::new();
    let mut driver = open(&disk, config(SEGMENT)).unwrap();
    let mut mark = vec![0; 4096];
    Mark::of_spare().encode(LogIdentity([1; 16]), &mut mark);
    let mut base = batch(Offset(0), Epoch(1), 16_384, 5).bytes.to_vec();
    base[8192..12_288].copy_from_slice(&mark);
    let crc = quorate_format::crc32c(&base[21..]);
    base[17..21].copy_from_slice(&crc.to_be_bytes());
    let poison = stamped(base);
    driver.writer.append(poison.clone());
    driver.run_until_idle().unwrap();
    driver.close();
    assert_eq!(disk.content(&log_path(0)).unwrap().len(), 16_384);
    assert_opens_with(&disk, &[poison], "a record like a mark");
}

#[test]
fn startup_write_error_reports_the_path_and_a_retry_succeeds() {
    let (disk, batches) = crashed_with(&[700, 900]);
    let full = disk.duplicate();
    full.fail_write(2, io::ErrorKind::StorageFull);
    let error = open(&full, config(SEGMENT)).map(|_| ()).unwrap_err();
    assert!(matches!(error, RecoveryError::NoRoom { .. }));
    assert!(error.to_string().contains("/log/topic-0/"), "{error}");
    assert_opens_with(&full, &batches, "after space was made");
}
