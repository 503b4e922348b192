//! Opens links: resolves the peer's host name and tries each address in order.

use super::distance::SetupTimer;
use super::link::{ForwardQueue, Link, LinkState, new_socket};
use super::{
    OP_CONNECT, OWN_ALLOCATION_RESPONSE_BYTES_MIN, Peers, RECEIVE_BUFFER_BYTES, USER_DATA_OP_SHIFT,
};
use crate::outbound::Outbound;
use quorate_raft::{Endpoint, Instant, Peer, RequestFailure};
use quorate_ring::Ring;
use quorate_security::ClientLogin;
use std::collections::VecDeque;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

impl Peers {
    /// Creates the state for a new connection to a peer, without connecting yet, and returns its
    /// index.
    ///
    /// If `forward_queue` is set, the connection carries requests forwarded to the leader.
    /// Otherwise it carries Raft requests.
    pub(super) fn create_link(
        &mut self,
        now: Instant,
        to: Peer,
        forward_queue: Option<ForwardQueue>,
    ) -> Option<usize> {
        let index = self
            .links
            .iter()
            .position(Option::is_none)
            .unwrap_or_else(|| {
                self.links.push(None);
                self.links.len() - 1
            });
        let peer_id = to.id;

        let mut security = self
            .guard
            .as_ref()
            .map(|guard| guard.peers())
            .unwrap_or_default();
        if let Some(plain) = security
            .plain()
            .filter(|_| self.plaintext_peers.contains(&peer_id))
        {
            security = plain;
        }
        let channel = match security.channel(&to.endpoint.host) {
            Ok(channel) => channel,
            Err(error) => {
                self.reachability
                    .on_unreachable(now, &to, error.to_string());
                return None;
            }
        };
        if let (Some(own), Some(guard)) = (&mut self.own, &self.guard) {
            own.security_files = guard.reported_files();
        }
        // Only Raft links identify the process, because the leader treats their closing as its
        // exit.
        let mut outbound = match self.own.as_ref().filter(|_| forward_queue.is_none()) {
            Some(own) => Outbound::introducing(&self.client_id, own.clone()),
            None => Outbound::new(&self.client_id),
        };
        outbound
            .input()
            .lower_large_frame_threshold(OWN_ALLOCATION_RESPONSE_BYTES_MIN);
        self.links[index] = Some(Link {
            peer: to,
            state: LinkState::Resolving,
            socket: None,
            addresses: Vec::new(),
            dialled_address: None,
            source: None,
            is_peer_doubtful: false,
            listed_address_checksum: 0,
            connect_failure: None,
            awaiting_data_since: now,
            channel,
            protocol_state: outbound
                .with_login(security.login().map(ClientLogin::with_background_hashing)),
            login_expires_at: None,
            queued_requests: VecDeque::new(),
            forward_queue,
            in_flight_requests: VecDeque::new(),
            describe_cluster_correlation_id: None,
            address_hints_correlation_id: None,
            address_hints: Vec::new(),
            describe_cluster_sent_at: None,
            opened_at: now,
            setup_timer: SetupTimer::default(),
            next_correlation_id: 1,
            records_received_at: None,
            has_reported_endpoints: false,
            is_handshake_processed: false,
            fetch_version: None,
            receive_buffer: Some(Vec::with_capacity(RECEIVE_BUFFER_BYTES)),
            io_ops_in_flight: 0,
            is_sending: false,
            is_receiving: false,
            send_buffer_position: 0,
            is_closing: false,
        });
        Some(index)
    }

    /// Connects a new link, requesting a DNS lookup first if needed.
    pub(super) fn resolve_and_connect(&mut self, ring: &mut Ring, index: usize) {
        let link = self.links[index].as_ref().expect("it was just opened");
        let endpoint = link.peer.endpoint.clone();
        match endpoint.host.parse::<IpAddr>() {
            Ok(ip) => {
                let addresses = vec![SocketAddr::new(ip, endpoint.port)];
                self.connect(ring, index, addresses);
            }
            Err(_) => {
                self.request_dns_lookup(endpoint);
                self.use_cached_address_if_dns_slow(ring, index);
            }
        }
    }

    /// Delivers the result of a DNS lookup to all links waiting for that endpoint.
    pub fn on_resolved(
        &mut self,
        ring: &mut Ring,
        endpoint: &Endpoint,
        result: io::Result<Vec<SocketAddr>>,
    ) {
        let result = self.dns_cache.on_lookup_result(endpoint, result);
        for index in 0..self.links.len() {
            let waits = |link: &Link| {
                link.state == LinkState::Resolving
                    && !link.is_closing
                    && link.peer.endpoint == *endpoint
            };
            if !self.links[index].as_ref().is_some_and(waits) {
                continue;
            }
            match &result {
                Ok(addresses) => self.connect(ring, index, addresses.clone()),
                Err(error) => {
                    if let Some(link) = &self.links[index] {
                        let why = format!("cannot resolve its host name: {error}");
                        self.reachability.on_unreachable(self.now, &link.peer, why);
                    }
                    self.connect(ring, index, Vec::new());
                }
            }
        }
    }

    pub(super) fn connect(
        &mut self,
        ring: &mut Ring,
        index: usize,
        mut addresses: Vec<SocketAddr>,
    ) {
        let link = self.links[index].as_mut().expect("it is being opened");
        if !addresses.is_empty() {
            let silent = self.connect_timeout_counts.get(&link.peer.id).unwrap_or(&0);
            let first = silent % addresses.len();
            addresses.rotate_left(first);
        }
        self.add_source_address(index, &mut addresses);
        addresses.reverse();
        self.links[index].as_mut().expect("still there").addresses = addresses;
        self.connect_to_next_address(ring, index);
    }

    /// Tries the next address of the peer; fails the request when there is none left.
    pub(super) fn connect_to_next_address(&mut self, ring: &mut Ring, index: usize) {
        let user = self.completion_tag | OP_CONNECT << USER_DATA_OP_SHIFT | index as u64;
        let link = self.links[index].as_mut().expect("it is being connected");
        while let Some(address) = link.addresses.pop() {
            match new_socket(address) {
                Ok(socket) => {
                    let socket = Arc::new(socket);
                    ring.connect(&socket, address, user);
                    link.socket = Some(socket);
                    link.state = LinkState::Connecting;
                    link.dialled_address = Some((address, self.now));
                    link.setup_timer = SetupTimer::start(self.now);
                    link.io_ops_in_flight += 1;
                    return self.abandon_slow_connect(index);
                }
                // A host without IPv6, for one, has no sockets of that family.
                Err(error) => {
                    if let Some(suppressed) = self.log_throttle.admit(self.now) {
                        tracing::warn!(%address, %error, suppressed, "cannot create a socket");
                    }
                }
            }
        }
        let failure = link.connect_failure.unwrap_or(RequestFailure::Disconnected);
        self.fail_link(index, failure);
    }
}
