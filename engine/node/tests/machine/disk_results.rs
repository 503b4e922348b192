//! Tests of the order of a write group's disk operations, and of short, interrupted and failed
//! operations, on both I/O engines.
//!
//! The executor, the ring and the file are real. The tests only modify completions before the
//! executor receives them.

#![allow(clippy::disallowed_methods)] // deadlines of the harness

use crate::common;

use common::{batch, scratch_dir};
use quorate_raft::{Epoch, Instant, Offset};
use quorate_ring::{Completion, CompletionKind, Engine, Ring, RingConfig, Wait};
use quorate_storage::disk_io::{DiskOps, FlushMethod, GroupExecutor};
use quorate_storage::{FileDisk, GroupIo, Io, LogConfig, ProducerLimits, StampedBatch, open_log};
use rustix::fs::OFlags;
use std::io;
use std::path::Path;
use std::time::Duration;

const OPS: DiskOps = DiskOps { first: 1 };
/// The tags of the first request in flight. Those of each further one are 3 higher.
const DATA: u64 = 1;
const ENTRY: u64 = 2;
const FLUSH: u64 = 3;

/// A constant clock reading, because these tests measure no time.
const NOW: Instant = Instant(0);

/// Returns a large write group, which has two writes.
fn group(dir: &Path) -> GroupIo<FileDisk> {
    group_with_value(dir, &[7; 9000])
}

/// Returns a write group with one record, built by the real log writer.
fn group_with_value(dir: &Path, value: &[u8]) -> GroupIo<FileDisk> {
    let config = LogConfig {
        dir: dir.join("log-0"),
        topic_id: [1; 16],
        segment_bytes: 65_536,
        journal_bytes: None,
        group_bytes_max: 65_536,
        index_interval_bytes: 4096,
        producers: ProducerLimits::default(),
    };
    let mut writer = open_log(FileDisk, config, Epoch(1)).expect("a log").writer;
    let mut bytes = batch(value);
    bytes[12..16].copy_from_slice(&1_i32.to_be_bytes());
    writer.append(StampedBatch {
        bytes: bytes.into(),
        base_offset: Offset(0),
        end_offset: Offset(1),
        epoch: Epoch(1),
    });
    for _ in 0..1000 {
        match writer.poll().expect("something to do") {
            Io::Group(group) => return group,
            Io::Job(job) => drop(writer.on_job_done(job.run()).expect("a job")),
        }
    }
    panic!("no group comes");
}

/// An executor with a write group in flight, and the ring that performs its operations.
struct Fixture {
    ring: Ring,
    executor: GroupExecutor,
    dirs: Vec<tempfile::TempDir>,
}

impl Fixture {
    fn start(engine: Engine) -> Self {
        Self::with_method(engine, FlushMethod::Parallel)
    }

    fn with_method(engine: Engine, method: FlushMethod) -> Self {
        let dir = scratch_dir();
        let config = RingConfig {
            engine,
            entries: 8,
            disk_threads: method.needs_disk_threads(),
            ..RingConfig::default()
        };
        let mut ring = Ring::new(&config).expect("a ring");
        let mut executor = GroupExecutor::new(OPS, method);
        executor.start(&mut ring, NOW, group(dir.path()));
        Self {
            ring,
            executor,
            dirs: vec![dir],
        }
    }

    /// Waits for at least one completion, and returns all that are available.
    fn turn(&mut self) -> Vec<Completion> {
        let mut out = Vec::new();
        while out.is_empty() {
            let timeout = Some(Duration::from_secs(20));
            let turned = self.ring.turn(Wait::Until { timeout }, &mut out);
            turned.expect("a turn");
        }
        out
    }

    /// Waits for at least `count` completions and returns them.
    fn ends(&mut self, count: usize) -> Vec<Completion> {
        let mut ends = Vec::new();
        while ends.len() < count {
            ends.extend(self.turn());
        }
        ends
    }

    /// Passes a completion to the executor. Returns the write group's result if it has finished.
    fn deliver(&mut self, done: Completion) -> Option<io::Result<()>> {
        let Completion { user, kind } = done;
        let over = self.executor.on_completion(&mut self.ring, NOW, user, kind);
        over.map(|(_, result, _)| result)
    }

    /// Runs the write group to completion, while `change` may modify each operation's result.
    /// Returns the operations in completion order, and the group's result.
    fn run(
        &mut self,
        mut change: impl FnMut(&mut Completion),
    ) -> (Vec<u64>, Result<(), io::Error>) {
        let mut completed = Vec::new();
        for _ in 0..200 {
            for mut done in self.turn() {
                completed.push(done.user);
                change(&mut done);
                if let Some(result) = self.deliver(done) {
                    return (completed, result);
                }
            }
        }
        panic!("the group never ends: {completed:?}");
    }
}

/// Starts a second write group while the first is being flushed. Also returns the completion of
/// that flush, which the executor has not received yet.
fn two_groups(engine: Engine) -> (Fixture, Completion) {
    let mut fixture = Fixture::start(engine);
    for done in fixture.ends(2) {
        assert!(fixture.deliver(done).is_none());
    }
    let flushed = fixture.ends(1).remove(0);
    assert_eq!(flushed.user, FLUSH);
    assert!(fixture.executor.is_written());
    let dir = scratch_dir();
    let second = group(dir.path());
    fixture.dirs.push(dir);
    fixture.executor.start(&mut fixture.ring, NOW, second);
    assert!(!fixture.executor.is_written());
    (fixture, flushed)
}

/// Replaces the result of a write or flush.
fn set(done: &mut Completion, to: io::Result<usize>) {
    match &mut done.kind {
        CompletionKind::Wrote { result, .. } => *result = to,
        CompletionKind::Flushed(result) => *result = to.map(drop),
        other => panic!("{other:?}"),
    }
}

fn errno(error: i32) -> io::Result<usize> {
    Err(io::Error::from_raw_os_error(error))
}

fn sorted(writes: &[u64]) -> Vec<u64> {
    let mut writes = writes.to_vec();
    writes.sort_unstable();
    writes
}

fn the_flush_is_submitted_when_both_writes_have_ended_and_not_before(engine: Engine) {
    // A flush covers only the writes that had completed when it began.
    let mut fixture = Fixture::start(engine);
    let mut writes = Vec::new();
    while writes.len() < 2 {
        writes.extend(fixture.turn());
    }
    assert!(writes.iter().all(|done| done.user != FLUSH));
    let second = writes.pop().expect("two");
    let first = writes.pop().expect("two");

    let before = fixture.ring.counters().submissions;
    let ring = &mut fixture.ring;
    let executor = &mut fixture.executor;
    assert!(
        executor
            .on_completion(ring, NOW, first.user, first.kind)
            .is_none()
    );
    let mut out = Vec::new();
    fixture.ring.turn(Wait::No, &mut out).expect("a turn");
    assert!(out.is_empty());
    // The count may include the ring's own wake-up read.
    let of_its_own = fixture.ring.counters().submissions - before;
    assert!(of_its_own <= 1, "a flush went out after one write");

    let ring = &mut fixture.ring;
    let executor = &mut fixture.executor;
    assert!(
        executor
            .on_completion(ring, NOW, second.user, second.kind)
            .is_none()
    );
    let (completed, result) = fixture.run(|_| ());
    assert_eq!(completed, [FLUSH]);
    result.expect("a flush");
}

fn short_and_interrupted_writes_are_retried_before_the_flush(engine: Engine) {
    for which in [DATA, ENTRY] {
        for fault in [
            || Ok(0),
            || Ok(512),
            || errno(libc::EINTR),
            || errno(libc::EAGAIN),
        ] {
            let mut fixture = Fixture::start(engine);
            let mut faults = 3;
            let (completed, result) = fixture.run(|done| {
                if done.user == which && faults > 0 {
                    faults -= 1;
                    set(done, fault());
                }
            });
            result.expect("a durable group");
            let (flush, writes) = completed.split_last().expect("operations");
            assert_eq!(*flush, FLUSH);
            let four_times = [DATA; 4].into_iter().chain([ENTRY; 4]);
            assert_eq!(sorted(writes), four_times.collect::<Vec<_>>());
        }
    }
}

fn a_write_that_never_gets_through_fails_its_group(engine: Engine) {
    let mut fixture = Fixture::start(engine);
    let (completed, result) = fixture.run(|done| set(done, Ok(0)));
    let kind = result.expect_err("no success").kind();
    assert_eq!(kind, io::ErrorKind::WriteZero);
    assert!(!completed.contains(&FLUSH));
}

fn non_retriable_write_error_is_fatal_and_nothing_is_flushed(engine: Engine) {
    for error in [
        libc::EIO,
        libc::ENOSPC,
        libc::EDQUOT,
        libc::EFBIG,
        libc::EINVAL,
        libc::ENOMEM,
        libc::ECANCELED,
    ] {
        for which in [DATA, ENTRY] {
            let mut fixture = Fixture::start(engine);
            let (completed, result) = fixture.run(|done| {
                if done.user == which {
                    set(done, errno(error));
                }
            });
            assert_eq!(result.expect_err("it").raw_os_error(), Some(error));
            assert_eq!(sorted(&completed), [DATA, ENTRY]);
        }
    }
}

fn failed_flush_is_fatal_for_every_errno(engine: Engine) {
    // EINTR is fatal too. The effect of an interrupted flush is unknown, and a retry may succeed
    // without writing anything.
    for error in [
        libc::EIO,
        libc::ENOSPC,
        libc::EINTR,
        libc::EAGAIN,
        libc::ECANCELED,
    ] {
        let mut fixture = Fixture::start(engine);
        let (completed, result) = fixture.run(|done| {
            if done.user == FLUSH {
                set(done, errno(error));
            }
        });
        assert_eq!(result.expect_err("it").raw_os_error(), Some(error));
        assert_eq!(completed.len(), 3, "one flush, no second");
    }
}

fn group_written_during_a_flush_gets_its_own_flush(engine: Engine) {
    let (mut fixture, flushed) = two_groups(engine);
    for done in fixture.ends(2) {
        assert!(fixture.deliver(done).is_none());
    }
    // The first flush began before this group was written, so it does not cover the group.
    let first = fixture.deliver(flushed);
    first.expect("the first group").expect("a flush");
    let (completed, second) = fixture.run(|_| ());
    assert_eq!(completed, [FLUSH + 3]);
    second.expect("a flush");
}

fn small_group_is_one_write_and_finishes_while_an_earlier_group_is_flushed(engine: Engine) {
    for (method, expected) in [
        (FlushMethod::Parallel, &[ENTRY + 3, FLUSH + 3][..]),
        (FlushMethod::Dsync, &[ENTRY + 3]),
    ] {
        let mut fixture = Fixture::start(engine);
        for done in fixture.ends(2) {
            assert!(fixture.deliver(done).is_none());
        }
        let flushed = fixture.ends(1).remove(0);
        let dir = scratch_dir();
        let small = group_with_value(dir.path(), b"value");
        fixture.executor.set_flush_method(&mut fixture.ring, method);
        fixture.executor.start(&mut fixture.ring, NOW, small);
        let (completed, result) = fixture.run(|_| ());
        result.expect("a durable group");
        assert_eq!(completed, expected, "{method}");
        fixture
            .deliver(flushed)
            .expect("the first group")
            .expect("a flush");
    }
}

fn large_group_has_one_flush_if_dsync_is_only_for_single_writes(engine: Engine) {
    let mut fixture = Fixture::with_method(engine, FlushMethod::Dsync);
    fixture.run(|_| ()).1.expect("a durable group");
    fixture.executor.limit_method_to_single_writes(true);
    for (value, expected) in [
        (&[7; 9000][..], &[DATA, ENTRY, FLUSH][..]),
        (b"value", &[ENTRY]),
    ] {
        let dir = scratch_dir();
        let group = group_with_value(dir.path(), value);
        fixture.executor.start(&mut fixture.ring, NOW, group);
        let (completed, result) = fixture.run(|_| ());
        result.expect("a durable group");
        assert_eq!(sorted(&completed), expected);
    }
}

fn flushes_of_a_file_without_direct_io_take_turns(engine: Engine) {
    let mut fixture = Fixture::start(engine);
    for done in fixture.ends(2) {
        assert!(fixture.deliver(done).is_none());
    }
    let mut flushed = fixture.ends(1).remove(0);
    let dir = scratch_dir();
    let small = group_with_value(dir.path(), b"value");
    rustix::fs::fcntl_setfl(small.file.fd(), OFlags::empty()).expect("buffered I/O");
    let method = FlushMethod::Dsync;
    fixture.executor.set_flush_method(&mut fixture.ring, method);
    fixture.executor.start(&mut fixture.ring, NOW, small);
    let written = fixture.ends(1).remove(0);
    let submissions = fixture.ring.counters().submissions;
    assert!(fixture.deliver(written).is_none());
    // This flush may have consumed the error of the small group's page.
    set(&mut flushed, errno(libc::EIO));
    let first = fixture.deliver(flushed);
    first.expect("the first group").expect_err("no flush");
    let turned = fixture.ring.turn(Wait::No, &mut Vec::new());
    turned.expect("a turn");
    assert_eq!(fixture.ring.counters().submissions, submissions);
}

fn overlapping_group_is_not_reported_after_a_group_fails(engine: Engine) {
    let (mut fixture, mut flushed) = two_groups(engine);
    set(&mut flushed, errno(libc::EIO));
    let first = fixture.deliver(flushed);
    first.expect("the first group").expect_err("no flush");
    for done in fixture.ends(2) {
        assert!(fixture.deliver(done).is_none());
    }
    assert!(!fixture.executor.is_written(), "and no flush goes out");

    let (mut fixture, flushed) = two_groups(engine);
    let mut writes = fixture.ends(2);
    set(&mut writes[0], errno(libc::EIO));
    let ends = writes.into_iter().filter_map(|done| fixture.deliver(done));
    let ends: Vec<_> = ends.collect();
    assert!(matches!(&ends[..], [Err(_)]), "{ends:?}");
    assert!(fixture.deliver(flushed).is_none());
}

/// Returns the operations of a write group when none of them fails.
fn operations(method: FlushMethod) -> &'static [u64] {
    match method {
        FlushMethod::Dsync => &[DATA, ENTRY],
        _ => &[DATA, ENTRY, FLUSH],
    }
}

fn every_method_makes_a_group_durable_by_its_own_operations(engine: Engine) {
    for method in FlushMethod::ALL {
        let mut fixture = Fixture::with_method(engine, method);
        let (completed, result) = fixture.run(|_| ());
        result.expect("a durable group");
        assert_eq!(sorted(&completed), operations(method), "{method}");
    }
}

fn broken_linked_write_is_redone_before_it_counts_as_durable(engine: Engine) {
    // After a short first write, the kernel cancels the rest of the chain.
    let method = FlushMethod::Thread;
    for first in [|| Ok(512), || errno(libc::EINTR), || errno(libc::EAGAIN)] {
        let mut fixture = Fixture::with_method(engine, method);
        let mut left = 3;
        let (completed, result) = fixture.run(|done| {
            if left > 0 {
                left -= 1;
                let to = if done.user == DATA {
                    first()
                } else {
                    errno(libc::ECANCELED)
                };
                set(done, to);
            }
        });
        result.expect("a durable group");
        assert_eq!(
            completed.len(),
            6,
            "a second chain, and no third: {completed:?}"
        );
        assert_eq!(completed.last(), Some(&FLUSH));
    }
}

fn any_io_failure_is_fatal_with_every_flush_method(engine: Engine) {
    for method in FlushMethod::ALL {
        for which in operations(method) {
            let mut fixture = Fixture::with_method(engine, method);
            let (completed, result) = fixture.run(|done| {
                if done.user == *which {
                    set(done, errno(libc::EIO));
                }
            });
            let error = result.expect_err("no success").raw_os_error();
            assert_eq!(error, Some(libc::EIO), "{method}");
            assert!(
                completed.len() <= 3,
                "nothing is tried again: {completed:?}"
            );
        }
    }
}

fn an_operation_that_is_cancelled_for_no_reason_is_a_failure(engine: Engine) {
    let method = FlushMethod::Thread;
    let mut fixture = Fixture::with_method(engine, method);
    let (_, result) = fixture.run(|done| {
        if done.user == FLUSH {
            set(done, errno(libc::ECANCELED));
        }
    });
    let error = result.expect_err("no success").raw_os_error();
    assert_eq!(error, Some(libc::ECANCELED), "{method}");
}

pub fn all() -> Vec<crate::harness::Trial> {
    on_both_engines![
        the_flush_is_submitted_when_both_writes_have_ended_and_not_before,
        short_and_interrupted_writes_are_retried_before_the_flush,
        a_write_that_never_gets_through_fails_its_group,
        non_retriable_write_error_is_fatal_and_nothing_is_flushed,
        failed_flush_is_fatal_for_every_errno,
        group_written_during_a_flush_gets_its_own_flush,
        small_group_is_one_write_and_finishes_while_an_earlier_group_is_flushed,
        large_group_has_one_flush_if_dsync_is_only_for_single_writes,
        flushes_of_a_file_without_direct_io_take_turns,
        overlapping_group_is_not_reported_after_a_group_fails,
        every_method_makes_a_group_durable_by_its_own_operations,
        broken_linked_write_is_redone_before_it_counts_as_durable,
        any_io_failure_is_fatal_with_every_flush_method,
        an_operation_that_is_cancelled_for_no_reason_is_a_failure,
    ]
}
