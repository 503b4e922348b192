//! Connects a link: takes the addresses of its host name, and tries one after the other.

use super::link::{Link, LinkState, new_socket};
use super::{CONNECT, OP_SHIFT, Peers};
use quorate_raft::{Endpoint, RequestFailure};
use quorate_ring::Ring;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

impl Peers {
    /// A name look-up ended. Links that were opened meanwhile and wait for the same name take it.
    pub fn on_resolved(
        &mut self,
        ring: &mut Ring,
        endpoint: &Endpoint,
        result: io::Result<Vec<SocketAddr>>,
    ) {
        self.look_ups.retain(|name| name != endpoint);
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
                        self.reach.on_unreachable(self.now, &link.peer, why);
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
            let silent = self.silent_addresses.get(&link.peer.id).unwrap_or(&0);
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
