//! Checks that creating a snapshot avoids unnecessary log reads, yet gives the same result as a
//! full scan.

use crate::common::{Driver, config, dir, open, stamped};
use fastrand::Rng;
use quorate_format::{
    BatchBuilder, BatchHeader, Cleanup, CleanupPolicy, CommittedOffset, LoggedVoter, LoggedVoters,
    NewRecord, group_offset_batch, stamp, state_hash_check_batch, voters_batch,
};
use quorate_raft::{Epoch, Instant, Offset, ReplicaKey};
use quorate_storage::sim_disk::SimDisk;
use quorate_storage::{
    DerivedState, DerivedStateCheckpoints, ProducerLimits, SnapshotInfo, SnapshotPlan,
};

/// The target number of log bytes between two in-memory checkpoints of the log's state.
const INTERVAL: usize = 2000;

struct Log {
    driver: Driver<SimDisk>,
    state: DerivedState,
    outline: DerivedStateCheckpoints,
}

/// A created snapshot, its file contents, and the amount of reading it took.
struct CreatedSnapshot {
    info: Option<SnapshotInfo>,
    content: Option<Vec<u8>>,
    log_bytes: u64,
    reads: u64,
}

impl Log {
    fn new() -> Self {
        Self {
            driver: open(&SimDisk::new(), config(32 << 10)).unwrap(),
            state: DerivedState::new(ProducerLimits::default(), Offset(0)),
            outline: DerivedStateCheckpoints::new(Offset(0), INTERVAL),
        }
    }

    fn end(&self) -> Offset {
        self.driver.writer.appended_end()
    }

    fn append(&mut self, mut batch: Vec<u8>) {
        stamp(&mut batch, self.end(), Epoch(1));
        let header = BatchHeader::parse(&batch).unwrap();
        self.state.follow(Instant(0), &header, &batch);
        self.outline.observe_batch(&header, &batch, &self.state);
        self.driver.writer.append(stamped(batch));
        self.driver.run_until_idle().unwrap();
    }

    fn fill(&mut self, count: usize, rng: &mut Rng) {
        for _ in 0..count {
            self.append(match rng.usize(..12) {
                0 => voters(rng),
                1 | 2 => group_offset(rng),
                _ => records(self.end().0, rng),
            });
        }
    }

    fn plan(&self, before: Option<&SnapshotInfo>, cleanup: Cleanup, age_ms: i64) -> SnapshotPlan {
        let policy = CleanupPolicy {
            cleanup,
            retention_ms: age_ms,
            ..CleanupPolicy::default()
        };
        let index = &self.driver.index;
        let limits = ProducerLimits::default();
        SnapshotPlan::new(index, before, self.end(), policy, None, limits, 1 << 40)
    }

    /// Builds the snapshot that `plan` describes on a copy of the disk.
    fn try_out(&self, plan: &SnapshotPlan) -> CreatedSnapshot {
        let disk = self.driver.disk.duplicate();
        let mut log_bytes = 0;
        let mut count = |bytes| {
            log_bytes += bytes;
            true
        };
        let info = plan.run(&disk, &mut count).unwrap();
        CreatedSnapshot {
            content: (info.as_ref()).and_then(|info| disk.content(&info.path(&dir()))),
            info,
            log_bytes,
            reads: disk.counts().2 - self.driver.disk.counts().2,
        }
    }

    /// Creates a snapshot from in-memory checkpoints, and asserts that it equals one created by
    /// reading the log.
    fn make(&mut self, plan: SnapshotPlan) -> CreatedSnapshot {
        let read = self.try_out(&plan);
        let made = self.try_out(&plan.with_state_checkpoints(&self.outline));
        assert_eq!((&made.info, &made.content), (&read.info, &read.content));
        if let (Some(info), Some(content)) = (&made.info, &made.content) {
            self.driver.disk.put(&info.path(&dir()), content);
            self.outline.discard_up_to_offset(info.id.offset);
        }
        made
    }
}

fn records(timestamp: i64, rng: &mut Rng) -> Vec<u8> {
    let mut builder = BatchBuilder::produced();
    for _ in 0..=rng.usize(..3) {
        builder.push(NewRecord {
            key: Some(&[rng.u8(..)]),
            ..NewRecord::value(timestamp, &vec![1; rng.usize(..200)])
        });
    }
    builder.build()
}

fn group_offset(rng: &mut Rng) -> Vec<u8> {
    let offset = CommittedOffset {
        offset: Offset(rng.usize(..1000) as i64),
        epoch: Epoch(1),
        time_ms: 5,
        metadata: String::new(),
    };
    let offset = (rng.usize(..100) < 80).then_some(&offset);
    group_offset_batch(&rng.usize(..300).to_string(), offset, 5)
}

fn voters(rng: &mut Rng) -> Vec<u8> {
    let voters = LoggedVoters {
        voters: vec![LoggedVoter {
            key: ReplicaKey::of(rng.usize(..100) as i32),
            listeners: Vec::new(),
            versions: (0, 1),
        }],
        cluster_id: (rng.usize(..100) < 10).then(|| rng.u64(..).to_string()),
        ..LoggedVoters::default()
    };
    voters_batch(Offset(0), Epoch(1), 5, false, &voters)
}

#[test]
fn retention_reads_only_from_the_last_checkpoint_even_after_truncations() {
    let mut log = Log::new();
    let mut rng = Rng::with_seed(7);
    let mut before = None;
    for round in 1..12 {
        log.fill(300, &mut rng);
        let (kept, state) = (log.end(), log.state.clone());
        log.fill(100, &mut rng);
        log.driver.truncate(kept.0, round);
        log.outline.truncate(kept);
        log.state = state;
        log.fill(150, &mut rng);
        let end = Offset(log.end().0 - rng.usize(..300) as i64);
        let plan = log.plan(before.as_ref(), Cleanup::Delete, -1);
        let made = log.make(plan.with_expired_end_offset(end));
        // A full scan reads about 120,000 bytes. Consumer group offsets widen the spacing of the
        // in-memory checkpoints, by an amount that depends on the seed.
        assert!(made.log_bytes < 25_000, "{} bytes", made.log_bytes);
        before = made.info;
    }
}

#[test]
fn state_hash_snapshot_rereads_only_records_appended_before_startup() {
    let mut log = Log::new();
    let mut rng = Rng::with_seed(2);
    let mut before = None;
    log.fill(100, &mut rng);
    log.outline.reset_to_offset(log.end());
    for expected in [log.driver.index.bytes(), 0] {
        log.fill(300, &mut rng);
        log.append(state_hash_check_batch(5));
        let plan = log.plan(before.as_ref(), Cleanup::Delete, -1);
        let made = log.make(plan.with_expired_end_offset(log.end()));
        assert_eq!(made.log_bytes, expected);
        before = made.info;
    }
}

#[test]
fn record_without_a_timestamp_does_not_expire_when_retention_uses_checkpoints() {
    let mut log = Log::new();
    let mut rng = Rng::with_seed(3);
    log.fill(200, &mut rng);
    let untimed = log.end();
    log.append(records(-1, &mut rng));
    log.fill(500, &mut rng);
    let made = log.make(log.plan(None, Cleanup::Delete, 1));
    assert_eq!(made.info.unwrap().id.offset, untimed);
}

#[test]
fn compaction_reads_buffered_data_once_and_buffer_size_does_not_affect_the_result() {
    let mut log = Log::new();
    log.fill(600, &mut Rng::with_seed(4));
    let one_pass = log.plan(None, Cleanup::Delete, -1);
    let one_pass = log.try_out(&one_pass.with_expired_end_offset(log.end()));
    let plan = log.plan(None, Cleanup::Compact, -1);
    assert_eq!(log.try_out(&plan).reads, one_pass.reads);
    for plan in [plan.clone(), plan.with_keys_max(220)] {
        for bytes in [0, 70_000] {
            let made = log.try_out(&plan.clone().with_buffered_bytes_max(bytes));
            assert!(made.content.is_some() && made.content == log.try_out(&plan).content);
        }
    }
}
