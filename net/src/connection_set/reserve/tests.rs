//! Tests who gets into a full controller listener, with real sockets and a manual clock.

use super::RESERVE_CONNECTIONS_MIN;
use crate::Limits;
use crate::connection_set::{
    AnswerBudget, ConnectionCount, ConnectionSet, RequestBudget, SetLimits,
};
use quorate_raft::{Instant, NodeId};
use quorate_ring::{Ring, RingConfig, Wait};
use quorate_wire::add_raft_voter::AddRaftVoterRequest;
use quorate_wire::fetch::FetchRequest;
use quorate_wire::frame::write_frame;
use quorate_wire::{ApiKey, ApiRequest, ApiResponse, ListenerKind, RequestHeader, Writer};
use rustix::net::{AddressFamily, SocketType};
use std::io::{ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::time::Duration;

const LIMIT: usize = 4;
const ANSWER_BYTES_MAX: usize = 1 << 20;

/// A controller listener of a quorum with the voters 1, 2 and 3, which [`LIMIT`] observers fill.
struct FullListener {
    ring: Ring,
    set: ConnectionSet,
    address: SocketAddr,
    now: Instant,
    observers: Vec<TcpStream>,
}

impl FullListener {
    fn new() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let limits = SetLimits {
            connections: ConnectionCount::new(LIMIT),
            requests: RequestBudget::new(64 << 20),
            answers: AnswerBudget::new(ANSWER_BYTES_MAX),
            idle_ms: 600_000,
            connection: Limits::default(),
        };
        let sockets = vec![Arc::new(OwnedFd::from(listener))];
        let mut full = Self {
            ring: Ring::new(&RingConfig::available()).unwrap(),
            set: ConnectionSet::listen(ListenerKind::Controller, 1, sockets, Vec::new(), limits),
            address,
            now: Instant(0).plus_ms(1),
            observers: Vec::new(),
        };
        full.set.set_voters(vec![1, 2, 3]);
        for id in (100..).take(LIMIT) {
            let observer = full.join(id).expect("there is room");
            full.observers.push(observer);
        }
        full
    }

    /// Runs one iteration, which gives each request an empty response.
    fn run_iteration(&mut self) {
        self.now = Instant(self.now.0 + 1);
        self.set.on_tick(&mut self.ring, self.now);
        self.set.flush(&mut self.ring);
        let timeout = Some(Duration::from_millis(1));
        let mut done = Vec::new();
        self.ring.turn(Wait::Until { timeout }, &mut done).unwrap();
        for one in done {
            self.set
                .on_completion(&mut self.ring, self.now, one.user, one.kind);
        }
        while self.set.has_ready()
            && let Some((origin, request)) = self.set.next_request()
        {
            let response = match request.api() {
                ApiKey::Fetch => ApiResponse::Fetch(Default::default()),
                ApiKey::ApiVersions => ApiResponse::ApiVersions(Default::default()),
                ApiKey::Vote => ApiResponse::Vote(Default::default()),
                ApiKey::BeginQuorumEpoch => ApiResponse::BeginQuorumEpoch(Default::default()),
                _ => ApiResponse::DescribeQuorum(Default::default()),
            };
            self.set.respond(origin, &response);
        }
        self.set.flush(&mut self.ring);
    }

    fn run_until<T>(&mut self, mut poll: impl FnMut(&Self) -> Option<T>) -> T {
        for _ in 0..30_000 {
            if let Some(result) = poll(self) {
                return result;
            }
            self.run_iteration();
        }
        panic!("the listener makes no progress");
    }

    /// Opens a connection from 127.0.0.`host`, and waits until it is accepted.
    fn connect_from(&mut self, host: u8) -> TcpStream {
        let socket = rustix::net::socket(AddressFamily::INET, SocketType::STREAM, None).unwrap();
        rustix::net::bind(&socket, &SocketAddr::from(([127, 0, 0, host], 0))).unwrap();
        rustix::net::connect(&socket, &self.address).unwrap();
        let arrivals = |set: &ConnectionSet| set.stats().accepted + set.stats().refused;
        let before = arrivals(&self.set);
        self.run_until(|full| (arrivals(&full.set) > before).then_some(()));
        socket.into()
    }

    /// Waits for a response, and returns `false` if the connection is closed instead.
    fn has_response(&mut self, mut stream: &TcpStream) -> bool {
        stream.set_nonblocking(true).unwrap();
        self.run_until(|_| match stream.read(&mut [0; 4096]) {
            Err(error) if error.kind() == ErrorKind::WouldBlock => None,
            read => Some(read.is_ok_and(|count| count > 0)),
        })
    }

    fn serves(&mut self, stream: &TcpStream, client_id: &str, request: &ApiRequest) -> bool {
        send(stream, client_id, request);
        self.has_response(stream)
    }

    /// Connects and fetches as node `id` does. Returns the connection if it is served.
    fn join(&mut self, id: NodeId) -> Option<TcpStream> {
        let stream = self.connect_from(1);
        let name = format!("raft-client-{id}");
        let requests = [ApiRequest::empty(ApiKey::ApiVersions), fetch(id)];
        let is_served = requests.iter().all(|one| self.serves(&stream, &name, one));
        is_served.then_some(stream)
    }

    fn assert_observers_are_served(&mut self) {
        for (id, observer) in (100..).zip(std::mem::take(&mut self.observers)) {
            assert!(self.serves(&observer, "", &fetch(id)), "observer {id}");
            self.observers.push(observer);
        }
    }
}

fn fetch(replica_id: NodeId) -> ApiRequest {
    ApiRequest::Fetch(FetchRequest {
        replica_id,
        ..FetchRequest::default()
    })
}

fn send(mut stream: &TcpStream, client_id: &str, request: &ApiRequest) {
    let api = request.api();
    let header = RequestHeader {
        api_key: api.code(),
        api_version: if api == ApiKey::Fetch { 12 } else { 0 },
        correlation_id: 0,
        client_id: Some(client_id.into()),
    };
    let mut out = Writer::new();
    let written = write_frame(&mut out, |out| {
        header.encode(api, out)?;
        request.encode(header.api_version, out)
    });
    written.unwrap();
    // The listener may have closed the connection.
    let _ = stream.write_all(out.as_bytes());
}

#[test]
fn full_listener_admits_voters_and_commands_but_no_further_observer() {
    let mut full = FullListener::new();
    assert!(full.join(200).is_none());
    assert!(full.join(2).is_some());
    let command = ApiRequest::empty(ApiKey::DescribeQuorum);
    for request in [fetch(3), command] {
        let stream = full.connect_from(1);
        assert!(full.serves(&stream, "any", &request));
    }
    full.assert_observers_are_served();
    assert_eq!(full.set.stats().refused, 1);
}

#[test]
fn election_of_a_voter_that_the_log_does_not_list_yet_survives_a_flood_of_commands() {
    let mut full = FullListener::new();
    let requests = [ApiKey::Vote, ApiKey::BeginQuorumEpoch].map(ApiRequest::empty);
    let links = requests.map(|request| {
        let stream = full.connect_from(1);
        assert!(full.serves(&stream, "raft-client-9", &request));
        (stream, request)
    });
    let mut commands = Vec::new();
    for _ in 0..2 * RESERVE_CONNECTIONS_MIN {
        let command = full.connect_from(1);
        let request = ApiRequest::empty(ApiKey::DescribeQuorum);
        assert!(full.serves(&command, "quorate", &request));
        commands.push(command);
    }
    for (stream, request) in &links {
        assert!(full.serves(stream, "raft-client-9", request));
    }
}

#[test]
fn flood_of_silent_connections_displaces_neither_a_handshake_nor_an_observer() {
    let mut full = FullListener::new();
    let voter = full.connect_from(1);
    assert!(full.serves(&voter, "", &ApiRequest::empty(ApiKey::ApiVersions)));
    let flood = (0..3 * RESERVE_CONNECTIONS_MIN).map(|_| full.connect_from(1));
    let _flood: Vec<_> = flood.collect();
    assert!(full.serves(&voter, "", &fetch(2)));
    assert!(full.join(3).is_some());
    full.assert_observers_are_served();
    full.run_until(|full| (full.set.open() <= LIMIT + RESERVE_CONNECTIONS_MIN).then_some(()));
}

#[test]
fn flood_from_other_hosts_does_not_displace_a_silent_connection_from_a_voters_address() {
    let mut full = FullListener::new();
    assert!(full.join(2).is_some());
    let voter = full.connect_from(1);
    let flood = (0..2 * RESERVE_CONNECTIONS_MIN).map(|_| full.connect_from(2));
    let _flood: Vec<_> = flood.collect();
    assert!(full.serves(&voter, "", &fetch(2)));
}

#[test]
fn voter_at_the_head_of_a_burst_is_not_displaced_before_it_is_read() {
    let mut full = FullListener::new();
    // The test accepts these connections itself, so that no iteration runs between them.
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let burst = (3..).take(2 * RESERVE_CONNECTIONS_MIN).map(|id| {
        let stream = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let greeting = ApiRequest::empty(ApiKey::ApiVersions);
        send(&stream, &format!("raft-client-{id}"), &greeting);
        let (socket, _) = listener.accept().unwrap();
        socket.peek(&mut [0]).unwrap();
        socket.set_nonblocking(true).unwrap();
        full.set.on_accepted(full.now, 0, socket.into());
        stream
    });
    let burst: Vec<_> = burst.collect();
    assert!(full.has_response(&burst[0]));
    assert!(full.serves(&burst[0], "raft-client-3", &fetch(3)));
}

#[test]
fn leftover_connections_of_one_voter_keep_out_neither_it_nor_another_voter() {
    let mut full = FullListener::new();
    let other = full.join(3).unwrap();
    let leftovers = (0..2 * RESERVE_CONNECTIONS_MIN).map(|_| full.join(2).expect("it gets in"));
    let _leftovers: Vec<_> = leftovers.collect();
    assert!(full.serves(&other, "", &fetch(3)));
}

#[test]
fn node_gets_in_once_an_operator_asks_to_add_it_or_the_log_lists_it() {
    let mut full = FullListener::new();
    assert!(full.join(4).is_none() && full.join(5).is_none());
    let request = AddRaftVoterRequest {
        voter_id: 4,
        ..Default::default()
    };
    full.set.note_requested_voters(&request.into());
    assert!(full.join(4).is_some());
    full.set.set_voters(vec![1, 3, 5]);
    assert!(full.join(5).is_some());
    assert!(full.join(2).is_none());
}

#[test]
fn refused_observer_takes_the_slot_of_an_idle_connection_but_not_of_an_active_one() {
    let mut full = FullListener::new();
    let idle = full.observers.pop().unwrap();
    for _ in 0..2 {
        assert!(full.join(200).is_none());
        full.assert_observers_are_served();
        full.now = full.now.plus_ms(6_000);
        full.run_iteration();
    }
    assert!(!full.has_response(&idle));
    full.run_until(|full| (full.set.open() < LIMIT).then_some(()));
    let _admitted = full.join(200).expect("a slot is free");
    assert!(full.join(201).is_none());
    full.assert_observers_are_served();
}

#[test]
fn only_voters_are_served_while_the_memory_for_responses_is_exhausted() {
    let mut full = FullListener::new();
    drop(full.observers.pop());
    full.run_until(|full| (full.set.open() < LIMIT).then_some(()));
    full.set.limits.answers.charge_bytes(2 * ANSWER_BYTES_MAX);
    let newcomer = full.connect_from(1);
    send(&newcomer, "raft-client-200", &fetch(200));
    let promoted = full.observers.remove(0);
    send(&promoted, "", &fetch(100));
    full.run_until(|full| (full.set.ready_connections.len() == 2).then_some(()));
    assert!(full.join(2).is_some());
    assert_eq!(full.set.ready_connections.len(), 2);
    full.set.set_voters(vec![1, 2, 3, 100]);
    assert!(full.has_response(&promoted));
    full.set.limits.answers.release_bytes(2 * ANSWER_BYTES_MAX);
    assert!(full.has_response(&newcomer));
}
