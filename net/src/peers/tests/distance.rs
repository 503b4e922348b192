//! Tests when a new request replaces the link to a near or a distant peer.

use super::forward::Leader;
use super::*;

/// A peer whose link was opened at time 0, and has connected after `round_trip_ms`.
struct ConnectedPeer {
    bench: Bench,
    server: Leader,
}

impl ConnectedPeer {
    fn new(round_trip_ms: u64) -> Self {
        let (bench, server) = (Bench::new(), Leader::new());
        let mut peer = Self { bench, server };
        peer.send(0);
        while peer.link().state != LinkState::Up {
            peer.bench.turn(round_trip_ms);
        }
        peer
    }

    fn link(&self) -> &Link {
        let peers = &self.bench.peers;
        peers.links[peers.link_index_by_peer[&2]].as_ref().unwrap()
    }

    /// Sends a request at `ms`, and returns whether the first link is still in use.
    fn send(&mut self, ms: u64) -> bool {
        let port = self.server.listener.local_addr().unwrap().port();
        self.bench.send("127.0.0.1", port, ms);
        self.link().opened_at == Instant(0)
    }

    /// Completes the handshake at `ms`. The request that follows gets no response.
    fn complete_handshake(&mut self, ms: u64) {
        while self.link().in_flight_requests.is_empty() {
            self.server.turn();
            self.bench.turn(ms);
        }
    }
}

#[test]
fn handshake_gets_a_second_or_two_round_trips() {
    let cases = [
        (1, 999, true),
        (1, 1_000, false),
        (800, 2_399, true),
        (800, 2_400, false),
    ];
    for (round_trip_ms, request_at_ms, is_kept) in cases {
        let mut peer = ConnectedPeer::new(round_trip_ms);
        assert_eq!(peer.send(request_at_ms), is_kept, "at {request_at_ms} ms");
    }
}

#[test]
fn new_request_waits_behind_an_unanswered_one_only_on_a_distant_link() {
    let cases = [(80, 161, false), (800, 3_199, true), (800, 3_200, false)];
    for (round_trip_ms, request_at_ms, is_kept) in cases {
        let mut peer = ConnectedPeer::new(round_trip_ms);
        peer.complete_handshake(2 * round_trip_ms);
        assert_eq!(peer.send(request_at_ms), is_kept, "at {request_at_ms} ms");
    }
}
