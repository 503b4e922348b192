//! Tests that links to voters open while the name server is unavailable.

use super::*;
use quorate_raft::{ReplicaKey, Voter};
use std::io;

const HOST: &str = "peer.example";
const PORT: u16 = 9093;

impl Bench {
    /// Creates a node that has resolved voter 2 to `address`, but has never connected to it.
    fn knowing(address: SocketAddr) -> Self {
        let mut bench = Self::new();
        bench.check_names(0);
        assert_eq!(bench.look_ups(), [HOST]);
        bench.on_resolved(HOST, PORT, &[address]);
        bench
    }

    fn check_names(&mut self, ms: u64) {
        let voters = [(1, "own.example"), (2, HOST), (3, "127.0.0.1")].map(|(id, host)| Voter {
            key: ReplicaKey {
                id,
                directory_id: DirectoryId([1; 16]),
            },
            endpoint: Endpoint {
                host: host.into(),
                port: PORT,
            },
        });
        let now = Instant(0).plus_ms(ms);
        assert!(self.peers.is_dns_refresh_due(now));
        self.peers
            .refresh_dns(&mut self.ring, now, &VoterSet::new(voters.into()));
    }

    fn fail_lookup(&mut self, text: &str) {
        let endpoint = Endpoint {
            host: HOST.into(),
            port: PORT,
        };
        self.peers
            .on_resolved(&mut self.ring, &endpoint, Err(io::Error::other(text)));
    }
}

#[test]
fn peer_connection_uses_the_cached_address_while_dns_hangs() {
    let (listener, address) = listen();
    let mut bench = Bench::knowing(address);
    bench.send(HOST, PORT, 500);
    assert_eq!(bench.peers.next_deadline(), Some(Instant(0).plus_ms(600)));
    bench.check_names(600);
    assert_eq!(bench.peers.next_deadline(), None);
    bench.connects_to(&listener, 600);
}

#[test]
fn cached_voter_address_survives_an_hour_of_dns_failures() {
    let (listener, address) = listen();
    let mut bench = Bench::knowing(address);
    for ms in (10_000..3_600_000).step_by(10_000) {
        bench.check_names(ms);
        assert_eq!(bench.look_ups(), [HOST]);
        bench.fail_lookup("Temporary failure in name resolution");
    }
    bench.send(HOST, PORT, 3_600_000);
    bench.fail_lookup("Temporary failure in name resolution");
    bench.connects_to(&listener, 3_600_000);
}

#[test]
fn fast_dns_result_replaces_the_cached_address() {
    let (_old, old_address) = listen();
    let (new, new_address) = listen();
    let mut bench = Bench::knowing(old_address);
    bench.send(HOST, PORT, 500);
    bench.on_resolved(HOST, PORT, &[new_address]);
    bench.connects_to(&new, 500);
}

#[test]
fn cached_address_is_dropped_when_dns_reports_host_not_found() {
    let (_listener, address) = listen();
    let mut bench = Bench::knowing(address);
    bench.send(HOST, PORT, 500);
    bench.look_ups();
    bench.fail_lookup("failed to lookup address information: Name or service not known");
    let mut events = Vec::new();
    bench.peers.take_events(&mut events);
    assert!(
        matches!(events[..], [PeerEvent::Failed { .. }]),
        "{events:?}"
    );
}
