//! Tests how forwarded requests are assigned to links.

use super::*;
use crate::{Connection, Limits, Slot};
use quorate_wire::apis::api_versions_response;
use quorate_wire::describe_quorum::DescribeQuorumResponse;
use quorate_wire::{ApiKey, ListenerKind};
use std::io::{Read, Write};

/// A leader that responds only when it is told to.
pub(super) struct Leader {
    pub(super) listener: TcpListener,
    connections: Vec<(TcpStream, Connection)>,
    /// The connection index and response handle of each received request.
    requests: Vec<(usize, Slot)>,
}

impl Leader {
    pub(super) fn new() -> Self {
        let (listener, _) = listen();
        listener.set_nonblocking(true).unwrap();
        Self {
            listener,
            connections: Vec::new(),
            requests: Vec::new(),
        }
    }

    pub(super) fn turn(&mut self) {
        let kind = ListenerKind::Controller;
        while let Ok((stream, _)) = self.listener.accept() {
            stream.set_nonblocking(true).unwrap();
            self.connections
                .push((stream, Connection::new(kind, Limits::default())));
        }
        for (index, (stream, connection)) in self.connections.iter_mut().enumerate() {
            let mut bytes = Vec::new();
            let _ = stream.read_to_end(&mut bytes);
            connection.received(&bytes);
            while let Some(inbound) = connection.next_request().unwrap() {
                let ApiRequest::ApiVersions(request) = &inbound.request else {
                    self.requests.push((index, inbound.slot));
                    continue;
                };
                let versions = api_versions_response(kind, inbound.slot.version(), request);
                connection
                    .respond_with(inbound.slot, &versions.into())
                    .unwrap();
            }
            let _ = stream.write_all(&connection.take_output().unwrap_or_default());
        }
    }
}

impl Bench {
    /// Forwards a request at time `ms`, with a timeout of one second.
    fn forward(&mut self, leader: &Leader, id: u64, api: ApiKey, ms: u64) {
        let port = leader.listener.local_addr().unwrap().port();
        let endpoint = Endpoint {
            host: "127.0.0.1".into(),
            port,
        };
        let now = Instant(ms * 1_000_000);
        let to = Peer { id: 2, endpoint };
        let request = ApiRequest::empty(api);
        self.peers
            .forward(&mut self.ring, now, to, (id, now.plus_ms(1_000)), request);
    }

    fn run(&mut self, leader: &mut Leader, ms: u64, is_done: impl Fn(&Peers, &Leader) -> bool) {
        let done = (0..500).any(|_| {
            self.turn(ms);
            leader.turn();
            is_done(&self.peers, leader)
        });
        assert!(done, "the leader has {:?}", leader.requests);
    }

    fn results(&mut self) -> Vec<(u64, bool)> {
        let results = self.peers.take_forwarded_responses().into_iter();
        results
            .map(|(id, response)| (id, response.is_some()))
            .collect()
    }
}

#[test]
fn forwarded_requests_share_a_connection_except_with_slow_change_requests() {
    let mut bench = Bench::new();
    let mut leader = Leader::new();
    let describe = ApiKey::DescribeQuorum;
    let change = ApiKey::RemoveRaftVoter;
    for (id, api) in [(1, describe), (2, describe), (3, change), (4, describe)] {
        bench.forward(&leader, id, api, 0);
        bench.run(&mut leader, 0, |_, leader| {
            leader.requests.len() as u64 == id
        });
    }
    let links: Vec<usize> = leader.requests.iter().map(|(link, _)| *link).collect();
    assert_eq!(links, [0, 0, 1, 0]);
    for (link, slot) in leader
        .requests
        .iter()
        .filter(|(_, slot)| slot.api() == describe)
    {
        let response = DescribeQuorumResponse::default().into();
        leader.connections[*link]
            .1
            .respond_with(*slot, &response)
            .unwrap();
    }
    bench.run(&mut leader, 0, |peers, _| {
        peers.forwarded_responses.len() == 3
    });
    let mut results = bench.results();
    results.sort_unstable();
    assert_eq!(results, [(1, true), (2, true), (4, true)]);
    assert!(
        !bench.peers.has_events(),
        "the core hears nothing of these links"
    );
    leader.connections.clear();
    bench.run(&mut leader, 0, |peers, _| peers.has_events());
    assert_eq!(bench.results(), [(3, false)]);
}

#[test]
fn connection_to_a_hung_leader_is_replaced_and_expired_requests_are_dropped() {
    let mut bench = Bench::new();
    let mut leader = Leader::new();
    bench.forward(&leader, 1, ApiKey::DescribeQuorum, 0);
    bench.run(&mut leader, 0, |_, leader| leader.requests.len() == 1);
    bench.forward(&leader, 2, ApiKey::RemoveRaftVoter, 1_000);
    assert_eq!(bench.results(), [(1, false)]);
    // The new link is ready only after the timeout.
    bench.run(&mut leader, 2_000, |peers, _| peers.has_events());
    assert_eq!(bench.results(), [(2, false)]);
    assert_eq!((leader.connections.len(), leader.requests.len()), (2, 1));
}
