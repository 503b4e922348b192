//! Tests the fallback to the address from which a voter with a stale host name is connected.

use super::*;
use quorate_wire::describe_cluster::VoterSource;

const HOST: &str = "peer.example";

/// A node whose name for voter 2 leads to a closed port.
struct StaleName {
    bench: Bench,
    stale_address: SocketAddr,
    _stale_socket: OwnedFd,
    /// The socket of voter 2, which refuses connections until [`Self::listen`] is called.
    source_socket: OwnedFd,
    port: u16,
}

impl StaleName {
    fn new() -> Self {
        let (source_socket, source_address) = bound();
        let (stale_socket, stale_address) = bound_to([127, 0, 0, 2]);
        Self {
            bench: Bench::new(),
            stale_address,
            _stale_socket: stale_socket,
            source_socket,
            port: source_address.port(),
        }
    }

    fn listen(&self) -> TcpListener {
        rustix::net::listen(&self.source_socket, 8).unwrap();
        let listener = TcpListener::from(self.source_socket.try_clone().unwrap());
        listener.set_nonblocking(true).unwrap();
        listener
    }

    /// Reports that the process `start_id` of voter 2 is connected from 127.0.0.1.
    fn report(&mut self, start_id: i64, ms: u64) {
        let now = Instant(0).plus_ms(ms);
        self.bench.peers.flush(&mut self.bench.ring, now);
        self.bench.peers.learn_voter_sources(&[VoterSource {
            node_id: 2,
            start_id,
            ip: "127.0.0.1".into(),
        }]);
    }

    fn dial(&mut self, ms: u64) {
        self.bench.send(HOST, self.port, ms);
        self.bench
            .on_resolved(HOST, self.port, &[self.stale_address]);
    }

    fn wait_for_failure(&mut self, ms: u64) {
        let mut events = Vec::new();
        for _ in 0..500 {
            self.bench.turn(ms);
            self.bench.peers.take_events(&mut events);
            if (events.iter()).any(|event| matches!(event, PeerEvent::Failed { .. })) {
                return;
            }
        }
        panic!("the link has not failed");
    }

    /// Creates a node that has dialled the source in vain at time 0.
    fn with_failed_source() -> Self {
        let mut node = Self::new();
        node.report(7, 0);
        node.dial(0);
        node.wait_for_failure(0);
        node
    }
}

#[test]
fn failed_source_is_dialled_again_after_a_pause() {
    let mut node = StaleName::with_failed_source();
    let listener = node.listen();

    node.report(7, 4_999);
    node.dial(4_999);
    node.wait_for_failure(4_999);
    assert!(listener.accept().is_err(), "only the name is dialled");

    node.report(7, 5_000);
    node.dial(5_000);
    node.bench.connects_to(&listener, 5_000);
}

#[test]
fn failed_source_is_not_dialled_again_if_its_process_is_no_longer_connected() {
    let mut node = StaleName::with_failed_source();
    let listener = node.listen();
    node.dial(60_000);
    node.wait_for_failure(60_000);
    assert!(listener.accept().is_err(), "only the name is dialled");
}

#[test]
fn failure_to_reach_an_old_process_does_not_count_against_the_source_of_its_successor() {
    let mut node = StaleName::new();
    node.report(7, 0);
    node.dial(0);
    node.report(8, 0);
    node.wait_for_failure(0);

    let listener = node.listen();
    node.dial(1);
    node.bench.connects_to(&listener, 1);
}
