//! Tests that a saved key index is either whole and from this log, or refused.

use crate::common::{Driver, config, dir, open};
use fastrand::Rng;
use quorate_raft::{HistoryId, Offset};
use quorate_storage::sim_disk::SimDisk;
use quorate_storage::{
    Disk, FingerprintReads, KEY_INDEX_FILE_NAME, KeyIndexFile, KeyIndexFileError,
    KeyIndexFileWriter, KeyIndexScope,
};

const SEGMENT_BYTES: u64 = 64 << 10;

/// Opens a new log with five batches of epoch 1.
fn small_log() -> Driver<SimDisk> {
    let mut log = open(&SimDisk::new(), config(SEGMENT_BYTES)).unwrap();
    log.fill(1, 5, 100);
    log
}

/// Plans the reads for a log with a single epoch.
fn fingerprint_reads(log: &Driver<SimDisk>, end: Offset) -> FingerprintReads {
    FingerprintReads {
        last_batch: log.index.plan(Offset(end.0 - 1), 1, end).unwrap(),
        epoch_start: log.index.plan(Offset(0), 1, end),
    }
}

fn chunks_of(tag: u8) -> Vec<Vec<u8>> {
    (1..4).map(|length| vec![tag; 10 * length]).collect()
}

fn save(log: &Driver<SimDisk>, chunks: &[Vec<u8>]) -> Result<KeyIndexFile, KeyIndexFileError> {
    let end_offset = log.index.flushed_end();
    let scope = KeyIndexScope {
        history_id: HistoryId {
            restore_origin_id: 1,
            id: 2,
        },
        hash_secret: (3, 4),
        start_offset: Offset(0),
        replay_offset: Offset(2),
        end_offset,
    };
    let mut writer = KeyIndexFileWriter::new(&dir(), 1000);
    for chunk in chunks {
        writer.append(&log.disk, chunk)?;
    }
    writer.finish(&log.disk, scope, &fingerprint_reads(log, end_offset))
}

fn load(log: &Driver<SimDisk>) -> Result<Option<Vec<Vec<u8>>>, KeyIndexFileError> {
    let Some(file) = KeyIndexFile::open(&log.disk, &dir())? else {
        return Ok(None);
    };
    file.check_log(&log.disk, &fingerprint_reads(log, file.scope.end_offset))?;
    let mut chunks = Vec::new();
    file.read_chunks(&log.disk, &dir(), |chunk| {
        chunks.push(chunk.to_vec());
        Some(())
    })?;
    Ok(Some(chunks))
}

#[test]
fn change_of_any_byte_or_of_the_length_is_noticed() {
    let log = small_log();
    let bytes = save(&log, &chunks_of(1)).unwrap().bytes as usize;
    assert_eq!(load(&log).unwrap(), Some(chunks_of(1)));
    let path = dir().join(KEY_INDEX_FILE_NAME);
    let intact = log.disk.content(&path).unwrap();
    for position in 0..bytes {
        let mut flipped = intact.clone();
        flipped[position] ^= 1;
        let longer = [&intact[..], &intact[..=position]].concat();
        for content in [flipped, intact[..position].to_vec(), longer] {
            log.disk.edit(&path, |stored| *stored = content);
            let loaded = load(&log);
            assert!(
                matches!(loaded, Err(KeyIndexFileError::Damaged)),
                "at {position}: {loaded:?}"
            );
        }
    }
}

#[test]
fn file_is_refused_after_its_last_batch_was_replaced() {
    // The same records in another epoch, and other records in the same epoch.
    for (epoch, tag) in [(2, 4), (1, 99)] {
        let mut log = small_log();
        save(&log, &chunks_of(1)).unwrap();
        log.truncate(4, 1);
        log.append(epoch, 100, tag);
        log.run_until_idle().unwrap();
        assert!(matches!(load(&log), Err(KeyIndexFileError::OtherRecords)));
    }
}

#[test]
fn file_is_refused_by_a_log_that_has_used_the_same_epoch_for_other_records() {
    let mut log = small_log();
    let end_with_same_batch = |log: &mut Driver<SimDisk>| {
        log.append(1, 100, 7);
        log.run_until_idle().unwrap();
    };
    log.truncate(0, 1);
    log.append(1, 100, 50);
    end_with_same_batch(&mut log);
    save(&log, &chunks_of(1)).unwrap();
    for (generation, first_tag, is_accepted) in [(2, 50, true), (3, 51, false)] {
        log.truncate(0, generation);
        log.append(1, 100, first_tag);
        end_with_same_batch(&mut log);
        assert_eq!(load(&log).is_ok(), is_accepted);
    }
}

#[test]
fn crash_during_a_save_leaves_the_old_file_or_the_new_one() {
    let mut random = Rng::with_seed(1);
    let mut outcomes = std::collections::BTreeSet::new();
    for operations in 0.. {
        let mut is_complete = false;
        for _ in 0..8 {
            let mut log = small_log();
            save(&log, &chunks_of(1)).unwrap();
            log.disk.sync_dir(&dir()).unwrap();
            log.disk.crash_after(log.disk.operations() + operations);
            is_complete = save(&log, &chunks_of(2)).is_ok() && !log.disk.is_crashed();
            let disk = log.disk.clone();
            drop(log);
            disk.crash(&mut || random.u64(..));
            log = open(&disk, config(SEGMENT_BYTES)).unwrap();
            let loaded = load(&log).unwrap().expect("a file");
            assert!(loaded == chunks_of(1) || loaded == chunks_of(2));
            outcomes.insert(loaded[0][0]);
            let names = disk.list(&dir()).unwrap();
            let files = names.iter().filter(|name| name.starts_with("quorate-keys"));
            assert_eq!(files.count(), 1, "after {operations} operations");
        }
        if is_complete {
            break;
        }
    }
    assert_eq!(Vec::from_iter(outcomes), [1, 2]);
}

#[test]
fn nearly_full_disk_keeps_its_space_and_the_old_file() {
    let log = small_log();
    save(&log, &chunks_of(1)).unwrap();
    let used = log.disk.used_room();
    log.disk.limit_room(Some(used + 1500));
    let saved = save(&log, &chunks_of(2));
    assert!(matches!(saved, Err(KeyIndexFileError::NoSpace(_))));
    assert_eq!(log.disk.used_room(), used);
    assert_eq!(load(&log).unwrap(), Some(chunks_of(1)));
}
