//! Tests for reading flushed records, on both the simulated and the real disk.

use crate::common;
use fastrand::Rng;

use common::{Driver, batch, bytes_of, config, config_in, dir, log_path, open, stamped};
use quorate_format::{BatchBuilder, NewRecord, batches};
use quorate_raft::{Epoch, Offset};
use quorate_storage::sim_disk::SimDisk;
use quorate_storage::{
    FileDisk, Listed, ReadError, ReadState, StampedBatch, dump, read_quorum_state, verify_dir,
    write_quorum_state,
};

fn three_segments() -> (Driver<SimDisk>, Vec<StampedBatch>) {
    let mut driver = open(&SimDisk::new(), config(8192)).unwrap();
    let written = driver.fill(1, 25, 700);
    (driver, written)
}

fn read(driver: &Driver<SimDisk>, from: i64, max_bytes: usize, below: i64) -> Vec<i64> {
    let Some(plan) = driver.index.plan(Offset(from), max_bytes, Offset(below)) else {
        return Vec::new();
    };
    let bytes = plan.run(&driver.disk).unwrap();
    batches(&bytes)
        .map(|batch| batch.unwrap().0.base_offset.0)
        .collect()
}

/// Conformance 154. A disk read returns whole batches up to its size limit, and returns the first
/// batch even if it exceeds that limit.
#[test]
fn read_returns_whole_batches_starting_at_the_requested_offset() {
    let (driver, _) = three_segments();
    assert_eq!(read(&driver, 3, 2100, 100), [3, 4, 5]);
    assert_eq!(read(&driver, 3, 2099, 100), [3, 4]);
    assert_eq!(read(&driver, 3, 0, 100), [3], "at least one");
    assert_eq!(read(&driver, 3, 10_000, 5), [3, 4], "below the bound");
    assert_eq!(
        read(&driver, 9, 10_000, 100),
        [9, 10],
        "to the end of the segment"
    );
    assert_eq!(read(&driver, 24, 10_000, 100), [24]);
    assert!(read(&driver, 25, 10_000, 100).is_empty());
    assert!(read(&driver, 5, 10_000, 5).is_empty());
}

#[test]
fn consumer_read_continues_into_the_next_segment_up_to_its_limits() {
    let (driver, written) = three_segments();
    let mut state = ReadState::default();
    let mut check = |max_bytes, below, go_on, end: usize| {
        let plan = driver
            .index
            .plan_for_consumer(Offset(9), max_bytes, Offset(below))
            .unwrap();
        let read = plan.run_with(&driver.disk, &mut state, &mut |_| go_on);
        assert!(
            read.unwrap() == bytes_of(&written[9..end]).concat(),
            "{max_bytes} {below} {end}"
        );
    };
    check(1 << 20, 100, true, 22);
    check(1 << 20, 13, true, 13);
    check(2100, 100, true, 12);
    check(2099, 100, true, 11);
    check(1 << 20, 100, false, 10);
    // Damage in either segment ends the read, and leaves no gap.
    driver.disk.flip(&log_path(11), 100, 1);
    check(1 << 20, 100, true, 11);
    driver.disk.flip(&log_path(11), 100, 1);
    driver.disk.flip(&log_path(0), 7100, 1);
    check(1 << 20, 100, true, 10);
}

#[test]
fn large_batches_are_read_once_in_steps_of_256_kib() {
    for size in [200_000, 700_000, 2_500_000] {
        let mut driver = open(&SimDisk::new(), config(16 << 20)).unwrap();
        let written = driver.fill(1, 5, size);
        let plan = driver
            .index
            .plan(Offset(0), 4 * size + 1, Offset(5))
            .unwrap();
        let (.., before) = driver.disk.counts();
        let read = plan.run_with(&driver.disk, &mut ReadState::default(), &mut |_| true);
        assert!(read.unwrap() == bytes_of(&written[..4]).concat());
        let steps = (4 * size as u64).div_ceil(256 << 10);
        let reads = driver.disk.counts().2 - before;
        assert!(
            (steps..=steps + 2).contains(&reads),
            "{reads} reads for batches of {size}"
        );
    }
}

#[test]
fn one_record_of_a_sealed_segment_costs_one_read_of_its_index_and_two_of_its_batch() {
    let disk = SimDisk::new();
    let mut driver = open(&disk, config(4 << 20)).unwrap();
    let written = driver.fill(1, 9, 1_000_000);
    drop(driver);
    let driver = open(&disk, config(4 << 20)).unwrap();
    for (offset, batch) in (0..8).zip(bytes_of(&written)) {
        let plan = driver.index.plan(Offset(offset), 1, Offset(9)).unwrap();
        let (.., before) = disk.counts();
        assert!(plan.run(&disk).unwrap() == batch);
        let reads = disk.counts().2 - before;
        assert!((2..=3).contains(&reads), "{reads} reads at {offset}");
    }
}

#[test]
fn one_record_costs_a_read_for_each_header_and_one_for_the_rest_of_its_batch() {
    let mut driver = open(&SimDisk::new(), config(16 << 20)).unwrap();
    let written = driver.fill(1, 5, 1_000_000);
    for (offset, batch) in (0..).zip(bytes_of(&written)) {
        let plan = driver.index.plan(Offset(offset), 1, Offset(5)).unwrap();
        let (.., before) = driver.disk.counts();
        assert!(plan.run(&driver.disk).unwrap() == batch);
        let reads = driver.disk.counts().2 - before;
        assert!((2..=3).contains(&reads), "{reads} reads at {offset}");
    }
}

#[test]
fn only_large_consumer_reads_may_be_deferred() {
    let (driver, _) = three_segments();
    let from = Offset(0);
    let below = Offset(25);
    let of_consumer = |bytes| driver.index.plan_for_consumer(from, bytes, below).unwrap();
    assert!(of_consumer(1 << 20).may_wait());
    assert!(!of_consumer(64 << 10).may_wait());
    assert!(!driver.index.plan(from, 8 << 20, below).unwrap().may_wait());
}

#[test]
fn read_from_an_offset_inside_a_batch_returns_the_whole_batch() {
    let mut driver = open(&SimDisk::new(), config(8192)).unwrap();
    let mut builder = BatchBuilder::new(Offset(0), Epoch(1));
    (0..5).for_each(|index| builder.push(NewRecord::value(index, b"x")));
    driver.writer.append(stamped(builder.build()));
    driver.writer.append(batch(Offset(5), Epoch(1), 700, 1));
    driver.run_until_idle().unwrap();
    assert_eq!(read(&driver, 3, 0, 100), [0]);
    assert!(
        read(&driver, 3, 0, 4).is_empty(),
        "the batch ends above the bound"
    );
}

#[test]
fn read_planned_before_a_truncation_never_mixes_old_and_new_records() {
    for end in [5, 13] {
        let (mut driver, written) = three_segments();
        let plans: Vec<_> = (0..25)
            .map(|from| driver.index.plan(Offset(from), 1400, Offset(25)).unwrap())
            .collect();
        driver.truncate(end, 1);
        let new: Vec<_> = (0..4).map(|tag| driver.append(2, 700, 100 + tag)).collect();
        driver.run_until_idle().unwrap();
        assert_ne!(plans[0].generation(), driver.index.generation());
        for (from, plan) in plans.iter().enumerate() {
            match plan.run(&driver.disk) {
                Ok(bytes) => {
                    let known = bytes_of(&written[from..]).concat();
                    let now = bytes_of(&new).concat();
                    assert!(
                        known.starts_with(&bytes) || now.starts_with(&bytes),
                        "{from}"
                    );
                }
                Err(error) => assert!(matches!(error, ReadError::Gone { .. }), "{from}: {error}"),
            }
        }
        assert_eq!(driver.read_all().len(), end as usize + 4);
    }
}

#[test]
fn damaged_batch_is_reported_and_not_served() {
    let (driver, _) = three_segments();
    driver.disk.edit(&log_path(0), |bytes| bytes[2150] ^= 1);
    assert_eq!(read(&driver, 0, 2100, 100), [0, 1, 2]);
    let plan = driver.index.plan(Offset(3), 700, Offset(100)).unwrap();
    let error = plan.run(&driver.disk).unwrap_err();
    assert!(
        matches!(error, ReadError::Corrupt { position: 2100, .. }),
        "{error}"
    );
}

#[test]
fn the_index_stays_sparse_and_finds_every_batch() {
    let mut driver = open(&SimDisk::new(), config(1 << 20)).unwrap();
    let written = driver.fill(1, 400, 1000);
    for from in (0..400).step_by(7) {
        assert_eq!(read(&driver, from, 1000, 400), [from]);
    }
    assert!(driver.read_all() == bytes_of(&written));
    let again = open(&driver.disk, config(1 << 20)).unwrap();
    assert!(again.read_all() == bytes_of(&written));
}

#[test]
fn each_read_plan_needs_one_disk_read() {
    let mut driver = open(&SimDisk::new(), config(1 << 20)).unwrap();
    driver.fill(1, 400, 1000);
    driver.settle();
    for (from, max_bytes) in (0..400)
        .step_by(7)
        .zip([1000, 20_000, 128 * 1024].iter().cycle())
    {
        let before = driver.disk.counts().2;
        read(&driver, from, *max_bytes, 400);
        assert_eq!(
            driver.disk.counts().2 - before,
            1,
            "{max_bytes} from {from}"
        );
    }
}

/// Exercises real files with `O_DIRECT`, including a kill, a clean shutdown and the offline tools.
#[test]
fn a_log_on_real_files_is_written_read_verified_and_dumped() {
    let home = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let path = home.path().join("topic-0");
    let config = config_in(path.clone(), 64 * 1024);
    let mut driver = open(&FileDisk, config.clone()).unwrap();
    let mut written = driver.fill(1, 150, 1000);
    written.extend(driver.fill(2, 10, 1000));
    assert!(driver.read_all() == bytes_of(&written));
    drop(driver);

    let mut driver = open(&FileDisk, config.clone()).unwrap();
    assert!(!driver.opened.report.is_clean);
    assert_eq!(driver.opened.epochs, [(1, 0), (2, 150)]);
    assert!(driver.read_all() == bytes_of(&written));
    driver.truncate(100, 1);
    driver.run_until_idle().unwrap();
    written.truncate(100);
    written.extend(driver.fill(3, 5, 1000));
    let mut checked = 0;
    let report = verify_dir(&path, &mut |_, bytes| checked = bytes).unwrap();
    assert_eq!(
        (report.log_end, report.batches, checked),
        (Offset(105), 105, 105_000)
    );
    driver.close();

    let listed: Vec<_> = dump(&path, Listed::Headers)
        .unwrap()
        .map(Result::unwrap)
        .collect();
    assert_eq!(listed.len(), 105);
    assert!(verify_dir(&path, &mut |_, _| {}).unwrap().is_clean);
    let first = path.join("00000000000000000000.log");
    let mut bytes = std::fs::read(&first).unwrap();
    bytes[40_500] ^= 1;
    std::fs::write(&first, bytes).unwrap();
    let fault = verify_dir(&path, &mut |_, _| {}).unwrap_err();
    assert_eq!((fault.position, fault.segment), (40_000, first));
}

#[test]
fn quorum_state_is_replaced_atomically_and_refused_if_damaged() {
    use quorate_raft::{ElectionState, ReplicaKey};
    use quorate_storage::Disk;
    let disk = SimDisk::new();
    disk.create_dir_all(&dir()).unwrap();
    assert!(read_quorum_state(&disk, &dir()).unwrap().is_none());
    let state = |epoch| ElectionState {
        epoch: Epoch(epoch),
        leader_id: None,
        voted: Some(ReplicaKey::of(2)),
    };
    write_quorum_state(&disk, &dir(), &state(1), &[1, 2, 3]).unwrap();
    let before = disk.operations();
    let whole = disk.duplicate();
    write_quorum_state(&whole, &dir(), &state(2), &[1, 2, 3]).unwrap();
    let mut rng = Rng::with_seed(1);
    for operation in before..whole.operations() {
        for _ in 0..20 {
            let cut = disk.duplicate();
            cut.crash_after(operation);
            assert!(write_quorum_state(&cut, &dir(), &state(2), &[1, 2, 3]).is_err());
            cut.crash(&mut || rng.u64(..));
            let found = read_quorum_state(&cut, &dir()).unwrap().unwrap();
            assert!(found == state(1) || found == state(2));
        }
    }
    assert_eq!(
        read_quorum_state(&whole.durable_only(), &dir()).unwrap(),
        Some(state(2))
    );
    for content in [&b""[..], b"{", b"garbage", b"{\"leaderId\":1}"] {
        disk.put(&dir().join("quorum-state"), content);
        let error = read_quorum_state(&disk, &dir()).unwrap_err();
        assert!(error.to_string().contains("/quorum-state"), "{error}");
    }
}

#[test]
fn dump_reports_zeros_in_a_sealed_segment() {
    let home = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let path = home.path().join("topic-0");
    open(&FileDisk, config_in(path.clone(), 64 * 1024))
        .unwrap()
        .fill(1, 300, 1000);
    let first = path.join("00000000000000000000.log");
    let mut bytes = std::fs::read(&first).unwrap();
    bytes[..4096].fill(0);
    std::fs::write(&first, bytes).unwrap();
    let error = dump(&path, Listed::Headers)
        .unwrap()
        .next()
        .unwrap()
        .unwrap_err();
    assert!(error.to_string().contains("0000.log at byte 0"), "{error}");
}
