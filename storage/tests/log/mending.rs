//! Tests for repairing corruption found at startup with data from another voter.

use crate::common::{Driver, all_files, config, dir, log_path, open};
use bytes::Bytes;
use quorate_format::{Cleanup, CleanupPolicy};
use quorate_raft::{Offset, OffsetAndEpoch};
use quorate_storage::sim_disk::SimDisk;
use quorate_storage::{
    Disk, PeerRepairOutcome, PeerRepairSource, ProducerLimits, SnapshotInfo, SnapshotPlan,
    SnapshotRead, repair_log_from_peers,
};

const SEGMENT: u64 = 16 * 1024;

/// A fake peer that serves records from offset `start`, and optionally a snapshot.
struct FakePeer {
    log: Driver<SimDisk>,
    start: Offset,
    snapshot: Option<SnapshotInfo>,
}

impl PeerRepairSource for FakePeer {
    fn fetch_records(&mut self, from: Offset) -> Option<Bytes> {
        let plan = self.log.index.plan(from, 5_000, Offset(i64::MAX));
        plan.filter(|_| from >= self.start)?
            .run(&self.log.disk)
            .ok()
    }

    fn has_peer_removed_records(&self) -> bool {
        self.start > Offset(0)
    }

    fn fetch_snapshot_chunk(
        &mut self,
        _: Offset,
        position: u64,
    ) -> Option<(OffsetAndEpoch, u64, Bytes)> {
        let info = self.snapshot.as_ref()?;
        let piece = SnapshotRead::part(&dir(), info, position, 3_000).run(&self.log.disk);
        Some((info.id, info.bytes, piece.ok()?))
    }
}

/// Creates a log with `count` batches in `epoch`, five per segment, and does not close it.
fn log_of(epoch: i32, count: usize) -> Driver<SimDisk> {
    let mut driver = open(&SimDisk::new(), config(SEGMENT)).unwrap();
    driver.fill(epoch, count, 3_000);
    driver
}

fn fake_peer(epoch: i32, count: usize) -> FakePeer {
    FakePeer {
        log: log_of(epoch, count),
        start: Offset(0),
        snapshot: None,
    }
}

/// Opens the log, repairing it from `other` as a node does at startup. Returns the repair's outcome
/// as the error if repair is refused.
fn start(disk: &SimDisk, other: &mut FakePeer) -> Result<Driver<SimDisk>, PeerRepairOutcome> {
    for _ in 0..5 {
        match open(disk, config(SEGMENT)) {
            Ok(driver) => return Ok(driver),
            Err(damage) => match repair_log_from_peers(disk, &dir(), &damage, other).unwrap() {
                PeerRepairOutcome::Done => {}
                refused => return Err(refused),
            },
        }
    }
    panic!("the repairs do not end");
}

#[test]
fn corruption_in_every_batch_is_repaired_without_losing_records() {
    let own = log_of(1, 13);
    let mut other = fake_peer(1, 13);
    let records = own.read_all();
    for offset in 0..13 {
        for byte in [7, 15, 1_000] {
            let disk = own.disk.duplicate();
            disk.flip(
                &log_path(offset / 5 * 5),
                offset as usize % 5 * 3_000 + byte,
                0x10,
            );
            let mended = start(&disk, &mut other).unwrap();
            assert_eq!(mended.read_all(), records, "byte {byte} of batch {offset}");
        }
    }
}

#[test]
fn missing_and_short_segments_are_repaired_after_a_clean_stop() {
    let own = log_of(1, 13);
    let mut other = fake_peer(1, 13);
    let disk = own.disk.clone();
    let records = own.read_all();
    own.close();
    disk.remove(&log_path(0)).unwrap();
    disk.edit(&log_path(5), |content| content.truncate(4_000));
    disk.edit(&log_path(10), |content| content.truncate(3_000));
    assert_eq!(start(&disk, &mut other).unwrap().read_all(), records);
}

#[test]
fn repair_changes_nothing_for_a_mismatched_epoch_or_a_lost_log_tail() {
    let disk = log_of(1, 13).disk;
    disk.flip(&log_path(5), 1_000, 0x10);
    let files = all_files(&disk, &dir());
    assert_eq!(
        start(&disk, &mut fake_peer(2, 13)).err(),
        Some(PeerRepairOutcome::Lacking)
    );
    assert_eq!(
        start(&disk, &mut fake_peer(1, 5)).err(),
        Some(PeerRepairOutcome::Lacking)
    );
    assert_eq!(all_files(&disk, &dir()), files);

    let disk = log_of(1, 13).disk;
    disk.edit(&log_path(10), |content| content.truncate(4_000));
    assert_eq!(
        start(&disk, &mut fake_peer(1, 13)).err(),
        Some(PeerRepairOutcome::Unsafe)
    );
}

#[test]
fn corrupt_records_that_peers_have_trimmed_are_repaired_only_from_a_snapshot() {
    let compacted = |count| {
        let mut other = fake_peer(1, count);
        let policy = CleanupPolicy {
            cleanup: Cleanup::Compact,
            ..CleanupPolicy::default()
        };
        let index = &other.log.index;
        let limits = ProducerLimits::default();
        other.start = index.flushed_end();
        let plan = SnapshotPlan::new(index, None, other.start, policy, None, limits, 0);
        other.snapshot = plan.run(&other.log.disk, &mut |_| true).unwrap();
        other
    };
    // Each case is (damaged segment, snapshot end, expected log start and end after repair).
    for (segment, end, expected) in [
        (5, 8, None),
        (5, 11, Some((10, 13))),
        (5, 20, Some((20, 20))),
        (10, 12, None),
        (10, 13, Some((13, 13))),
    ] {
        let disk = log_of(1, 13).disk;
        disk.flip(&log_path(segment), 1_000, 0x10);
        let opened = start(&disk, &mut compacted(end)).ok().map(|log| log.opened);
        let found = opened.map(|opened| (opened.log_start.0, opened.log_end.0));
        assert_eq!(found, expected, "segment {segment}, snapshot to {end}");
    }
}
