//! Tests for snapshot contents, log trimming, and the crash safety of both.

use crate::common::{Driver, all_files, config, dir, open};
use bytes::Bytes;
use fastrand::Rng;
use quorate_format::{
    BatchBuilder, BatchHeader, Cleanup, CleanupPolicy, CommittedOffset, Decompressor, NewRecord,
    batches, group_offset_batch, stamp,
};
use quorate_raft::{Epoch, Generation, Offset, OffsetAndEpoch};
use quorate_storage::sim_disk::SimDisk;
use quorate_storage::{
    Disk, Download, DownloadError, GroupOffsets, LogEvent, ProducerLimits, RecoveryError,
    SnapshotInfo, SnapshotPlan, SnapshotRead, StampedBatch, TimeIndex, TimeQuery, TimeSearch,
    open_snapshot, remove_older_snapshots,
};
use std::collections::BTreeMap;

/// The value and offset of the newest record for each key.
type State = BTreeMap<Vec<u8>, (Option<Vec<u8>>, i64)>;

fn compact() -> CleanupPolicy {
    CleanupPolicy {
        cleanup: Cleanup::Compact,
        delete_retention_ms: 100,
        ..CleanupPolicy::default()
    }
}

/// Appends `count` batches of random updates and tombstones, and applies them to `state`.
fn update(
    driver: &mut Driver<SimDisk>,
    state: &mut State,
    epoch: i32,
    count: usize,
    rng: &mut Rng,
) {
    for _ in 0..count {
        let base = driver.writer.appended_end();
        let mut builder = BatchBuilder::new(base, Epoch(epoch));
        for offset in (base.0..).take(1 + rng.usize(..4)) {
            let key = vec![b'k', rng.usize(..40) as u8];
            let value = (rng.usize(..100) >= 20).then(|| vec![rng.u8(..); 20 + rng.usize(..200)]);
            builder.push(NewRecord {
                timestamp: 1000 + offset,
                key: Some(&key),
                value: value.as_deref(),
                headers: &[],
            });
            state.insert(key, (value, offset));
        }
        append(driver, builder.build());
    }
    driver.run_until_idle().unwrap();
}

fn append(driver: &mut Driver<SimDisk>, bytes: Vec<u8>) {
    let header = BatchHeader::parse(&bytes).unwrap();
    driver.writer.append(StampedBatch {
        bytes: bytes.into(),
        base_offset: header.base_offset,
        end_offset: header.end_offset(),
        epoch: header.epoch,
    });
}

fn plan(
    driver: &Driver<SimDisk>,
    before: Option<&SnapshotInfo>,
    policy: CleanupPolicy,
    now_ms: i64,
) -> SnapshotPlan {
    let index = &driver.index;
    let end = driver.index.flushed_end();
    let limits = ProducerLimits::default();
    SnapshotPlan::new(index, before, end, policy, None, limits, now_ms)
}

fn make(
    driver: &Driver<SimDisk>,
    before: Option<&SnapshotInfo>,
    policy: CleanupPolicy,
    now_ms: i64,
) -> SnapshotInfo {
    let made = plan(driver, before, policy, now_ms).run(&driver.disk, &mut |_| true);
    made.unwrap().expect("there is something new")
}

/// Reads a snapshot's records from offset 0 up to `below`, as a consumer would.
fn read(disk: &SimDisk, snapshot: &SnapshotInfo, below: Offset) -> State {
    let mut state = State::new();
    let mut next = Offset(0);
    loop {
        let read = SnapshotRead::records(&dir(), snapshot, next, below, 700);
        let bytes = read.run(disk).unwrap();
        if bytes.is_empty() {
            return state;
        }
        for found in batches(&bytes) {
            let (header, range) = found.unwrap();
            assert!(header.last_offset() >= next, "an offset twice");
            next = header.end_offset();
            for record in Decompressor::new().records(&bytes[range]).unwrap() {
                let record = record.unwrap();
                let value = record.value.map(<[u8]>::to_vec);
                let before = state.insert(record.key.unwrap().to_vec(), (value, record.offset.0));
                assert!(before.is_none(), "a key twice");
            }
        }
    }
}

fn without_tombstones(state: &State) -> State {
    let mut live = state.clone();
    live.retain(|_, (value, _)| value.is_some());
    live
}

/// Deletes the segments that `snapshot` makes redundant, and returns the new log start offset.
fn trim(driver: &mut Driver<SimDisk>, snapshot: &SnapshotInfo) -> Offset {
    let offset = driver.index.segment_of(snapshot.id.offset).unwrap();
    let epoch = driver.index.epoch_before(offset).unwrap_or(Epoch(0));
    driver.writer.trim(OffsetAndEpoch { offset, epoch });
    driver.run_until_idle().unwrap();
    offset
}

#[test]
fn snapshot_has_the_newest_record_of_each_key_at_its_own_offset() {
    let disk = SimDisk::new();
    let mut rng = Rng::with_seed(5);
    let mut driver = open(&disk, config(16 * 1024)).unwrap();
    let mut state = State::new();
    let mut before: Option<SnapshotInfo> = None;
    for round in 1..8 {
        update(&mut driver, &mut state, 1 + round / 3, 60, &mut rng);
        let snapshot = make(&driver, before.as_ref(), compact(), 10);
        assert_eq!(snapshot.id.offset, driver.index.flushed_end());
        assert_eq!(read(&disk, &snapshot, snapshot.id.offset), state);
        assert_eq!(snapshot.readable_from, Some(Offset(0)));
        let start = trim(&mut driver, &snapshot);
        assert_eq!(driver.index.log_start(), start);
        remove_older_snapshots(&disk, &dir(), snapshot.id.offset).unwrap();
        before = Some(snapshot);
    }
    assert!(driver.index.log_start() > Offset(0));
    let snapshot = before.unwrap();
    assert!(snapshot.bytes < 40 * 400, "{} bytes", snapshot.bytes);
    let names = disk.list(&dir()).unwrap();
    let checkpoints = names.iter().filter(|name| name.ends_with(".checkpoint"));
    assert_eq!(checkpoints.count(), 1);

    // The snapshot and the log survive both a kill and a clean shutdown.
    let start = driver.index.log_start();
    let log = driver.read_all();
    for _ in 0..2 {
        driver = open(&disk, config(16 * 1024)).unwrap();
        assert_eq!(driver.opened.log_start, start);
        assert_eq!(driver.read_all(), log);
        let path = dir().join(format!(
            "{:020}-{:010}.checkpoint",
            snapshot.id.offset.0, snapshot.id.epoch.0
        ));
        assert_eq!(open_snapshot(&disk, &path).unwrap(), snapshot);
        driver.close();
        driver = open(&disk, config(16 * 1024)).unwrap();
        assert!(driver.opened.report.is_clean);
    }
}

#[test]
fn read_of_several_ranges_returns_each_of_their_batches_once_and_is_cut_only_at_its_end() {
    let disk = SimDisk::new();
    let mut driver = open(&disk, config(1 << 20)).unwrap();
    let mut rng = Rng::with_seed(3);
    for _ in 0..200 {
        let base = driver.writer.appended_end();
        let mut builder = BatchBuilder::new(base, Epoch(1));
        for offset in (base.0..).take(1 + rng.usize(..20)) {
            builder.push(NewRecord {
                key: Some(&offset.to_be_bytes()),
                ..NewRecord::value(1000, &[7; 100])
            });
        }
        append(&mut driver, builder.build());
        driver.run_until_idle().unwrap();
    }
    let snapshot = make(&driver, None, compact(), 10);
    let read = |ranges: &[std::ops::Range<Offset>], bytes_max| {
        let ranges = ranges.iter().cloned();
        let read = SnapshotRead::record_ranges(&dir(), &snapshot, ranges, bytes_max);
        let bytes = read.run(&disk).unwrap();
        Vec::from_iter(batches(&bytes).map(|found| found.unwrap().0))
    };
    let all = read(
        std::slice::from_ref(&(Offset(0)..snapshot.id.offset)),
        1 << 20,
    );
    assert_eq!(all.len(), 200);
    for _ in 0..50 {
        let mut ranges = Vec::new();
        let mut end = Offset(0);
        while end < snapshot.id.offset {
            let gap_max = if rng.usize(..100) < 50 { 5 } else { 600 };
            let start = end + rng.usize(..gap_max) as i64;
            end = start + 1 + rng.usize(..30) as i64;
            ranges.push(start..end);
        }
        let overlaps = |batch: &&BatchHeader| {
            let mut ranges = ranges.iter();
            ranges.any(|range| batch.base_offset < range.end && range.start < batch.end_offset())
        };
        let expected = Vec::from_iter(all.iter().filter(overlaps).copied());
        assert_eq!(read(&ranges, 1 << 20), expected);
        let cut = read(&ranges, rng.usize(..10_000));
        assert!(!cut.is_empty() && expected.starts_with(&cut));
    }
}

#[test]
fn tombstones_are_kept_for_the_configured_retention() {
    let disk = SimDisk::new();
    let mut rng = Rng::with_seed(6);
    let mut driver = open(&disk, config(64 * 1024)).unwrap();
    let mut state = State::new();
    update(&mut driver, &mut state, 1, 80, &mut rng);
    let live = without_tombstones(&state);
    assert!(live.len() < state.len());
    let first = make(&driver, None, compact(), 1000);
    // Each further snapshot needs a new record, so append one with an unrelated key.
    let more = |driver: &mut Driver<SimDisk>, key: u8| {
        let mut builder = BatchBuilder::new(driver.writer.appended_end(), Epoch(1));
        builder.push(NewRecord {
            key: Some(&[key]),
            value: Some(b"value"),
            ..NewRecord::default()
        });
        append(driver, builder.build());
        driver.run_until_idle().unwrap();
    };
    more(&mut driver, 1);
    let second = make(&driver, Some(&first), compact(), 1099);
    assert_eq!(
        read(&disk, &second, second.id.offset).len(),
        state.len() + 1
    );
    more(&mut driver, 2);
    let third = make(&driver, Some(&second), compact(), 1100);
    assert_eq!(read(&disk, &third, third.id.offset).len(), live.len() + 2);
}

#[test]
fn compaction_ends_the_snapshot_early_when_the_key_map_is_full() {
    let disk = SimDisk::new();
    let mut rng = Rng::with_seed(7);
    let mut driver = open(&disk, config(64 * 1024)).unwrap();
    let mut state = State::new();
    update(&mut driver, &mut state, 1, 200, &mut rng);
    let end = driver.index.flushed_end();
    let mut before: Option<SnapshotInfo> = None;
    let mut rounds = 0;
    while before.as_ref().is_none_or(|before| before.id.offset < end) {
        let plan = plan(&driver, before.as_ref(), compact(), 5).with_keys_max(9);
        let made = plan.run(&disk, &mut |_| true).unwrap().unwrap();
        assert!(Some(made.id.offset) > before.map(|before| before.id.offset));
        before = Some(made);
        rounds += 1;
    }
    assert!(rounds > 5, "{rounds} rounds");
    assert_eq!(read(&disk, &before.unwrap(), end), state);
}

/// Conformance 296. Both `retention.bytes` and `retention.ms` cause old segments to be removed.
#[test]
fn old_segments_are_removed_by_size_and_by_age() {
    let disk = SimDisk::new();
    let mut driver = open(&disk, config(16 * 1024)).unwrap();
    driver.fill(1, 40, 3000);
    let bytes = driver.index.bytes();
    let by_size = CleanupPolicy {
        cleanup: Cleanup::Delete,
        retention_bytes: 40_000,
        retention_ms: -1,
        ..CleanupPolicy::default()
    };
    let snapshot = make(&driver, None, by_size, 10);
    assert_eq!(read(&disk, &snapshot, snapshot.id.offset), State::new());
    assert_eq!(snapshot.readable_from, Some(snapshot.id.offset));
    assert_eq!(trim(&mut driver, &snapshot), snapshot.id.offset);
    let left = driver.index.bytes();
    assert!(
        (40_000..40_000 + 16 * 1024).contains(&left),
        "{left} of {bytes}"
    );
    let again = plan(&driver, Some(&snapshot), by_size, 10);
    assert_eq!(again.run(&disk, &mut |_| true).unwrap(), None);
    // Each batch's timestamp equals its index.
    let by_age = CleanupPolicy {
        retention_bytes: -1,
        retention_ms: 100,
        ..by_size
    };
    let snapshot = make(&driver, Some(&snapshot), by_age, 135);
    let start = trim(&mut driver, &snapshot).0;
    assert!((30..=35).contains(&start), "{start}");
}

#[test]
fn expiring_an_old_segment_keeps_newer_records_in_the_snapshot() {
    let disk = SimDisk::new();
    let mut driver = open(&disk, config(16 * 1024)).unwrap();
    // These timestamps are above 1,000, and those of the later batches are below.
    let rng = &mut Rng::with_seed(3);
    update(&mut driver, &mut State::new(), 1, 100, rng);
    driver.fill(1, 10, 3000);
    let snapshot = make(&driver, None, compact(), 10);
    trim(&mut driver, &snapshot);
    driver.fill(1, 40, 3000);
    let by_age = CleanupPolicy {
        cleanup: Cleanup::Delete,
        retention_ms: 100,
        ..CleanupPolicy::default()
    };
    let early = plan(&driver, Some(&snapshot), by_age, 1_050);
    assert_eq!(early.run(&disk, &mut |_| true).unwrap(), None);
    let late = make(&driver, Some(&snapshot), by_age, 9_000);
    assert!(late.id.offset > snapshot.id.offset);
}

/// Conformance 290. A downloaded snapshot replaces a shorter log, which then continues at the
/// snapshot's end offset.
#[test]
fn log_replaced_by_a_snapshot_continues_at_its_end_offset() {
    let disk = SimDisk::new();
    let mut rng = Rng::with_seed(8);
    let mut leader = open(&disk, config(16 * 1024)).unwrap();
    let mut state = State::new();
    update(&mut leader, &mut state, 3, 100, &mut rng);
    let snapshot = make(&leader, None, compact(), 10);
    let size = snapshot.bytes;

    let own = SimDisk::new();
    let mut follower = open(&own, config(16 * 1024)).unwrap();
    follower.fill(1, 9, 3000);
    let mut download = Download::new(&dir(), snapshot.id);
    let mut loaded = None;
    while loaded.is_none() {
        let part = SnapshotRead::part(&dir(), &snapshot, download.stored(), 700);
        let bytes = part.run(&disk).unwrap();
        loaded = download.store(&own, &bytes, size).unwrap();
    }
    assert_eq!(loaded.as_ref(), Some(&snapshot));
    follower
        .writer
        .append(crate::common::batch(Offset(9), Epoch(1), 700, 1));
    follower.writer.replace(snapshot.id, Generation(1), false);
    let events = follower.run_until_idle().unwrap();
    let replaced = LogEvent::Replaced {
        generation: Generation(1),
        at: snapshot.id,
    };
    assert!(events.contains(&replaced), "{events:?}");
    assert_eq!(follower.writer.appended_end(), snapshot.id.offset);
    follower = open(&own, config(16 * 1024)).unwrap();
    let at = snapshot.id.offset;
    assert_eq!(
        (follower.opened.log_start, follower.opened.log_end),
        (at, at)
    );
    update(&mut follower, &mut state, 3, 20, &mut rng);
    follower = open(&own, config(16 * 1024)).unwrap();
    assert_eq!(follower.opened.log_start, at);
    let again = make(&follower, Some(&snapshot), compact(), 10);
    assert_eq!(read(&own, &again, again.id.offset), state);
}

#[test]
fn any_corrupt_snapshot_byte_is_detected_before_use() {
    let disk = SimDisk::new();
    let mut driver = open(&disk, config(16 * 1024)).unwrap();
    let rng = &mut Rng::with_seed(9);
    update(&mut driver, &mut State::new(), 1, 12, rng);
    let snapshot = make(&driver, None, compact(), 10);
    let rng = &mut Rng::with_seed(10);
    update(&mut driver, &mut State::new(), 1, 1, rng);
    let path = snapshot.path(&dir());
    let end = snapshot.id.offset;
    let check = SnapshotRead::for_validation(&dir(), &snapshot, 0..snapshot.bytes);
    let records = SnapshotRead::records(&dir(), &snapshot, Offset(0), end, 1 << 20);
    let sound = records.run(&disk).unwrap();
    let content = disk.content(&path).unwrap();
    let first = BatchHeader::parse(&content).unwrap().size;
    assert!(check.run(&disk).is_ok());
    for at in 0..content.len() {
        disk.flip(&path, at, 0x10);
        assert!(check.run(&disk).is_err(), "byte {at}");
        let mut pieces = (0..=at as u64).step_by(500);
        let is_refused = |position| {
            let piece = SnapshotRead::part(&dir(), &snapshot, position, 500);
            piece.run(&disk).is_err()
        };
        assert!(pieces.any(is_refused), "byte {at} is sent");
        assert!(sound.starts_with(&records.run(&disk).unwrap_or_default()));
        // Skip the header batch's offset and epoch, which are unused.
        if (16..first + sound.len()).contains(&at) {
            let next = plan(&driver, Some(&snapshot), compact(), 10);
            assert!(next.run(&disk, &mut |_| true).is_err(), "byte {at}");
        }
        disk.flip(&path, at, 0x10);
    }
    disk.edit(&path, |content| content.truncate(first));
    assert!(records.run(&disk).is_err(), "a file without its records");
}

/// Conformance 298. A corrupt or truncated snapshot download is rejected. A log that depends on a
/// truncated snapshot fails to open.
#[test]
fn damaged_snapshot_is_refused() {
    let disk = SimDisk::new();
    let mut driver = open(&disk, config(16 * 1024)).unwrap();
    // The log needs several segments, so that the snapshot replaces at least one.
    let rng = &mut Rng::with_seed(9);
    update(&mut driver, &mut State::new(), 1, 100, rng);
    let snapshot = make(&driver, None, compact(), 10);
    let whole = SnapshotRead::part(&dir(), &snapshot, 0, usize::MAX);
    let whole = whole.run(&disk).unwrap();
    let size = whole.len() as u64;
    assert_eq!(size, snapshot.bytes);
    let own = SimDisk::new();
    own.create_dir_all(&dir()).unwrap();
    let store = |bytes: Vec<u8>| {
        let size = bytes.len() as u64;
        Download::new(&dir(), snapshot.id).store(&own, &Bytes::from(bytes), size)
    };
    for at in (0..whole.len()).step_by(37) {
        let mut damaged = whole.to_vec();
        damaged[at] ^= 4;
        let outcome = store(damaged);
        assert!(
            matches!(outcome, Err(DownloadError::Damaged(_))),
            "byte {at}: {outcome:?}"
        );
        assert!(matches!(
            store(whole[..at].to_vec()),
            Err(DownloadError::Damaged(_))
        ));
    }
    // A trimmed log must fail to open if its snapshot is truncated.
    trim(&mut driver, &snapshot);
    let name = format!("{:020}-{:010}.checkpoint", snapshot.id.offset.0, 1);
    disk.edit(&dir().join(&name), |content| {
        content.truncate(content.len() - 1)
    });
    let files = all_files(&disk, &dir());
    let refused = open(&disk, config(16 * 1024)).err().unwrap();
    assert!(
        matches!(refused, RecoveryError::Corrupt { .. }),
        "{refused}"
    );
    assert!(refused.to_string().contains(&name), "{refused}");
    assert_eq!(all_files(&disk, &dir()), files, "nothing was changed");
}

/// Conformance 292. No state is lost by a crash at any disk operation while creating a snapshot and
/// then trimming or replacing the log.
#[test]
fn crash_at_any_operation_preserves_the_whole_state() {
    let mut rng = Rng::with_seed(10);
    let begin = SimDisk::new();
    let mut driver = open(&begin, config(16 * 1024)).unwrap();
    let mut state = State::new();
    update(&mut driver, &mut state, 1, 120, &mut rng);
    let end = driver.index.flushed_end();
    drop(driver);
    let work = |disk: &SimDisk, replaces: bool| -> Option<()> {
        let mut driver = open(disk, config(16 * 1024)).ok()?;
        let snapshot = plan(&driver, None, compact(), 10).run(disk, &mut |_| true);
        let snapshot = snapshot.ok()??;
        if replaces {
            driver.writer.replace(snapshot.id, Generation(1), false);
        } else {
            let offset = driver.index.segment_of(snapshot.id.offset)?;
            let epoch = Epoch(1);
            driver.writer.trim(OffsetAndEpoch { offset, epoch });
        }
        driver.run_until_idle().ok()?;
        remove_older_snapshots(disk, &dir(), snapshot.id.offset).ok()
    };
    for replaces in [false, true] {
        let whole = begin.duplicate();
        let first = whole.operations();
        work(&whole, replaces).unwrap();
        for at in first..whole.operations() {
            for _ in 0..3 {
                let disk = begin.duplicate();
                disk.crash_after(at);
                assert_eq!(work(&disk, replaces), None, "operation {at}");
                disk.crash(&mut || rng.u64(..));
                let driver = open(&disk, config(16 * 1024));
                let driver = driver.unwrap_or_else(|error| panic!("operation {at}: {error}"));
                assert_eq!(driver.opened.log_end, end, "operation {at}");
                check_state(&driver, &state, at);
            }
        }
    }
}

/// Asserts that replaying the snapshot and the remaining log yields `state`.
fn check_state(driver: &Driver<SimDisk>, state: &State, at: u64) {
    let names = driver.disk.list(&dir()).unwrap();
    let newest = names.iter().rfind(|name| name.ends_with(".checkpoint"));
    let start = driver.index.log_start();
    let mut found = match newest {
        Some(name) if start > Offset(0) => {
            let snapshot = open_snapshot(&driver.disk, &dir().join(name)).unwrap();
            assert!(snapshot.id.offset >= start, "operation {at}");
            read(&driver.disk, &snapshot, start)
        }
        _ => State::new(),
    };
    for bytes in driver.read_all() {
        for record in Decompressor::new().records(&bytes).unwrap() {
            let record = record.unwrap();
            let value = record.value.map(<[u8]>::to_vec);
            found.insert(record.key.unwrap().to_vec(), (value, record.offset.0));
        }
    }
    assert_eq!(&found, state, "operation {at}");
}

fn commit(driver: &mut Driver<SimDisk>, expected: &mut GroupOffsets, rng: &mut Rng) {
    let group = format!("g{}", rng.usize(..9));
    let base = driver.writer.appended_end();
    let offset = (rng.usize(..100) >= 20).then(|| CommittedOffset {
        offset: base,
        epoch: Epoch(1),
        time_ms: 5,
        metadata: "m".into(),
    });
    let mut batch = group_offset_batch(&group, offset.as_ref(), 900_000);
    stamp(&mut batch, base, Epoch(1));
    append(driver, batch);
    expected.set(group, offset);
}

#[test]
fn consumer_group_offsets_survive_both_retention_and_compaction() {
    for cleanup in [Cleanup::Compact, Cleanup::Delete] {
        let policy = CleanupPolicy {
            cleanup,
            retention_bytes: 1,
            ..compact()
        };
        let disk = SimDisk::new();
        let mut rng = Rng::with_seed(8);
        let mut driver = open(&disk, config(16 * 1024)).unwrap();
        let mut expected = GroupOffsets::default();
        let mut before = None;
        for commits in [300, 2] {
            (0..commits).for_each(|_| commit(&mut driver, &mut expected, &mut rng));
            update(&mut driver, &mut State::new(), 1, 100, &mut rng);
            let snapshot = make(&driver, before.as_ref(), policy, 10);
            assert!(trim(&mut driver, &snapshot) > Offset(300));
            remove_older_snapshots(&disk, &dir(), snapshot.id.offset).unwrap();
            before = Some(snapshot);
        }
        commit(&mut driver, &mut expected, &mut rng);
        driver.run_until_idle().unwrap();
        drop(driver);
        let opened = quorate_storage::open_log(disk, config(16 * 1024), Epoch(9)).unwrap();
        assert!(expected.iter().count() > 4);
        assert_eq!(opened.producers.group_offsets, expected);
    }
}

#[test]
fn timestamp_search_matches_a_full_scan() {
    for seed in 1..6 {
        let disk = SimDisk::new();
        let mut rng = Rng::with_seed(seed);
        let mut driver = open(&disk, config(32 * 1024)).unwrap();
        let mut known = TimeIndex::default();
        let mut snapshot = None::<SnapshotInfo>;
        // Offset, timestamp and key of each record that consumers can read.
        let mut all: Vec<(i64, i64, usize)> = Vec::new();
        for round in 0..4 {
            for _ in 0..300 {
                let base = driver.writer.appended_end();
                let mut builder = BatchBuilder::new(base, Epoch(1));
                for offset in (base.0..).take(1 + rng.usize(..3)) {
                    let timestamp = (offset + rng.usize(..200) as i64) / 10 * 10;
                    let key = rng.usize(..500);
                    builder.push(NewRecord {
                        key: Some(&key.to_be_bytes()),
                        ..NewRecord::value(timestamp, &[0; 150])
                    });
                    all.push((offset, timestamp, key));
                }
                append(&mut driver, builder.build());
                if rng.usize(..100) < 1 {
                    commit(&mut driver, &mut GroupOffsets::default(), &mut rng);
                }
            }
            driver.run_until_idle().unwrap();
            if round == 1 {
                let made = make(&driver, None, compact(), 10);
                // Segments still have some of the replaced records.
                assert!(trim(&mut driver, &made) < snapshot.insert(made).id.offset);
                let newest: BTreeMap<_, _> = all.iter().map(|one| (one.2, one.0)).collect();
                all.retain(|(offset, _, key)| newest[key] == *offset);
            }
            if round == 3 {
                let mut names = disk.list(&dir()).unwrap().into_iter();
                let index = names.find(|name| name.ends_with(".timeindex")).unwrap();
                disk.remove(&dir().join(index)).unwrap();
            }
            let end = driver.index.flushed_end();
            let largest = all.iter().map(|one| one.1).max().unwrap();
            let times = (0..end.0 + 300)
                .step_by(37)
                .map(|time| (TimeQuery::AtOrAfter(time), time));
            for (query, time) in times.chain([(TimeQuery::Latest, largest)]) {
                let search = TimeSearch {
                    query,
                    index: driver.index.clone(),
                    snapshot: snapshot.clone(),
                    readable: Offset(0)..end,
                    unflushed: Vec::new(),
                };
                let found = search.run(&disk, &mut known).unwrap();
                let expected = all
                    .iter()
                    .find(|one| one.1 >= time)
                    .map(|one| (one.0, one.1));
                assert_eq!(
                    found.map(|one| (one.offset.0, one.timestamp)),
                    expected,
                    "seed {seed}, round {round}, {query:?}"
                );
            }
        }
    }
}
