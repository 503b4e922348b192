//! Tests specific to the thread engine: descriptor reuse, the accept limit and the worker pool.

use super::*;
use crate::buffer::AlignedBuf;
use crate::completion::CompletionKind;
use std::io::Write;
use std::net::{TcpListener, TcpStream};
use std::os::fd::{AsRawFd, OwnedFd};

fn run(ring: &mut ThreadsBackend, count: usize) -> Vec<Completion> {
    let mut out = Vec::new();
    while out.len() < count {
        let timeout = Some(Duration::from_secs(10));
        let before = out.len();
        ring.submit_and_wait(Wait::Until { timeout }, &mut out)
            .unwrap();
        assert!(
            out.len() > before || ring.counters.wakes > 0,
            "nothing came"
        );
    }
    out
}

fn pair() -> (TcpStream, Arc<OwnedFd>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let ours = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
    (ours, Arc::new(listener.accept().unwrap().0.into()))
}

fn receive(ring: &mut ThreadsBackend, socket: &Arc<OwnedFd>, user: u64) {
    let socket = socket.clone();
    let buf = Vec::with_capacity(100);
    ring.queue_op(Op::Recv { socket, buf }, user, false);
}

fn a_descriptor_number_that_is_used_again_is_watched_again() {
    // epoll drops a closed socket, so assuming that its number is still registered would hang.
    let mut ring = ThreadsBackend::new().unwrap();
    let mut numbers = Vec::new();
    let mut used_again = 0;
    // Other tests of this process open files in between.
    for round in 0..5_000 {
        let (mut ours, socket) = pair();
        let number = socket.as_raw_fd();
        used_again += u32::from(numbers.contains(&number));
        numbers.push(number);
        receive(&mut ring, &socket, round);
        ring.submit_and_wait(Wait::No, &mut Vec::new()).unwrap();
        drop(socket);
        ours.write_all(b"hello").unwrap();
        let done = run(&mut ring, 1).remove(0);
        assert_eq!(done.user, round);
        let received = matches!(done.kind, CompletionKind::Received { result: Ok(5), .. });
        assert!(received, "{:?}", done.kind);
        if used_again >= 10 {
            return;
        }
    }
    panic!("hardly any number came twice: {numbers:?}");
}

fn receives_of_one_socket_end_in_order() {
    let (mut ours, socket) = pair();
    let mut ring = ThreadsBackend::new().unwrap();
    (1..=3).for_each(|user| receive(&mut ring, &socket, user));
    ring.submit_and_wait(Wait::No, &mut Vec::new()).unwrap();
    for user in 1..=3 {
        ours.write_all(&[user; 7]).unwrap();
        let done = run(&mut ring, 1).remove(0);
        assert_eq!(done.user, u64::from(user));
    }
}

fn backlog_larger_than_one_accept_batch_is_drained() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let clients: Vec<_> = (0..120)
        .map(|_| TcpStream::connect(address).unwrap())
        .collect();
    let mut ring = ThreadsBackend::new().unwrap();
    let listener = Arc::new(OwnedFd::from(listener));
    ring.queue_op(Op::Accept { listener }, 1, false);
    let accepted = run(&mut ring, clients.len());
    let all = accepted
        .iter()
        .all(|done| matches!(done.kind, CompletionKind::Accepted { .. }));
    assert!(all);
}

fn broken_chain_skips_its_flush_and_completes_every_op() {
    let read_only = Arc::new(OwnedFd::from(
        std::fs::File::open("/proc/self/exe").unwrap(),
    ));
    let mut ring = ThreadsBackend::new().unwrap();
    let write = |file: &Arc<OwnedFd>| Op::Write {
        file: file.clone(),
        position: 0,
        buf: AlignedBuf::zeroed(4096),
        dsync: false,
    };
    ring.queue_op(write(&read_only), 1, true);
    ring.queue_op(write(&read_only), 2, true);
    let file = read_only.clone();
    ring.queue_op(Op::Flush { file }, 3, false);
    let done = run(&mut ring, 3);
    let errno = |kind: &CompletionKind| match kind {
        CompletionKind::Wrote { result, .. } => result.as_ref().unwrap_err().raw_os_error(),
        CompletionKind::Flushed(result) => result.as_ref().unwrap_err().raw_os_error(),
        other => panic!("{other:?}"),
    };
    let ends: Vec<_> = done
        .iter()
        .map(|done| (done.user, errno(&done.kind)))
        .collect();
    let cancelled = Some(libc::ECANCELED);
    assert_eq!(
        ends,
        [(1, Some(libc::EBADF)), (2, cancelled), (3, cancelled)]
    );
    assert_eq!(Arc::strong_count(&read_only), 1, "the operations let go");
}

fn a_ring_without_disk_operations_has_no_threads() {
    let (mut ours, socket) = pair();
    let mut ring = ThreadsBackend::new().unwrap();
    receive(&mut ring, &socket, 1);
    ours.write_all(b"hello").unwrap();
    run(&mut ring, 1);
    assert_eq!(ring.disk_pool.workers_count(), 0);
}

pub(crate) fn all() -> Vec<crate::harness::Trial> {
    tests![NOTHING:
        a_descriptor_number_that_is_used_again_is_watched_again,
        receives_of_one_socket_end_in_order,
        backlog_larger_than_one_accept_batch_is_drained,
        broken_chain_skips_its_flush_and_completes_every_op,
        a_ring_without_disk_operations_has_no_threads,
    ]
}
