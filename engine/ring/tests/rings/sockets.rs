//! Connections over loopback.

use crate::common;
use fastrand::Rng;

use common::{PATIENCE, ring, run, shared};
use quorate_ring::{Completion, CompletionKind, Engine, Ring, Wait};
use std::collections::HashMap;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

pub fn all() -> Vec<crate::harness::Trial> {
    on_both_engines![
        echo_returns_what_each_client_sent,
        tiny_ring_serves_more_connections_than_its_queues_hold,
        connect_reaches_a_listener_or_reports_a_refusal,
        connect_that_nobody_answers_ends_when_it_is_shut_down,
        receive_appends_to_the_buffer,
        quiet_sends_into_a_full_socket_lose_nothing,
        large_send_goes_in_parts_and_loses_nothing,
        quiet_send_is_reported_with_the_next_completion_or_timeout,
        send_to_a_closed_connection_is_an_error_not_a_signal,
        dropping_the_ring_cancels_its_receives_and_accepts,
    ]
}

fn listen() -> (Arc<OwnedFd>, SocketAddr) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    (shared(listener), address)
}

fn tcp_socket() -> Arc<OwnedFd> {
    let family = rustix::net::AddressFamily::INET;
    let kind = rustix::net::SocketType::STREAM;
    shared(rustix::net::socket(family, kind, None).unwrap())
}

fn pair() -> (TcpStream, Arc<OwnedFd>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let ours = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
    (ours, shared(listener.accept().unwrap().0))
}

const LISTENER: u64 = 0;

/// Echoes on every connection until all were closed by their clients.
struct EchoServer {
    ring: Ring,
    listener: Arc<OwnedFd>,
    sockets: HashMap<u64, Arc<OwnedFd>>,
    accepted: u64,
}

impl EchoServer {
    fn serve(&mut self, connections: u64) {
        let mut out = Vec::new();
        self.ring.accept(&self.listener, LISTENER);
        while self.accepted < connections || !self.sockets.is_empty() {
            self.ring.turn(PATIENCE, &mut out).unwrap();
            for done in std::mem::take(&mut out) {
                self.on_completion(done);
            }
        }
    }

    fn on_completion(&mut self, done: Completion) {
        let user = done.user;
        match done.kind {
            CompletionKind::Accepted { socket } => {
                self.accepted += 1;
                rustix::net::sockopt::set_tcp_nodelay(&socket, true).unwrap();
                let socket = Arc::new(socket);
                self.ring
                    .recv(&socket, Vec::with_capacity(1000), self.accepted);
                self.sockets.insert(self.accepted, socket);
            }
            CompletionKind::AcceptEnded { .. } => self.ring.accept(&self.listener, LISTENER),
            CompletionKind::Received { buf, result } => match result.unwrap() {
                0 => drop(self.sockets.remove(&user)),
                _ => self.ring.send(&self.sockets[&user], buf, 0, user),
            },
            CompletionKind::Sent { mut buf, result } => {
                assert_eq!(result.unwrap(), buf.len());
                buf.clear();
                self.ring.recv(&self.sockets[&user], buf, user);
            }
            other => panic!("{other:?}"),
        }
    }
}

fn echo_client(address: SocketAddr, seed: u64, rounds: usize) {
    let mut stream = TcpStream::connect(address).unwrap();
    let mut numbers = Rng::with_seed(seed);
    for _ in 0..rounds {
        let sent: Vec<u8> = (0..1 + numbers.u64(..3000))
            .map(|_| numbers.u64(..256) as u8)
            .collect();
        stream.write_all(&sent).unwrap();
        let mut got = vec![0; sent.len()];
        stream.read_exact(&mut got).unwrap();
        assert!(sent == got);
    }
}

fn echo_returns_what_each_client_sent(engine: Engine) {
    let (listener, address) = listen();
    let clients: Vec<_> = (1..=4)
        .map(|seed| thread::spawn(move || echo_client(address, seed, 200)))
        .collect();
    EchoServer {
        ring: ring(engine, 64),
        listener,
        sockets: HashMap::new(),
        accepted: 0,
    }
    .serve(4);
    clients
        .into_iter()
        .for_each(|client| client.join().unwrap());
}

fn tiny_ring_serves_more_connections_than_its_queues_hold(engine: Engine) {
    // 120 connections on 8 entries (32 completions): all answer in bursts, and each is served.
    let (listener, address) = listen();
    let clients = thread::spawn(move || {
        let mut streams: Vec<_> = (0..120)
            .map(|_| TcpStream::connect(address).unwrap())
            .collect();
        for round in 0..20u8 {
            streams
                .iter_mut()
                .for_each(|stream| stream.write_all(&[round; 100]).unwrap());
            for stream in &mut streams {
                let mut got = [0; 100];
                stream.read_exact(&mut got).unwrap();
                assert_eq!(got, [round; 100]);
            }
        }
    });
    let mut server = EchoServer {
        ring: ring(engine, 8),
        listener,
        sockets: HashMap::new(),
        accepted: 0,
    };
    server.serve(120);
    clients.join().unwrap();
}

fn connect_reaches_a_listener_or_reports_a_refusal(engine: Engine) {
    let (listener, address) = listen();
    let mut ring = ring(engine, 8);
    ring.accept(&listener, 1);
    ring.connect(&tcp_socket(), address, 2);
    let done = run(&mut ring, 2);
    assert!(
        done.iter()
            .any(|done| matches!(done.kind, CompletionKind::Accepted { .. }))
    );
    assert!(
        done.iter()
            .any(|done| matches!(done.kind, CompletionKind::Connected(Ok(()))))
    );

    let (closed, address) = listen();
    drop(closed);
    ring.connect(&tcp_socket(), address, 3);
    let kind = run(&mut ring, 1).remove(0).kind;
    let CompletionKind::Connected(Err(error)) = kind else {
        panic!("{kind:?}")
    };
    assert_eq!(error.raw_os_error(), Some(libc::ECONNREFUSED));
}

/// Creates a listener with a full backlog, so that connects hang. Also returns the connections that
/// fill it.
fn deaf() -> (OwnedFd, SocketAddr, Vec<TcpStream>) {
    use rustix::net::{AddressFamily, SocketType, bind, getsockname, listen, socket};
    let socket = socket(AddressFamily::INET, SocketType::STREAM, None).unwrap();
    bind(&socket, &SocketAddr::from(([127, 0, 0, 1], 0))).unwrap();
    listen(&socket, 0).unwrap();
    let address = SocketAddr::try_from(getsockname(&socket).unwrap()).unwrap();
    let patience = Duration::from_millis(200);
    let fill = (0..10).map_while(|_| TcpStream::connect_timeout(&address, patience).ok());
    let fill: Vec<_> = fill.collect();
    assert!(fill.len() < 10, "it still listens");
    (socket, address, fill)
}

/// Returns the next completion, or panics after 20 s. A wrongly restarted connect would take two
/// minutes to fail.
fn run_briefly(ring: &mut Ring) -> Completion {
    let mut out = Vec::new();
    let patience = Wait::Until {
        timeout: Some(Duration::from_secs(4)),
    };
    for _ in 0..5 {
        ring.turn(patience, &mut out).unwrap();
        if let Some(done) = out.pop() {
            return done;
        }
    }
    panic!("the connection attempt goes on");
}

fn connect_that_nobody_answers_ends_when_it_is_shut_down(engine: Engine) {
    let (_socket, address, _fill) = deaf();
    let mut ring = ring(engine, 8);
    let socket = tcp_socket();
    ring.connect(&socket, address, 1);
    let mut out = Vec::new();
    ring.turn(Wait::No, &mut out).unwrap();
    assert!(out.is_empty());
    // This returns `ENOTCONN` but still aborts the connect.
    let _ = rustix::net::shutdown(&socket, rustix::net::Shutdown::Both);
    let kind = run_briefly(&mut ring).kind;
    assert!(
        matches!(kind, CompletionKind::Connected(Err(_))),
        "{kind:?}"
    );
}

fn receive_appends_to_the_buffer(engine: Engine) {
    let (ours, socket) = pair();
    let mut ring = ring(engine, 8);
    let mut buf = Vec::with_capacity(6);
    buf.extend_from_slice(b"abc");
    let capacity = buf.capacity();
    (&ours).write_all(b"defghijklmnop").unwrap();
    ring.recv(&socket, buf, 1);
    let kind = run(&mut ring, 1).remove(0).kind;
    let CompletionKind::Received { buf, result } = kind else {
        panic!("{kind:?}")
    };
    assert_eq!(result.unwrap(), capacity - 3);
    assert_eq!(buf, &b"abcdefghijklmnop"[..capacity]);
}

fn quiet_send_is_reported_with_the_next_completion_or_timeout(engine: Engine) {
    let users = |out: &[Completion]| out.iter().map(|done| done.user).collect::<Vec<_>>();
    let (mut ours, socket) = pair();
    let mut ring = ring(engine, 8);
    ring.recv(&socket, Vec::with_capacity(4), 1);
    ring.send_quietly(&socket, b"ping".to_vec(), 2);
    let answering = thread::spawn(move || {
        ours.read_exact(&mut [0; 4]).unwrap();
        // Give the ring time to go back to sleep.
        ours.set_read_timeout(Some(Duration::from_millis(50)))
            .unwrap();
        ours.read(&mut [0]).unwrap_err();
        ours.write_all(b"pong").unwrap();
        ours
    });
    let mut out = Vec::new();
    ring.turn(PATIENCE, &mut out).unwrap();
    if engine == Engine::Uring {
        assert_eq!(users(&out), [1, 2], "the send alone ended the wait");
        assert_eq!(ring.counters().enters, 1);
    }
    while out.len() < 2 {
        ring.turn(PATIENCE, &mut out).unwrap();
    }
    ring.send_quietly(&socket, b"bye".to_vec(), 3);
    let timeout = Some(Duration::from_millis(20));
    out.clear();
    ring.turn(Wait::Until { timeout }, &mut out).unwrap();
    assert_eq!(users(&out), [3]);
    // A quiet send must not delay a wake-up.
    ring.send_quietly(&socket, b"bye".to_vec(), 4);
    ring.waker().wake();
    ring.turn(PATIENCE, &mut out).unwrap();
    assert_eq!(users(&out), [3, 4]);
    drop(answering.join().unwrap());
}

fn quiet_sends_into_a_full_socket_lose_nothing(engine: Engine) {
    // Long sends are cut short, and single bytes are refused as a whole.
    for (length, count) in [(50_001, 20), (1, 2_000)] {
        let (mut ours, socket) = pair();
        rustix::net::sockopt::set_socket_send_buffer_size(&socket, 4096).unwrap();
        rustix::net::sockopt::set_tcp_nodelay(&socket, true).unwrap();
        ours.set_nonblocking(true).unwrap();
        let mut ring = ring(engine, 8);
        let mut sent = Vec::new();
        while let Ok(count) =
            rustix::net::send(&socket, &[0; 999], rustix::net::SendFlags::DONTWAIT)
        {
            sent.resize(sent.len() + count, 0);
        }
        let mut received = Vec::new();
        let mut out = Vec::new();
        for number in 0..count {
            let mut rest = vec![number as u8; length];
            sent.extend(&rest);
            while !rest.is_empty() {
                ring.send_quietly(&socket, rest, 1);
                ring.turn(Wait::No, &mut out).unwrap();
                while out.is_empty() {
                    ours.read_to_end(&mut received).unwrap_err();
                    ring.turn(Wait::No, &mut out).unwrap();
                }
                let CompletionKind::Sent { buf, result } = out.remove(0).kind else {
                    panic!("only sends are in flight");
                };
                rest = buf[result.unwrap()..].to_vec();
            }
        }
        drop((ring, socket));
        ours.set_nonblocking(false).unwrap();
        ours.read_to_end(&mut received).unwrap();
        assert!(
            received == sent,
            "{} of {} bytes",
            received.len(),
            sent.len()
        );
    }
}

fn large_send_goes_in_parts_and_loses_nothing(engine: Engine) {
    let (mut ours, socket) = pair();
    let mut ring = ring(engine, 8);
    let sent: Vec<u8> = (0..8_000_000u32).map(|at| (at >> 4) as u8).collect();
    let reader = thread::spawn(move || {
        let mut got = vec![0; 8_000_000 - 17];
        ours.read_exact(&mut got).unwrap();
        got
    });
    let mut buf = sent.clone();
    let mut from = 17;
    while from < buf.len() {
        let left = buf.len() - from;
        ring.send(&socket, buf, from, 1);
        let CompletionKind::Sent {
            buf: back,
            result: Ok(count),
        } = run(&mut ring, 1).remove(0).kind
        else {
            panic!("it was not sent");
        };
        assert_eq!(count, left.min(64 * 1024));
        (buf, from) = (back, from + count);
    }
    assert!(reader.join().unwrap() == sent[17..]);
}

fn send_to_a_closed_connection_is_an_error_not_a_signal(engine: Engine) {
    let (ours, socket) = pair();
    drop(ours);
    let mut ring = ring(engine, 8);
    let failed = (0..20).any(|_| {
        ring.send(&socket, vec![1; 100], 0, 1);
        let kind = run(&mut ring, 1).remove(0).kind;
        matches!(kind, CompletionKind::Sent { result: Err(_), .. })
    });
    assert!(failed);
}

fn dropping_the_ring_cancels_its_receives_and_accepts(engine: Engine) {
    let (ours, socket) = pair();
    let (listener, address) = listen();
    let mut ring = ring(engine, 8);
    ring.recv(&socket, Vec::with_capacity(100), 1);
    ring.accept(&listener, 2);
    ring.turn(Wait::No, &mut Vec::new()).unwrap();
    let mut waiting = TcpStream::connect(address).unwrap();
    drop(ring);
    assert_eq!(Arc::strong_count(&socket), 1, "nothing was leaked");
    assert_eq!(Arc::strong_count(&listener), 1);
    // A connection that nobody saw was closed, not forgotten.
    drop(listener);
    assert!(matches!(waiting.read(&mut [0; 1]), Ok(0) | Err(_)));
    drop(ours);
}
