//! Opens links: resolves the peer's host name and tries each address in order.

use super::link::{Forwards, Link, LinkState, new_socket};
use super::{CONNECT, OP_SHIFT, Peers, RECEIVE_BYTES};
use quorate_client::outbound::Outbound;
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
    /// If `forwards` is set, the connection carries requests forwarded to the leader. Otherwise it
    /// carries Raft requests.
    pub(super) fn open(
        &mut self,
        now: Instant,
        to: Peer,
        forwards: Option<Forwards>,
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
            .filter(|_| self.plain_peers.contains(&peer_id))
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
        let mut outbound = match self.own.as_ref().filter(|_| forwards.is_none()) {
            Some(own) => Outbound::introducing(&self.client_id, own.clone()),
            None => Outbound::new(&self.client_id),
        };
        outbound.input().share_buffers_of(super::INPUT_BYTES);
        self.links[index] = Some(Link {
            peer: to,
            state: LinkState::Resolving,
            socket: None,
            addresses: Vec::new(),
            failure: None,
            waiting_since: now,
            channel,
            outbound: outbound.with_login(security.login().map(ClientLogin::on_loop)),
            login_expires_at: None,
            requests: VecDeque::new(),
            forwards,
            in_flight: VecDeque::new(),
            directory_request: None,
            hints_request: None,
            directory_asked: None,
            opened_at: now,
            next_correlation: 1,
            records_at: None,
            has_reported_endpoints: false,
            is_handshake_handled: false,
            fetch_version: None,
            receive_buffer: Some(Vec::with_capacity(RECEIVE_BYTES)),
            busy: 0,
            sending: false,
            receiving: false,
            sent: 0,
            closing: false,
        });
        Some(index)
    }

    /// Connects a new link, requesting a DNS lookup first if needed.
    pub(super) fn resolve(&mut self, ring: &mut Ring, index: usize) {
        let link = self.links[index].as_ref().expect("it was just opened");
        let endpoint = link.peer.endpoint.clone();
        match endpoint.host.parse::<IpAddr>() {
            Ok(ip) => {
                let addresses = vec![SocketAddr::new(ip, endpoint.port)];
                self.connect(ring, index, addresses);
            }
            Err(_) => {
                self.look_up(endpoint);
                self.fall_back_if_slow(ring, index);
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
        let result = self.names.on_result(endpoint, result);
        for index in 0..self.links.len() {
            let waits = |link: &Link| {
                link.state == LinkState::Resolving
                    && !link.closing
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
                    self.fail(index, RequestFailure::Disconnected);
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
            let silent = self.connect_timeouts.get(&link.peer.id).unwrap_or(&0);
            let first = silent % addresses.len();
            addresses.rotate_left(first);
        }
        addresses.reverse();
        link.addresses = addresses;
        self.connect_next(ring, index);
    }

    /// Tries the next address of the peer; fails the request when there is none left.
    pub(super) fn connect_next(&mut self, ring: &mut Ring, index: usize) {
        let user = self.tag | CONNECT << OP_SHIFT | index as u64;
        let link = self.links[index].as_mut().expect("it is being connected");
        while let Some(address) = link.addresses.pop() {
            match new_socket(address) {
                Ok(socket) => {
                    let socket = Arc::new(socket);
                    ring.connect(&socket, address, user);
                    link.socket = Some(socket);
                    link.state = LinkState::Connecting;
                    link.busy += 1;
                    return;
                }
                // A host without IPv6, for one, has no sockets of that family.
                Err(error) => tracing::warn!(%address, %error, "cannot create a socket"),
            }
        }
        let failure = link.failure.unwrap_or(RequestFailure::Disconnected);
        self.fail(index, failure);
    }
}
