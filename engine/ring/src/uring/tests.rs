//! Tests that need to look inside a ring: system calls that fail, and queues that are full.

use super::*;
use crate::buffer::AlignedBuf;
use crate::completion::{CompletionKind, Wait};
use crate::op;
use crate::setup::Engine;
use std::fs::File;
use std::os::fd::{AsRawFd, OwnedFd};
use std::time::{Duration, Instant};

impl Uring {
    fn write(
        &mut self,
        file: &Arc<OwnedFd>,
        position: u64,
        buf: AlignedBuf,
        user: u64,
        link: bool,
    ) {
        let op = Op::Write {
            file: file.clone(),
            position,
            buf,
            dsync: false,
        };
        self.queue_op(op, user, link);
    }

    fn fdatasync(&mut self, file: &Arc<OwnedFd>, user: u64) {
        self.queue_op(Op::Flush { file: file.clone() }, user, false);
    }

    fn recv(&mut self, socket: &Arc<OwnedFd>, buf: Vec<u8>, user: u64) {
        let socket = socket.clone();
        self.defer_submission(Op::Recv { socket, buf }, user, false);
    }
}

/// Creates an anonymous in-memory file.
fn scratch_file() -> Arc<OwnedFd> {
    // SAFETY: the name is a NUL-terminated constant.
    let fd = unsafe { libc::memfd_create(c"ring".as_ptr(), libc::MFD_CLOEXEC) };
    assert!(fd >= 0);
    Arc::new(op::accepted_socket(fd))
}

fn tiny() -> Uring {
    Uring::new(&RingConfig {
        engine: Engine::Uring,
        entries: 8,
        ..RingConfig::default()
    })
    .unwrap()
}

fn block(fill: u8) -> AlignedBuf {
    let mut buf = AlignedBuf::zeroed(4096);
    buf.fill(fill);
    buf
}

fn run(ring: &mut Uring, count: usize) -> Vec<Completion> {
    let mut out = Vec::new();
    while out.len() < count {
        ring.submit_and_wait(
            Wait::Until {
                timeout: Some(Duration::from_secs(10)),
            },
            &mut out,
        )
        .unwrap();
    }
    out
}

fn contents(file: &Arc<OwnedFd>) -> Vec<u8> {
    std::fs::read(format!("/proc/self/fd/{}", file.as_raw_fd())).unwrap()
}

fn failed_enter_keeps_the_operation_and_its_buffer() {
    // An entry left queued by a failed `io_uring_enter` is executed later. Freeing its buffer on
    // the error would write unrelated memory to disk.
    for errno in [
        libc::EAGAIN,
        libc::EBUSY,
        libc::EINTR,
        libc::ENOMEM,
        libc::EBADF,
    ] {
        let mut ring = tiny();
        let file = scratch_file();
        ring.write(&file, 0, block(7), 1, true);
        ring.fdatasync(&file, 2);
        ring.injected_enter_errors.push_back(errno);
        let mut out = Vec::new();
        let passing = errno != libc::EBADF;
        let result = ring.submit_and_wait(Wait::Until { timeout: None }, &mut out);
        assert_eq!(result.is_ok(), passing, "errno {errno}");
        assert!(out.is_empty());
        assert_eq!(Arc::strong_count(&file), 3, "the operations own the file");

        let done = run(&mut ring, 2);
        assert!(matches!(
            done[0].kind,
            CompletionKind::Wrote {
                result: Ok(4096),
                ..
            }
        ));
        assert!(matches!(done[1].kind, CompletionKind::Flushed(Ok(()))));
        assert_eq!(contents(&file), vec![7; 4096]);
    }
}

fn every_operation_ends_once_though_every_third_enter_fails() {
    let mut ring = tiny();
    let file = scratch_file();
    let mut seen = [0; 500];
    for user in 0..500 {
        ring.write(&file, user * 4096, block(user as u8), user, false);
    }
    let mut faults = [libc::EAGAIN, libc::EINTR, libc::EBUSY, libc::ENOMEM]
        .into_iter()
        .cycle();
    let mut out = Vec::new();
    for turn in 0.. {
        if turn % 3 == 0 {
            ring.injected_enter_errors.push_back(faults.next().unwrap());
        }
        ring.submit_and_wait(Wait::Until { timeout: None }, &mut out)
            .unwrap();
        for done in out.drain(..) {
            assert!(matches!(
                done.kind,
                CompletionKind::Wrote {
                    result: Ok(4096),
                    ..
                }
            ));
            seen[done.user as usize] += 1;
        }
        if seen.iter().all(|&count| count == 1) {
            break;
        }
    }
    let bytes = contents(&file);
    assert!(
        bytes
            .chunks(4096)
            .enumerate()
            .all(|(at, block)| block == [at as u8; 4096])
    );
}

fn every_flush_ends_though_its_submission_fails_and_the_queue_is_full() {
    // A flush that is tried only once, at the moment its write ends, is lost when the queue is full
    // just then, and the commit behind it waits for ever.
    let mut ring = tiny();
    let file = scratch_file();
    let mut flushed = 0;
    let mut out = Vec::new();
    for user in 0..300 {
        ring.write(&file, user * 4096, block(1), user, false);
    }
    for turn in 0.. {
        if flushed == 300 {
            break;
        }
        if turn % 4 == 0 && ring.injected_enter_errors.is_empty() {
            ring.injected_enter_errors
                .extend([libc::EBUSY, libc::EAGAIN]);
        }
        ring.submit_and_wait(Wait::Until { timeout: None }, &mut out)
            .unwrap();
        for done in out.drain(..) {
            match done.kind {
                CompletionKind::Wrote { result, .. } => {
                    assert_eq!(result.unwrap(), 4096);
                    ring.fdatasync(&file, done.user);
                }
                CompletionKind::Flushed(result) => {
                    result.unwrap();
                    flushed += 1;
                }
                other => panic!("{other:?}"),
            }
        }
    }
    assert!(ring.unsubmitted_ops.is_empty() && ring.in_flight_disk_ops == 0);
}

fn interrupted_receive_is_retried_with_its_buffer() {
    let (ours, theirs) = std::os::unix::net::UnixStream::pair().unwrap();
    let mut ring = tiny();
    let socket = Arc::new(OwnedFd::from(theirs));
    ring.recv(&socket, Vec::with_capacity(100), 7);
    // Simulate a submitted receive that a signal interrupted.
    let key = ring.unsubmitted_ops.pop_front().unwrap().key;
    ring.op_slab.get_mut(key).is_submitted = true;
    ring.in_flight_ops += 1;
    let mut out = Vec::new();
    ring.handle_completion(key, -libc::EINTR, 0, &mut out);
    assert!(out.is_empty(), "the caller hears nothing of it");

    io::Write::write_all(&mut &ours, b"hello").unwrap();
    let done = run(&mut ring, 1).remove(0);
    assert_eq!(done.user, 7);
    let CompletionKind::Received { buf, result } = done.kind else {
        panic!("{:?}", done.kind)
    };
    assert_eq!((result.unwrap(), &buf[..]), (5, &b"hello"[..]));
}

fn chain_is_never_cut_by_a_full_submission_queue() {
    // Seven writes leave room for one entry; the chain of three must go in later, but whole.
    let mut ring = tiny();
    let file = scratch_file();
    for user in 0..7 {
        ring.write(&file, user * 4096, block(1), user, false);
    }
    ring.write(&file, 0, block(2), 10, true);
    ring.write(&file, 4096, block(2), 11, true);
    ring.fdatasync(&file, 12);
    assert!(ring.fill_submission_queue(), "more waits than fits");
    assert_eq!(ring.uring.submission().len(), 7);
    assert_eq!(ring.unsubmitted_ops.len(), 3);
    assert_eq!(run(&mut ring, 10).len(), 10);
}

fn broken_chain_flushes_nothing() {
    let mut ring = tiny();
    let file = scratch_file();
    let read_only = Arc::new(OwnedFd::from(File::open("/proc/self/exe").unwrap()));
    ring.write(&read_only, 0, block(1), 1, true);
    ring.write(&file, 0, block(2), 2, true);
    ring.fdatasync(&file, 3);
    let mut done = run(&mut ring, 3);
    done.sort_by_key(|done| done.user);
    let errno = |kind: &CompletionKind| match kind {
        CompletionKind::Wrote {
            result: Err(error), ..
        } => error.raw_os_error(),
        CompletionKind::Flushed(Err(error)) => error.raw_os_error(),
        other => panic!("{other:?}"),
    };
    assert_eq!(errno(&done[0].kind), Some(libc::EBADF));
    assert_eq!(errno(&done[1].kind), Some(libc::ECANCELED));
    assert_eq!(errno(&done[2].kind), Some(libc::ECANCELED));
    assert!(contents(&file).is_empty());
}

fn disk_operations_never_exceed_the_completion_queue() {
    let mut ring = tiny();
    let file = scratch_file();
    for user in 0..200 {
        ring.write(&file, user * 4096, block(1), user, true);
        ring.fdatasync(&file, user);
    }
    let mut out = Vec::new();
    while out.len() < 400 {
        ring.submit_and_wait(Wait::Until { timeout: None }, &mut out)
            .unwrap();
        assert!(ring.in_flight_disk_ops <= ring.in_flight_disk_ops_max);
        let waiting = ring.unsubmitted_ops.len() + ring.in_flight_disk_ops;
        assert_eq!(waiting + out.len(), 400, "each operation is in one place");
    }
    assert_eq!(ring.counters().overflows, 0);
    assert_eq!(ring.in_flight_disk_ops, 0);
}

fn late_write_of_an_old_wake_up_does_not_swallow_the_next() {
    // A waker saw the loop asleep, but its eventfd write arrived after the loop had woken for
    // another reason. That consumes the pending read, so the loop must arm a new one before
    // sleeping.
    let mut ring = tiny();
    let mut out = Vec::new();
    ring.submit_and_wait(Wait::No, &mut out).unwrap();
    ring.wake_state.signal_eventfd();
    ring.enter_kernel_and_handle_errors(0).unwrap();
    assert!(
        !ring.uring.completion().is_empty(),
        "the late write ended the read"
    );

    let state = ring.wake_state.clone();
    let waker = ring.waker();
    let other = std::thread::spawn(move || {
        while !state.is_asleep() {
            std::hint::spin_loop();
        }
        waker.wake();
    });
    ring.submit_and_wait(
        Wait::Until {
            timeout: Some(Duration::from_secs(5)),
        },
        &mut out,
    )
    .unwrap();
    assert_eq!(ring.counters().wakes, 1);
    assert!(ring.counters().completions >= 2, "the wait timed out");
    other.join().unwrap();
}

fn completions_beyond_the_queue_are_fetched_from_the_kernel() {
    // Receiving from a file fails at once: 200 completions for 32 places before we look.
    let mut ring = tiny();
    let file = scratch_file();
    for user in 0..200 {
        ring.recv(&file, Vec::with_capacity(1), user);
    }
    while ring.fill_submission_queue() {
        ring.enter_kernel_and_handle_errors(0).unwrap();
    }
    let mut users: Vec<_> = run(&mut ring, 200).iter().map(|done| done.user).collect();
    users.sort_unstable();
    assert!(users.into_iter().eq(0..200));
    assert!(
        ring.counters().overflows > 0,
        "the test did not reach the overflow list"
    );
}

fn incomplete_linked_chain_is_refused() {
    crate::harness::assert_panics("waits for its last operation", || {
        let mut ring = tiny();
        ring.write(&scratch_file(), 0, block(1), 1, true);
        let _ = ring.submit_and_wait(Wait::No, &mut Vec::new());
    });
}

#[allow(clippy::disallowed_methods)] // measures the sleep
fn a_sleep_ends_at_the_earliest_deadline_and_timers_serve_many_sleeps() {
    let mut ring = Uring::new(&RingConfig {
        engine: Engine::Uring,
        entries: 8,
        ..RingConfig::default()
    })
    .unwrap();
    let mut out = Vec::new();
    let start = Instant::now();
    for ms in [30_000, 20] {
        ring.arm_timer(Some(Duration::from_millis(ms)));
    }
    while start.elapsed() < Duration::from_millis(20) {
        let timeout = Some(Duration::from_secs(20));
        ring.submit_and_wait(Wait::Until { timeout }, &mut out)
            .unwrap();
    }
    assert!(
        start.elapsed() < Duration::from_secs(5),
        "the nearer timer ended the sleep"
    );
    let before = ring.counters().submissions;
    let waker = ring.waker();
    for _ in 0..100 {
        waker.wake();
        let timeout = Some(Duration::from_secs(10));
        ring.submit_and_wait(Wait::Until { timeout }, &mut out)
            .unwrap();
    }
    let timers = ring.counters().submissions - before;
    assert!(
        timers <= 2,
        "{timers} operations for 100 sleeps of the same length"
    );
    assert!(out.is_empty());
}

/// Ends `op` with `errno` as if the kernel had, and returns the error that the caller sees.
fn error_after(ring: &mut Uring, op: Op, errno: i32) -> Option<i32> {
    let key = ring.op_slab.insert_submitted(op, 1, 0);
    ring.in_flight_ops += 1;
    ring.in_flight_disk_ops += 1;
    let mut out = Vec::new();
    ring.handle_completion(key, -errno, 0, &mut out);
    match out.pop().unwrap_or_else(|| run(ring, 1).remove(0)).kind {
        CompletionKind::Wrote { result, .. } => result.err()?.raw_os_error(),
        CompletionKind::Flushed(result) => result.err()?.raw_os_error(),
        other => panic!("{other:?}"),
    }
}

fn only_an_operation_that_cannot_have_flushed_is_rerouted() {
    let mut ring = tiny();
    for errno in 1..=libc::EHWPOISON {
        let file = scratch_file();
        let write = |dsync| Op::Write {
            file: file.clone(),
            position: 0,
            buf: block(7),
            dsync,
        };
        let expected = Some(errno).filter(|errno| *errno != libc::ECANCELED);
        let flush = Op::Flush { file: file.clone() };
        assert_eq!(error_after(&mut ring, flush, errno), expected);
        assert_eq!(error_after(&mut ring, write(true), errno), expected);
        let expected = expected.filter(|errno| *errno != libc::ENOMEM);
        assert_eq!(error_after(&mut ring, write(false), errno), expected);
        assert_eq!(contents(&file) == [7; 4096], expected.is_none());
    }
    assert_eq!(ring.rerouted_disk_op_count, 4);
}

fn a_rerouted_flush_that_fails_reports_its_own_error() {
    let file = Arc::new(File::open("/dev/null").unwrap().into());
    let error = error_after(&mut tiny(), Op::Flush { file }, libc::ECANCELED);
    assert_eq!(error, Some(libc::EINVAL));
}

fn operations_return_to_the_kernel_between_two_chains() {
    let mut ring = tiny();
    let file = scratch_file();
    error_after(&mut ring, Op::Flush { file: file.clone() }, libc::ECANCELED);
    ring.disk_offload.as_mut().unwrap().forced_offloads_left = 1;
    for pooled in [2, 0] {
        ring.write(&file, 0, block(7), 1, true);
        ring.fdatasync(&file, 2);
        assert_eq!(ring.disk_offload.as_ref().unwrap().queued_ops.len(), pooled);
        run(&mut ring, 2);
    }
}

fn kernel_workers_stay_within_the_affinity_of_their_thread() {
    use rustix::thread::{CpuSet, sched_getcpu, sched_setaffinity};
    let mut only = CpuSet::new();
    only.set(sched_getcpu());
    sched_setaffinity(None, &only).unwrap();
    let mut ring = tiny();
    ring.fdatasync(&scratch_file(), 1);
    run(&mut ring, 1);
    // Other tests have workers too, and in a PID namespace no name identifies the owner.
    let mut tasks = std::fs::read_dir("/proc/self/task").unwrap().flatten();
    assert!(tasks.any(|task| {
        let read = |file| std::fs::read_to_string(task.path().join(file)).unwrap_or_default();
        let allowed = format!("Cpus_allowed_list:\t{}\n", sched_getcpu());
        read("comm").starts_with("iou-wrk") && read("status").contains(&allowed)
    }));
}

pub(crate) fn all() -> Vec<crate::harness::Trial> {
    tests![IO_URING:
        only_an_operation_that_cannot_have_flushed_is_rerouted,
        a_rerouted_flush_that_fails_reports_its_own_error,
        operations_return_to_the_kernel_between_two_chains,
        kernel_workers_stay_within_the_affinity_of_their_thread,
        failed_enter_keeps_the_operation_and_its_buffer,
        every_operation_ends_once_though_every_third_enter_fails,
        every_flush_ends_though_its_submission_fails_and_the_queue_is_full,
        interrupted_receive_is_retried_with_its_buffer,
        chain_is_never_cut_by_a_full_submission_queue,
        broken_chain_flushes_nothing,
        disk_operations_never_exceed_the_completion_queue,
        late_write_of_an_old_wake_up_does_not_swallow_the_next,
        completions_beyond_the_queue_are_fetched_from_the_kernel,
        incomplete_linked_chain_is_refused,
        a_sleep_ends_at_the_earliest_deadline_and_timers_serve_many_sleeps,
    ]
}
