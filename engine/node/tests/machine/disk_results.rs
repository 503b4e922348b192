//! What the disk may respond: short, interrupted and failed operations of a group, one by one, on
//! either engine, and the order of a group's operations.
//!
//! The executor is the node's own, and so are ring and file; only the results that it hears are
//! changed on their way.

#![allow(clippy::disallowed_methods)] // deadlines of the harness

use crate::common;

use common::{batch, scratch_dir};
use quorate_raft::{Epoch, Instant, Offset};
use quorate_ring::{Completion, CompletionKind, Engine, Ring, RingConfig, Wait};
use quorate_storage::disk_io::{DiskOps, FlushMethod, GroupExecutor};
use quorate_storage::{FileDisk, GroupIo, Io, LogConfig, ProducerLimits, StampedBatch, open_log};
use std::io;
use std::path::Path;
use std::time::Duration;

const OPS: DiskOps = DiskOps {
    data: 1,
    mark: 2,
    flush: 3,
};

/// No time is measured here.
const NOW: Instant = Instant(0);

/// A group of one record, as the log writer forms it.
fn group(dir: &Path) -> GroupIo<FileDisk> {
    let config = LogConfig {
        dir: dir.join("log-0"),
        topic_id: [1; 16],
        segment_bytes: 65_536,
        group_bytes_max: 65_536,
        index_interval_bytes: 4096,
        producers: ProducerLimits::default(),
    };
    let mut writer = open_log(FileDisk, config, Epoch(1)).expect("a log").writer;
    let mut bytes = batch(b"value");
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

/// An executor with its group under way, and what was heard so far.
struct Bench {
    ring: Ring,
    executor: GroupExecutor,
    dirs: Vec<tempfile::TempDir>,
}

impl Bench {
    fn start(engine: Engine) -> Self {
        Self::by(engine, FlushMethod::Parallel)
    }

    fn by(engine: Engine, method: FlushMethod) -> Self {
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

    /// The next completions of operations, at least one.
    fn turn(&mut self) -> Vec<Completion> {
        let mut out = Vec::new();
        while out.is_empty() {
            let timeout = Some(Duration::from_secs(20));
            let turned = self.ring.turn(Wait::Until { timeout }, &mut out);
            turned.expect("a turn");
        }
        out
    }

    /// The ends of so many operations.
    fn ends(&mut self, count: usize) -> Vec<Completion> {
        let mut ends = Vec::new();
        while ends.len() < count {
            ends.extend(self.turn());
        }
        ends
    }

    /// Tells the executor of a completion; how its group ended, if it did.
    fn hear(&mut self, done: Completion) -> Option<io::Result<()>> {
        let Completion { user, kind } = done;
        let over = self.executor.on_completion(&mut self.ring, NOW, user, kind);
        over.map(|(_, result, _)| result)
    }

    /// Runs the group to its end. `change` may change the result of each operation; the operations
    /// in their order, and how it ended.
    fn run(
        &mut self,
        mut change: impl FnMut(&mut Completion),
    ) -> (Vec<u64>, Result<(), io::Error>) {
        let mut heard = Vec::new();
        for _ in 0..200 {
            for mut done in self.turn() {
                heard.push(done.user);
                change(&mut done);
                if let Some(result) = self.hear(done) {
                    return (heard, result);
                }
            }
        }
        panic!("the group never ends: {heard:?}");
    }
}

/// Two groups: the second is being written, and the flush of the first has ended, of which nobody
/// has heard yet.
fn two_groups(engine: Engine) -> (Bench, Completion) {
    let mut bench = Bench::start(engine);
    for done in bench.ends(2) {
        assert!(bench.hear(done).is_none());
    }
    let flushed = bench.ends(1).remove(0);
    assert_eq!(flushed.user, OPS.flush);
    assert!(bench.executor.is_written());
    let dir = scratch_dir();
    let second = group(dir.path());
    bench.dirs.push(dir);
    bench.executor.start(&mut bench.ring, NOW, second);
    assert!(!bench.executor.is_written());
    (bench, flushed)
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
    // No chain: a flush covers only writes that had completed when it began.
    let mut bench = Bench::start(engine);
    let mut writes = Vec::new();
    while writes.len() < 2 {
        writes.extend(bench.turn());
    }
    assert!(writes.iter().all(|done| done.user != OPS.flush));
    let second = writes.pop().expect("two");
    let first = writes.pop().expect("two");

    let before = bench.ring.counters().submissions;
    let (ring, executor) = (&mut bench.ring, &mut bench.executor);
    assert!(
        executor
            .on_completion(ring, NOW, first.user, first.kind)
            .is_none()
    );
    let mut out = Vec::new();
    bench.ring.turn(Wait::No, &mut out).expect("a turn");
    assert!(out.is_empty());
    // The ring's own wake-up read may have been among them.
    let of_its_own = bench.ring.counters().submissions - before;
    assert!(of_its_own <= 1, "a flush went out after one write");

    let (ring, executor) = (&mut bench.ring, &mut bench.executor);
    assert!(
        executor
            .on_completion(ring, NOW, second.user, second.kind)
            .is_none()
    );
    let (heard, result) = bench.run(|_| ());
    assert_eq!(heard, [OPS.flush]);
    result.expect("a flush");
}

fn short_and_interrupted_writes_are_made_again_before_the_flush(engine: Engine) {
    for which in [OPS.data, OPS.mark] {
        for fault in [
            || Ok(0),
            || Ok(512),
            || errno(libc::EINTR),
            || errno(libc::EAGAIN),
        ] {
            let mut bench = Bench::start(engine);
            let mut faults = 3;
            let (heard, result) = bench.run(|done| {
                if done.user == which && faults > 0 {
                    faults -= 1;
                    set(done, fault());
                }
            });
            result.expect("a durable group");
            let (flush, writes) = heard.split_last().expect("operations");
            assert_eq!(*flush, OPS.flush);
            let four_times = [OPS.data; 4].into_iter().chain([OPS.mark; 4]);
            assert_eq!(sorted(writes), four_times.collect::<Vec<_>>());
        }
    }
}

fn a_write_that_never_gets_through_fails_its_group(engine: Engine) {
    let mut bench = Bench::start(engine);
    let (heard, result) = bench.run(|done| set(done, Ok(0)));
    let kind = result.expect_err("no success").kind();
    assert_eq!(kind, io::ErrorKind::WriteZero);
    assert!(!heard.contains(&OPS.flush));
}

fn any_other_failure_of_a_write_is_final_and_nothing_is_flushed(engine: Engine) {
    for error in [
        libc::EIO,
        libc::ENOSPC,
        libc::EDQUOT,
        libc::EFBIG,
        libc::EINVAL,
        libc::ENOMEM,
        libc::ECANCELED,
    ] {
        for which in [OPS.data, OPS.mark] {
            let mut bench = Bench::start(engine);
            let (heard, result) = bench.run(|done| {
                if done.user == which {
                    set(done, errno(error));
                }
            });
            assert_eq!(result.expect_err("it").raw_os_error(), Some(error));
            assert_eq!(sorted(&heard), [OPS.data, OPS.mark]);
        }
    }
}

fn a_flush_that_does_not_succeed_is_final_whatever_it_says(engine: Engine) {
    // EINTR too: nobody can tell what such a flush has reached, and a second one may say yes
    // without having written anything.
    for error in [
        libc::EIO,
        libc::ENOSPC,
        libc::EINTR,
        libc::EAGAIN,
        libc::ECANCELED,
    ] {
        let mut bench = Bench::start(engine);
        let (heard, result) = bench.run(|done| {
            if done.user == OPS.flush {
                set(done, errno(error));
            }
        });
        assert_eq!(result.expect_err("it").raw_os_error(), Some(error));
        assert_eq!(heard.len(), 3, "one flush, no second");
    }
}

fn the_next_group_is_written_meanwhile_and_has_a_flush_of_its_own(engine: Engine) {
    let (mut bench, flushed) = two_groups(engine);
    for done in bench.ends(2) {
        assert!(bench.hear(done).is_none());
    }
    // The flush before it began when this group was not written yet.
    assert!(!bench.executor.is_written());
    let first = bench.hear(flushed);
    first.expect("the first group").expect("a flush");
    assert!(bench.executor.is_written());
    let (heard, second) = bench.run(|_| ());
    assert_eq!(heard, [OPS.flush]);
    second.expect("a flush");
}

fn once_a_group_has_failed_nothing_is_heard_of_the_other(engine: Engine) {
    let (mut bench, mut flushed) = two_groups(engine);
    set(&mut flushed, errno(libc::EIO));
    let first = bench.hear(flushed);
    first.expect("the first group").expect_err("no flush");
    for done in bench.ends(2) {
        assert!(bench.hear(done).is_none());
    }
    assert!(!bench.executor.is_written(), "and no flush goes out");

    let (mut bench, flushed) = two_groups(engine);
    let mut writes = bench.ends(2);
    set(&mut writes[0], errno(libc::EIO));
    let ends = writes.into_iter().filter_map(|done| bench.hear(done));
    let ends: Vec<_> = ends.collect();
    assert!(matches!(&ends[..], [Err(_)]), "{ends:?}");
    assert!(bench.hear(flushed).is_none());
}

/// The operations of a group that nothing goes wrong with.
fn operations(method: FlushMethod) -> &'static [u64] {
    match method {
        FlushMethod::Dsync => &[OPS.data, OPS.mark],
        _ => &[OPS.data, OPS.mark, OPS.flush],
    }
}

fn every_method_makes_a_group_durable_by_its_own_operations(engine: Engine) {
    for method in FlushMethod::ALL {
        let mut bench = Bench::by(engine, method);
        let (heard, result) = bench.run(|_| ());
        result.expect("a durable group");
        assert_eq!(sorted(&heard), operations(method), "{method}");
    }
}

fn a_broken_chain_is_written_again_whole_before_it_counts(engine: Engine) {
    // What a kernel answers when the first write falls short: the rest is cancelled.
    let method = FlushMethod::Thread;
    for first in [|| Ok(512), || errno(libc::EINTR), || errno(libc::EAGAIN)] {
        let mut bench = Bench::by(engine, method);
        let mut left = 3;
        let (heard, result) = bench.run(|done| {
            if left > 0 {
                left -= 1;
                let to = if done.user == OPS.data {
                    first()
                } else {
                    errno(libc::ECANCELED)
                };
                set(done, to);
            }
        });
        result.expect("a durable group");
        assert_eq!(heard.len(), 6, "a second chain, and no third: {heard:?}");
        assert_eq!(heard.last(), Some(&OPS.flush));
    }
}

fn a_failure_anywhere_is_final_by_every_method(engine: Engine) {
    for method in FlushMethod::ALL {
        for which in operations(method) {
            let mut bench = Bench::by(engine, method);
            let (heard, result) = bench.run(|done| {
                if done.user == *which {
                    set(done, errno(libc::EIO));
                }
            });
            let error = result.expect_err("no success").raw_os_error();
            assert_eq!(error, Some(libc::EIO), "{method}");
            assert!(heard.len() <= 3, "nothing is tried again: {heard:?}");
        }
    }
}

fn an_operation_that_is_cancelled_for_no_reason_is_a_failure(engine: Engine) {
    let method = FlushMethod::Thread;
    let mut bench = Bench::by(engine, method);
    let (_, result) = bench.run(|done| {
        if done.user == OPS.flush {
            set(done, errno(libc::ECANCELED));
        }
    });
    let error = result.expect_err("no success").raw_os_error();
    assert_eq!(error, Some(libc::ECANCELED), "{method}");
}

pub fn all() -> Vec<crate::harness::Trial> {
    on_both_engines![
        the_flush_is_submitted_when_both_writes_have_ended_and_not_before,
        short_and_interrupted_writes_are_made_again_before_the_flush,
        a_write_that_never_gets_through_fails_its_group,
        any_other_failure_of_a_write_is_final_and_nothing_is_flushed,
        a_flush_that_does_not_succeed_is_final_whatever_it_says,
        the_next_group_is_written_meanwhile_and_has_a_flush_of_its_own,
        once_a_group_has_failed_nothing_is_heard_of_the_other,
        every_method_makes_a_group_durable_by_its_own_operations,
        a_broken_chain_is_written_again_whole_before_it_counts,
        a_failure_anywhere_is_final_by_every_method,
        an_operation_that_is_cancelled_for_no_reason_is_a_failure,
    ]
}
